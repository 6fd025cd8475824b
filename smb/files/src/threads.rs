//! The threads that wait for a share's file system.
//!
//! A call to a file system that hangs cannot be interrupted, and keeps its thread. So these threads are neither the runtime's workers nor its blocking
//! threads, which Raft needs, and each share may use only some of them.

use std::cell::Cell;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Threads that the clients of one share use at a time. Further work waits in a queue.
pub const THREADS_PER_SHARE_MAX: usize = 64;
/// Threads that a share gets even if hung shares have taken all common ones.
const RESERVED_THREADS: usize = 2;
/// Threads of the process beyond the reserved ones. Hundreds of shares may lie on one mount that hangs.
const COMMON_THREADS_MAX: usize = 1024;
const STACK_BYTES: usize = 512 << 10;
/// A thread without work ends after this time.
const IDLE_MAX: Duration = Duration::from_secs(2);

static COMMON: LazyLock<Arc<Semaphore>> = LazyLock::new(|| Arc::new(Semaphore::new(COMMON_THREADS_MAX)));

/// A runtime for its pool of blocking threads, of which the semaphores are the limit. Its one worker queues detached work, even while the node's runtime stops.
static POOL: LazyLock<Runtime> = LazyLock::new(|| {
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("files")
        .thread_stack_size(STACK_BYTES)
        .thread_keep_alive(IDLE_MAX)
        .max_blocking_threads(1 << 20)
        .on_thread_start(|| IS_FILE_THREAD.set(true))
        .build()
        .expect("the process can start one thread")
});

thread_local! {
    static IS_FILE_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// The runtime whose tasks this thread runs. None on a thread that may wait for a file system.
pub(crate) fn runtime_of_this_thread() -> Option<Handle> {
    Handle::try_current().ok().filter(|_| !IS_FILE_THREAD.get())
}

/// The right to a number of threads. It costs no thread while it has no work. Clones share the number.
#[derive(Debug, Clone)]
pub struct Threads(Arc<Limits>);

#[derive(Debug)]
struct Limits {
    all: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
    /// The number of threads at work, and when one last finished or the first began.
    progress: Mutex<(usize, Instant)>,
}

/// A thread at work.
struct Busy {
    threads: Threads,
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

impl Threads {
    /// At most `count` threads.
    pub fn new(count: usize) -> Threads {
        let (all, reserved) = (Arc::new(Semaphore::new(count)), Arc::new(Semaphore::new(RESERVED_THREADS)));
        Threads(Arc::new(Limits { all, reserved, progress: Mutex::new((0, Instant::now())) }))
    }

    /// Runs the work once a thread is free. Work that has begun goes on if the future is dropped.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let busy = self.take().await;
        let done = POOL.spawn_blocking(move || {
            let _busy = busy;
            work()
        });
        done.await.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))
    }

    /// Runs work for which nobody waits. A thread that may wait for the file system runs it itself.
    pub fn run_detached(&self, work: impl FnOnce() + Send + 'static) {
        if runtime_of_this_thread().is_none() {
            return work();
        }
        let threads = self.clone();
        POOL.spawn(async move { threads.run(work).await });
    }

    /// True if further work would have to wait.
    pub fn are_all_busy(&self) -> bool {
        self.0.all.available_permits() == 0
    }

    /// How long threads have been at work without any of them finishing.
    pub fn stalled_for(&self) -> Duration {
        let (busy, since) = *self.0.progress.lock();
        if busy == 0 { Duration::ZERO } else { since.elapsed() }
    }

    async fn take(&self) -> Busy {
        // Nobody closes the semaphores.
        let of_share = Arc::clone(&self.0.all).acquire_owned().await.ok();
        let of_process = tokio::select! {
            biased;
            reserved = Arc::clone(&self.0.reserved).acquire_owned() => reserved.ok(),
            common = Arc::clone(&COMMON).acquire_owned() => common.ok(),
        };
        let mut progress = self.0.progress.lock();
        *progress = (progress.0 + 1, if progress.0 == 0 { Instant::now() } else { progress.1 });
        Busy { threads: self.clone(), _permits: [of_share, of_process] }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut progress = self.threads.0.progress.lock();
        *progress = (progress.0 - 1, Instant::now());
    }
}

/// A value whose drop calls the file system, and therefore happens on one of these threads.
#[derive(Debug)]
pub struct DropOnThreads<T: Send + 'static> {
    /// None only during the drop.
    value: Option<T>,
    threads: Threads,
}

impl<T: Send + 'static> DropOnThreads<T> {
    /// Wraps the value.
    pub fn new(value: T, threads: &Threads) -> DropOnThreads<T> {
        DropOnThreads { value: Some(value), threads: threads.clone() }
    }
}

impl<T: Send + 'static> std::ops::Deref for DropOnThreads<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("only drop takes the value")
    }
}

impl<T: Send + 'static> std::ops::DerefMut for DropOnThreads<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.value.as_mut().expect("only drop takes the value")
    }
}

impl<T: Send + 'static> Drop for DropOnThreads<T> {
    fn drop(&mut self) {
        let value = self.value.take();
        self.threads.run_detached(move || drop(value));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::{COMMON_THREADS_MAX, RESERVED_THREADS, THREADS_PER_SHARE_MAX, Threads};

    #[tokio::test]
    async fn hung_shares_keep_a_bounded_number_of_threads_and_delay_no_other_share() {
        const HUNG_SHARES: usize = 20;
        let begun = Arc::new(AtomicUsize::new(0));
        let hung: Vec<Threads> = (0..HUNG_SHARES).map(|_| Threads::new(THREADS_PER_SHARE_MAX)).collect();
        let (release, released) = std::sync::mpsc::channel::<()>();
        let released = Arc::new(parking_lot::Mutex::new(released));
        let mut calls = tokio::task::JoinSet::new();
        for threads in hung.iter().cycle().take(HUNG_SHARES * 100).cloned() {
            let (begun, released) = (Arc::clone(&begun), Arc::clone(&released));
            let hang = move || (begun.fetch_add(1, Ordering::SeqCst), released.lock().recv());
            calls.spawn(async move { threads.run(hang).await });
        }
        let limit = COMMON_THREADS_MAX + HUNG_SHARES * RESERVED_THREADS;
        let checks = async {
            while begun.load(Ordering::SeqCst) < limit {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let healthy = Threads::new(THREADS_PER_SHARE_MAX);
            assert_eq!(healthy.run(|| 7).await, 7);
            assert_eq!(tokio::task::spawn_blocking(|| 8).await.unwrap(), 8, "Raft has its blocking threads");
            assert_eq!((begun.load(Ordering::SeqCst), healthy.stalled_for()), (limit, Duration::ZERO));
            assert!(hung.iter().all(|threads| threads.are_all_busy() && threads.stalled_for() > Duration::ZERO));
            drop(release);
            assert_eq!(calls.join_all().await.len(), HUNG_SHARES * 100);
        };
        tokio::time::timeout(Duration::from_secs(60), checks).await.expect("no work is left waiting");
    }
}
