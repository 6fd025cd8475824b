//! Reading the table so that everything answered before is seen.
//!
//! A node has at most one question (a `ReadIndex` call) to the leader under way, and all reads that
//! began before it share its answer. With a question for each read, a busy leader would answer none
//! in time, and the repeated questions would keep it busy.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::codec::peer::{PeerMessage, ReadIndexRecord};
use crate::error::{PeerError, TransportError, Unavailable};
use crate::leadership::Leadership;
use crate::machine::{MachineHandle, Raft};
use crate::peer::read_index;
use crate::transport::{Transport, Verb};

/// The pause before the leader is asked again.
const PAUSE: Duration = Duration::from_millis(10);

/// Lets reads wait for the answers that the [`Asker`] gets.
pub(crate) struct Reader {
    questions: Arc<Questions>,
    answers: watch::Receiver<Answer>,
}

/// Asks the leader for the index up to which a read has to wait.
pub(crate) struct Asker {
    pub(crate) raft: Raft,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// How long the leader may take to answer.
    pub(crate) call_timeout: Duration,
}

/// The [`Reader`] requests questions through this, and the [`Asker`] numbers them.
#[derive(Default)]
struct Questions {
    /// The number of questions that the asker has begun to send to the leader.
    begun: AtomicU64,
    /// A read notifies this when it needs a further question.
    wanted: Notify,
}

/// The outcome of the question with this number.
struct Answer {
    question: u64,
    index: Result<u64, Unavailable>,
}

/// A reader, and the task that asks for it. Reads fail once the task is dropped.
pub(crate) fn reader(asker: Asker) -> (Reader, impl Future<Output = ()> + Send + 'static) {
    let questions = Arc::<Questions>::default();
    let (sender, answers) = watch::channel(Answer { question: 0, index: Err(Unavailable::NoLeader) });
    (Reader { questions: Arc::clone(&questions), answers }, asker.run(questions, sender))
}

impl Reader {
    /// Waits until this node has applied everything that was answered anywhere before the call.
    pub(crate) fn catch_up<'a>(&'a self, machine: &'a MachineHandle, within: Duration) -> BoxFuture<'a, Result<(), Unavailable>> {
        async move {
            let deadline = Instant::now() + within;
            let mut why = Unavailable::NoLeader;
            loop {
                match timeout_at(deadline, self.index()).await {
                    Ok(Ok(index)) => {
                        return timeout_at(deadline, machine.applied(index)).await.unwrap_or(Err(Unavailable::NoQuorum));
                    }
                    Ok(Err(Unavailable::Stopping)) => return Err(Unavailable::Stopping),
                    Ok(Err(error)) => why = error,
                    Err(_) => return Err(why),
                }
            }
        }
        .boxed()
    }

    async fn index(&self) -> Result<u64, Unavailable> {
        // A question that is under way may get an index from before this read.
        let last_begun = self.questions.begun.load(Ordering::SeqCst);
        self.questions.wanted.notify_one();
        let mut answers = self.answers.clone();
        let answer = answers.wait_for(|answer| answer.question > last_begun).await;
        answer.map_err(|_| Unavailable::Stopping)?.index.clone()
    }
}

impl Asker {
    async fn run(self, questions: Arc<Questions>, answers: watch::Sender<Answer>) {
        let mut changes = self.leadership.clone();
        loop {
            questions.wanted.notified().await;
            let question = questions.begun.fetch_add(1, Ordering::SeqCst) + 1;
            let leadership = changes.borrow_and_update().clone();
            let index = tokio::select! {
                biased;
                index = self.ask(&leadership) => index,
                // The former leader may never answer, and must not hold up the next question.
                Ok(()) = changes.changed() => Err(Unavailable::NoLeader),
            };
            let has_failed = index.is_err();
            answers.send_replace(Answer { question, index });
            if has_failed {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn ask(&self, leadership: &Leadership) -> Result<u64, Unavailable> {
        if leadership.mine.is_some() {
            return read_index(&self.raft, &self.leadership).await.map_err(|error| from_peer(&error));
        }
        let Some((leader, member)) = leadership.other() else { return Err(Unavailable::NoLeader) };
        let call = self.transport.call(*leader, member, Verb::ReadIndex, bytes::Bytes::new(), self.call_timeout);
        match call.await {
            Ok(bytes) => {
                let record = ReadIndexRecord::decode(bytes).map_err(|_| Unavailable::NoLeader)?;
                Ok(record.index)
            }
            // The leader's own end is not this node's.
            Err(TransportError::Remote(PeerError::Stopping(_))) => Err(Unavailable::NoLeader),
            Err(TransportError::Remote(error)) => Err(from_peer(&error)),
            Err(TransportError::Unreachable(_) | TransportError::Timeout | TransportError::Refused(_)) => {
                Err(Unavailable::NoLeader)
            }
        }
    }
}

fn from_peer(error: &PeerError) -> Unavailable {
    match error {
        PeerError::NotLeader { .. } | PeerError::Malformed(_) => Unavailable::NoLeader,
        PeerError::Busy(_) => Unavailable::NoQuorum,
        PeerError::Stopping(_) => Unavailable::Stopping,
    }
}
