//! Names for SIDs and SIDs for names: well-known ones, users of the file, users that have shown a ticket, and accounts of the directory.
//!
//! They are shown to people. No access check uses a name.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::MutexGuard;
use rpc::NearNames;

pub(super) use self::cache::Cache;
use super::controller::Controller;
use super::{Domain, NameServiceError, winbind};
use crate::auth::kerberos::Member;
use crate::auth::upper;
use crate::{Accounts, Sid};

mod cache;
#[cfg(test)]
mod tests;

/// How long a lookup waits for the directory, and how long the node leaves it alone after a failure.
pub(super) const PATIENCE: Duration = Duration::from_secs(15);

/// SID, domain and name (MS-LSAT 3.1.1.1.1).
const WELL_KNOWN: [(&str, &str, &str); 17] = [
    ("S-1-1-0", "", "Everyone"),
    ("S-1-3-0", "", "CREATOR OWNER"),
    ("S-1-3-1", "", "CREATOR GROUP"),
    ("S-1-3-4", "", "OWNER RIGHTS"),
    ("S-1-5-2", "NT AUTHORITY", "NETWORK"),
    ("S-1-5-4", "NT AUTHORITY", "INTERACTIVE"),
    ("S-1-5-7", "NT AUTHORITY", "ANONYMOUS LOGON"),
    ("S-1-5-11", "NT AUTHORITY", "Authenticated Users"),
    ("S-1-5-18", "NT AUTHORITY", "SYSTEM"),
    ("S-1-5-19", "NT AUTHORITY", "LOCAL SERVICE"),
    ("S-1-5-20", "NT AUTHORITY", "NETWORK SERVICE"),
    ("S-1-5-32", "BUILTIN", ""),
    ("S-1-5-32-544", "BUILTIN", "Administrators"),
    ("S-1-5-32-545", "BUILTIN", "Users"),
    ("S-1-5-32-546", "BUILTIN", "Guests"),
    ("S-1-5-32-547", "BUILTIN", "Power Users"),
    ("S-1-5-32-551", "BUILTIN", "Backup Operators"),
];

/// SID_NAME_USE (MS-LSAT 2.2.13).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SidType {
    /// A user.
    User = 1,
    /// A group of a domain.
    Group = 2,
    /// A domain.
    Domain = 3,
    /// A local group.
    Alias = 4,
    /// A group such as Everyone.
    WellKnownGroup = 5,
    /// The lookup has found nothing.
    Unknown = 8,
}

impl SidType {
    /// None unless the number stands for an account or a domain.
    pub(super) fn of_number(number: u32) -> Option<SidType> {
        [SidType::User, SidType::Group, SidType::Domain, SidType::Alias, SidType::WellKnownGroup]
            .into_iter()
            .find(|kind| *kind as u32 == number)
    }
}

/// A user or a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Named {
    /// Its SID.
    pub sid: Sid,
    /// The short name of its domain.
    pub domain: String,
    /// Its name in that domain.
    pub name: String,
    /// Its kind.
    pub kind: SidType,
}

/// What a client looks up.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    /// The name for this SID.
    Sid(Sid),
    /// The SID for this name.
    Name {
        /// In capitals. It may be empty.
        domain: String,
        /// In capitals.
        name: String,
    },
}

/// The domain and the account in a name. The domain may be empty.
pub(super) fn split_name(text: &str) -> (&str, &str) {
    text.split_once('\\').or_else(|| text.rsplit_once('@').map(|(name, domain)| (domain, name))).unwrap_or(("", text))
}

impl Query {
    /// Reads `alice`, `EXAMPLE\alice` or `alice@example.net`.
    pub fn of_name(text: &str) -> Query {
        let (domain, name) = split_name(text);
        Query::Name { domain: upper(domain), name: upper(name) }
    }
}

impl Named {
    /// A domain with the queries that find it: its SID, and each name with and without a backslash behind it (MS-LSAT 3.1.4.5).
    fn of_domain(sid: Sid, short_name: &str, dns_name: Option<&str>) -> (Named, Vec<Query>) {
        let names = dns_name.into_iter().chain([short_name]).flat_map(|name| [name.to_owned(), format!("{name}\\")]);
        let queries = names.map(|name| Query::of_name(&name)).chain([Query::Sid(sid.clone())]).collect();
        (Named { sid, domain: short_name.to_owned(), name: String::new(), kind: SidType::Domain }, queries)
    }

    /// The queries that find it: by SID, under its domain, and under each of these.
    fn queries(&self, domains: &[&str]) -> Vec<Query> {
        let by_name = |domain: &str| Query::Name { domain: upper(domain), name: upper(&self.name) };
        domains.iter().copied().map(by_name).chain([by_name(&self.domain), Query::Sid(self.sid.clone())]).collect()
    }
}

