//! The numbers that the host's winbind or sssd gives the accounts of a domain, for a cluster without an id map.
//!
//! The node never asks the host for the groups of a user. winbind would answer with those of the user's last logon at smbd.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use identity::domain::{Domain, Named, Query, SidType, winbind};
use identity::unix::{self, HostError, UnixId};
use identity::{Sid, Token};
use parking_lot::Mutex;
use storage::Threads;

/// How long winbind or sssd may take.
const HOST_WITHIN: Duration = Duration::from_secs(10);
/// How long the node does not ask the host about an account again.
const FRESH_FOR: Duration = Duration::from_secs(60);
const CACHED_MAX: usize = 200_000;
/// A name service that hangs keeps these threads, and no share's.
static THREADS: LazyLock<Threads> = LazyLock::new(|| Threads::new(8));
/// The ids that the host has last given a SID.
pub(super) static IDS: Cache<Sid, Vec<UnixId>> = Cache(Mutex::new(BTreeMap::new()));
/// The SID that the host has last given an id.
pub(super) static SIDS: Cache<UnixId, Option<Sid>> = Cache(Mutex::new(BTreeMap::new()));
/// The other direction of `SIDS`. It tells which id to ask about again when a client is shown a SID.
pub(super) static SHOWN: Cache<Sid, Option<UnixId>> = Cache(Mutex::new(BTreeMap::new()));

/// The host's last answers. An old one still counts while the host fails.
pub(super) struct Cache<K, V>(Mutex<BTreeMap<K, (V, Instant)>>);

impl<K: Ord + Clone, V: Clone + Default> Cache<K, V> {
    pub(super) fn get(&self, key: &K) -> V {
        self.0.lock().get(key).map(|(value, _)| value.clone()).unwrap_or_default()
    }

    fn due(&self, keys: impl IntoIterator<Item = K>) -> Vec<K> {
        let known = self.0.lock();
        keys.into_iter().filter(|key| known.get(key).is_none_or(|(_, since)| since.elapsed() > FRESH_FOR)).collect()
    }

    fn put(&self, key: K, value: V) {
        let mut known = self.0.lock();
        if known.len() >= CACHED_MAX {
            known.clear();
        }
        known.insert(key, (value, Instant::now()));
    }
}

pub(super) async fn ask_host<T: Send + 'static>(ask: impl FnOnce() -> Result<T, HostError> + Send + 'static) -> Result<T, String> {
    let answer = tokio::time::timeout(HOST_WITHIN, THREADS.run(move || storage::Result::Ok(ask()))).await;
    let answer = answer.map_err(|_| "no answer in time".to_owned()).and_then(|answer| answer.map_err(|error| error.to_string()));
    answer
        .and_then(|answer| answer.map_err(|error| error.to_string()))
        .map_err(|why| format!("the host's name service has failed: {why}"))
}

fn note_sid(id: UnixId, sid: Option<Sid>) {
    if let Some(sid) = &sid {
        SHOWN.put(sid.clone(), Some(id));
    }
    SIDS.put(id, sid);
}

fn note(sid: Sid, ids: Vec<UnixId>) {
    for id in &ids {
        note_sid(*id, Some(sid.clone()));
    }
    IDS.put(sid, ids);
}

/// Asks the host for the ids of these SIDs. It takes the accounts' names, or winbind's word for the SIDs that have none.
pub(super) async fn learn_ids(domain: &Domain, sids: impl IntoIterator<Item = Sid>) -> Result<(), String> {
    let mut due = IDS.due(sids.into_iter().filter(Sid::is_of_domain));
    if due.is_empty() {
        return Ok(());
    } else if !domain.config().winbind {
        let named = domain.find(&due.iter().cloned().map(Query::Sid).collect::<Vec<_>>()).await;
        let ask = move || {
            for Named { sid, domain, name, kind } in named.into_iter().flatten() {
                let name = format!("{domain}\\{name}");
                let id = if kind == SidType::User {
                    unix::user_on_host(&name)?.map(|(uid, _)| UnixId::User(uid))
                } else {
                    unix::gid_on_host(&name)?.map(UnixId::Group)
                };
                if let Some(id) = id {
                    note(sid, vec![id]);
                }
            }
            Ok(())
        };
        ask_host(ask).await?;
        due = IDS.due(due);
    }
    match if has_winbind(domain).await? { winbind::ids(&due).await } else { Err(String::new()) } {
        Ok(found) => due.into_iter().zip(found).for_each(|(sid, ids)| note(sid, ids)),
        Err(why) if domain.config().winbind => return Err(why),
        // This host need not run a winbind.
        Err(_) => due.into_iter().for_each(|sid| IDS.put(sid.clone(), IDS.get(&sid))),
    }
    Ok(())
}

