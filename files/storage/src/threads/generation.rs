//! Lets a thread find out that its job stems from an incarnation that the node has lost.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    /// The generation of the job that this thread is running.
    static CURRENT: RefCell<Generation> = RefCell::default();
}

/// The jobs that one queue has accepted during one incarnation. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Generation {
    is_superseded: Arc<AtomicBool>,
}

impl Generation {
    /// The generation of this thread's job. Outside a job it is one that nobody supersedes.
    pub(crate) fn current() -> Generation {
        CURRENT.with_borrow(Generation::clone)
    }

    /// Runs the work on this thread as a job of this generation.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(self.clone());
        let result = work();
        CURRENT.set(outer);
        result
    }

    pub(super) fn supersede(&self) {
        self.is_superseded.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::SeqCst)
    }
}
