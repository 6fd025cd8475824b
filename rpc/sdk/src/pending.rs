//! Requests without an answer yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::outgoing::Outgoing;
use crate::trace::{REQUEST, Timer};
use lease::limits::{ANSWERS_PER_SERVER_MAX, DEFERRED_FOR};
use lease::{Outcome, Rejection, RequestId, Sequence};
use rand::RngExt as _;
use tokio::sync::{mpsc, oneshot};

use super::CallError;
use super::notices::Notice;
use super::reply::Reply;
use crate::proto::v1 as pb;
use crate::proto::v1::request::Command as Wire;

/// What a request comes to: the log index and the outcome.
pub(super) type Answer = Result<(u64, Outcome), CallError>;

/// A place among the notices, which nothing else can take.
pub(super) type Place = mpsc::OwnedPermit<Notice>;

/// Who waits for an answer.
#[derive(Debug)]
pub(super) enum Asker {
    /// A caller, who may have gone.
    Caller {
        /// Where the answer goes.
        answer: oneshot::Sender<Reply>,
        /// Where it is told that the request is parked; taken once used.
        parked: Option<oneshot::Sender<()>>,
    },
    /// Whoever takes the notices.
    Listener {
        /// Where the answer is told.
        answer: Place,
        /// Where it is told that the request is parked; taken once used.
        parked: Option<Place>,
    },
    /// The session itself: a renewal, which moves the fence.
    Renewal,
    /// The session itself: cleaning up after a caller who has gone.
    Nobody,
}

/// One request.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) command: Outgoing,
    pub(super) asker: Asker,
    /// When it was sent for the first time.
    pub(super) first_sent: Option<Instant>,
    /// When it was sent, or heard of, last.
    last_heard: Option<Instant>,
    parked: bool,
    /// When it was last cancelled.
    cancelled: Option<Instant>,
    failures: u32,
    /// The request may have reached the log before an earlier, deferred one.
    pub(super) may_have_overtaken: bool,
}

/// All requests without an answer.
#[derive(Debug, Default)]
pub(super) struct Table {
    requests: BTreeMap<u64, Pending>,
    /// Those that are not parked.
    owed: BTreeSet<u64>,
    /// Those that have to be sent now, in order.
    unsent: BTreeSet<u64>,
    /// Those that have to be sent again at a moment.
    retries: BTreeSet<(Instant, u64)>,
    /// Those that wait for another request to share a log entry with, and the moment at which the first began to wait.
    deferred: Option<(Instant, Vec<u64>)>,
    /// Another server's request may be waiting for one of those.
    pub(super) is_awaited: bool,
}

/// How far the sequences that are sent may run ahead of the oldest one that is neither answered nor parked. The cluster remembers
/// [`ANSWERS_PER_SERVER_MAX`] answers of a server: further ahead, a request that got lost on the way would be called forgotten.
const WINDOW: u64 = ANSWERS_PER_SERVER_MAX as u64 / 2;
/// What makes a message full, in bytes. With one more request it has less than the 4 MiB that a node takes.
const FULL: usize = 1 << 20;
/// What a request may have, in bytes.
pub(super) const REQUEST_MAX: usize = 2 << 20;
/// The pause before the first repeat of a request that a node gave up, and the longest.
const RETRY_MIN: Duration = Duration::from_millis(10);
/// See [`RETRY_MIN`].
const RETRY_MAX: Duration = Duration::from_millis(250);

/// How long a deferred request is kept back while another server may wait for it.
const DEFERRED_WHILE_AWAITED: Duration = Duration::from_millis(2);

impl Table {
    /// Adds a request, to be sent.
    pub(super) fn add(&mut self, sequence: u64, command: impl Into<Outgoing>, asker: Asker) {
        let command = command.into();
        let pending = Pending {
            command,
            asker,
            first_sent: None,
            last_heard: None,
            parked: false,
            cancelled: None,
            failures: 0,
            may_have_overtaken: false,
        };
        self.requests.insert(sequence, pending);
        self.owed.insert(sequence);
        self.unsent.insert(sequence);
    }

    /// Keeps a request that was just added from being sent.
    pub(super) fn hold(&mut self, sequence: u64) {
        self.owed.remove(&sequence);
        self.unsent.remove(&sequence);
    }

    /// Keeps a request that was just added back until the next one is sent.
    pub(super) fn defer(&mut self, sequence: u64, now: Instant) {
        if self.unsent.remove(&sequence) {
            self.deferred.get_or_insert_with(|| (now, Vec::new())).1.push(sequence);
        }
    }

