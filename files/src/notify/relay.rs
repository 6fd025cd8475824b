//! Telling the other nodes, and hearing what they tell: through files in the share, which all nodes have.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use smb_files::{DropOnThreads, Follower, Journal, Threads};
use tokio::sync::{Mutex, mpsc};

use super::message::Message;
use super::{Changes, Watch, Watches};

/// Messages that may wait to be written. Who misses some is told so, and lists its directories.
const QUEUE_MAX: usize = 4096;
/// How long messages gather before they are written: less than it takes the others to look.
const GATHERED_FOR: Duration = Duration::from_millis(40);
/// Messages that are written at once.
const BATCH_MAX: usize = 256;
/// How often the others' files are looked at while a client of this node watches something.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// One share's line to the other nodes.
#[derive(Debug)]
pub(super) struct Relay {
    journal: Arc<DropOnThreads<Journal>>,
    threads: Threads,
    queue: mpsc::Sender<Message>,
    /// Some did not fit in the queue.
    lost: Arc<AtomicBool>,
    /// The files of the others, while somebody listens to them.
    listening: Listening,
}

/// Held by whoever reads what the others tell, until those who watch have heard it.
type Listening = Arc<Mutex<Option<DropOnThreads<Follower>>>>;

impl Relay {
    /// Begins to write what is told, as long as the relay is there.
    pub(super) fn new(journal: Journal, threads: &Threads) -> Relay {
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        let (journal, lost) = (Arc::new(DropOnThreads::new(journal, threads)), Arc::new(AtomicBool::new(false)));
        tokio::spawn(write(Arc::clone(&journal), threads.clone(), messages, Arc::clone(&lost)));
        Relay { journal, threads: threads.clone(), queue, lost, listening: Arc::default() }
    }

    /// Has the others told. Nobody waits for it: what they hear is a hint.
    pub(super) fn tell(&self, message: Message) {
        if self.queue.try_send(message).is_err() {
            self.lost.store(true, Ordering::Relaxed);
        }
    }

    /// Adds a watch, which hears what the others tell from now on: what they told before is heard by those who were there.
    pub(super) async fn add(&self, watches: &Arc<Watches>, watch: &Arc<Watch>) {
        // It hears this node at once: what changes from here on may be in no listing.
        watches.add(watch);
        let mut listening = self.listening.lock().await;
        if let Some(follower) = listening.take() {
            *listening = Some(hear(follower, &self.threads, watches).await);
        } else {
            let (journal, threads) = (Arc::clone(&self.journal), self.threads.clone());
            match self.threads.run(move || journal.follow().map(|follower| DropOnThreads::new(follower, &threads))).await {
                Ok(follower) => {
                    *listening = Some(follower);
                    tokio::spawn(listen(Arc::clone(&self.listening), self.threads.clone(), Arc::downgrade(watches)));
                }
                Err(error) => tracing::warn!(%error, "cannot follow the change journal; clients miss other nodes' changes"),
            }
        }
        watch.hear_others();
    }
}

async fn write(
    journal: Arc<DropOnThreads<Journal>>,
    threads: Threads,
    mut messages: mpsc::Receiver<Message>,
    lost: Arc<AtomicBool>,
) {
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
        let journal = Arc::clone(&journal);
        if let Err(error) = threads.run(move || journal.append(&records)).await {
            tracing::debug!(%error, "cannot write the change journal; CHANGE_NOTIFY on other nodes misses these changes");
            lost.store(true, Ordering::Relaxed);
        }
        if count < BATCH_MAX {
            tokio::time::sleep(GATHERED_FOR).await;
        }
    }
}

/// Listens to the others until nobody watches any more.
async fn listen(listening: Listening, threads: Threads, watches: Weak<Watches>) {
    let mut look = tokio::time::interval(LOOK_EVERY);
    look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        look.tick().await;
        let mut listening = listening.lock().await;
        let watches = watches.upgrade().filter(|watches| !watches.is_empty());
        let (Some(watches), Some(follower)) = (watches, listening.take()) else {
            *listening = None;
            return;
        };
        *listening = Some(hear(follower, &threads, &watches).await);
    }
}

/// Passes on what the others have told since the last time.
async fn hear(mut follower: DropOnThreads<Follower>, threads: &Threads, watches: &Watches) -> DropOnThreads<Follower> {
    let read = threads.run(move || {
        let records = follower.read();
        (follower, records)
    });
    let (follower, records) = read.await;
    match records {
        Ok(records) => records
            .iter()
            .filter_map(|record| Message::decode(record))
            .for_each(|message| watches.heed(&message, Watch::hears_others)),
        // Whatever was written may have been missed.
        Err(error) => {
            tracing::debug!(%error, "cannot read the change journal; watching clients are told to list their directories again");
            watches.heed(&Message::Lost, Watch::hears_others);
        }
    }
    follower
}

impl Changes {
    /// Of a directory that other nodes serve too. Called within the runtime.
    pub(crate) fn shared(journal: Journal, threads: &Threads) -> Changes {
        Changes { watches: Arc::default(), relay: Some(Relay::new(journal, threads)) }
    }
}
