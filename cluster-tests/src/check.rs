//! Checkers of what a cluster and its clients do: each learns what happened, in the order in which it did, and says what must not be.
//!
//! They know nothing of how the cluster is run. Times are durations since the beginning, on one clock that all events share.

pub mod beliefs;
pub mod coherence;
pub mod deadlines;
pub mod epochs;
pub mod free_use;
pub mod lasting;
pub mod promises;
pub mod replicas;
pub mod search;
pub mod witness;

/// What must not be, as a sentence that begins with the name of its checker.
pub type Violation = String;

/// What a checker says of an event.
pub type Verdict = Result<(), Violation>;