    /// Sends all deferred requests now, if this one is among them.
    pub(super) fn hurry(&mut self, sequence: u64) {
        if self.deferred.as_ref().is_some_and(|(_, sequences)| sequences.contains(&sequence)) {
            self.send_deferred();
        }
    }

    /// The moment at which the deferred requests go alone.
    fn deferred_until(&self) -> Option<Instant> {
        let (since, _) = self.deferred.as_ref()?;
        Some(*since + if self.is_awaited { DEFERRED_WHILE_AWAITED } else { DEFERRED_FOR })
    }

    /// Sends all deferred requests now.
    pub(super) fn send_deferred(&mut self) {
        let deferred = self.deferred.take().into_iter().flat_map(|(_, sequences)| sequences);
        self.unsent.extend(deferred.filter(|sequence| self.owed.contains(sequence)));
    }

    pub(super) fn command(&self, sequence: u64) -> Option<Outgoing> {
        self.requests.get(&sequence).map(|pending| pending.command.clone())
    }

    /// Lets a request that was held back be sent, in this form.
    pub(super) fn release(&mut self, sequence: u64, command: Outgoing) {
        self.requests.entry(sequence).and_modify(|pending| pending.command = command);
        self.owed.insert(sequence);
        self.unsent.insert(sequence);
    }

    /// How many have neither an answer nor a place to wait in the state.
    pub(super) fn owed(&self) -> usize {
        self.owed.len()
    }

    /// Whether something has to be sent now.
    pub(super) fn has_unsent(&self) -> bool {
        self.unsent.first().is_some_and(|sequence| *sequence < self.window_end())
    }

    /// The sequence before which requests may be sent. What is parked is safe in the state, and holds nothing up.
    fn window_end(&self) -> u64 {
        self.owed.first().map_or(u64::MAX, |oldest| oldest.saturating_add(WINDOW))
    }

    /// The lowest sequence that is still cared about, where `next` is the first that was never used.
    pub(super) fn floor(&self, next: u64) -> u64 {
        self.requests.keys().next().copied().unwrap_or(next).min(next)
    }

    /// Takes what has to be sent now, for one message: at most so many, and none after the message has [`FULL`] bytes.
    pub(super) fn take_unsent(&mut self, max: usize, now: Instant) -> pb::AttachWithActionsRequest {
        self.send_deferred();
        let (mut message, mut count) = (pb::AttachWithActionsRequest::default(), 0);
        let end = self.window_end();
        let mut bytes = 0;
        while count < max
            && bytes < FULL
            && let Some(sequence) = self.unsent.first().copied().filter(|sequence| *sequence < end)
        {
            self.unsent.remove(&sequence);
            if let Some(pending) = self.requests.get_mut(&sequence) {
                pending.first_sent.get_or_insert(now);
                pending.last_heard = Some(now);
                pending.command.append_to(sequence, &mut message);
                (count, bytes) = (count + 1, bytes + pending.command.encoded_len());
            }
        }
        message
    }

    /// A new attachment: everything is sent again, except what is parked. The node tells of that by itself; what it does not tell of
    /// is sent again by [`repeat_lost`](Table::repeat_lost).
    pub(super) fn resend_all(&mut self, now: Instant) {
        self.retries.clear();
        for (sequence, pending) in &mut self.requests {
            if pending.parked {
                pending.parked = false;
                pending.last_heard = Some(now);
                self.owed.insert(*sequence);
            } else if self.owed.contains(sequence) {
                self.unsent.insert(*sequence);
            }
        }
    }

    /// Marks the sent requests that follow a deferred one. After a new attachment their answers
    /// arrive in the order of the repeats, which hides the order that the log had.
    pub(super) fn doubt_order(&mut self, follows_deferred: impl Fn(Sequence) -> bool) {
        for (sequence, pending) in self.requests.iter_mut().filter(|(_, pending)| pending.first_sent.is_some() && !pending.parked) {
            pending.may_have_overtaken |= follows_deferred(Sequence::new(*sequence));
        }
    }

    /// An answer came: the request is done.
    pub(super) fn remove(&mut self, sequence: u64) -> Option<Pending> {
        self.unsent.remove(&sequence);
        self.owed.remove(&sequence);
        self.requests.remove(&sequence)
    }

