//! Runs calls to a volume on its own threads, where a mount that hangs cannot stop Raft.
//!
//! The code that queues, times and awaits work is long. With erased types it is compiled once, and
//! not for each of the many closures that the service runs.

use std::any::Any;

use lease::SessionId;
use storage::{InlineCall, Volume};

pub(crate) type ErasedValue = Box<dyn Any + Send>;
pub(crate) type ErasedWork = Box<dyn FnOnce() -> storage::Result<ErasedValue> + Send>;

pub(crate) fn erase<T: Send + 'static>(work: impl FnOnce() -> storage::Result<T> + Send + 'static) -> ErasedWork {
    Box::new(move || Ok(Box::new(work()?)))
}

/// Gives the result of erased work its type back. `T` must be the type that [`erase`] was called with.
pub(crate) fn downcast<T: 'static>(value: ErasedValue) -> T {
    *value.downcast().expect("erased work returns the type of its closure")
}

/// How long a piece of file work takes on a healthy local disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// The host mostly answers from memory.
    Short,
    /// It waits for the disk, or grows with the size of a file or folder.
    Long,
}

impl Cost {
    pub(crate) fn short_if(short: bool) -> Cost {
        if short { Cost::Short } else { Cost::Long }
    }
}

/// Runs the node's own work on a volume.
pub(crate) async fn run<T: Send + 'static>(
    volume: &Volume,
    cost: Cost,
    work: impl FnOnce() -> storage::Result<T> + Send + 'static,
) -> storage::Result<T> {
    run_for(volume, None, cost, erase(work)).await.map(downcast)
}

/// Runs a session's work. The volume's threads serve the sessions in turns. Short work on a local
/// disk that answers quickly stays on this thread.
pub(crate) async fn run_for<T: Send + 'static>(
    volume: &Volume,
    session: Option<SessionId>,
    cost: Cost,
    work: impl FnOnce() -> storage::Result<T> + Send + 'static,
) -> storage::Result<T> {
    let _wait = tenure_sdk::waits::Wait::for_storage();
    if cost == Cost::Long {
        return volume.threads().run_for(session, work).await;
    }
    if let Some(_inline) = InlineCall::begin(volume) {
        return volume.time(work);
    }
    let timed = volume.clone();
    volume.threads().run_for(session, move || timed.time(work)).await
}
