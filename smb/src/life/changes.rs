//! Applies changed users, shares and settings to the sessions that there are.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use files::{Caller, Request, Share};
use futures::future::join_all;
use identity::auth::Users;
use lease::{OpenId, SessionId};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::Life;
use crate::open::Open;
use crate::session::{Session, Tree};

/// How often sessions are compared with the settings, besides when these change: a logon may have been under way then.
const COMPARE_EVERY: Duration = Duration::from_secs(5);
/// How long the server waits for the close of opens that their client can no longer use. A file system that hangs takes longer.
const CLOSED_WITHIN: Duration = Duration::from_secs(2);

/// Applies the changes in each life, until the server stops.
pub(crate) async fn follow(users: Users, life: watch::Receiver<Option<Arc<Life>>>, stop: CancellationToken) {
    let mut changes = users.changes();
    let mut compare = tokio::time::interval(COMPARE_EVERY);
    compare.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = compare.tick() => {}
            Ok(()) = changes.changed() => {}
            () = stop.cancelled() => return,
        }
        let now = life.borrow().clone();
        if let Some(life) = now {
            life.apply_changes().await;
        }
    }
}

impl Life {
    /// Ends the sessions and tree connects that the present settings would refuse, and gives the other sessions their present groups.
    pub(crate) async fn apply_changes(self: &Arc<Self>) {
        let (rules, mut closing) = (self.shares.server_rules(), Vec::new());
        for session in self.all_sessions() {
            if !self.refresh_token(&session) {
                tracing::info!(user = &*session.user, session = %session.id, "a session ends: its user or the domain was removed, or its user disabled");
                closing.extend(self.remove_session(session.id).map(|session| self.log_off(session)));
            } else if session.settled.dialect.0 < rules.min_dialect || rules.encrypt && !session.usage.is_told_to_encrypt() {
                // The client connects again, and learns of the new rule.
                tracing::info!(user = session.user_name(), session = %session.id, "a session ends: the server requires encryption or a higher dialect now");
                session.channels().iter().for_each(|channel| channel.connection.hand_over());
            } else {
                closing.extend(session.disk_trees().iter().filter_map(|(tree, share)| self.review_tree(&session, tree, share)));
            }
        }
        if tokio::time::timeout(CLOSED_WITHIN, join_all(closing)).await.is_err() {
            tracing::info!("the opens of disconnected clients are still being closed");
        }
    }

    /// Takes from a tree connect what its user has lost. Returns the task that closes the opens.
    fn review_tree(self: &Arc<Self>, session: &Arc<Session>, tree: &Tree, share: &Share) -> Option<tokio::task::JoinHandle<()>> {
        if !may_stay(session, tree, share) {
            tracing::info!(
                user = session.user_name(),
                share = share.config().name,
                "a client is disconnected from a share that has changed"
            );
            return Some(self.close_opens(Arc::clone(session), session.disconnect_tree(tree.id)));
        }
        let standing = Some(share.config().standing(&session.token()));
        let has_changed = std::mem::replace(&mut *tree.standing.lock(), standing) != standing;
        has_changed.then(|| tokio::spawn(Arc::clone(self).close_opens_without_rights(Arc::clone(session), tree.id)))
    }

    async fn close_opens_without_rights(self: Arc<Self>, session: Arc<Session>, tree: u32) {
        let token = session.token();
        let mut lost = Vec::new();
        for open in session.opens().iter().filter(|open| open.tree == tree) {
            if open.has_lost_rights(Arc::clone(&token)).await {
                tracing::info!(user = session.user_name(), path = %open.path(), "an open is closed, because its user has lost the rights to it");
                lost.extend(session.remove_open(open.id));
            }
        }
        self.release(&session, lost).await;
    }

    /// False if the session's user may no longer log on.
    fn refresh_token(&self, session: &Session) -> bool {
        if session.is_anonymous() {
            return true;
        } else if session.is_of_domain() {
            let (Some(domain), now) = (self.config.accounts().domain(), session.token()) else { return false };
            if let Some(token) = domain.renewed(&now) {
                session.swap_token(&now, token);
            }
            return true;
        }
        let Some(token) = self.config.users.known(&session.user) else { return false };
        if *session.token() != token {
            session.set_token(token);
        }
        true
    }

    /// Ends a session in the table. Its durable opens are closed first, since its user will not come back for them.
    fn log_off(self: &Arc<Self>, session: Arc<Session>) -> tokio::task::JoinHandle<()> {
        let kept = session.take_opens().into_iter().filter(|open| open.is_kept()).collect();
        let (life, id) = (Arc::clone(self), session.id);
        tokio::spawn(async move {
            life.release(&session, kept).await;
            if let Err(error) = life.service.end_session(id).await {
                // The SDK repeats it until the life ends, and then the table knows anyway.
                tracing::debug!(session = %id, %error, "the cluster has not confirmed a logoff; the SDK retries");
            }
        })
    }

    /// Ends those of these sessions that this server has, for an administrator.
    pub(crate) async fn end_for_administrator(self: &Arc<Self>, ids: impl Iterator<Item = SessionId>) {
        let ending: Vec<_> = ids.filter_map(|id| self.remove_session(id)).map(|session| self.log_off(session)).collect();
        if tokio::time::timeout(CLOSED_WITHIN, join_all(ending)).await.is_err() {
            tracing::info!("the opens of sessions that an administrator has ended still wait for their file system");
        }
    }

    /// Closes an open for an operator. Returns its share and path, or none if no session of this server has it.
    pub(crate) async fn close_for_operator(self: &Arc<Self>, id: OpenId) -> Option<String> {
        let (session, open) = self.sessions().all().find_map(|session| Some((Arc::clone(session), session.remove_open(id)?)))?;
        let file = format!("{}\\{}", open.share.config().name, open.path());
        if tokio::time::timeout(CLOSED_WITHIN, self.close_opens(session, vec![open])).await.is_err() {
            tracing::info!(file, "an open that an operator has closed still waits for its file system");
        }
        Some(file)
    }

    fn close_opens(self: &Arc<Self>, session: Arc<Session>, opens: Vec<Arc<Open>>) -> tokio::task::JoinHandle<()> {
        let life = Arc::clone(self);
        tokio::spawn(async move { life.release(&session, opens).await })
    }

    async fn release(&self, session: &Session, opens: Vec<Arc<Open>>) {
        let release = |open: Arc<Open>| async move {
            self.forget_breaks(session.client, &open);
            let mut caller = Caller::silent(Arc::clone(&self.service), session.id, session.token(), Request::of_node());
            if let Err(error) = open.into_file().release(&mut caller).await {
                tracing::warn!(session = %session.id, %error, "the close of a disconnected client's open has failed");
            }
        };
        join_all(opens.into_iter().map(release)).await;
    }
}

/// True if the share's present settings admit this tree connect. A client learns only from a new one that it has to encrypt.
fn may_stay(session: &Session, tree: &Tree, share: &Share) -> bool {
    let config = share.config();
    !share.is_removed()
        && session.channels().iter().any(|channel| channel.connection.origin.may_enter(&config, &session.token()))
        && (!config.encrypt || tree.encrypts.load(Ordering::Relaxed) || session.usage.is_told_to_encrypt())
}
