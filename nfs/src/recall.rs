//! Takes delegations back: passes on the table's recalls and revocations, and ends what a client no longer uses.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use files::Request;
use files::posix::{NfsListener, NfsNotice};
use lease::{ConnectionId, OpenId, SessionId};
use tokio::time::sleep;

use crate::callback::Callback;
use crate::client::Client;
use crate::delegation::{CachedUser, Delegated, Stage, USERS_MAX};
use crate::handle::FileHandle;
use crate::life::Life;
use crate::state::{Other, Part};
use crate::status::Status;

/// The pauses between the tries of a recall.
const PAUSES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(10)).with_max_delay(PAUSE_MAX).without_max_times();
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The node closes the file of a delegation that the client has not read or written for so long.
const IDLE_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Listener(pub(crate) Weak<Life>);

impl NfsListener for Listener {
    fn tell(&self, notice: NfsNotice) {
        let Some(life) = self.0.upgrade() else { return };
        tokio::spawn(life.ended.clone().run_until_cancelled_owned(async move {
            match notice {
                NfsNotice::Recall(session, open) => {
                    if let Some((client, other)) = life.holder(session, open).await {
                        life.recall(&client, other, false);
                    }
                }
                NfsNotice::Revoked(session, open) => {
                    if let Some((client, other)) = life.holder(session, open).await {
                        life.note_revoked(&client, other).await;
                    }
                }
                NfsNotice::Evicted(connection) => life.note_evicted(connection).await,
            }
        }));
    }
}

impl Life {
    /// The client that has a delegation, and its stateid. A notice can come before the OPEN or the take-over has recorded them.
    async fn holder(&self, session: SessionId, open: OpenId) -> Option<(Arc<Client>, Other)> {
        let begun = Instant::now();
        let mut wanted = None::<BTreeSet<Other>>;
        for pause in PAUSES.build().take_while(|_| begun.elapsed() < self.config.lease_time) {
            let client = self.clients.lock().values().find(|client| client.session() == Some(session)).cloned();
            if let Some(client) = client {
                let (found, may_come) = {
                    let delegations = &client.states.lock().delegations;
                    let wanted = wanted.get_or_insert_with(|| delegations.wanted.clone());
                    (delegations.with_open(open), !wanted.is_disjoint(&delegations.wanted))
                };
                if let Some(other) = found {
                    return Some((client, other));
                }
                if !may_come {
                    // The client has returned it. The close may have failed.
                    self.close_quietly(&client, Part::unused(open)).await;
                    break;
                }
            }
            sleep(pause).await;
        }
        None
    }

    /// Asks the client for a delegation until it answers. The table limits the time for its own recalls, and with `is_own` this node does.
    pub(crate) fn recall(self: &Arc<Self>, client: &Arc<Client>, other: Other, is_own: bool) {
        let mut states = client.states.lock();
        let (life, client) = (Arc::clone(self), Arc::clone(client));
        let Some(found) = states.delegations.get(&other) else { return };
        match found.stage {
            Stage::Granted => {
                if let Some(untold) = states.delegations.remove(&other) {
                    tokio::spawn(async move { life.close_quietly(&client, untold.part).await });
                }
            }
            Stage::Held => {
                found.stage = Stage::Recalled;
                let found = Delegated { part: Part { open: None, ..found.part.clone() }, ..found.clone() };
                tokio::spawn(self.ended.clone().run_until_cancelled_owned(async move {
                    life.await_share_of(&client, &found.part).await;
                    let deadline = tokio::time::Instant::now() + life.config.lease_time;
                    life.ask_back(&client, &found, is_own.then_some(deadline)).await;
                    if is_own {
                        tokio::time::sleep_until(deadline).await;
                        life.revoke(&client, |part| part.other == other).await;
                    }
                }));
            }
            Stage::Recalled | Stage::Revoked(_) => {}
        }
    }

    /// Recalls a client's delegations if the catalog may now give one of its users other groups.
    pub(crate) async fn recall_if_users_changed(self: Arc<Self>, client: Arc<Client>) {
        let users = client.states.lock().delegations.users.clone();
        let mut has_changed = users.len() >= USERS_MAX;
        for user in &users {
            has_changed = has_changed || !self.is_unchanged(&client, user).await;
        }
        if !has_changed {
            return;
        }
        let outdated: Vec<Other> = {
            let delegations = &mut client.states.lock().delegations;
            delegations.users.clear();
            delegations.iter().map(|held| held.part.other).collect()
        };
        for other in outdated {
            self.recall(&client, other, true);
        }
    }

    async fn is_unchanged(&self, client: &Client, user: &CachedUser) -> bool {
        let share = self.shares.with_id(user.share).and_then(|slot| self.view_for(&slot.served_now()?, &user.credential));
        let Some(share) = share else { return false };
        let now = user.credential.token_on(&share, client.address()).await;
        now.is_ok_and(|now| now == user.token)
    }

