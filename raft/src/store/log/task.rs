//! The writer of the log as a task, for a disk that is simulated: what was queued while the disk was busy is written together, as it
//! is by the thread that writes a real one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Pace;
use super::gauge::SyncGauge;
use super::queue::Queued;
use super::writer::Writer;

/// The task, as the store sees it.
pub(super) struct WriterTask {
    desk: Arc<Desk>,
}

struct Desk {
    queue: Mutex<VecDeque<Queued>>,
    writer: Mutex<Writer>,
    /// Something was queued, or the log was closed.
    changed: Notify,
    closed: AtomicBool,
}

impl Desk {
    fn take(&self) -> VecDeque<Queued> {
        std::mem::take(&mut *self.queue.lock())
    }

    fn is_idle(&self) -> bool {
        self.queue.lock().is_empty()
    }
}

impl WriterTask {
    pub(super) fn start(writer: Writer, gauge: Arc<SyncGauge>, pace: Pace) -> WriterTask {
        let desk = Arc::new(Desk {
            queue: Mutex::default(),
            writer: Mutex::new(writer),
            changed: Notify::new(),
            closed: AtomicBool::new(false),
        });
        let work = Arc::clone(&desk);
        tokio::spawn(async move {
            while !work.closed.load(Ordering::Relaxed) {
                if work.is_idle() {
                    work.changed.notified().await;
                    continue;
                }
                gauge.begin();
                pace().await;
                gauge.cancel();
                let commands = work.take();
                work.writer.lock().work(commands);
            }
        });
        WriterTask { desk }
    }

    pub(super) fn push(&self, queued: Queued) {
        self.desk.queue.lock().push_back(queued);
        self.desk.changed.notify_one();
    }

    /// Writes what is left.
    pub(super) fn close(&self) {
        let commands = self.desk.take();
        let mut writer = self.desk.writer.lock();
        writer.work(commands);
        writer.settle();
        self.desk.closed.store(true, Ordering::Relaxed);
        self.desk.changed.notify_one();
    }
}
