//! What a node does for others, counted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lease::ServerId;
use raft::Times;
use tokio::time::Instant;

use super::tally::{Counted, Tally};

/// An attachment that is counted.
pub(crate) type Attached = Counted<ServerId>;

/// What a node does for others, counted. Clones share it.
#[derive(Debug, Clone)]
pub struct Activity(Arc<Counts>);

#[derive(Debug)]
struct Counts {
    begun: Instant,
    refused: AtomicU64,
    grants: Times,
    /// How often each is attached: a new stream may come before the end of the old one is seen.
    attached: Tally<ServerId>,
}

// Programs may rely on the public types being unwind safe, which parking_lot's locks are not.
impl std::panic::RefUnwindSafe for Counts {}

impl Default for Activity {
    fn default() -> Activity {
        let counted =
            Counts { begun: Instant::now(), refused: AtomicU64::new(0), grants: Times::default(), attached: Tally::default() };
        Activity(Arc::new(counted))
    }
}

impl Activity {
    /// When the node was started.
    pub fn begun(&self) -> Instant {
        self.0.begun
    }

    /// How many calls were refused because of who made them, or where.
    pub fn refused(&self) -> u64 {
        self.0.refused.load(Ordering::Relaxed)
    }

    /// The SMB servers that are attached.
    pub fn attached(&self) -> Vec<ServerId> {
        self.0.attached.keys()
    }

    /// How long opens took, from their request to their answer: a sample of those that did not have to wait for a break.
    pub fn grants(&self) -> &Times {
        &self.0.grants
    }

    pub(super) fn refuse(&self) {
        self.0.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a server for as long as what is returned lives.
    pub(crate) fn attach(&self, server: ServerId) -> Attached {
        self.0.attached.count(server, usize::MAX).expect("nobody is kept out")
    }
}