    /// A request waits in the state. Returns the place where that is still to be told, if it is one among the notices.
    pub(super) fn mark_parked(&mut self, sequence: u64) -> Option<Place> {
        let pending = self.requests.get_mut(&sequence)?;
        pending.parked = true;
        self.unsent.remove(&sequence);
        self.owed.remove(&sequence);
        match &mut pending.asker {
            Asker::Caller { parked, .. } => {
                if let Some(parked) = parked.take() {
                    // The caller may not care.
                    parked.send(()).ok();
                }
                None
            }
            Asker::Listener { parked, .. } => parked.take(),
            Asker::Renewal | Asker::Nobody => None,
        }
    }

    /// The node gave a request up: it is repeated after a pause that grows.
    pub(super) fn mark_failed(&mut self, sequence: u64, now: Instant) {
        let Some(pending) = self.requests.get_mut(&sequence) else { return };
        pending.failures = pending.failures.saturating_add(1);
        let pause = RETRY_MIN.saturating_mul(1 << pending.failures.min(8)).min(RETRY_MAX);
        let pause = pause.mul_f64(rand::rng().random_range(0.5..1.0));
        self.retries.insert((now + pause, sequence));
    }

    /// Moves what has paused long enough to what has to be sent.
    pub(super) fn wake_retries(&mut self, now: Instant) {
        if self.deferred_until().is_some_and(|until| until <= now) {
            self.send_deferred();
        }
        while let Some(&(at, sequence)) = self.retries.first()
            && at <= now
        {
            self.retries.pop_first();
            if self.requests.get(&sequence).is_some_and(|pending| !pending.parked) {
                self.unsent.insert(sequence);
            }
        }
    }

    /// When the next request has paused long enough.
    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.retries.first().map(|(at, _)| *at).into_iter().chain(self.deferred_until()).min()
    }

    /// Since when the node owes an answer: when the oldest request was sent that is neither answered nor parked.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        self.owed.iter().filter_map(|sequence| self.requests.get(sequence)?.last_heard).min()
    }

    /// Sends again what was sent so long ago that it must have got lost.
    pub(super) fn repeat_lost(&mut self, now: Instant, after: Duration) {
        for (sequence, pending) in &self.requests {
            let lost = pending.last_heard.is_some_and(|at| now.saturating_duration_since(at) > after);
            if lost && !pending.parked {
                self.unsent.insert(*sequence);
            }
        }
    }

    /// Notes that a caller cancels a request.
    pub(super) fn note_cancel(&mut self, sequence: u64, now: Instant) {
        if let Some(pending) = self.requests.get_mut(&sequence) {
            pending.cancelled = Some(now);
        }
    }

    /// The requests that the session has to cancel. Some may be parked although their caller has gone. Others were cancelled longer than `again` ago and
    /// have no answer: a request that got lost on its way can reach the cluster after its cancellation.
    pub(super) fn take_uncancelled(&mut self, now: Instant, again: Duration) -> Vec<u64> {
        let mut uncancelled = Vec::new();
        for (sequence, pending) in &mut self.requests {
            let Asker::Caller { answer, .. } = &pending.asker else { continue };
            let is_due = pending.cancelled.map_or(answer.is_closed(), |at| now.saturating_duration_since(at) > again);
            if pending.command.may_wait() && is_due {
                pending.cancelled = Some(now);
                uncancelled.push(*sequence);
            }
        }
        uncancelled
    }

    /// How many renewals are among them.
    pub(super) fn renewals(&self) -> usize {
        self.requests.values().filter(|pending| matches!(pending.asker, Asker::Renewal)).count()
    }

    /// Takes all of them: the session ends.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Pending> + use<> {
        self.unsent.clear();
        self.owed.clear();
        self.retries.clear();
        std::mem::take(&mut self.requests).into_values()
    }
}

/// Whether a request may be parked, and so be without an answer for as long as others like.
pub(super) fn may_wait(command: &Wire) -> bool {
    matches!(command, Wire::Open(_) | Wire::Operate(_) | Wire::Lock(_) | Wire::ForeignAccess(_) | Wire::NfsLock(_))
}

/// Tells whoever traces requests how long this one took its caller, who is in the span of what he asks for. What was not asked has no sequence.
pub(super) fn trace(timer: Timer, request: &RequestId, answer: &Answer) {
    if request.sequence != Sequence::default() {
        timer.stop(REQUEST, request, answer.as_ref().ok().map(|(index, _)| *index));
    }
}

/// A committed answer, as a caller sees it.
pub(super) fn as_answer(index: u64, outcome: Result<Outcome, Rejection>) -> Answer {
    match outcome {
        Ok(outcome) => Ok((index, outcome)),
        Err(rejection) => Err(CallError::Rejected(rejection)),
    }
}

#[cfg(test)]
mod tests;
