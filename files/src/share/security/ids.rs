//! Maps SIDs to Unix ids and back: through the catalog's accounts, through its id map, or else through the host's name service.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::auth::{ServerNames, Users};
use identity::domain::{Domain, Named, Query, SidType, look_up};
use identity::unix::{self, UnixId};
use identity::{Accounts, Sid, Token};
use policy::Mapped;

use crate::share::security::host::{self, ask_host};

/// How long a client that reads an ACL waits for the host's SIDs.
const SIDS_WITHIN: Duration = Duration::from_secs(5);

/// The reason why a user has no Unix ids.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoIds {
    #[error("the user has no uid, which Unix permissions need: {advice}")]
    Unknown { advice: String },
    /// The host's name service has failed, and may know the user later.
    #[error("{0}")]
    Outage(String),
}

/// The ids that the host has given a user. Each counts only while the user's token has the SID beside it.
pub(crate) type OfHost = Vec<(Sid, UnixId)>;

/// The accounts that the server knows.
#[derive(Debug, Clone)]
pub(crate) struct Ids {
    names: ServerNames,
    pub(crate) users: Users,
    domain: Option<Domain>,
}

impl Ids {
    pub(crate) fn new(accounts: Accounts<'_>) -> Ids {
        Ids { names: accounts.names.clone(), users: accounts.users.clone(), domain: accounts.domain.cloned() }
    }

