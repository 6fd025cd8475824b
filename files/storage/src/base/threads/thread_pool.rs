//! The idle threads of all shares.
//!
//! A job goes to the thread that became idle last, so the threads that a burst has left over get no work and end. tokio's pool gives each of its threads
//! work in turn, and the periodic checks of many shares would keep them all.

use std::collections::VecDeque;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, ThreadId};
use std::time::Duration;

use parking_lot::Mutex;

const STACK_BYTES: usize = 512 << 10;
/// A thread without work ends after this time.
const IDLE_MAX: Duration = Duration::from_secs(2);

pub(crate) type Job = Box<dyn FnOnce() + Send>;

struct Pool {
    idle: Vec<(ThreadId, SyncSender<Job>)>,
    /// Jobs that wait for a thread to start, or for a busy one if none can.
    waiting: VecDeque<Job>,
}

static POOL: Mutex<Pool> = Mutex::new(Pool { idle: Vec::new(), waiting: VecDeque::new() });

/// Runs the job on an idle thread, or on a new one.
pub(crate) fn start(job: Job) {
    let mut pool = POOL.lock();
    if let Some((_, idle)) = pool.idle.pop() {
        drop(pool);
        return idle.send(job).expect("a thread ends only after it has left the list");
    }
    pool.waiting.push_back(job);
    drop(pool);
    if let Err(error) = thread::Builder::new().name("files".to_owned()).stack_size(STACK_BYTES).spawn(work) {
        tracing::warn!(%error, "cannot start a thread; file work waits for a busy one");
    }
}

fn work() {
    let (id, (sender, jobs)) = (thread::current().id(), sync_channel(1));
    loop {
        let mut pool = POOL.lock();
        if let Some(job) = pool.waiting.pop_front() {
            drop(pool);
            job();
            continue;
        }
        pool.idle.push((id, sender.clone()));
        drop(pool);
        let job = jobs.recv_timeout(IDLE_MAX).ok().or_else(|| {
            let has_left = POOL.lock().idle.extract_if(.., |(idle, _)| *idle == id).count() > 0;
            // Otherwise a job is on its way.
            if has_left { None } else { jobs.recv().ok() }
        });
        let Some(job) = job else { return };
        job();
    }
}