/// The SID of the domain that has the server's own name.
pub fn account_domain(accounts: Accounts<'_>) -> Option<Sid> {
    Some(Sid::of_name(&format!("server:{}", accounts.names.netbios())).split()?.0)
}

/// Answers each query. An anonymous client learns only well-known names.
pub async fn look_up(accounts: Accounts<'_>, queries: &[Query], anonymous: bool) -> Vec<Option<Named>> {
    let named = |sid: &str, domain: &str, name: &str, kind| {
        Some(Named { sid: sid.parse().ok()?, domain: domain.to_owned(), name: name.to_owned(), kind })
    };
    let users = queries.iter().filter(|_| !anonymous).filter_map(|query| accounts.users.account(query));
    let users = users.map(|(name, sid, is_group)| Named {
        sid,
        domain: accounts.names.netbios().to_owned(),
        name,
        kind: if is_group { SidType::Alias } else { SidType::User },
    });
    let kind = |domain, name| match (domain, name) {
        (_, "") => SidType::Domain,
        ("BUILTIN", _) => SidType::Alias,
        _ => SidType::WellKnownGroup,
    };
    let mut local = Cache::default();
    if let Some(sid) = account_domain(accounts).filter(|_| !anonymous) {
        let (named, queries) = Named::of_domain(sid, accounts.names.netbios(), None);
        local.add(Some(&named), queries);
    }
    for named in users.chain(WELL_KNOWN.into_iter().filter_map(|(sid, domain, name)| named(sid, domain, name, kind(domain, name))))
    {
        local.add(Some(&named), named.queries(&[""]));
    }
    // Clients ask for the domain BUILTIN by its own name, and by the empty name.
    local.add(local.get(&Query::of_name("")).as_ref(), vec![Query::of_name("BUILTIN")]);
    let mut found: Vec<Option<Named>> = queries.iter().map(|query| local.get(query)).collect();
    if let Some(domain) = accounts.domain().filter(|_| !anonymous) {
        let open: Vec<_> = queries.iter().zip(&mut found).filter(|(_, found)| found.is_none()).collect();
        domain.look_up(open, false).await;
        if let Err(error) = domain.look_up_on_host(queries, &mut found).await {
            tracing::warn!(%error, "the node cannot look up the realm's accounts");
        }
    }
    found
}

