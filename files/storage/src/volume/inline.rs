//! Quick work on a local disk, which a worker of the runtime does itself: waking another thread would take as long as the work.
//!
//! A local disk can hang too. So half of the workers stay free, and a watchdog thread reports a worker that is stuck.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Once;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::Volume;

/// A worker that has waited so long for a disk counts as stuck.
pub const STUCK_AFTER: Duration = Duration::from_millis(200);

static CALLS: Mutex<Calls> = Mutex::new(Calls { last: 0, begun: BTreeMap::new() });
static STUCK: Notify = Notify::const_new();

thread_local! {
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// The work that workers do at this moment.
struct Calls {
    last: u64,
    /// The volume is taken once the watchdog has reported the call.
    begun: BTreeMap<u64, (Instant, Option<Volume>)>,
}

/// The permission for this thread to wait for a volume, until it is dropped.
#[derive(Debug)]
pub struct InlineCall(Option<u64>);

impl InlineCall {
    /// None if the volume is remote or slow, or if half of the runtime's workers wait for disks already.
    pub fn begin(volume: &Volume) -> Option<InlineCall> {
        static WATCHDOG: Once = Once::new();
        let runtime = Handle::try_current().ok().filter(|_| volume.answers_at_once())?;
        if IS_INSIDE.get() {
            // The permission of the outer call covers this one.
            return Some(InlineCall(None));
        }
        WATCHDOG.call_once(|| {
            if let Err(error) = std::thread::Builder::new().name("files-watchdog".to_owned()).spawn(watch) {
                tracing::warn!(%error, "cannot start a thread; a local disk that hangs may delay clients of other shares");
            }
        });
        let mut calls = CALLS.lock();
        if calls.begun.len() >= runtime.metrics().num_workers() / 2 {
            return None;
        }
        calls.last += 1;
        let number = calls.last;
        calls.begun.insert(number, (Instant::now(), Some(volume.clone())));
        IS_INSIDE.set(true);
        Some(InlineCall(Some(number)))
    }
}

impl Drop for InlineCall {
    fn drop(&mut self) {
        if let Some(number) = self.0 {
            IS_INSIDE.set(false);
            // The last reference to a volume is not dropped under the lock.
            let _call = CALLS.lock().begun.remove(&number);
        }
    }
}

fn watch() {
    loop {
        std::thread::sleep(STUCK_AFTER);
        let is_stuck = |(begun, volume): &mut (Instant, Option<Volume>)| volume.take_if(|_| begun.elapsed() >= STUCK_AFTER);
        let stuck: Vec<Volume> = CALLS.lock().begun.values_mut().filter_map(is_stuck).collect();
        for volume in stuck {
            volume.latency().note(STUCK_AFTER);
            // This also wakes a free worker, which takes over the tasks and the sockets of the stuck one.
            STUCK.notify_waiters();
        }
    }
}

/// Waits until the watchdog finds a worker stuck. The task that this worker runs may have work that another task should take over.
pub async fn worker_is_stuck() {
    STUCK.notified().await;
}
