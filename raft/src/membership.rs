//! Who belongs to the cluster, and who leads it.
//!
//! Each command changes at most one voter, which takes one log entry. A leader of an older build
//! writes two, and can fail between them. [`finish_changes`] then appends the second.

mod handover;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::metrics::RaftMetrics;
use openraft::raft::Precondition;
use openraft::{ChangeMembers, Instant as _};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::MembershipError;
use crate::leadership::{Leadership, Term, is_of};
use crate::machine::Raft;
use crate::types::{Member, NodeId, TypeConfig};

type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;
type Metrics = RaftMetrics<TypeConfig>;
type Change = ChangeMembers<NodeId, Member>;

/// How far a learner may be behind the leader to be given a vote: a voter that is far behind would slow the cluster down.
const PROMOTION_LAG_MAX: u64 = 1000;
/// How long a voter may take to answer that counts as one that is up.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);
/// How long a change of the voters may stand half done before whoever leads finishes it.
const FINISH_AFTER: Duration = Duration::from_secs(5);
/// How often the progress of a handover or of a learner is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Changes the membership. Everything but forming works on the leader only.
pub(crate) struct Membership<'a> {
    pub(crate) node: NodeId,
    pub(crate) raft: &'a Raft,
    pub(crate) leadership: &'a watch::Receiver<Leadership>,
    /// How long a change may take.
    pub(crate) timeout: Duration,
    /// The longest silence of a leader after which another is elected.
    pub(crate) election_timeout: Duration,
}

