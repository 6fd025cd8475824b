//! Handing leadership over.
//!
//! A leader that hands over grants nothing more, so leadership is offered only to a node that
//! answers and has nearly the whole log. If nobody takes over, openraft lets the old leader stand
//! for election again, but only while its elections are enabled. A drained leader has them disabled,
//! and would refuse everything from then on. So this module starts that election.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::VoteRequest;
use tokio::time::Instant;

use super::{ANSWERED_WITHIN, Membership, Metrics, POLL_INTERVAL, PROMOTION_LAG_MAX, voters};
use crate::error::MembershipError;
use crate::leadership::Term;
use crate::types::{NodeId, Vote};

/// How many election timeouts the others have to take over: the one that is chosen may have to write what it lacks, and if it fails, another
/// one waits for an election timeout before it stands.
const ELECTIONS_WAITED: u32 = 2;

/// The outcome of offering leadership to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Another,
    /// This node, in a later term.
    Itself,
    Nobody,
}

impl Membership<'_> {
    /// Hands leadership over and waits until another node leads. If none does, this one leads on.
    pub(crate) async fn transfer(&self, to: Option<NodeId>) -> Result<(), MembershipError> {
        if to == Some(self.node) {
            return self.leader_metrics().map(drop);
        }
        let to = self.successor(to).await?;
        let mine = self.leadership.borrow().mine;
        let term = mine.ok_or_else(|| self.not_leader())?;
        self.raft.trigger().transfer_leader(to).await.map_err(|_| MembershipError::Stopping)?;
        tokio::time::timeout(self.timeout, self.see_through(to, term)).await.unwrap_or(Err(MembershipError::Unknown))
    }

    /// Waits until a node leads, and stands for election when none does for too long.
    async fn see_through(&self, to: NodeId, term: Term) -> Result<(), MembershipError> {
        let mut next = self.next(term, self.election_timeout * ELECTIONS_WAITED).await?;
        if next == Next::Nobody {
            tracing::warn!(%to, "the leadership transfer timed out; this node stands for election again");
            self.end_leadership(to, term).await?;
        }
        while next == Next::Nobody {
            self.raft.trigger().elect(true).await.map_err(|_| MembershipError::Stopping)?;
            next = self.next(term, self.election_timeout).await?;
        }
        match next {
            Next::Another => Ok(()),
            Next::Itself | Next::Nobody => {
                Err(MembershipError::Refused(format!("{to} did not take leadership over; {} still leads", self.node)))
            }
        }
    }

    /// The voter that is to lead: the one that is asked for, or the one whose log is furthest. It has to have answered just now.
    async fn successor(&self, wanted: Option<NodeId>) -> Result<NodeId, MembershipError> {
        let begun = Instant::now();
        loop {
            let metrics = self.leader_metrics()?;
            let others = voters(&metrics).into_iter().filter(|voter| *voter != self.node);
            let candidates: Vec<NodeId> = others.filter(|voter| wanted.is_none_or(|wanted| wanted == *voter)).collect();
            if candidates.is_empty() {
                return Err(MembershipError::Refused(
                    wanted.map_or_else(|| "there is no other voter".to_owned(), |wanted| format!("{wanted} has no vote")),
                ));
            }
            let end = metrics.last_log_index.map_or(0, |index| index + 1);
            let able = candidates.iter().filter(|voter| answers(&metrics, **voter));
            let able = able.filter(|voter| end.saturating_sub(matched(&metrics, **voter)) <= PROMOTION_LAG_MAX);
            if let Some(furthest) = able.max_by_key(|voter| matched(&metrics, **voter)) {
                return Ok(*furthest);
            }
            if begun.elapsed() >= ANSWERED_WITHIN.min(self.timeout) {
                let who = wanted.map_or_else(|| "all other voters".to_owned(), |wanted| wanted.to_string());
                return Err(MembershipError::Refused(format!(
                    "no candidate ({who}) could take over now: a new leader must be reachable and have caught up"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a node leads in a later term, or until this time has passed.
    async fn next(&self, term: Term, within: Duration) -> Result<Next, MembershipError> {
        let mut leadership = self.leadership.clone();
        let changed = leadership.wait_for(|now| now.other().is_some() || now.mine.is_some_and(|mine| mine != term));
        match tokio::time::timeout(within, changed).await {
            Ok(Ok(now)) => Ok(if now.mine.is_some() { Next::Itself } else { Next::Another }),
            Ok(Err(_)) => Err(MembershipError::Stopping),
            Err(_) => Ok(Next::Nobody),
        }
    }

    /// Ends the leadership that was offered.
    ///
    /// openraft does that only while elections are enabled. But a leader also ends when it votes for another node in a later term. A vote for a node that has not asked for it
    /// does no harm: it counts only if that node asks, and then it has to have the whole log.
    async fn end_leadership(&self, to: NodeId, term: Term) -> Result<(), MembershipError> {
        let last = self.raft.data_metrics().borrow_watched().last_log;
        let mut request = VoteRequest::new(Vote::new(term.term + 1, to), last);
        // A leader that is still heard by others refuses, unless it has authorised the election.
        request.leadership_transfer_from = Some(Vote::new_committed(term.term, self.node));
        self.raft.vote(request).await.map(drop).map_err(|_| MembershipError::Stopping)
    }
}

/// Whether a node has answered the leader within the last moment.
fn answers(metrics: &Metrics, node: NodeId) -> bool {
    let heard = metrics.heartbeat.as_ref().and_then(|all| *all.get(&node)?);
    heard.is_some_and(|at| at.elapsed() < ANSWERED_WITHIN)
}

/// How many entries a node is known to have on disk.
fn matched(metrics: &Metrics, node: NodeId) -> u64 {
    let matched = metrics.replication.as_ref().and_then(|all| all.get(&node)).and_then(Option::as_ref);
    matched.map_or(0, |log_id| log_id.index + 1)
}
