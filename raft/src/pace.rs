//! Lets the leader send a follower at once only what somebody waits for.
//!
//! Each message costs both nodes a turn of their threads, and entries cost a write to the disk too. A commit needs only a majority, so the other
//! followers get their entries in batches. The news of a commit travels with the next entries, unless an SMB server of that follower waits for it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use lease::{ActionEntry, Effect, Outcome, ServerId};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::machine::Raft;
use crate::store::SyncGauge;
use crate::types::{NodeId, TypeConfig};

/// The leader holds entries and commits back from a follower for at most this long, while it has a
/// majority without that follower.
const SPARE_PAUSE: Duration = Duration::from_millis(50);
/// The longest time for which it keeps the news of a commit from a voter that it counts on. It checks
/// as often whether it needs a spare voter, so a voter that fails delays a commit by this and [`QUICK`].
const VOTER_PAUSE: Duration = Duration::from_millis(8);
/// The leader does not count on a voter that takes longer to store entries.
const QUICK: Duration = Duration::from_millis(4);

type Append = AppendEntriesRequest<TypeConfig>;

/// The followers, and the nodes that SMB servers are attached to. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pace(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    followers: BTreeMap<NodeId, Follower>,
    /// The other voters. The one that has last forwarded a request is first, because it needs the entry at once anyway.
    voters: Vec<NodeId>,
    /// How many of them a commit needs.
    needed: usize,
    /// A commit needs one more of them while the leader's own disk is slow.
    own_disk: Option<Arc<SyncGauge>>,
    /// The follower that has last forwarded a request of each server.
    attached: BTreeMap<ServerId, NodeId>,
}

#[derive(Debug, Default)]
struct Follower {
    /// Ends its pause.
    hurry: Arc<Notify>,
    /// The last index and the time of each request with entries that has no answer yet.
    unanswered: VecDeque<(u64, Instant)>,
    /// Its last answer came within [`QUICK`].
    was_quick: bool,
}

impl Follower {
    fn is_quick(&self) -> bool {
        self.was_quick && self.unanswered.front().is_none_or(|(_, sent)| sent.elapsed() < QUICK)
    }
}

impl Known {
    /// True if a commit needs no answer of this follower.
    fn is_spare(&self, node: NodeId) -> bool {
        let Some(rank) = self.voters.iter().position(|voter| *voter == node) else { return self.followers.contains_key(&node) };
        let quick_ahead = self.voters[..rank].iter().filter(|voter| self.followers[voter].is_quick()).count();
        let is_leader_slow = self.own_disk.as_ref().and_then(|disk| disk.outstanding()).is_some_and(|sync| sync >= QUICK);
        quick_ahead >= self.needed + usize::from(is_leader_slow)
    }

    fn hurry(&self, node: NodeId) {
        self.followers.get(&node).inspect(|follower| follower.hurry.notify_one());
    }
}

impl Pace {
    pub(crate) fn watch_own_disk(&self, gauge: Arc<SyncGauge>) {
        self.0.lock().own_disk = Some(gauge);
    }

