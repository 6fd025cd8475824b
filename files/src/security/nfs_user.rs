//! The user behind the ids that an NFS client sends.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::domain::Query;
use identity::sid::ADMINISTRATORS;
use identity::unix::{self, UnixId};
use identity::{Sid, Token};
use parking_lot::Mutex;
use tenure_boxed::boxed;

use super::host::ask_host;
use super::ids::{Ids, Mapped, own_ids};
use crate::error::{Error, Result};
use crate::rules::{ShareSpec, names};
use crate::share::Share;

/// How long an answer of the host's name service counts. Each request of a client would ask again.
const ANSWER_LASTS: Duration = Duration::from_secs(10);
const ANSWERS_MAX: usize = 16_384;
/// AUTH_SYS has room for this many groups beside the primary one. A client drops any further ones.
const AUTH_SYS_GROUPS: usize = 16;

/// An account as the host knows it. Without ids, the host has no such account.
#[derive(Debug, Default)]
struct OnHost {
    name: String,
    /// A user's uid and groups, or a group's gid.
    ids: Vec<UnixId>,
}

type Answer = std::result::Result<OnHost, String>;

/// The host's last answer for a SID, unless that is old.
async fn remembered(sid: &Sid, ask: impl Future<Output = Answer>) -> Result<Arc<OnHost>> {
    static ANSWERS: Mutex<BTreeMap<Sid, (Instant, Arc<OnHost>)>> = Mutex::new(BTreeMap::new());
    if let Some((_, known)) = ANSWERS.lock().get(sid).filter(|(since, _)| since.elapsed() < ANSWER_LASTS) {
        return Ok(Arc::clone(known));
    }
    let answer = Arc::new(ask.await.map_err(|why| {
        tracing::warn!(%sid, why, "an NFS client has to wait, because the node cannot look its user up");
        Error::Unavailable
    })?);
    let mut answers = ANSWERS.lock();
    if answers.len() >= ANSWERS_MAX {
        answers.clear();
    }
    answers.insert(sid.clone(), (Instant::now(), Arc::clone(&answer)));
    Ok(answer)
}

async fn user_with_uid(uid: u32) -> Answer {
    let ask = move || {
        let Some(name) = unix::name_on_host(uid)? else { return Ok(OnHost::default()) };
        Ok(OnHost { ids: unix::ids_on_host(&name)?.unwrap_or_default(), name })
    };
    ask_host(ask).await
}

impl Ids {
    /// The accounts that have these ids add their SIDs, so that ACLs can name them.
    pub(super) fn token_of(&self, ids: &[UnixId]) -> Token {
        let own = self.users.account(&Query::Sid(ids[0].sid())).and_then(|(name, ..)| self.users.identity(&name));
        let token = own.unwrap_or_else(|| Token::of_user(self.sid_in_catalog(ids[0]).unwrap_or_else(|| ids[0].sid()), &[]));
        let administrators = Sid::decode(&ADMINISTRATORS).filter(|_| ids[0] == UnixId::User(0));
        let groups = ids.iter().filter_map(|id| self.sid_in_catalog(*id)).chain(administrators);
        groups.fold(token.with_ids(ids), |token, group| token.with_group(&group))
    }

    /// The ids that the host gives a user or a group of the domain.
    async fn of_foreign(&self, config: &ShareSpec, sid: &Sid) -> Answer {
        let Some((name, _)) = config.foreign_names.iter().find(|(_, known)| known == sid).cloned() else {
            let mut mapped = Mapped::from([(sid.clone(), Vec::new())]);
            self.complete(&mut mapped).await?;
            return Ok(OnHost { name: String::new(), ids: mapped.remove(sid).unwrap_or_default() });
        };
        let ask = move || match unix::ids_on_host(&name)? {
            Some(ids) => Ok(OnHost { name, ids }),
            None => Ok(OnHost { ids: unix::gid_on_host(&name)?.map(UnixId::Group).into_iter().collect(), name }),
        };
        ask_host(ask).await
    }

