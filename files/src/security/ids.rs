//! Maps SIDs to Unix ids and back: through the catalog, and for users and groups of a domain through the host's name service.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use smb_files::Threads;
use smb_logon::auth::{ServerNames, Users};
use smb_logon::domain::{Domain, Query, SidType, look_up};
use smb_logon::unix::{self, UnixId};
use smb_logon::{Accounts, Sid};

/// How long winbind or sssd may take.
const HOST_WITHIN: Duration = Duration::from_secs(10);
/// A name service that hangs keeps these threads, and no share's.
static THREADS: LazyLock<Threads> = LazyLock::new(|| Threads::new(8));

/// The Unix ids of some SIDs: for a user the uid and the groups, and for a group its gid.
pub(crate) type Mapped = BTreeMap<Sid, Vec<UnixId>>;

/// The accounts that the server knows.
#[derive(Debug, Clone)]
pub(crate) struct Ids {
    names: ServerNames,
    pub(super) users: Users,
    domain: Option<Domain>,
}

pub(super) async fn ask_host<T: Send + 'static>(ask: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    let answer = tokio::time::timeout(HOST_WITHIN, THREADS.run(move || smb_files::Result::Ok(ask()))).await;
    let answer = answer.map_err(|_| "no answer in time".to_owned()).and_then(|answer| answer.map_err(|error| error.to_string())?);
    answer.map_err(|why| format!("the host's name service has failed: {why}"))
}

impl Ids {
    pub(crate) fn new(accounts: Accounts<'_>) -> Ids {
        Ids { names: accounts.names.clone(), users: accounts.users.clone(), domain: accounts.domain.cloned() }
    }

    /// The ids of a user who has none in the catalog. A user of a domain keeps the domain's name, and so never becomes a local account.
    pub(crate) async fn of_user_on_host(user: &str) -> Result<Vec<UnixId>, String> {
        let name = user.to_owned();
        ask_host(move || unix::ids_on_host(&name).map_err(|error| error.to_string())).await?.ok_or_else(|| {
            format!("the user has no uid, which Unix permissions need: run tenure user set '{user}' uid=N gid=N, or make the user known to the host")
        })
    }

    /// The ids that need no question to the host.
    pub(crate) fn known(&self, sids: impl IntoIterator<Item = Sid>) -> Mapped {
        sids.into_iter().map(|sid| (self.users.unix_ids(&sid), sid)).map(|(ids, sid)| (sid, ids)).collect()
    }

    /// Asks the host for the SIDs that have no ids yet.
    pub(crate) async fn complete(&self, mapped: &mut Mapped) -> Result<(), String> {
        let queries: Vec<Query> = mapped.iter().filter(|(_, ids)| ids.is_empty()).map(|(sid, _)| Query::Sid(sid.clone())).collect();
        let accounts = Accounts { names: &self.names, users: &self.users, domain: self.domain.as_ref() };
        for named in look_up(accounts, &queries, false).await.into_iter().flatten() {
            let is_local = named.domain == self.names.netbios();
            let name = if is_local { named.name } else { format!("{}\\{}", named.domain, named.name) };
            let ask = move || match named.kind {
                SidType::User => unix::ids_on_host(&name),
                SidType::Group => Ok(unix::gid_on_host(&name)?.map(|gid| vec![UnixId::Group(gid)])),
                SidType::Domain | SidType::Alias | SidType::WellKnownGroup | SidType::Unknown => Ok(None),
            };
            mapped.insert(named.sid, ask_host(move || ask().map_err(|error| error.to_string())).await?.unwrap_or_default());
        }
        Ok(())
    }

    /// The SID of the account that has this id, or else the id's own.
    pub(crate) fn sid(&self, id: UnixId) -> Sid {
        self.users.account(&Query::Sid(id.sid())).map_or_else(|| id.sid(), |(_, sid, _)| sid)
    }
}