    pub(super) fn accounts(&self) -> Accounts<'_> {
        Accounts { names: &self.names, users: &self.users, domain: self.domain.as_ref() }
    }

    /// True if the numbers of the domain's accounts come from the catalog, and so never from the host.
    pub(super) fn has_map(&self) -> bool {
        self.accounts().domain().is_some_and(|domain| !domain.membership().ids.is_empty())
    }

    fn asks_host(&self) -> bool {
        self.accounts().domain().is_some_and(|domain| domain.membership().ids.is_empty())
    }

    /// The ids of a user whose token has no uid. A user of a domain keeps the domain's name, and so never becomes a local account.
    pub(crate) async fn of_user_on_host(&self, token: &Token, user: &str) -> Result<OfHost, NoIds> {
        let (sid, name) = (token.user(), user.to_owned());
        let missing = |advice: &str| NoIds::Unknown { advice: advice.to_owned() };
        match self.accounts().domain().filter(|_| !token.domain_groups().is_empty()) {
            Some(_) if self.has_map() => Err(missing(&format!("the id map has none for {sid}; see tenure idmap show"))),
            Some(domain) => {
                let ids = host::of_member(&domain, token, user).await.map_err(NoIds::Outage)?;
                ids.ok_or_else(|| missing("set an id map with tenure idmap set, or make the user known to the host"))
            }
            None => {
                let ids = ask_host(move || unix::ids_on_host(&name)).await.map_err(NoIds::Outage)?;
                let ids = ids.ok_or_else(|| {
                    if user.contains('\\') {
                        return missing(&format!(
                            "the host has to know the plain name at the logon, and the cluster may have no id map or controllers. \
                             For root, an instance or another realm, run tenure domain set sid_map+=S-1-22-1-UID={sid}"
                        ));
                    }
                    missing(&format!("run tenure user set '{user}' uid=N gid=N, or make the user known to the host"))
                })?;
                Ok(ids.into_iter().map(|id| (sid.clone(), id)).collect())
            }
        }
    }

    /// The ids that the catalog gives a SID. They are the same on all nodes.
    pub(super) fn ids_in_catalog(&self, sid: &Sid) -> Vec<UnixId> {
        let own = self.users.unix_ids(sid);
        self.accounts().domain().filter(|_| own.is_empty()).map_or(own, |domain| domain.membership().ids.ids(sid))
    }

    /// The ids of some SIDs, as far as the node knows them without asking.
    pub(crate) fn known(&self, sids: impl IntoIterator<Item = Sid>) -> Mapped {
        let asks_host = self.asks_host();
        let ids = |sid: &Sid| {
            Some(self.ids_in_catalog(sid)).filter(|ids| !asks_host || !ids.is_empty()).unwrap_or_else(|| host::IDS.get(sid))
        };
        sids.into_iter().map(|sid| (ids(&sid), sid)).map(|(ids, sid)| (sid, ids)).collect()
    }

    /// Asks the leader or the host for the SIDs that have no ids yet.
    pub(crate) async fn complete(&self, mapped: &mut Mapped) -> Result<(), String> {
        let lacking: Vec<Sid> = mapped.iter().filter(|(_, ids)| ids.is_empty()).map(|(sid, _)| sid.clone()).collect();
        let mut real = Vec::new();
        for named in look_up(self.accounts(), &lacking.iter().cloned().map(Query::Sid).collect::<Vec<_>>(), false)
            .await
            .into_iter()
            .flatten()
        {
            if named.domain != self.names.netbios() {
                real.push(named.sid);
            } else if named.kind == SidType::User {
                mapped.insert(named.sid, ask_host(move || unix::ids_on_host(&named.name)).await?.unwrap_or_default());
            }
        }
        let Some(domain) = self.accounts().domain() else { return Ok(()) };
        let foreign: Vec<Sid> = lacking.into_iter().filter(|sid| self.users.account(&Query::Sid(sid.clone())).is_none()).collect();
        if self.has_map() {
            // A SID that a client has made up must not take a slot of autorid.
            domain.provide_ids(&real).await?;
        } else {
            host::learn_ids(&domain, foreign.iter().cloned()).await?;
        }
        mapped.extend(self.known(foreign));
        Ok(())
    }

    /// The SID that the catalog gives an id.
    pub(super) fn sid_in_catalog(&self, id: UnixId) -> Option<Sid> {
        // An account that was imported from the host has no SID but that of its id.
        let own = self.users.account(&Query::Sid(id.sid())).map(|(_, sid, _)| sid).filter(|sid| *sid != id.sid());
        own.or_else(|| self.accounts().domain()?.membership().ids.sid(id))
    }

    /// The SID of the account that has this id, or else the id's own.
    pub(crate) fn sid(&self, id: UnixId) -> Sid {
        self.sid_in_catalog(id).or_else(|| host::SIDS.get(&id).filter(|_| self.asks_host())).unwrap_or_else(|| id.sid())
    }

    /// The names of those SIDs that an account has, as `ann` or `EXAMPLE\ann`.
    pub(crate) async fn names_of(&self, sids: Vec<Sid>) -> BTreeMap<Sid, String> {
        if sids.is_empty() {
            return BTreeMap::new();
        }
        let of_account = |sid: &Sid| UnixId::of(sid.as_bytes()).map_or_else(|| sid.clone(), |id| self.sid(id));
        let queries: Vec<Query> = sids.iter().map(of_account).map(Query::Sid).collect();
        let name_of = |named: Named| {
            let is_local = named.domain.is_empty() || named.domain == self.names.netbios();
            if is_local { named.name } else { format!("{}\\{}", named.domain, named.name) }
        };
        let found = look_up(self.accounts(), &queries, false).await;
        sids.into_iter().zip(found).filter_map(|(sid, named)| Some((sid, name_of(named?)))).collect()
    }

    /// The SID of the account with a name such as `alice`, `alice@example.com` or `EXAMPLE\alice`.
    pub(super) async fn sid_named(&self, name: &str) -> Option<Sid> {
        Some(look_up(self.accounts(), &[Query::of_name(name)], false).await.pop()??.sid)
    }

    /// Asks the host which accounts of the domain have the ids among these SIDs. True if [`Ids::sid`] now gives another SID for one.
    pub(crate) async fn learn_sids(&self, sids: impl Iterator<Item = Sid>) -> bool {
        let Some(domain) = self.accounts().domain().filter(|_| self.asks_host()) else { return false };
        let with_id = |sid: Sid| Some((UnixId::of(sid.as_bytes()).or_else(|| host::SHOWN.get(&sid))?, sid));
        let (ids, shown): (Vec<UnixId>, Vec<Sid>) = sids.filter_map(with_id).unzip();
        let learnt = tokio::time::timeout(SIDS_WITHIN, host::learn_sids(&domain, &ids)).await;
        if let Err(why) = learnt.unwrap_or_else(|_| Err("no answer in time".to_owned())) {
            tracing::warn!(why, "the node cannot ask the host for the SIDs of a file's owners, so clients may see their uids");
        }
        ids.into_iter().zip(shown).any(|(id, shown)| self.sid(id) != shown)
    }
}