    /// Follows the membership until consensus ends.
    pub(crate) async fn follow(self, own: NodeId, raft: Raft) {
        let mut metrics = raft.server_metrics();
        loop {
            let stored = Arc::clone(&metrics.borrow_and_update().membership_config);
            let membership = stored.membership();
            let is_changing = membership.get_joint_config().len() > 1;
            self.set_members(own, membership.voter_ids().collect(), membership.non_write_voter_ids(), is_changing);
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn set_members(&self, own: NodeId, mut voters: Vec<NodeId>, learners: impl Iterator<Item = NodeId>, is_changing: bool) {
        self.hurry_all();
        let known = &mut *self.0.lock();
        let majority = voters.len() / 2 + 1 - usize::from(voters.contains(&own));
        voters.retain(|voter| *voter != own);
        // A change of the voters needs two majorities.
        known.needed = if is_changing { voters.len() } else { majority };
        let mut before = std::mem::take(&mut known.followers);
        known.followers =
            voters.iter().copied().chain(learners).map(|node| (node, before.remove(&node).unwrap_or_default())).collect();
        known.attached.retain(|_, node| known.followers.contains_key(node));
        known.voters = voters;
    }

    /// Notes the node through which these requests have come.
    pub(crate) fn forwarded(&self, from: NodeId, entries: &[ActionEntry]) {
        let mut known = self.0.lock();
        for server in entries.iter().filter_map(|entry| Some(entry.request?.id.server)) {
            if known.attached.len() < lease::limits::SERVERS_MAX || known.attached.contains_key(&server) {
                known.attached.insert(server, from);
            }
        }
        if let Some(rank) = known.voters.iter().position(|voter| *voter == from) {
            known.voters[..=rank].rotate_right(1);
            if rank >= known.needed {
                known.hurry(from);
            }
        }
    }

    /// Ends the pause of each follower that has to know of an entry which this node has applied. The entry has `marked` so many files for deletion.
    pub(crate) fn applied(&self, effects: &[Effect], marked: usize) {
        // Every node answers opens for attributes from its own table, and these have to see a pending deletion.
        // A file that goes with this close is not pending: its server deletes it before it answers the client.
        let goes_now = |effect: &&Effect| matches!(effect, Effect::Reply { outcome: Ok(Outcome::Closed { delete: true }), .. });
        if marked > effects.iter().filter(goes_now).count() {
            return self.hurry_all();
        }
        let known = self.0.lock();
        effects.iter().filter_map(|effect| known.attached.get(&effect.server().0)).for_each(|node| known.hurry(*node));
    }

    pub(crate) fn is_learner(&self, node: NodeId) -> bool {
        let known = self.0.lock();
        known.followers.contains_key(&node) && !known.voters.contains(&node)
    }

    /// Ends the pause of all followers.
    pub(crate) fn hurry_all(&self) {
        self.0.lock().followers.values().for_each(|follower| follower.hurry.notify_one());
    }

    /// Notes that a follower has stored the entries up to this index.
    pub(crate) fn answered(&self, node: NodeId, index: u64) {
        let mut known = self.0.lock();
        let Some(follower) = known.followers.get_mut(&node) else { return };
        while let Some((_, sent)) = follower.unanswered.front().copied().filter(|(last, _)| *last <= index) {
            follower.unanswered.pop_front();
            follower.was_quick = sent.elapsed() < QUICK;
        }
    }

    /// The requests of a new stream to a follower, with pauses. Consensus puts all entries that gather meanwhile into the next one.
    pub(crate) fn paced<S>(&self, node: NodeId, requests: S) -> impl Stream<Item = Append> + Send + use<S>
    where
        S: Stream<Item = Append> + Send + Unpin,
    {
        if let Some(follower) = self.0.lock().followers.get_mut(&node) {
            (follower.unanswered, follower.was_quick) = Default::default();
        }
        futures::stream::unfold((self.clone(), requests.fuse(), None), move |(pace, mut requests, pauses_from)| async move {
            let request = pace.next_request(node, &mut requests, pauses_from).await?;
            let last = request.entries.last().map(|entry| entry.log_id);
            if let Some((last, follower)) = last.zip(pace.0.lock().followers.get_mut(&node)) {
                follower.unanswered.push_back((last.index, Instant::now()));
            }
            // A follower that catches up gets no pause.
            let has_all = last.or(request.prev_log_id) >= request.leader_commit;
            Some((request, (pace, requests, has_all.then(Instant::now))))
        })
    }

    async fn next_request(
        &self,
        node: NodeId,
        requests: &mut (impl Stream<Item = Append> + Unpin),
        pauses_from: Option<Instant>,
    ) -> Option<Append> {
        let hurry = self.0.lock().followers.get(&node).map(|follower| Arc::clone(&follower.hurry));
        let Some((hurry, from)) = hurry.zip(pauses_from) else {
            return requests.next().await;
        };
        let is_spare = || self.0.lock().is_spare(node);
        let pause_ends = from + SPARE_PAUSE;
        let mut is_hurried = false;
        while !is_hurried && Instant::now() < pause_ends && is_spare() {
            is_hurried = timeout_at(pause_ends.min(Instant::now() + VOTER_PAUSE), hurry.notified()).await.is_ok();
        }
        let mut request = requests.next().await?;
        let until = Instant::now() + if is_spare() { SPARE_PAUSE } else { VOTER_PAUSE };
        // A request without entries tells of a commit, and the next request tells of it too.
        while request.entries.is_empty() && !is_hurried {
            tokio::select! {
                biased;
                Some(next) = requests.next() => request = next,
                () = hurry.notified() => break,
                () = sleep_until(until) => break,
            }
        }
        Some(request)
    }
}
