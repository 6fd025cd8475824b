//! The node gives its SMB server the catalog's computer account, id map and SID map, and forwards that server's requests to the leader.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use rpc::proto::v1 as pb;

use super::controller::Controller;
use super::idmap::IdMap;
use super::{Account, Domain, Keytab};
use crate::auth::kerberos::Member;
use crate::unix::{NOBODY, UnixId};
use crate::{Sid, Token};

/// How long a client waits for ids that the id map lacks.
const IDS_WITHIN: Duration = Duration::from_secs(4);
/// How long a node does not ask again for the id of a SID that got none.
pub(super) const ASKS_AGAIN_AFTER: Duration = Duration::from_secs(30);
pub(super) const ASKED_MAX: u64 = 200_000;

/// For a SID of the domain, the further SIDs that its users have here.
pub type SidMap = BTreeMap<Sid, Vec<Sid>>;

/// The node that serves the domain's users.
pub trait Node: Debug + Send + Sync {
    /// Has a controller check a logon, at most once. Clients take turns.
    fn check_logon(&self, client: Option<IpAddr>, logon: pb::NetworkLogon) -> BoxFuture<'_, pb::LogonVerdict>;

    /// Has the leader give these SIDs ids, as far as it can. Afterwards this node's id map has them.
    fn provide_ids(&self, sids: Vec<Sid>) -> BoxFuture<'_, Result<(), String>>;

    /// The best controller that answers, apart from those with these DNS names.
    fn find_controller(&self, except: Vec<String>) -> BoxFuture<'_, Result<Controller, String>>;

    /// Has a controller look up names and SIDs of trusted domains. Each gets one entry.
    fn translate(&self, accounts: Vec<String>) -> BoxFuture<'_, Result<Vec<pb::TranslatedAccount>, String>>;
}

/// One version of the catalog, as far as it concerns the domain.
#[derive(Debug, Default)]
pub struct Membership {
    /// None if the cluster has only a keytab.
    pub account: Option<Account>,
    /// It replaces the keytab in the file.
    pub keytab: Option<Arc<Keytab>>,
    /// It counts beside the SID map in the file.
    pub sid_map: SidMap,
    /// Empty if each node asks its host.
    pub ids: Arc<IdMap>,
    /// None in a server that is no node of a cluster.
    pub node: Option<Arc<dyn Node>>,
}

/// A number that no other version of any domain's settings has.
pub(super) fn new_version() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_add(1, Ordering::Relaxed) + 1
}

impl Domain {
    pub fn set_membership(&self, membership: Membership) {
        self.0.membership.send_replace(Arc::new(membership));
        self.note_change();
    }

    pub fn membership(&self) -> Arc<Membership> {
        Arc::clone(&self.0.membership.borrow())
    }

    /// Makes the tokens that there are outdated. It has to follow the change.
    pub(super) fn note_change(&self) {
        self.0.version.store(new_version(), Ordering::SeqCst);
    }

    /// The SIDs in a user's ticket, those that the SID maps add, and the Unix ids of all of them.
    pub(crate) fn token(&self, member: Arc<Member>) -> Token {
        let (version, files, membership) = (self.0.version.load(Ordering::SeqCst), self.files(), self.membership());
        let of_host: Vec<Sid> = member.host_ids.iter().map(|id| id.sid()).collect();
        let own = || member.groups.iter().chain([&member.sid]).chain(&of_host);
        let mapped = own().flat_map(|sid| [&files.sid_map, &membership.sid_map].map(|map| map.get(sid))).flatten().flatten();
        let token = Token::of_user(member.sid.clone(), &mapped.chain(&member.groups).cloned().collect::<Vec<Sid>>());
        let ids = if !membership.ids.is_empty() {
            unix_ids(&membership.ids, &member, &token)
        } else if token.uid().is_none() {
            member.host_ids.clone()
        } else {
            Vec::new()
        };
        // A share's `allow` and `deny` name the host's account by these SIDs. So the token keeps
        // them, even if the SID map gives the user other ids.
        let token = of_host.iter().fold(token, Token::with_group);
        token.with_ids(&ids).of_member(member, version)
    }

    /// The token of the same logon under the present settings. None if these have not changed.
    pub fn renewed(&self, token: &Token) -> Option<Token> {
        let (member, version) = token.member()?;
        (*version != self.0.version.load(Ordering::SeqCst)).then(|| self.token(Arc::clone(member)))
    }

    /// Has the leader extend the id map, if that lacks one of these SIDs. They have to be those of real accounts, since each may take a slot.
    pub async fn provide_ids(&self, sids: impl IntoIterator<Item = &Sid>) -> Result<(), String> {
        let membership = self.membership();
        let mut lacking: Vec<Sid> = sids.into_iter().filter(|sid| membership.ids.lacks(sid)).cloned().collect();
        lacking.retain(|sid| !self.0.without_id.contains_key(sid));
        let Some(node) = membership.node.as_ref().filter(|_| !lacking.is_empty()) else { return Ok(()) };
        let provided = tokio::time::timeout(IDS_WITHIN, node.provide_ids(lacking.clone())).await;
        provided.map_err(|_| "the leader has not answered in time")??;
        let ids = &self.membership().ids;
        for sid in lacking.into_iter().filter(|sid| ids.lacks(sid)) {
            self.0.without_id.insert(sid, ());
        }
        Ok(())
    }
}

/// A user's uid and gids. Empty if the user has no uid.
fn unix_ids(map: &IdMap, member: &Member, token: &Token) -> Vec<UnixId> {
    let gid = |sid: &Sid| map.ids(sid).into_iter().find(|id| !id.is_user());
    let of_map = map.ids(&member.sid).into_iter().find(|id| id.is_user());
    let Some(uid) = token.uid().map(UnixId::User).or(of_map) else { return Vec::new() };
    // Another of the user's groups must not get the new files, since its members would gain rights to them.
    let primary = member.groups.first().and_then(gid).or_else(|| token.gids().first().copied().map(UnixId::Group));
    let others = token.groups().chain([member.sid.clone()]).filter_map(|sid| gid(&sid)).filter(|id| Some(*id) != primary);
    [uid, primary.unwrap_or(UnixId::Group(NOBODY))].into_iter().chain(others).collect()
}
