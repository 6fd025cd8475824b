//! The answers that a node has got about names and SIDs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Named, Query};
use crate::Sid;
use crate::auth::USER_NAME_CHARS_MAX;

/// How long the node does not ask the directory about an account again.
const FRESH_FOR: Duration = Duration::from_secs(60);
/// Queries of one lookup that go to the directory.
const ASKED_MAX: usize = 2000;
/// Entries at which the cache begins anew.
const CACHED_MAX: usize = 200_000;

#[derive(Debug, Default)]
pub(in crate::domain) struct Cache {
    /// None for a query that the directory has not found.
    found: BTreeMap<Query, (Option<Named>, Instant)>,
    /// The short name and the SID of the server's own domain, once a ticket has shown them.
    pub(super) own: Option<(String, Sid)>,
}

impl Cache {
    pub(in crate::domain) fn get(&self, query: &Query) -> Option<Named> {
        self.found.get(query)?.0.clone()
    }

    /// Notes that the directory has answered these queries, before its accounts are added. A name
    /// may have gone to another account, which a SID never does.
    pub(in crate::domain) fn note_asked(&mut self, queries: &[&Query]) {
        for query in queries {
            self.add(self.get(query).filter(|_| matches!(query, Query::Sid(_))).as_ref(), vec![(*query).clone()]);
        }
    }

    /// Notes the directory's answer: accounts, each with its userPrincipalName.
    ///
    /// Whoever may edit a user can choose that name freely. So it counts only if it was asked for,
    /// and never in place of another account's own name.
    pub(in crate::domain) fn note_found(&mut self, realm: &str, queries: &[&Query], found: &[(Named, Option<String>)]) {
        self.note_asked(queries);
        for (named, _) in found {
            let implied = named.queries(&[realm]).into_iter().filter(|query| queries.contains(&query));
            self.add(Some(named), implied.chain(named.queries(&[""])).collect());
        }
        let mut ambiguous = Vec::new();
        for (named, principal) in found {
            let has_suffix = |query: &Query| matches!(query, Query::Name { domain, .. } if domain.contains('.'));
            let Some(query) =
                principal.as_deref().map(Query::of_name).filter(|query| has_suffix(query) && queries.contains(&query))
            else {
                continue;
            };
            match self.get(&query) {
                Some(other) if other.sid != named.sid => ambiguous.push(query),
                Some(_) | None => self.add(Some(named), vec![query]),
            }
        }
        self.add(None, ambiguous);
    }

    /// Takes the domain's name and SID from one of its accounts, unless they are known.
    pub(in crate::domain) fn learn_own(&mut self, account: &Query) {
        if self.own.is_none() {
            self.own = self.get(account).and_then(|named| Some((named.domain, named.sid.split()?.0)));
        }
    }

    pub(in crate::domain) fn add(&mut self, named: Option<&Named>, queries: Vec<Query>) {
        if self.found.len() >= CACHED_MAX {
            self.found.clear();
        }
        self.found.extend(queries.into_iter().map(|query| (query, (named.cloned(), Instant::now()))));
    }

    /// The queries that have no fresh answer.
    pub(in crate::domain) fn due<'q>(&self, queries: &'q [Query]) -> Vec<&'q Query> {
        let is_short =
            |query: &&Query| !matches!(query, Query::Name { domain, name } if domain.len() + name.len() > USER_NAME_CHARS_MAX);
        let is_stale = |query: &&Query| self.found.get(query).is_none_or(|(_, at)| at.elapsed() > FRESH_FOR);
        queries.iter().filter(is_short).filter(is_stale).take(ASKED_MAX).collect()
    }
}
