//! The forest, and the names and SIDs of trusted domains. LDAP has only the own domain, so the
//! leader asks a controller with MS-LSAT.
//!
//! Each domain is asked separately, so that a domain that is down hides no name of another.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use lease::case::same;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::Semaphore;

use super::names::{Cache, PATIENCE};
use super::{Account, Domain, Named, Node, Query, SidType, winbind};
use crate::Sid;

/// Names and SIDs in one request to the leader.
pub const TRANSLATED_MAX: usize = 200;
/// Domains that one lookup asks. A client can make up any number of them.
const DOMAINS_MAX: usize = 64;
/// Requests that a node has under way.
const REQUESTS_MAX: usize = 8;
/// How long a node leaves a domain alone after a failure.
const FAILURE_LASTS: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Trusts {
    cache: Mutex<Cache>,
    requests: Semaphore,
    /// The cause of a recent failure, by the domain's name or SID.
    failures: moka::sync::Cache<String, String>,
}

impl Default for Trusts {
    fn default() -> Trusts {
        let failures = moka::sync::Cache::builder().time_to_live(FAILURE_LASTS).build();
        Trusts { cache: Mutex::default(), requests: Semaphore::new(REQUESTS_MAX), failures }
    }
}

impl Trusts {
    pub(super) fn get(&self, query: &Query) -> Option<Named> {
        self.cache.lock().get(query)
    }

    /// Asks for accounts of one domain, and notes the answers or the failure.
    async fn ask(&self, node: &dyn Node, own: &Account, domain: &str, queries: &[Query]) {
        let request = async {
            let _turn = self.requests.acquire().await;
            // The requests before this one may have found the accounts, or the domain down.
            let due = if self.failures.get(domain).is_none() { self.cache.lock().due(queries) } else { Vec::new() };
            for queries in due.chunks(TRANSLATED_MAX / 2) {
                self.note(own, queries, node.translate(queries.iter().copied().flat_map(spellings).collect()).await?);
            }
            Ok(())
        };
        let outcome = tokio::time::timeout(PATIENCE, request).await;
        if let Err(error) = outcome.unwrap_or_else(|_| Err(format!("no controller has answered within {PATIENCE:?}"))) {
            tracing::warn!(domain, error, "the node cannot look up the names of another domain");
            self.failures.insert(domain.to_owned(), error);
        }
    }

    /// `answers` has one entry for each spelling of each query.
    fn note(&self, own: &Account, queries: &[&Query], answers: Vec<pb::TranslatedAccount>) {
        let (mut answers, mut cache) = (answers.into_iter(), self.cache.lock());
        cache.note_asked(queries);
        for query in queries {
            let found: Vec<Named> = answers.by_ref().take(spellings(query).len()).filter_map(named).collect();
            // LDAP decides on the own domain's accounts, because it also finds ambiguous names.
            if let Some(named) = found.iter().find(|named| foreign_domain(own, &Query::Sid(named.sid.clone())).is_some()) {
                cache.add(Some(named), vec![(*query).clone(), Query::Sid(named.sid.clone())]);
            }
        }
    }
}

fn named(account: pb::TranslatedAccount) -> Option<Named> {
    let kind = SidType::of_number(account.kind)?;
    let name = if kind == SidType::Domain { String::new() } else { account.name };
    Some(Named { sid: Sid::decode(&account.sid)?, domain: account.domain, name, kind })
}

/// The texts by which a controller may know an account. Its own name goes before a logon name.
fn spellings(query: &Query) -> Vec<String> {
    match query {
        Query::Sid(sid) => vec![sid.to_string()],
        Query::Name { domain, name } if domain.contains('.') && !name.is_empty() => {
            vec![format!("{domain}\\{name}"), format!("{name}@{domain}")]
        }
        Query::Name { domain, name } => vec![format!("{domain}\\{name}")],
    }
}

/// The name or the SID of a query's domain. None for the cluster's own domain.
fn foreign_domain(own: &Account, query: &Query) -> Option<String> {
    match query {
        Query::Sid(sid) => {
            let (domain, _) = sid.split()?;
            (sid.is_of_domain() && domain != own.sid && *sid != own.sid).then(|| domain.to_string())
        }
        Query::Name { domain, .. } => {
            ["", &own.domain, &own.realm, &own.name].iter().all(|own| !same(own, domain)).then(|| domain.clone())
        }
    }
}

impl Domain {
    /// Looks up those queries that name another domain. Only a cluster that has joined can do so.
    pub(super) async fn ask_trusts(&self, queries: &[Query]) {
        let (membership, trusts) = (self.membership(), &self.0.trusts);
        let Some((own, node)) = membership.account.as_ref().zip(membership.node.as_deref()) else { return };
        let (due, mut by_domain) = (trusts.cache.lock().due(queries), BTreeMap::<String, Vec<Query>>::new());
        for query in due {
            if let Some(domain) = foreign_domain(own, query) {
                by_domain.entry(domain).or_default().push(query.clone());
            }
        }
        let requests = FuturesUnordered::new();
        for (domain, queries) in by_domain.iter().take(DOMAINS_MAX) {
            requests.push(trusts.ask(node, own, domain, queries));
        }
        requests.count().await;
    }

    pub(super) fn trust_problem(&self, query: &Query) -> Option<String> {
        self.0.trusts.failures.get(&foreign_domain(self.membership().account.as_ref()?, query)?)
    }

    /// The DNS name of the forest, where Windows' picker of users starts its search. It is the
    /// domain's own name until a controller or winbind has told it.
    pub async fn forest(&self) -> String {
        let config = &self.0.config;
        if self.0.forest.get().is_none()
            && (config.winbind || !config.controllers.is_empty() || self.membership().account.is_some())
        {
            // A client that has waited long enough gets the domain's name.
            tokio::time::timeout(PATIENCE, self.ask_in_turn(self.learn_forest())).await.ok();
        }
        self.0.forest.get().cloned().unwrap_or_else(|| self.realm()).to_lowercase()
    }

    async fn learn_forest(&self) -> Result<(), String> {
        // The call before this one may have learnt it.
        if self.0.forest.get().is_none() {
            let forest = self.ask_for_forest().await?;
            self.0.forest.get_or_init(|| forest);
        }
        Ok(())
    }

    async fn ask_for_forest(&self) -> Result<String, String> {
        if self.0.config.winbind && self.membership().account.is_none() {
            return winbind::forest(&self.realm()).await;
        }
        let forest = self.at_any_controller(false, |controller| async move { controller.forest().await }).await?;
        Ok(forest.ok_or("no controller is configured")?)
    }
}
