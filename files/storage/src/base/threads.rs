//! The threads that wait for a share's file system.
//!
//! A call to a file system that hangs cannot be interrupted, and keeps its thread. So these threads are neither the runtime's workers nor its blocking
//! threads, which Raft needs, and each share may use only some of them.

pub(crate) mod contained;
pub(crate) mod generation;
pub(crate) mod in_process_lock;
mod lanes;
pub(crate) mod latency;
mod thread_pool;
pub(crate) mod user_ids;
pub(crate) mod waiting;

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use lease::SessionId;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use self::generation::Generation;
use self::lanes::Lanes;
use self::thread_pool::Job;
use super::error::{Error, Result};

/// Threads that the clients of one share use at a time. Further work waits in a queue.
pub const THREADS_PER_SHARE_MAX: usize = 64;
/// Threads that a share gets even if hung shares have taken all common ones.
const RESERVED_THREADS: usize = 2;
/// Threads of the process beyond the reserved ones. Hundreds of shares may lie on one mount that hangs.
const COMMON_THREADS_MAX: usize = 1024;

static COMMON_ALLOWED: AtomicUsize = AtomicUsize::new(COMMON_THREADS_MAX);
static COMMON_USED: AtomicUsize = AtomicUsize::new(0);

/// Lowers the number of threads that all shares have in common, for a process with little memory.
pub fn limit_common_threads(count: usize) {
    COMMON_ALLOWED.store(count.min(COMMON_THREADS_MAX), Ordering::Relaxed);
}

fn take_common() -> bool {
    let allowed = COMMON_ALLOWED.load(Ordering::Relaxed);
    COMMON_USED.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |used| (used < allowed).then_some(used + 1)).is_ok()
}

/// One of the common threads, for work that starts its own thread. Dropping it gives it back.
pub(crate) struct CommonThread(());

impl CommonThread {
    pub(crate) fn take() -> Option<CommonThread> {
        take_common().then(|| CommonThread(()))
    }
}

