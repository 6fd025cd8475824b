//! The user behind the ids that an NFS client sends.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use identity::auth::{ServerNames, Users};
use identity::domain::Query;
use identity::sid::ADMINISTRATORS;
use identity::unix::{self, UnixId};
use identity::{Accounts, Sid, Token};
use moka::sync::Cache;
use parking_lot::Mutex;
use policy::{Mapped, ShareSpec, names, own_ids};
use tenure_boxed::boxed;

use crate::base::{Error, Result};
use crate::share::Share;
use crate::share::security::host::ask_host;
use crate::share::security::ids::Ids;

/// How long an answer of the host's name service counts. Each request of a client would ask again.
const ANSWER_LASTS: Duration = Duration::from_secs(10);
const DOUBT_LOGGED_EVERY: Duration = Duration::from_secs(60);
const ANSWERS_MAX: u64 = 16_384;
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
    static ANSWERS: LazyLock<Cache<Sid, Arc<OnHost>>> =
        LazyLock::new(|| Cache::builder().max_capacity(ANSWERS_MAX).time_to_live(ANSWER_LASTS).build());
    if let Some(known) = ANSWERS.get(sid) {
        return Ok(known);
    }
    let answer = Arc::new(ask.await.map_err(|why| {
        tracing::warn!(%sid, why, "an NFS client has to wait, because the node cannot look its user up");
        Error::Unavailable
    })?);
    ANSWERS.insert(sid.clone(), Arc::clone(&answer));
    Ok(answer)
}

async fn user_with_uid(uid: u32) -> Answer {
    let ask = move || {
        let Some(name) = unix::name_on_host(uid)? else { return Ok(OnHost::default()) };
        Ok(OnHost { ids: unix::ids_on_host(&name)?.unwrap_or_default(), name })
    };
    ask_host(ask).await
}

async fn user_named(name: String) -> Answer {
    ask_host(move || Ok(OnHost { ids: unix::ids_on_host(&name)?.unwrap_or_default(), name })).await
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

    /// True for the uid of a disabled or removed user. NFS has no logon that could refuse them.
    fn bars(&self, uid: u32) -> bool {
        // Every client mounts as root, and squashed users act as nobody.
        if [0, unix::NOBODY].contains(&uid) {
            return false;
        }
        let id = UnixId::User(uid);
        match self.users.account(&Query::Sid(id.sid())) {
            Some((name, ..)) => self.users.is_disabled(&name),
            None => self.users.has_removed_user_with(uid) && self.sid_in_catalog(id).is_none(),
        }
    }
}

/// Finds the users behind the ids of NFS requests to one share.
struct Lookup<'a> {
    accounts: &'a Ids,
    config: &'a ShareSpec,
    /// False for the plan of a change, which goes by the catalog alone.
    asks_host: bool,
}

