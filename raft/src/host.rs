//! What a node finds on its machine besides a disk and a network: simulations put their own in its place.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use lease::{ActionEntry, Effect, State};
use tokio::time::Instant;

use crate::types::{Batch, LogId, NodeId};

/// The monotonic clock of a machine: how long it has been running, by its own reckoning. Log time is measured with it.
#[derive(Clone)]
pub struct Monotonic(Arc<dyn Fn() -> Duration + Send + Sync>);

impl Monotonic {
    /// A clock that shows what a function says.
    pub fn new(read: impl Fn() -> Duration + Send + Sync + 'static) -> Monotonic {
        Monotonic(Arc::new(read))
    }

    pub(crate) fn now(&self) -> Duration {
        (self.0)()
    }
}

impl Default for Monotonic {
    /// The clock of this machine.
    fn default() -> Monotonic {
        let begun = Instant::now();
        Monotonic::new(move || begun.elapsed())
    }
}

impl fmt::Debug for Monotonic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Monotonic").field(&self.now()).finish()
    }
}

/// An entry of the log, as an [`Observer`] sees it.
#[derive(Debug, Clone, Copy)]
pub struct Applied<'a> {
    /// Its place in the log.
    pub index: u64,
    /// The term in which it was proposed.
    pub term: u64,
    /// What it holds; none of an entry of consensus itself.
    pub batch: Option<&'a Batch>,
}

/// Sees what becomes of the lease table of a node: to compare nodes with each other, or to count what happens.
pub trait Observer: Send + Sync + 'static {
    /// One action of an entry was carried out, this came of it, and this is the state after it.
    fn carried_out(&self, _entry: &ActionEntry, _effects: &[Effect], _state: &State) {}
    /// The entry with this index changes the membership, and the node has called [`State::set_member`] with these arguments.
    fn member_set(&self, _index: u64, _node: NodeId, _is_member: bool) {}
    /// An entry was carried out, and this is the state after it.
    fn applied(&self, entry: Applied<'_>, state: &State);
    /// The state was loaded from the disk, or replaced by a snapshot, and is that after this entry.
    fn loaded(&self, index: u64, state: &State);
}

/// What a node finds on its machine.
#[derive(Clone, Default)]
pub struct Host {
    /// What log time is measured with while the node leads.
    pub clock: Monotonic,
    /// Who looks on.
    pub observer: Option<Arc<dyn Observer>>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("clock", &self.clock).field("observed", &self.observer.is_some()).finish()
    }
}

impl<'a> Applied<'a> {
    pub(crate) fn new(id: &LogId, batch: Option<&'a Batch>) -> Applied<'a> {
        Applied { index: id.index, term: id.committed_leader_id().term, batch }
    }
}