    /// The token of a uid, with each SID of the share's lists that stands for it. `squash` maps
    /// each gid.
    async fn listed_token(&self, config: &ShareSpec, uid: u32, gids: &[u32], squash: impl Fn(u32) -> u32) -> Result<Token> {
        let group = |gid: u32| UnixId::Group(squash(gid));
        let mut ids: Vec<UnixId> = [UnixId::User(uid)].into_iter().chain(gids.iter().copied().map(group)).collect();
        if gids.len() > AUTH_SYS_GROUPS {
            let on_host = Box::pin(remembered(&ids[0].sid(), user_with_uid(uid))).await?;
            ids.extend(on_host.ids.iter().filter(|id| !id.is_user()).map(|id| group(id.number())));
        }
        let token = self.token_of(&ids);
        let listed = config.write.iter().chain(&config.allow).chain([&config.deny_write, &config.read, &config.deny]).flatten();
        let unmatched: Vec<&Sid> = listed.filter(|sid| !token.is(sid.as_bytes())).collect();
        if unmatched.is_empty() {
            return Ok(token);
        }
        let matching = Box::pin(self.matching(config, unmatched, (uid, &ids))).await?;
        Ok(matching.iter().fold(token, Token::with_group))
    }

    /// Those of these SIDs that stand for a user who has the ids only on the host, as an SMB session of that user would.
    async fn matching(&self, config: &ShareSpec, listed: Vec<&Sid>, (uid, ids): (u32, &[UnixId])) -> Result<Vec<Sid>> {
        let user = remembered(&ids[0].sid(), user_with_uid(uid)).await?;
        let namesake = self.users.identity(&user.name).filter(|namesake| namesake.uid().is_none());
        let mut matching = Vec::new();
        for sid in listed {
            let mut own = self.ids_in_catalog(sid);
            if own.is_empty() && !self.has_map() && self.users.account(&Query::Sid(sid.clone())).is_none() {
                own.clone_from(&remembered(sid, self.of_foreign(config, sid)).await?.ids);
            }
            // AUTH_SYS has room for only 16 groups, so those of the host count too.
            let has_id = own_ids(&own).iter().any(|own| ids.contains(own) || user.ids.contains(own));
            if has_id || namesake.as_ref().is_some_and(|namesake| namesake.is(sid.as_bytes())) {
                matching.push(sid.clone());
            }
        }
        Ok(matching)
    }
}

impl Share {
    /// The uid or gid for an owner that an NFS client has sent as a name, such as `alice@example.com`. Macs do that.
    /// Linux sends names with Kerberos.
    #[boxed]
    pub async fn id_named(&self, name: &str, is_user: bool) -> Result<Option<u32>> {
        let accounts = self.view.ids.as_ref().ok_or(Error::Unavailable)?;
        // The domain of NFSv4 is a setting of the client, and need not be one of Active Directory.
        let short = name.rsplit_once('@').map_or(name, |(short, _)| short).to_owned();
        for name in [name, &short] {
            let mut ids = accounts.known(accounts.sid_named(name).await);
            if ids.values().any(Vec::is_empty)
                && let Err(why) = accounts.complete(&mut ids).await
            {
                tracing::warn!(name, why, "the node cannot get the id of an owner that an NFS client has named");
            }
            if let Some(id) = ids.values().flat_map(|ids| own_ids(ids)).find(|id| id.is_user() == is_user) {
                return Ok(Some(id.number()));
            }
        }
        let on_host = move || {
            if is_user {
                Ok(unix::ids_on_host(&short)?.and_then(|ids| ids.first().map(|id| id.number())))
            } else {
                unix::gid_on_host(&short)
            }
        };
        ask_host(on_host).await.map_err(|_| Error::Unavailable)
    }

    /// The user of an NFS request, on a share from [`for_posix`](Share::for_posix).
    #[boxed]
    pub async fn nfs_user(&self, uid: u32, gids: &[u32]) -> Result<Token> {
        self.nfs_user_at(None, uid, gids).await
    }

    /// The user of an NFS request, under the options of its client's network.
    #[boxed]
    pub async fn nfs_user_at(&self, client: Option<IpAddr>, uid: u32, gids: &[u32]) -> Result<Token> {
        let (config, accounts) = (self.config(), self.view.ids.as_ref().ok_or(Error::Unavailable)?);
        let options = config.export_options(client);
        let mut token = accounts.listed_token(&config, options.uid(uid), gids, |gid| options.gid(gid)).await?;
        let mut only_reads = options.read_only;
        let has_restrictions = [&config.deny, &config.deny_write, &config.read].iter().any(|list| !list.is_empty());
        if options.squashes(uid) && has_restrictions {
            // The lists that take rights away go on binding the user whom the client names.
            let claimed = Box::pin(accounts.listed_token(&config, uid, gids, |gid| gid)).await?;
            token = config.deny.iter().filter(|sid| claimed.is(sid.as_bytes())).fold(token, Token::with_group);
            only_reads |= names(&config.deny_write, &claimed) || names(&config.read, &claimed);
        }
        Ok(if only_reads { token.for_reading() } else { token })
    }
}
