//! Warns of peers that stay away for longer than a restart takes.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::Status;
use raft::types::NodeId;
use tokio::time::Instant;

/// An absence is logged once it has lasted this long.
const QUIET_FOR: Duration = Duration::from_secs(10);

/// The missing peers, each with the start of its absence until that is logged. The key `None` stands for a missing leader.
#[derive(Debug, Default)]
pub(super) struct Absences(BTreeMap<Option<NodeId>, Option<Instant>>);

impl Absences {
    /// Logs each long absence once, and its end. Only the leader knows which peers answer.
    pub(super) fn note(&mut self, status: &Status) {
        let unreachable = status.members.iter().filter(|member| member.reachable == Some(false)).map(|member| Some(member.node));
        let missing: Vec<_> = unreachable.chain((status.formed && status.leader.is_none()).then_some(None)).collect();
        let ended: BTreeMap<_, _>;
        (self.0, ended) = std::mem::take(&mut self.0).into_iter().partition(|(peer, _)| missing.contains(peer));
        for (peer, since) in ended {
            let answers = |peer| status.members.iter().any(|member| member.node == peer && member.reachable == Some(true));
            match (peer, since) {
                (Some(peer), None) if answers(peer) => {
                    tracing::info!(%peer, "the leader reaches a member again");
                }
                (None, None) => tracing::info!("the node knows a leader again"),
                _ => {}
            }
        }
        for peer in missing {
            if self.0.entry(peer).or_insert(Some(Instant::now())).take_if(|since| since.elapsed() >= QUIET_FOR).is_none() {
                continue;
            }
            if let Some(peer) = peer {
                tracing::warn!(%peer, "a member has been unreachable for {QUIET_FOR:?}; is it running?");
            } else {
                tracing::warn!("the node has known no leader for {QUIET_FOR:?}; a majority of the voters is down or unreachable");
            }
        }
    }
}
