//! Decides the leader's next step for one node, as a pure function of the facts
//! (docs/inside-failover.md).
//!
//! A fence is like a power cut for the node's mounts. So a fence is right only if the machine has
//! failed, and wrong if the storage has. No length of time ends a quarantine: without a fence, the
//! files wait for the node's word or for an operator's.

use std::time::Duration;

/// How long a node with a live incarnation may stay silent, or have a call that hangs, before the
/// leader fences it.
///
/// By then the nodes have found out whether the storage hangs for the other nodes too.
pub(super) const HANG_MAX: Duration = Duration::from_secs(13);

/// The leader's knowledge of a node whose files are in quarantine.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    pub(super) fences: Fences,
    /// The node's incarnation has ended without an orderly stop, and no other has begun.
    pub(super) is_lost: bool,
    /// How long the node's files have been in quarantine.
    pub(super) waited: Duration,
    pub(super) answer: Answer,
}

/// The fences that a node has.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fences {
    /// A fence protects at least one mount.
    pub(super) has_any: bool,
    /// A fence would end the calls that the node has under way.
    pub(super) ends_calls: bool,
}

/// The node's answer about its calls to the storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Silent,
    /// No call can change a file in quarantine, and the storage has the writes of the opens that
    /// have left the node.
    NoCalls,
    Calls {
        /// The age of the oldest call. Time in which the storage has hung for all nodes is left
        /// out.
        longest: Duration,
        /// The node's own tries of the storage hang, while another node's tries succeed.
        hangs_alone: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Ends the quarantine, because the node has answered that it has no calls.
    Release,
    Fence,
}

pub(super) fn decide(Facts { fences, is_lost, waited, answer }: Facts) -> Step {
    match answer {
        Answer::NoCalls => Step::Release,
        Answer::Calls { longest, hangs_alone: true } if fences.ends_calls && longest >= HANG_MAX => Step::Fence,
        // A node with a live incarnation may only be slow, so it gets `HANG_MAX` to answer.
        Answer::Silent if (is_lost || waited >= HANG_MAX) && fences.has_any => Step::Fence,
        Answer::Calls { .. } | Answer::Silent => Step::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_fence_only_the_word_of_the_node_ends_a_quarantine() {
        let fences = Fences { has_any: false, ends_calls: false };
        let step = |answer| decide(Facts { fences, is_lost: true, waited: Duration::MAX, answer });
        assert_eq!(step(Answer::Silent), Step::Wait);
        assert_eq!(step(Answer::Calls { longest: Duration::MAX, hangs_alone: true }), Step::Wait);
        assert_eq!(step(Answer::NoCalls), Step::Release);
    }
}