impl Lookup<'_> {
    /// The token of a request, under the options of its client's network.
    async fn token(&self, client: Option<IpAddr>, uid: u32, gids: &[u32]) -> Result<Token> {
        let config = self.config;
        let options = config.export_options(client);
        let mut token = self.listed_token(options.uid(uid), gids, |gid| options.gid(gid)).await?;
        let mut is_barred = self.accounts.bars(uid);
        let mut only_reads = options.read_only;
        if [&config.deny, &config.deny_write, &config.read].iter().any(|list| !list.is_empty()) {
            // The lists that take rights away go on binding the user whom the client names.
            let claimed =
                if options.squashes(uid) { Box::pin(self.listed_token(uid, gids, |gid| gid)).await? } else { token.clone() };
            is_barred |= claimed.is_barred() || Box::pin(self.may_name(&config.deny, &claimed)).await?;
            for list in [&config.deny_write, &config.read] {
                only_reads = only_reads || Box::pin(self.may_name(list, &claimed)).await?;
            }
        }
        if is_barred {
            token = token.barred();
        }
        Ok(if only_reads { token.for_reading() } else { token })
    }

    async fn user_on_host(&self, uid: u32) -> Result<Arc<OnHost>> {
        if self.asks_host { remembered(&UnixId::User(uid).sid(), user_with_uid(uid)).await } else { Ok(Arc::default()) }
    }

    /// The catalog's user without a uid who has the name of this user of the host.
    fn namesake(&self, user: &OnHost) -> Option<Token> {
        self.accounts.users.identity(&user.name).filter(|namesake| namesake.uid().is_none())
    }

    /// The ids of a name in the share's lists. The host counts only for a name outside the catalog.
    async fn ids_of(&self, sid: &Sid) -> Result<Vec<UnixId>> {
        let accounts = self.accounts;
        let own = accounts.ids_in_catalog(sid);
        if self.asks_host && own.is_empty() && !accounts.has_map() && accounts.users.account(&Query::Sid(sid.clone())).is_none() {
            return Ok(remembered(sid, accounts.of_foreign(self.config, sid)).await?.ids.clone());
        }
        Ok(own)
    }

    /// The token of a uid, with each SID of the share's lists that stands for it. `squash` maps
    /// each gid.
    async fn listed_token(&self, uid: u32, gids: &[u32], squash: impl Fn(u32) -> u32) -> Result<Token> {
        let config = self.config;
        let group = |gid: u32| UnixId::Group(squash(gid));
        let mut ids: Vec<UnixId> = [UnixId::User(uid)].into_iter().chain(gids.iter().copied().map(group)).collect();
        if gids.len() > AUTH_SYS_GROUPS {
            let on_host = Box::pin(self.user_on_host(uid)).await?;
            ids.extend(on_host.ids.iter().filter(|id| !id.is_user()).map(|id| group(id.number())));
        }
        let token = self.accounts.token_of(&ids);
        let listed = config.write.iter().chain(&config.allow).chain([&config.deny_write, &config.read, &config.deny]).flatten();
        let unmatched: Vec<&Sid> = listed.filter(|sid| !token.is(sid.as_bytes())).collect();
        if unmatched.is_empty() {
            return Ok(token);
        }
        Box::pin(self.with_matching(token, unmatched, &ids)).await
    }

    /// Adds those of these SIDs that stand for a user who has the ids only on the host, as an SMB
    /// session of that user would have them. The first id is the uid.
    async fn with_matching(&self, mut token: Token, listed: Vec<&Sid>, ids: &[UnixId]) -> Result<Token> {
        let user = self.user_on_host(ids[0].number()).await?;
        let namesake = self.namesake(&user);
        for sid in listed {
            // AUTH_SYS has room for only 16 groups, so those of the host count too.
            let has_id = own_ids(&self.ids_of(sid).await?).iter().any(|own| ids.contains(own) || user.ids.contains(own));
            if has_id || namesake.as_ref().is_some_and(|namesake| namesake.is(sid.as_bytes())) {
                token = token.with_group(sid);
            }
        }
        let is_disabled = namesake.is_some() && self.accounts.users.is_disabled(&user.name);
        Ok(if is_disabled { token.barred() } else { token })
    }

    /// True if a list that takes rights away names this user, or could do so.
    ///
    /// A host whose winbind or sssd is stopped answers that it has no such account. So a name
    /// without ids binds every uid that the catalog cannot tell from it.
    async fn may_name(&self, list: &[Sid], token: &Token) -> Result<bool> {
        if names(list, token) {
            return Ok(true);
        }
        let users = &self.accounts.users;
        let Some(uid) = token.uid().filter(|uid| *uid != 0) else { return Ok(false) };
        if list.is_empty() || !self.asks_host || users.account(&Query::Sid(token.user().clone())).is_some() {
            return Ok(false);
        }
        let user = self.user_on_host(uid).await?;
        if self.namesake(&user).is_some() {
            return Ok(false);
        }
        let has_unknown_groups = token.gids().len() > AUTH_SYS_GROUPS && user.ids.is_empty();
        for sid in list {
            let could_match = match (self.ids_of(sid).await?.first(), users.account(&Query::Sid(sid.clone()))) {
                (Some(id), _) => has_unknown_groups && !id.is_user(),
                // Well-known SIDs have no ids, and the token has those that apply.
                (None, None) => sid.is_of_domain(),
                // The members of the catalog's groups are users of the catalog.
                (None, Some((_, _, true))) => false,
                (None, Some((name, _, false))) => {
                    let is_of_domain = self.accounts.sid_in_catalog(UnixId::User(uid)).is_some();
                    !is_of_domain && remembered(sid, user_named(name)).await?.ids.is_empty()
                }
            };
            if could_match {
                self.note_doubt(uid, sid);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tells the operator why a list binds a user whom it does not name. Clients repeat their
    /// requests, so the log gets few of them.
    fn note_doubt(&self, uid: u32, listed: &Sid) {
        static LOGGED_AT: Mutex<Option<Instant>> = Mutex::new(None);
        let mut logged_at = LOGGED_AT.lock();
        if logged_at.is_none_or(|at| at.elapsed() > DOUBT_LOGGED_EVERY) {
            *logged_at = Some(Instant::now());
            tracing::warn!(share = self.config.name, uid, %listed, "an NFS user is restricted, because the node lacks the Unix ids that tell it from a listed account");
        }
    }
}

/// The accounts of a catalog that no node follows yet. A plan gets their tokens from the code that
/// serves NFS requests.
#[derive(Debug)]
pub struct PlannedUsers(Ids);

impl PlannedUsers {
    /// Neither the host nor a domain adds to these users.
    pub fn new(users: &Users) -> PlannedUsers {
        PlannedUsers(Ids::new(Accounts { names: &ServerNames::new(""), users, domain: None }))
    }

    /// The token of a request without Kerberos.
    #[expect(clippy::missing_panics_doc, reason = "no input can cause that")]
    pub fn nfs_user(&self, config: &ShareSpec, client: IpAddr, uid: u32, gids: &[u32]) -> Token {
        let lookup = Lookup { accounts: &self.0, config, asks_host: false };
        let token = lookup.token(Some(client), uid, gids).now_or_never();
        token.and_then(Result::ok).expect("only the host's name service can wait or fail")
    }

    /// The token of a request whose ticket proves this user.
    pub fn kerberos_user(&self, config: &ShareSpec, client: IpAddr, user: Token) -> Token {
        Arc::unwrap_or_clone(self.0.under_export(config, client, Arc::new(user)))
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

    /// The user of an NFS request, under the options of its client's network. The share comes from
    /// [`for_posix`](Share::for_posix).
    #[boxed]
    pub async fn nfs_user_at(&self, client: Option<IpAddr>, uid: u32, gids: &[u32]) -> Result<Token> {
        let accounts = self.view.ids.as_ref().ok_or(Error::Unavailable)?;
        Lookup { accounts, config: &self.config(), asks_host: true }.token(client, uid, gids).await
    }
}
