//! Rolling upgrades: the lease table comes to the next level of its rules when every member takes part in it, and whoever does not is
//! kept out from then on.

use std::sync::Arc;
use std::time::Duration;

use lease::{Command, SERVING_SINCE};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio_util::sync::CancellationToken;

use crate::error::MembershipError;
use crate::leadership::{Leadership, Term};
use crate::machine::Raft;
use crate::operator::Operator;
use crate::probe::{probe, probe_one};
use crate::progress::Progress;
use crate::proposer::Proposer;
use crate::transport::Transport;
use crate::types::{Member, NodeId};

/// How often the leader asks the others while the rules could be newer.
const ASK_EVERY: Duration = Duration::from_secs(5);
/// How often it asks below the serving level, where clients wait for the answer.
const ASK_EVERY_WHILE_CLIENTS_WAIT: Duration = Duration::from_millis(250);
/// How long one of them may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The same for one that is to be added.
const INTRODUCE_WITHIN: Duration = Duration::from_secs(5);

/// The rules that a leader has offered: they may be entered as long as it leads.
pub(crate) type Offered = Option<(Term, u32)>;

/// What is needed to know who takes part in which rules. Clones share what was offered.
#[derive(Clone)]
pub(crate) struct Rules {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) progress: watch::Receiver<Progress>,
    /// The newest level that this node takes part in.
    pub(crate) level: u32,
    /// The newest level that this node has offered, and in which term. Locked while the rules are raised and while a member is added: what one of the two has
    /// found out would not hold after the other.
    pub(crate) offered: Arc<Mutex<Offered>>,
}

impl Rules {
    /// Raises the rules whenever this node leads and everybody takes part in newer ones.
    pub(crate) async fn keep(self, proposer: Proposer, timeout: Duration, stop: CancellationToken) {
        let mut leadership = self.leadership.clone();
        let raising = async {
            loop {
                leadership.mark_unchanged();
                self.raise(&Operator { proposer: &proposer, leadership: &self.leadership, timeout }).await;
                let clients_wait = self.progress.borrow().rule_level < SERVING_SINCE;
                let pause = if clients_wait { ASK_EVERY_WHILE_CLIENTS_WAIT } else { ASK_EVERY };
                if let Ok(Err(_stopped)) = tokio::time::timeout(pause, leadership.changed()).await {
                    return;
                }
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = raising => {}
        }
    }

    /// Raises the rules if this node leads and every member takes part in newer ones.
    async fn raise(&self, operator: &Operator<'_>) {
        let followed = self.progress.borrow().rule_level;
        let Some(term) = self.leadership.borrow().mine.filter(|_| followed < self.level) else { return };
        let mut offered = self.offered.lock().await;
        let others = probe(self.node, &self.raft, &*self.transport, ANSWER_WITHIN).await;
        // Who does not answer may be of any version.
        let levels = others.iter().map(|other| other.answer.as_ref().map_or(0, |(_, level)| *level));
        let level = levels.fold(self.level, u32::min);
        if level <= followed {
            tracing::debug!(followed, ?others, "the rule level stays: a member is unreachable or supports no higher level");
            return;
        }
        *offered = Some((term, level));
        match operator.enter(Command::RaiseRules { level }).await {
            Ok(_) => tracing::info!(level, "the cluster now follows newer lease rules, since every member supports them"),
            Err(error) => tracing::info!(level, %error, "newer lease rules could not be entered in the log; the leader will retry"),
        }
    }

    /// Refuses a member that is to be added if it could not carry out what is in the log. Until the guard is dropped no newer rules are offered.
    /// One that does not answer is let in: if its rules are older it says so and stops.
    pub(crate) async fn admit(&self, node: NodeId, member: &Member) -> Result<MutexGuard<'_, Offered>, MembershipError> {
        let offered = self.offered.lock().await;
        let answer = probe_one(&*self.transport, node, member, INTRODUCE_WITHIN).await;
        let mine = self.leadership.borrow().mine;
        let offered_now = offered.filter(|(term, _)| Some(*term) == mine).map_or(0, |(_, level)| level);
        let needed = self.progress.borrow().rule_level.max(offered_now);
        match answer {
            Ok((_, level)) if level < needed => Err(MembershipError::Refused(format!(
                "{node} supports lease rules up to level {level}, and this cluster follows level {needed}: run a newer version there"
            ))),
            Ok(_) | Err(_) => Ok(offered),
        }
    }
}
