//! Telling the other nodes, and hearing what they tell: through journals in the share, which all nodes have.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lease::VolumeId;
use storage::{DropOnThreads, Follower, Journal, Threads};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use super::message::Message;
use super::signals::{Bell, Signals};
use super::{Changes, Watch, Watches};

/// Messages that may wait to be written. Who misses some is told so, and lists its directories.
const QUEUE_MAX: usize = 4096;
/// How long messages gather before they are written: less than it takes the others to look.
const GATHERED_FOR: Duration = Duration::from_millis(40);
/// Messages that are written at once.
const BATCH_MAX: usize = 256;
/// The shortest time between two reads of the others' journals for their signals. Without signals, the node reads them this often.
const READ_EVERY: Duration = Duration::from_millis(50);
/// The node reads once more this long after the last signal, because its mount may show a new journal late.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// One share's line to the other nodes.
#[derive(Debug)]
pub(super) struct Relay {
    queue: mpsc::Sender<Message>,
    /// Some did not fit in the queue.
    lost: Arc<AtomicBool>,
    /// New watches, which wait until the reader has caught up.
    newcomers: mpsc::Sender<oneshot::Sender<()>>,
}

/// The journal of a share, and the threads that may call its storage.
#[derive(Clone)]
struct Access {
    journal: Arc<DropOnThreads<Journal>>,
    threads: Threads,
}

impl Relay {
    /// Has the others told. Nobody waits for it: what they hear is a hint.
    pub(super) fn tell(&self, message: Message) {
        if self.queue.try_send(message).is_err() {
            self.lost.store(true, Ordering::Relaxed);
        }
    }

    /// Waits until the watches have heard what the others have told so far, so that a new one hears only what comes later.
    pub(super) async fn catch_up(&self) {
        let (done, caught_up) = oneshot::channel();
        // The reader ends only with the relay.
        self.newcomers.send(done).await.ok();
        caught_up.await.ok();
    }
}

async fn write(access: Access, mut messages: mpsc::Receiver<Message>, lost: Arc<AtomicBool>, signal: impl Fn()) {
    let mut batch = Vec::new();
    loop {
        let count = messages.recv_many(&mut batch, BATCH_MAX).await;
        if count == 0 {
            return;
        }
        if lost.swap(false, Ordering::Relaxed) {
            batch.push(Message::Lost);
        }
        let records: Vec<Vec<u8>> = batch.drain(..).map(|message| message.encode()).collect();
        let journal = Arc::clone(&access.journal);
        if let Err(error) = access.threads.run(move || journal.append(&records)).await {
            tracing::debug!(%error, "cannot write the change journal; CHANGE_NOTIFY on other nodes misses these changes");
            lost.store(true, Ordering::Relaxed);
        }
        // A write that has failed may have landed in part.
        signal();
        if count < BATCH_MAX {
            sleep(GATHERED_FOR).await;
        }
    }
}

/// Reads the others' journals while a client of this node watches something.
struct Reader {
    access: Access,
    watches: Arc<Watches>,
    /// None for a server that knows no other nodes, and so has to poll.
    signals: Option<(Arc<Signals>, VolumeId)>,
    /// The reader takes one for the first watch, and drops it at the first signal after the last.
    bell: Option<Arc<Bell>>,
    follower: Option<DropOnThreads<Follower>>,
    last_read: Instant,
    /// When the reader reads without a signal.
    again: Option<Instant>,
}

impl Reader {
    async fn run(mut self, mut newcomers: mpsc::Receiver<oneshot::Sender<()>>) {
        let mut waiting = Vec::new();
        loop {
            let is_due = tokio::select! {
                count = newcomers.recv_many(&mut waiting, QUEUE_MAX) => if count == 0 { return } else { false },
                () = until_due(self.bell.as_deref(), self.last_read, self.again), if self.follower.is_some() || !self.watches.is_empty() => true,
            };
            let has_rung = self.bell.as_ref().is_none_or(|bell| bell.take());
            if self.watches.is_empty() {
                self.follower = None;
                self.bell = None;
            } else if is_due || has_rung || self.follower.is_none() {
                if self.bell.is_none() {
                    self.bell = self.signals.as_ref().map(|(signals, volume)| signals.bell(*volume));
                }
                let has_read = self.read().await;
                self.last_read = Instant::now();
                self.again = (has_rung || !has_read).then(|| self.last_read + READ_AGAIN_AFTER);
            }
            waiting.clear();
        }
    }

    /// Passes on what the others have told since the last time. False if the storage has failed.
    async fn read(&mut self) -> bool {
        let Access { journal, threads } = self.access.clone();
        let Some(mut follower) = self.follower.take() else {
            let follow = move || journal.follow().map(|follower| DropOnThreads::new(follower, &threads));
            match self.access.threads.run(follow).await {
                // Watches that are older have missed the time in which the journals could not be opened.
                Ok(follower) => self.follower = Some(follower).inspect(|_| self.watches.heed(&Message::Lost, Watch::hears_others)),
                Err(error) => tracing::debug!(%error, "cannot follow the change journal; the node tries again"),
            }
            return self.follower.is_some();
        };
        let (records, follower) = threads.run(move || (follower.read(), follower)).await;
        self.follower = Some(follower);
        match &records {
            Ok(records) => {
                let messages = records.iter().filter_map(|record| Message::decode(record));
                messages.for_each(|message| self.watches.heed(&message, Watch::hears_others));
            }
            // The node may have missed changes that other nodes wrote to their journals.
            Err(error) => {
                tracing::debug!(%error, "cannot read the change journal; watching clients are told to list their directories again");
                self.watches.heed(&Message::Lost, Watch::hears_others);
            }
        }
        records.is_ok()
    }
}

async fn until_due(bell: Option<&Bell>, last_read: Instant, again: Option<Instant>) {
    match (bell, again) {
        (Some(bell), Some(again)) => drop(tokio::time::timeout_at(again, bell.wait()).await),
        (Some(bell), None) => bell.wait().await,
        (None, _) => {}
    }
    sleep_until(last_read + READ_EVERY).await;
}

impl Changes {
    /// Of a directory that other nodes serve too. Called within the runtime. Its tasks end when it is dropped.
    pub(crate) fn shared(journal: Journal, threads: &Threads, signals: Option<(Arc<Signals>, VolumeId)>) -> Changes {
        let access = Access { journal: Arc::new(DropOnThreads::new(journal, threads)), threads: threads.clone() };
        let ((queue, messages), (newcomers, arrivals)) = (mpsc::channel(QUEUE_MAX), mpsc::channel(QUEUE_MAX));
        let (watches, lost) = (Arc::<Watches>::default(), Arc::<AtomicBool>::default());
        let writer_signals = signals.clone();
        let signal = move || writer_signals.iter().for_each(|(signals, volume)| signals.note_write(*volume));
        tokio::spawn(write(access.clone(), messages, Arc::clone(&lost), signal));
        let reader = Reader {
            access,
            watches: Arc::clone(&watches),
            signals,
            bell: None,
            follower: None,
            last_read: Instant::now(),
            again: None,
        };
        tokio::spawn(reader.run(arrivals));
        Changes { watches, relay: Some(Relay { queue, lost, newcomers }) }
    }
}
