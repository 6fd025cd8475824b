//! Lets a worker of the runtime wait for another thread without holding up its other tasks.

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Handle, RuntimeFlavor};

/// Waits for another thread or process, which may itself wait for the file system. A worker first passes its other tasks to a new thread.
pub(crate) fn wait_for_other<T>(wait: impl FnOnce() -> T) -> T {
    let is_worker = Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_worker { tokio::task::block_in_place(wait) } else { wait() }
}

/// A mutex that is held across system calls.
#[derive(Debug, Default)]
pub(crate) struct SyscallMutex<T>(Mutex<T>);

impl<T> SyscallMutex<T> {
    pub(crate) fn new(value: T) -> SyscallMutex<T> {
        SyscallMutex(Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock().unwrap_or_else(|| wait_for_other(|| self.0.lock()))
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock()
    }
}
