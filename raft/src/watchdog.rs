//! Takes leadership away from a node whose disk hangs, if that helps, and ends a node whose disk does not come back.
//!
//! A leader does not need its own disk to grant anything: an entry counts when a majority has it on disk. So there is time to see whether the others do
//! better. Where shares and logs are on the same disks, a large copy makes them all slow, and a change of leaders only costs time.

mod others;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::others::{Others, Written};
use crate::fatal::FatalSignal;
use crate::leadership::Leadership;
use crate::machine::Raft;
use crate::membership::Membership;
use crate::store::SyncGauge;
use crate::types::NodeId;

/// How many election timeouts a sync of the leader's log may take before the others are considered.
const ELECTIONS_WAITED: u32 = 4;
/// The pause after leadership was handed over, before it is again: if this node leads again so soon, it did not help. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(60);
/// See [`PAUSE_MIN`]. A node that has not handed over for so long begins with the shortest again.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// What the watchdog looks at.
pub(crate) struct Watchdog {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) gauge: Arc<SyncGauge>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// The longest silence of a leader after which another is elected.
    pub(crate) election_timeout: Duration,
    /// A sync that takes longer ends the node.
    pub(crate) limit: Duration,
    pub(crate) fatal: FatalSignal,
}

impl Watchdog {
    pub(crate) async fn run(self, stop: CancellationToken) {
        let patience = (self.election_timeout * ELECTIONS_WAITED).min(self.limit / 2);
        let mut look = tokio::time::interval(self.election_timeout / 8);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut others, mut pause) = (Others::default(), Pause::default());
        // At most one. It ends when the disk is back, or the node ends before.
        let mut handing_over = FuturesUnordered::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                Some(()) = handing_over.next(), if !handing_over.is_empty() => continue,
                _ = look.tick() => {}
            }
            let hanging = self.gauge.outstanding().unwrap_or_default();
            if hanging > self.limit {
                self.fatal.report(format!("a sync of the log has been hanging for {hanging:?}: the disk does not work"));
                return;
            }
            let mine = self.leadership.borrow().mine;
            let Some(term) = mine else {
                // A follower has no leadership to hand over, so it can look less often.
                look.reset_after(patience.min(self.election_timeout));
                continue;
            };
            let (now, written) = (Instant::now(), Written::of(&self.raft.metrics().borrow_watched()));
            others.look(now, term, &written);
            if written.voters.values().all(|has| *has == written.end) {
                // No disk has work, so there is no pace to measure.
                look.reset_after(patience.min(self.election_timeout));
            }
            if hanging > patience
                && handing_over.is_empty()
                && !pause.lasts(now)
                && let Some(to) = others.better_than(self.node, hanging, &written)
            {
                tracing::error!(?hanging, %to, "the disk hangs, and those of the others do not; this node hands leadership over");
                pause.begin(now);
                handing_over.push(self.hand_over(to));
            }
        }
    }

    async fn hand_over(&self, to: NodeId) {
        let Watchdog { node, raft, leadership, election_timeout, limit, .. } = self;
        let membership = Membership { node: *node, raft, leadership, timeout: *limit, election_timeout: *election_timeout };
        if let Err(error) = membership.transfer(Some(to)).await {
            tracing::warn!(%error, "cannot transfer leadership away from this node, whose disk hangs");
        }
    }
}

/// Keeps a node from handing leadership over again and again.
#[derive(Debug, Default)]
struct Pause {
    /// When it began, and how long it lasts.
    last: Option<(Instant, Duration)>,
}

impl Pause {
    fn lasts(&self, now: Instant) -> bool {
        self.last.is_some_and(|(begun, length)| now - begun < length)
    }

    fn begin(&mut self, now: Instant) {
        let before = self.last.filter(|(begun, _)| now - *begun < PAUSE_MAX);
        self.last = Some((now, before.map_or(PAUSE_MIN, |(_, length)| (length * 2).min(PAUSE_MAX))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_is_handed_over_less_often_each_time_and_after_a_long_calm_as_at_first() {
        let (mut pause, start) = (Pause::default(), Instant::now());
        assert!(!pause.lasts(start));
        pause.begin(start);
        assert!(pause.lasts(start + PAUSE_MIN / 2) && !pause.lasts(start + PAUSE_MIN));
        let second = start + PAUSE_MIN;
        pause.begin(second);
        assert!(pause.lasts(second + PAUSE_MIN) && !pause.lasts(second + PAUSE_MIN * 2));
        let late = second + PAUSE_MAX;
        pause.begin(late);
        assert!(pause.lasts(late) && !pause.lasts(late + PAUSE_MIN));
    }
}