    /// Waits while a delegation's share is removed. At a recall the client reports the opens and
    /// locks that it holds under the delegation, and on a removed share it would lose those.
    async fn await_share_of(&self, client: &Client, part: &Part) {
        let is_held = || !client.has_left.is_cancelled() && client.states.lock().delegations.get(&part.other).is_some();
        while self.shares.with_id(part.share).is_none() && is_held() {
            sleep(PAUSE_MAX).await;
        }
    }

    async fn ask_back(&self, client: &Arc<Client>, held: &Delegated, deadline: Option<tokio::time::Instant>) {
        let other = held.part.other;
        let recall = Callback::Recall(held.id(), FileHandle::File { share: held.part.share, id: held.file.file });
        let is_recalled = || client.states.lock().delegations.get(&other).is_some_and(|found| found.stage == Stage::Recalled);
        for pause in PAUSES.build() {
            let is_late = deadline.is_some_and(|end| tokio::time::Instant::now() >= end);
            if !is_recalled() || client.has_left.is_cancelled() || is_late {
                return;
            }
            // Until then the recall may overtake the reply that tells the client of its delegation.
            let has_heard = held.told_by.is_none_or(|told| self.has_reached_client(told));
            match self.call_back(client, recall).await {
                Some(Status::OK) => return,
                Some(Status::BADHANDLE | Status::BAD_STATEID) if has_heard => {
                    // It may be returning the delegation on its own, and still hand in its opens.
                    sleep(PAUSE_MAX * 2).await;
                    let unknown = client.states.lock().delegations.remove(&other);
                    if let Some(unknown) = unknown {
                        self.close_quietly(client, unknown.part).await;
                    }
                    return;
                }
                _ => sleep(pause).await,
            }
        }
    }

    async fn note_revoked(&self, client: &Client, other: Other) {
        let untold = {
            let delegations = &mut client.states.lock().delegations;
            let Some(found) = delegations.remove(&other) else { return };
            if found.stage != Stage::Granted {
                tracing::warn!(address = %client.address(), file = %found.file, "an NFS client has not returned a delegation in time, and loses it");
                return delegations.add(Delegated { stage: Stage::Revoked(Instant::now()), ..found });
            }
            found.part
        };
        self.close_quietly(client, untold).await;
    }

    async fn note_evicted(&self, connection: ConnectionId) {
        let is_meant = |client: &&Arc<Client>| client.in_table.get().is_some_and(|(_, own)| *own == connection);
        let client = self.clients.lock().values().find(is_meant).cloned();
        if let Some(client) = client {
            self.detach(&client).await;
        }
        if let Some(machine) = self.machines.with_connection(connection) {
            self.detach_machine(&machine).await;
        }
    }

    /// Linux returns a delegation by sending the opens and locks under it, each with its user's
    /// ticket. So the return has to come while all tickets are valid, or the locks would be lost.
    pub(crate) fn recall_before_tickets_end(self: &Arc<Self>, client: &Arc<Client>) {
        if self.contexts.has_ending_ticket(client.address()) {
            let held: Vec<Other> = client
                .states
                .lock()
                .delegations
                .iter()
                .filter(|held| held.stage == Stage::Held)
                .map(|held| held.part.other)
                .collect();
            for other in held {
                self.recall(client, other, true);
            }
        }
    }

    /// Closes the files of idle delegations, and the revoked ones that the client has had time to free.
    pub(crate) fn sweep_delegations(self: &Arc<Self>, client: &Arc<Client>) {
        let (mut states, forgotten_after) = (client.states.lock(), self.config.lease_time * 2);
        states.lost.retain(|_, since| since.elapsed() < forgotten_after);
        let is_old = |found: &&Delegated| matches!(found.stage, Stage::Revoked(since) if since.elapsed() > forgotten_after);
        let old: Vec<Other> = states.delegations.revoked().filter(is_old).map(|found| found.part.other).collect();
        for old in old.iter().filter_map(|other| states.delegations.remove(other)) {
            let (life, client) = (Arc::clone(self), Arc::clone(client));
            tokio::spawn(async move { life.close_quietly(&client, old.part).await });
        }
        states.delegations.in_use.retain(|other, used| {
            let is_idle = used.elapsed() > IDLE_AFTER;
            if is_idle {
                tokio::spawn(Arc::clone(self).rest(Arc::clone(client), *other));
            }
            !is_idle
        });
    }

    async fn rest(self: Arc<Self>, client: Arc<Client>, other: Other) {
        let open = client.states.lock().delegations.get(&other).and_then(|found| found.part.open.clone());
        let (Some(open), Some(mut caller)) = (open, self.caller_for(&client, Request::of_node())) else { return };
        // A request that still has the open may write after the sync.
        let is_idle = Arc::strong_count(&open) <= 2;
        if is_idle && let Err(error) = open.rest(&mut caller).await {
            tracing::warn!(path = %open.path(), %error, "cannot finish what an NFS client has written under a delegation");
            self.change_verifier(&open.share);
        }
        let delegations = &mut client.states.lock().delegations;
        let is_used_again = delegations.in_use.contains_key(&other);
        match delegations.get(&other) {
            Some(found) if is_idle && !is_used_again => found.part.open = None,
            Some(_) => drop(delegations.in_use.insert(other, Instant::now())),
            None => {}
        }
    }
}