/// True if winbind's numbers are the host's. One that merely runs beside sssd may have others, which belong to other groups there.
async fn has_winbind(domain: &Domain) -> Result<bool, String> {
    let names_it =
        |line: &str| line.trim_start().starts_with("group:") && line.split('#').next().is_some_and(|line| line.contains("winbind"));
    let read = move || Ok(std::fs::read_to_string("/etc/nsswitch.conf").is_ok_and(|text| text.lines().any(names_it)));
    Ok(domain.config().winbind || ask_host(read).await?)
}

/// The ids that the host is being asked about. However that ends, it is not asked again at once.
struct Asking(Vec<UnixId>);

impl Drop for Asking {
    fn drop(&mut self) {
        for id in &self.0 {
            SIDS.put(*id, SIDS.get(id));
        }
    }
}

/// Asks the host for the SIDs of these ids, in the same way. Clients take turns, so that one request serves all files of an owner.
pub(super) async fn learn_sids(domain: &Domain, ids: &[UnixId]) -> Result<(), String> {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    if SIDS.due(ids.iter().copied()).is_empty() {
        return Ok(());
    }
    let _turn = TURN.lock().await;
    let Asking(due) = &Asking(SIDS.due(ids.iter().copied()));
    let mut unknown = due.clone();
    if !domain.config().winbind && !due.is_empty() {
        let name = |id: UnixId| if id.is_user() { unix::name_on_host(id.number()) } else { unix::group_name_on_host(id.number()) };
        let ids = due.clone();
        let names: Vec<Option<String>> = ask_host(move || ids.into_iter().map(name).collect()).await?;
        // A name without a domain may be that of a local account.
        let foreign =
            |(id, name): (&UnixId, Option<String>)| Some((*id, Query::of_name(&name.filter(|name| name.contains(['\\', '@']))?)));
        let (ids, queries): (Vec<UnixId>, Vec<Query>) = due.iter().zip(names).filter_map(foreign).unzip();
        for (id, named) in ids.into_iter().zip(domain.find(&queries).await).filter_map(|(id, named)| Some((id, named?))) {
            unknown.retain(|other| *other != id);
            note_sid(id, Some(named.sid));
        }
    }
    match if has_winbind(domain).await? { winbind::sids(&unknown).await } else { Err(String::new()) } {
        Ok(found) => unknown.into_iter().zip(found).for_each(|(id, sid)| note_sid(id, sid.filter(Sid::is_of_domain))),
        Err(why) if domain.config().winbind => return Err(why),
        Err(_) => {}
    }
    Ok(())
}

/// The uid of a user of the domain, and the gids of the groups in the ticket, the primary one first. Each id comes with its SID.
pub(super) async fn of_member(domain: &Domain, token: &Token, name: &str) -> Result<Option<Vec<(Sid, UnixId)>>, String> {
    let (user, groups, name) = (token.user(), token.domain_groups(), name.to_owned());
    let learnt = learn_ids(domain, groups.iter().chain([user]).cloned()).await;
    let account = ask_host(move || unix::user_on_host(&name)).await?;
    let uid = account.map(|(uid, _)| UnixId::User(uid)).or_else(|| IDS.get(user).into_iter().find(|id| id.is_user()));
    let Some(uid) = uid else { return learnt.map(|()| None) };
    if let Err(why) = learnt {
        tracing::warn!(%user, why, "a user connects with the gids that the node knows from before, and may lack some");
    }
    let gid = |sid: &Sid| Some((sid.clone(), IDS.get(sid).into_iter().find(|id| !id.is_user())?));
    // sssd can give each user a group of its own in place of the primary one.
    let own = || (user.clone(), UnixId::Group(account.map_or(unix::NOBODY, |(_, gid)| gid)));
    let primary = groups.first().and_then(gid).unwrap_or_else(own);
    Ok(Some([(user.clone(), uid), primary].into_iter().chain(groups.iter().skip(1).chain([user]).filter_map(gid)).collect()))
}