impl Domain {
    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.0.names.lock()
    }

    /// The domain's short name and its SID. Before the first ticket, the name is the first label of the realm.
    pub fn identity(&self) -> (String, Option<Sid>) {
        let joined = self.membership().account.as_ref().map(|account| (account.domain.clone(), account.sid.clone()));
        let (name, sid) = joined.or_else(|| self.cache().own.clone()).unzip();
        (name.unwrap_or_else(|| self.realm().split('.').next().unwrap_or_default().to_owned()), sid)
    }

    /// The domain itself and the queries that find it, once its SID is known.
    fn own_domain(&self) -> Option<(Named, Vec<Query>)> {
        let (name, sid) = self.identity();
        Some(Named::of_domain(sid?, &name, Some(&self.realm())))
    }

    /// Notes the name of a user who has logged on. `is_own` says that a ticket has shown the user to be of the server's own domain.
    pub(crate) fn remember_user(&self, Member { sid, domain, name, .. }: &Member, is_own: bool) {
        let named = Named { sid: sid.clone(), domain: domain.clone(), name: name.clone(), kind: SidType::User };
        let (mut domains, mut cache) = (Vec::new(), self.cache());
        if is_own {
            cache.own = sid.split().map(|(sid, _)| (domain.clone(), sid));
            domains.push("");
        }
        cache.add(Some(&named), named.queries(&domains));
    }

    /// Looks accounts up in the domain alone. The node finds a controller in DNS if none is configured.
    pub async fn find(&self, queries: &[Query]) -> Vec<Option<Named>> {
        let mut found = vec![None; queries.len()];
        self.look_up(queries.iter().zip(&mut found).collect(), true).await;
        found
    }

    /// Fills in the answers. A SID that the map gives to one account of the domain has that account's name.
    async fn look_up(&self, open: Vec<(&Query, &mut Option<Named>)>, must_ask: bool) {
        let (files, membership) = (self.files(), self.membership());
        let moved: BTreeMap<Query, &Sid> = files
            .sid_map
            .iter()
            .chain(&membership.sid_map)
            .flat_map(|(new, old)| old.iter().map(move |old| (Query::Sid(old.clone()), new)))
            .collect();
        let queries: Vec<Query> = open
            .iter()
            .map(|(query, _)| moved.get(query).map_or_else(|| (*query).clone(), |new| Query::Sid((*new).clone())))
            .collect();
        // Until a ticket has shown the domain's SID, the SID of the computer account tells it.
        let (account, known) = (Query::of_name(&self.keytab().account()), self.own_domain());
        let mut wanted: Vec<Query> = (known.is_none() && !queries.is_empty()).then(|| account.clone()).into_iter().collect();
        wanted.extend(queries.iter().filter(|query| known.as_ref().is_none_or(|(_, own)| !own.contains(query))).cloned());
        // Without an answer, older entries are shown.
        if !self.cache().due(&wanted).is_empty()
            && tokio::time::timeout(PATIENCE, self.ask_in_turn(self.refresh(&wanted, must_ask))).await.is_err()
        {
            *self.0.lookup_problem.lock() = Some(format!("no controller has answered within {PATIENCE:?}"));
        }
        self.cache().learn_own(&account);
        // A logon name of the own domain can have any suffix, so it must not hide a trusted
        // account.
        let has_suffix = |query: &Query| matches!(query, Query::Name { domain, .. } if domain.contains('.'));
        wanted.retain(|query| has_suffix(query) || self.cache().get(query).is_none());
        self.ask_trusts(&wanted).await;
        let (own, cache) = (self.own_domain(), self.cache());
        for ((asked, answer), query) in open.into_iter().zip(&queries) {
            *answer = own
                .as_ref()
                .filter(|(_, own)| own.contains(query))
                .map(|(named, _)| named.clone())
                .or_else(|| self.0.trusts.get(query).filter(|_| has_suffix(query)))
                .or_else(|| cache.get(query))
                .or_else(|| self.0.trusts.get(query));
            if let (Some(named), Query::Sid(sid)) = (answer, asked) {
                named.sid = sid.clone();
            }
        }
    }

    /// Looks names up on the host, in a Unix realm. The host's answer replaces a SID that was
    /// derived from a principal, because only a node that has seen the user's ticket knows that
    /// SID.
    async fn look_up_on_host(&self, queries: &[Query], found: &mut [Option<Named>]) -> Result<(), NameServiceError> {
        let realm = self.realm();
        for (query, answer) in queries.iter().zip(found) {
            let Query::Name { domain, name } = query else { continue };
            if answer.as_ref().is_none_or(|named| named.domain == realm)
                && let Some(named) = self.account_on_host(&format!("{domain}\\{}", name.to_lowercase())).await?
            {
                *answer = Some(named);
            }
        }
        Ok(())
    }

    /// The reason why the last lookup of an account got no answer. None if the domain has answered.
    pub fn lookup_problem(&self, query: &Query) -> Option<String> {
        self.trust_problem(query).or_else(|| self.0.lookup_problem.lock().clone())
    }

    /// Runs one request to the directory at a time, and none soon after a failure.
    pub(super) async fn ask_in_turn(&self, request: impl Future<Output = Result<(), String>>) {
        let mut failed = self.0.asking.lock().await;
        if failed.is_none_or(|at| at.elapsed() > PATIENCE) {
            let problem = request.await.err();
            if let Some(error) = &problem {
                tracing::warn!(error, "the node cannot look names up, so clients see SIDs; run tenure domain check");
                *failed = Some(Instant::now());
            }
            *self.0.lookup_problem.lock() = problem;
        }
    }

    async fn refresh(&self, queries: &[Query], must_ask: bool) -> Result<(), String> {
        // The lookup before this one may have found them.
        let due = self.cache().due(queries);
        if due.is_empty() { Ok(()) } else { self.ask_directory(&due, must_ask).await }
    }

    async fn ask_directory(&self, queries: &[&Query], must_ask: bool) -> Result<(), String> {
        if self.0.config.winbind {
            let outcome = self.ask_winbind(queries).await;
            // After a join, the operator may have stopped it.
            if outcome.is_ok() || self.membership().account.is_none() {
                return outcome;
            }
        }
        self.at_any_controller(must_ask, |controller| self.ask_controller(controller, queries)).await.map(drop)
    }

    async fn ask_winbind(&self, queries: &[&Query]) -> Result<(), String> {
        for query in queries {
            match winbind::look_up(query).await? {
                Some(named) => self.cache().add(Some(&named), vec![(*query).clone()]),
                None => self.cache().note_asked(&[query]),
            }
        }
        Ok(())
    }

    async fn ask_controller(&self, controller: Controller, queries: &[&Query]) -> Result<(), String> {
        let found = controller.log_on(&self.keytab()).await?.look_up(&self.identity().0, queries).await?;
        let realm = self.realm();
        self.cache().note_found(&realm, queries, &found);
        Ok(())
    }
}

impl NearNames for Domain {
    fn names(&self, sids: Vec<String>) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            let queries: Vec<Option<Query>> = sids.iter().map(|sid| sid.parse().ok().map(Query::Sid)).collect();
            let mut found = vec![None; sids.len()];
            let open = queries.iter().zip(&mut found).filter_map(|(query, found)| Some((query.as_ref()?, found))).collect();
            self.look_up(open, false).await;
            found
                .into_iter()
                .map(|named| named.map(|Named { domain, name, .. }| format!("{domain}\\{name}")).unwrap_or_default())
                .collect()
        })
    }
}
