//! Applies a changed file of users to the sessions that there are.

use std::sync::Arc;
use std::time::Duration;

use smb_logon::auth::Users;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::Life;
use crate::session::Session;

/// How often sessions are compared with the users, besides when these change: a logon may have been under way then.
const COMPARE_EVERY: Duration = Duration::from_secs(5);

/// Has each life heed the users, until the server stops.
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
            life.heed_users().await;
        }
    }
}

impl Life {
    /// Ends the sessions of users that may not log on any more, as if they had logged off, and has the others be who the file says now.
    async fn heed_users(&self) {
        let sessions: Vec<Arc<Session>> = self.sessions().all().cloned().collect();
        for session in sessions.into_iter().filter(|session| !session.is_anonymous() && !session.is_of_domain()) {
            if let Some(token) = self.config.users.known(&session.user) {
                // A session that its client has made anonymous since stays so.
                let now = session.token();
                if !now.is_anonymous() && *now != token {
                    session.set_token(token);
                }
                continue;
            }
            tracing::info!(user = &*session.user, session = %session.id, "a session ends: its user is not in the file of users any more");
            if let Some(session) = self.remove_session(session.id) {
                session.take_opens();
            }
            if let Err(error) = self.service.end_session(session.id).await {
                // The SDK repeats it until the life ends, and then the table knows anyway.
                tracing::debug!(session = %session.id, %error, "the cluster has not confirmed a logoff; the SDK retries");
            }
        }
    }
}