impl Drop for CommonThread {
    fn drop(&mut self) {
        COMMON_USED.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The right to a number of threads, with the queue of work for them. It costs no thread while it has no work. Clones share it.
#[derive(Clone)]
pub struct Threads(Arc<Mutex<Queue>>);

struct Queue {
    limit: usize,
    busy: usize,
    /// When a thread last finished a job, or when the first of them began.
    progress: Instant,
    lanes: Lanes<SubmittedJob>,
    /// When each job was submitted that has not ended, by its number.
    submitted: BTreeMap<u64, Instant>,
    last_number: u64,
    /// The generation that a new job joins.
    generation: Generation,
}

struct SubmittedJob {
    number: u64,
    generation: Generation,
    work: Job,
}

impl Threads {
    /// At most `limit` threads.
    pub fn new(limit: usize) -> Threads {
        // One session leaves a quarter of the threads, so that another's request need not wait for the end of its jobs.
        let (lanes, submitted) = (Lanes::new(limit - limit / 4), BTreeMap::new());
        let generation = Generation::default();
        let queue = Queue { limit, busy: 0, progress: Instant::now(), lanes, submitted, last_number: 0, generation };
        Threads(Arc::new(Mutex::new(queue)))
    }

    /// Runs the work once a thread is free. If the future is dropped, work that has begun goes on, and other work does not begin.
    ///
    /// # Panics
    /// If the work does.
    pub fn run<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(&self, work: W) -> impl Future<Output = T> + use<T, W> {
        self.run_for(None, work)
    }

    /// Runs the work of a session in that session's turn.
    ///
    /// # Panics
    /// If the work does.
    pub fn run_for<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(
        &self,
        session: Option<SessionId>,
        work: W,
    ) -> impl Future<Output = T> + use<T, W> {
        let ((done, result), is_contained) = (oneshot::channel(), contained::is_panic_contained());
        self.submit(
            session,
            Box::new(move || {
                if !done.is_closed() {
                    done.send(contained::catch(is_contained, work)).ok();
                }
            }),
        );
        async { result.await.expect("each job runs").unwrap_or_else(|panic| resume_unwind(panic)) }
    }

    /// Runs work for which nobody waits. A thread outside the runtime runs it itself.
    pub fn run_detached(&self, work: impl FnOnce() + Send + 'static) {
        if Handle::try_current().is_ok() { self.submit(None, Box::new(work)) } else { work() }
    }

    /// Runs work on another thread. The caller does it itself if none is free, so that such work cannot pile up.
    pub(crate) fn run_beside(&self, work: impl FnOnce() + Send + 'static) {
        if self.are_all_busy() { work() } else { self.submit(None, Box::new(work)) }
    }

    /// True if further work would have to wait.
    pub fn are_all_busy(&self) -> bool {
        let queue = self.0.lock();
        queue.busy >= queue.limit
    }

    /// How long threads have been at work without any of them finishing.
    pub fn stalled_for(&self) -> Duration {
        let queue = self.0.lock();
        if queue.busy == 0 { Duration::ZERO } else { queue.progress.elapsed() }
    }

    /// When the oldest job was submitted that has not ended.
    pub fn oldest_job(&self) -> Option<Instant> {
        self.0.lock().submitted.first_key_value().map(|(_, at)| *at)
    }

    /// Marks all unfinished jobs as superseded, and moves the queued ones ahead of later jobs.
    pub fn supersede_jobs(&self) {
        let mut queue = self.0.lock();
        std::mem::take(&mut queue.generation).supersede();
        queue.lanes.prioritize_waiting();
    }

    /// Checks that this thread's job may go on.
    ///
    /// A quarantine waits for superseded jobs. So a job calls this before it waits for a lock, and
    /// for each entry of a long search or listing.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if [`Threads::supersede_jobs`] has marked the job.
    pub fn refuse_superseded_job() -> Result<()> {
        if Generation::current().is_superseded() { Err(Error::Unavailable) } else { Ok(()) }
    }

    /// True if no job is left, and no clone could bring another.
    pub fn is_abandoned(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    fn submit(&self, session: Option<SessionId>, work: Job) {
        let mut queue = self.0.lock();
        queue.last_number += 1;
        let job = SubmittedJob { number: queue.last_number, generation: queue.generation.clone(), work };
        queue.submitted.insert(job.number, Instant::now());
        if queue.busy >= queue.limit || queue.lanes.is_full(session) || queue.busy >= RESERVED_THREADS && !take_common() {
            return queue.lanes.push(session, job);
        }
        queue.lanes.begin(session);
        if queue.busy == 0 {
            queue.progress = Instant::now();
        }
        queue.busy += 1;
        drop(queue);
        let (threads, mut next) = (self.clone(), Some((session, job)));
        thread_pool::start(Box::new(move || {
            while let Some((session, job)) = next.take() {
                job.generation.run(job.work);
                next = threads.next_job(session, job.number);
            }
        }));
    }

    /// Called after each job. With none, the thread goes back to the pool.
    fn next_job(&self, session: Option<SessionId>, ended: u64) -> Option<(Option<SessionId>, SubmittedJob)> {
        let mut queue = self.0.lock();
        queue.submitted.remove(&ended);
        queue.progress = Instant::now();
        queue.lanes.end(session);
        let next = queue.lanes.begin_next();
        if next.is_none() {
            queue.busy -= 1;
            COMMON_USED.fetch_sub(usize::from(queue.busy >= RESERVED_THREADS), Ordering::Relaxed);
        }
        next
    }
}

impl std::fmt::Debug for Threads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Queue { limit, busy, .. } = *self.0.lock();
        write!(f, "{busy} of {limit} threads")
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
    async fn superseded_jobs_are_marked_and_begin_first() {
        let threads = Threads::new(1);
        let ended = Arc::new(parking_lot::Mutex::new(Vec::new()));
        let submit = |session: u64, name: &'static str| {
            let ended = Arc::clone(&ended);
            let work = move || ended.lock().push((name, Threads::refuse_superseded_job().is_err()));
            threads.run_for(Some(lease::SessionId::new(session)), work)
        };
        let (release, gate) = std::sync::mpsc::channel::<()>();
        let running = threads.run(move || gate.recv().map(|()| Threads::refuse_superseded_job().is_err()));
        let (first, second) = (submit(1, "first"), submit(1, "second"));
        threads.supersede_jobs();
        let new = submit(2, "new");
        release.send(()).unwrap();
        assert_eq!(running.await, Ok(true));
        tokio::join!(first, second, new);
        assert_eq!(*ended.lock(), [("first", true), ("second", true), ("new", false)]);
    }

    #[tokio::test]
    async fn hung_shares_keep_a_bounded_number_of_threads_and_delay_no_other_share() {
        const HUNG_SHARES: usize = 20;
        let begun = Arc::new(AtomicUsize::new(0));
        let hung: Vec<Threads> = (0..HUNG_SHARES).map(|_| Threads::new(THREADS_PER_SHARE_MAX)).collect();
        let (release, gate) = std::sync::mpsc::channel::<()>();
        let gate = Arc::new(parking_lot::Mutex::new(gate));
        let mut calls = tokio::task::JoinSet::new();
        for threads in hung.iter().cycle().take(HUNG_SHARES * 100) {
            let (begun, gate) = (Arc::clone(&begun), Arc::clone(&gate));
            let call = move || (begun.fetch_add(1, Ordering::SeqCst), gate.lock().recv());
            calls.spawn(threads.run(call));
        }
        let limit = COMMON_THREADS_MAX + HUNG_SHARES * RESERVED_THREADS;
        let checks = async {
            while begun.load(Ordering::SeqCst) < limit {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let healthy = Threads::new(THREADS_PER_SHARE_MAX);
            assert_eq!(healthy.run(|| 7).await, 7);
            assert_eq!(tokio::task::spawn_blocking(|| 8).await.unwrap(), 8, "Raft has its blocking threads");
            assert_eq!(begun.load(Ordering::SeqCst), limit);
            assert!(hung.iter().all(|threads| threads.stalled_for() > Duration::ZERO));
            drop(release);
            assert_eq!(calls.join_all().await.len(), HUNG_SHARES * 100);
        };
        tokio::time::timeout(Duration::from_mins(1), checks).await.expect("no work is left waiting");
    }
}