impl Membership<'_> {
    pub(crate) async fn form(&self, members: BTreeMap<NodeId, Member>) -> Result<(), MembershipError> {
        if !members.contains_key(&self.node) {
            return Err(MembershipError::Refused(format!("{} is not among the initial members", self.node)));
        }
        check_addresses(&members)?;
        match self.raft.initialize(members).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Err(MembershipError::AlreadyFormed),
            Err(RaftError::APIError(error @ (InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_)))) => {
                Err(MembershipError::Refused(error.to_string()))
            }
            Err(RaftError::Fatal(_)) => Err(MembershipError::Stopping),
        }
    }

    pub(crate) async fn add_learner(&self, node: NodeId, member: Member) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        let mut members: BTreeMap<NodeId, Member> = members(&metrics);
        if let Some(before) = members.insert(node, member.clone()) {
            return if before == member {
                Ok(())
            } else {
                Err(MembershipError::Refused(format!("{node} is a member already, at {}", before.address)))
            };
        }
        if let Some((other, _)) = members.iter().find(|(other, taken)| **other != node && taken.address == member.address) {
            let address = member.address;
            return Err(MembershipError::Refused(format!(
                "{other} has the address {address} already; if it is gone, remove it first"
            )));
        }
        self.change(ChangeMembers::AddNodes(BTreeMap::from([(node, member)])), true).await
    }

    /// No node can answer for another after this, because each call between nodes names the node that it is for.
    pub(crate) async fn set_address(&self, node: NodeId, member: Member) -> Result<(), MembershipError> {
        let mut members = members(&self.leader_metrics()?);
        if members.insert(node, member.clone()).is_none() {
            return Err(MembershipError::Refused(format!("{node} is not a member")));
        }
        check_addresses(&members)?;
        self.change(ChangeMembers::SetNodes(BTreeMap::from([(node, member)])), true).await
    }

    pub(crate) async fn promote(&self, node: NodeId) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        if !members(&metrics).contains_key(&node) {
            return Err(MembershipError::Refused(format!("{node} is not a member; add it first")));
        }
        if voters(&metrics).contains(&node) {
            return Ok(());
        }
        self.wait_until_close(node).await?;
        self.change(ChangeMembers::AddVoterIds(BTreeSet::from([node])), true).await
    }

    pub(crate) async fn remove(&self, node: NodeId) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        if !members(&metrics).contains_key(&node) {
            return Err(MembershipError::Refused(format!("{node} is not a member")));
        }
        let voters = voters(&metrics);
        if voters.len() == 1 && voters.contains(&node) {
            return Err(MembershipError::Refused(format!("{node} is the only voter; without it there is no cluster")));
        }
        if node == self.node {
            self.transfer(None).await?;
            let leader = self.leadership.borrow().other().cloned();
            return Err(MembershipError::NotLeader { leader });
        }
        if voters.contains(&node) {
            self.wait_for_majority_without(node).await?;
            self.change(ChangeMembers::RemoveVoters(BTreeSet::from([node])), true).await?;
        }
        self.change(ChangeMembers::RemoveNodes(BTreeSet::from([node])), true).await
    }

    /// Makes sure that those who are left are a majority of themselves: else nothing could be decided any more, nor this be taken back.
    async fn wait_for_majority_without(&self, node: NodeId) -> Result<(), MembershipError> {
        let begun = Instant::now();
        loop {
            let metrics = self.leader_metrics()?;
            let rest: BTreeSet<NodeId> = voters(&metrics).into_iter().filter(|voter| *voter != node).collect();
            let heard = |voter: &NodeId| metrics.heartbeat.as_ref().and_then(|all| *all.get(voter)?);
            let up = |voter: &&NodeId| **voter == self.node || heard(voter).is_some_and(|at| at.elapsed() < begun.elapsed());
            let silent: Vec<String> = rest.iter().filter(|voter| !up(voter)).map(ToString::to_string).collect();
            if rest.len() - silent.len() > rest.len() / 2 {
                return Ok(());
            }
            if begun.elapsed() >= ANSWERED_WITHIN {
                return Err(MembershipError::Refused(format!(
                    "without {node} the cluster would stand still: {} of its voters would be left, and {} not answer. Start what is down, or remove that \
                     first",
                    rest.len(),
                    if silent.len() == 1 { format!("{} does", silent[0]) } else { format!("{} do", silent.join(" and ")) }
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a learner's log is close to the leader's.
    async fn wait_until_close(&self, node: NodeId) -> Result<(), MembershipError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let metrics = self.leader_metrics()?;
            let last = metrics.last_log_index.map_or(0, |index| index + 1);
            let matched = metrics.replication.as_ref().and_then(|all| all.get(&node)).and_then(Option::as_ref);
            let lag = last.saturating_sub(matched.map_or(0, |log_id| log_id.index + 1));
            if matched.is_some() && lag <= PROMOTION_LAG_MAX {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(MembershipError::Refused(format!("{node} is {lag} entries behind; promote it when it has caught up")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn change(&self, change: Change, retain: bool) -> Result<(), MembershipError> {
        let (term, metrics) = self.wait_until_settled().await?;
        // openraft would add a node that another operator has just removed.
        if let ChangeMembers::SetNodes(nodes) = &change
            && !nodes.keys().all(|node| members(&metrics).contains_key(node))
        {
            return Err(MembershipError::InProgress);
        }
        // The change runs to its end even if the operator stops waiting.
        let raft = self.raft.clone();
        let changing =
            tokio::spawn(async move { raft.change_membership_if(change, retain, unchanged_since(term, &metrics)).await });
        match tokio::time::timeout(self.timeout, changing).await {
            Ok(Ok(Ok(_))) => Ok(()),
            Ok(Ok(Err(error))) => Err(self.refused(error)),
            Ok(Err(_)) => Err(MembershipError::Stopping),
            Err(_) => Err(MembershipError::Unknown),
        }
    }

    /// Waits until this leader has committed an entry of its own term, because openraft refuses a
    /// change before that. Returns the term, and the metrics of that moment.
    async fn wait_until_settled(&self) -> Result<(Term, Metrics), MembershipError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let metrics = self.leader_metrics()?;
            let mine = self.leadership.borrow().mine;
            if let Some(term) = mine.filter(|term| is_settled(&metrics, term)) {
                return Ok((term, metrics));
            }
            if Instant::now() >= deadline {
                return Err(MembershipError::Refused(
                    "no majority of the voters has answered the new leader yet; try again".to_owned(),
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn refused(&self, error: WriteError) -> MembershipError {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => self.not_leader(),
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => MembershipError::Unknown,
            // A precondition fails when the members or the leader have changed since this change was begun.
            RaftError::APIError(
                ClientWriteError::PreconditionFailed(_)
                | ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
                ),
            ) => MembershipError::InProgress,
            RaftError::APIError(error @ ClientWriteError::ChangeMembershipError(_)) => MembershipError::Refused(error.to_string()),
            RaftError::Fatal(_) => MembershipError::Stopping,
        }
    }

    fn not_leader(&self) -> MembershipError {
        MembershipError::NotLeader { leader: self.leadership.borrow().other().cloned() }
    }

    fn leader_metrics(&self) -> Result<Metrics, MembershipError> {
        if self.leadership.borrow().mine.is_none() {
            return Err(self.not_leader());
        }
        Ok(self.raft.metrics().borrow_watched().clone())
    }
}

/// Finishes changes of the voters whose leader is gone, for as long as this is polled. It does nothing where this node does not lead.
pub(crate) async fn finish_changes(raft: Raft, leadership: watch::Receiver<Leadership>) {
    let mut seen = None;
    loop {
        tokio::time::sleep(FINISH_AFTER).await;
        let metrics = raft.metrics().borrow_watched().clone();
        let term = leadership.borrow().mine.filter(|term| is_settled(&metrics, term));
        let half_done = metrics.membership_config.membership().get_joint_config().len() > 1;
        let now = term.filter(|_| half_done).map(|term| (term, *metrics.membership_config.log_id()));
        if let Some((term, _)) = now.filter(|_| now == seen) {
            tracing::info!("completing an interrupted membership change");
            let nothing_more = ChangeMembers::AddVoterIds(BTreeSet::new());
            if let Err(error) = raft.change_membership_if(nothing_more, true, unchanged_since(term, &metrics)).await {
                tracing::warn!(%error, "cannot complete an interrupted membership change; the leader will retry");
            }
        }
        seen = now;
    }
}

/// Whether an entry of this term is committed.
fn is_settled(metrics: &Metrics, term: &Term) -> bool {
    is_of(metrics.cluster_committed.as_ref(), term)
}

/// The conditions under which consensus may still begin a change: the same leader in the same term, and the same members.
fn unchanged_since(term: Term, metrics: &Metrics) -> [Precondition<TypeConfig>; 2] {
    let last_membership_log_id = *metrics.membership_config.log_id();
    [Precondition::CommittedLeaderId { committed_leader_id: term }, Precondition::LastMembershipLogId { last_membership_log_id }]
}

fn members(metrics: &Metrics) -> BTreeMap<NodeId, Member> {
    metrics.membership_config.membership().nodes().map(|(node, member)| (*node, member.clone())).collect()
}

fn voters(metrics: &Metrics) -> BTreeSet<NodeId> {
    metrics.membership_config.membership().voter_ids().collect()
}

/// Two members at one address would both answer for each other.
fn check_addresses(members: &BTreeMap<NodeId, Member>) -> Result<(), MembershipError> {
    let mut seen = BTreeMap::new();
    for (node, Member { address }) in members {
        if let Some(other) = seen.insert(address, node) {
            return Err(MembershipError::Refused(format!("{other} and {node} have the same address {address}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
