//! Whether a node can serve: it has caught up with a leader, the rule level is high enough, and no
//! operator has drained it.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lease::SERVING_SINCE;
use raft::{Consistency, Coordinator, NodeId, Unavailable};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

use crate::status;

/// How often a node that serves proves anew that it can, and how long the proof may take.
const PROOF: Duration = Duration::from_secs(1);
/// How often a node that cannot serve tries again.
const RETRY: Duration = Duration::from_millis(200);

/// How long a drained node lets the cluster be without a leader before it stands for election all the same.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);
/// The pause after a drained node has handed leadership over, which comes back if the others are drained too: it doubles.
const HAND_OVER_AGAIN: Duration = Duration::from_secs(1);
/// See [`HAND_OVER_AGAIN`].
const HAND_OVER_AGAIN_MAX: Duration = Duration::from_secs(300);

/// What a node can do now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Ready {
    /// It serves.
    Yes,
    /// It is only starting, or belongs to no cluster yet.
    #[default]
    Starting,
    /// It knows no leader, or has not caught up with it.
    Behind,
    /// The cluster has not reached the [rule level](SERVING_SINCE) at which this version serves.
    AwaitsRuleLevel,
    /// An operator has drained it.
    Drained,
    /// It is stopping.
    Stopping,
}

impl fmt::Display for Ready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Ready::Yes => "ready",
            Ready::Starting => "belongs to no cluster yet",
            Ready::Behind => "knows no leader, or has not caught up with it",
            Ready::AwaitsRuleLevel => "waits for the rule level",
            Ready::Drained => "drained by an operator",
            Ready::Stopping => "stopping",
        })
    }
}

/// Whether a node can serve, for all who want to know. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Readiness {
    ready: Arc<watch::Sender<Ready>>,
    drained: Arc<watch::Sender<bool>>,
    /// The data folder has the note of a drain.
    drained_until_resume: Arc<AtomicBool>,
    /// A drain and a resume take turns, or else the note could outlast the drain.
    pub(crate) draining: Arc<tokio::sync::Mutex<()>>,
}

impl Readiness {
    /// What the node can do, now and later.
    pub fn watch(&self) -> watch::Receiver<Ready> {
        self.ready.subscribe()
    }

    /// Drains the node, or takes that back.
    pub(crate) fn drain(&self, drained: bool) {
        self.drained.send_replace(drained);
    }

    /// Whether the node is drained, now and later.
    pub(crate) fn drained(&self) -> watch::Receiver<bool> {
        self.drained.subscribe()
    }

    pub(crate) fn is_drained_until_resume(&self) -> bool {
        self.drained_until_resume.load(Ordering::Relaxed)
    }

    pub(crate) fn set_drained_until_resume(&self, until_resume: bool) {
        self.drained_until_resume.store(until_resume, Ordering::Relaxed);
    }

    /// The node is stopping: whoever asks is to go elsewhere.
    pub(crate) fn stopping(&self) {
        self.ready.send_replace(Ready::Stopping);
    }

    /// Proves by a read index, again and again and at each change of the leader, that the node has caught up with a leader that has a
    /// quorum. To know a leader is not enough: a node that is cut off goes on knowing the last one.
    pub(crate) async fn prove(&self, coordinator: &Coordinator) {
        let (mut leader, mut drained) = (coordinator.leader(), self.drained());
        let mut progress = coordinator.progress();
        // A node that starts drained stands for election until it has seen another leader.
        let mut reserve = Reserve { stands: *drained.borrow(), ..Reserve::default() };
        loop {
            let known = leader.borrow_and_update().is_some();
            let read = coordinator.read(Consistency::Linearizable, |_| ());
            let caught_up = known && matches!(tokio::time::timeout(PROOF, read).await, Ok(Ok(())));
            let ready = if *drained.borrow_and_update() {
                let leads = leader.borrow().as_ref().map(|(leader, _)| *leader);
                reserve.look(coordinator, leads).await;
                Ready::Drained
            } else {
                reserve = Reserve::default();
                if !caught_up {
                    Ready::Behind
                } else if progress.borrow().rule_level < SERVING_SINCE {
                    Ready::AwaitsRuleLevel
                } else {
                    Ready::Yes
                }
            };
            self.ready.send_if_modified(|before| std::mem::replace(before, ready) != ready);
            let pause = tokio::time::sleep(if caught_up { PROOF } else { RETRY });
            tokio::select! {
                () = pause => {}
                _ = drained.changed() => {}
                Ok(_) = progress.wait_for(|progress| progress.rule_level >= SERVING_SINCE), if ready == Ready::AwaitsRuleLevel => {}
                changed = leader.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Refuses the request of an SMB server while the cluster is below the rule level at which a node
/// serves.
pub(crate) fn require_serving_level(coordinator: &Coordinator) -> Result<(), Status> {
    let level = coordinator.progress().borrow().rule_level;
    if level >= SERVING_SINCE {
        return Ok(());
    }
    if coordinator.leader().borrow().is_none() {
        // The node may not have applied its log yet, so the level says nothing.
        return Err(status::unavailable(&Unavailable::NoLeader));
    }
    Err(Status::unavailable(format!(
        "the node waits for rule level {SERVING_SINCE}, and the cluster follows level {level}: tenure status says why"
    )))
}

/// A drained node leads nobody, unless nobody else does.
#[derive(Debug, Default)]
struct Reserve {
    leaderless_since: Option<Instant>,
    /// It stands for election.
    stands: bool,
    /// When leadership is handed over next, and the pause after that.
    hand_over: Option<(Instant, Duration)>,
}

impl Reserve {
    async fn look(&mut self, coordinator: &Coordinator, leader: Option<NodeId>) {
        let now = Instant::now();
        let Some(leader) = leader else {
            let since = *self.leaderless_since.get_or_insert(now);
            if !self.stands && now - since > LEADERLESS_MAX {
                tracing::info!("the cluster has no leader: this node stands for election, though it is drained");
                self.stands = coordinator.may_lead(true).await.is_ok();
            }
            return;
        };
        self.leaderless_since = None;
        let leads = leader == coordinator.node();
        let (next, pause) = self.hand_over.unwrap_or((now, HAND_OVER_AGAIN));
        // Another leader may have chosen it for its successor. If nobody takes over, it is tried again.
        if leads && next <= now {
            coordinator.may_lead(false).await.ok();
            self.stands = false;
            self.hand_over = Some((now + pause, (pause * 2).min(HAND_OVER_AGAIN_MAX)));
        } else if !leads && self.stands {
            coordinator.may_lead(false).await.ok();
            self.stands = false;
        }
    }
}
