//! Promises, under which a server caches files and folders, and the requests that need not be waited for.

use std::time::Instant;

use lease::{Command, Folder, Sequence, Subject};
use tokio::sync::oneshot;

use super::Server;
use crate::convert::command_to;
use crate::parkable::{PendingCall, PendingRequest};
use crate::pending::Asker;
use crate::session::Order;
use crate::trace::Timer;

impl Server {
    /// The term of the server's promise, if it holds now. What the server has read since the term began, no other server has changed.
    #[doc(hidden)]
    pub fn promise(&self, subject: Subject) -> Option<u64> {
        let now = Instant::now();
        let term = self.inner.free.lock().promises.term(subject, now)?;
        self.inner.fence.borrow().allows(now).then_some(term)
    }

    /// Asks for a promise in the background, unless the server has it for a while or has just asked.
    #[doc(hidden)]
    pub fn want_promise(&self, subject: Subject) {
        self.ask_for_promise(subject, || subject.request());
    }

    /// Asks in the background for the promise of a folder's names or leases. The request names the folder, so that the table can check its custody.
    #[doc(hidden)]
    pub fn want_promise_of(&self, subject: Subject, folder: Folder) {
        self.ask_for_promise(subject, || subject.request_of(folder));
    }

    fn ask_for_promise(&self, subject: Subject, request: impl FnOnce() -> Command) {
        let asks = self.inner.free.lock().promises.begin_asking(subject, Instant::now());
        if asks {
            self.ask_later(&request(), Asker::Nobody, |_| true);
        }
    }

    /// Begins a request for which no client waits, so that it shares a log entry with the next one. None unless the server has all these promises.
    ///
    /// The table carries the request out before it gets any of them back.
    #[doc(hidden)]
    pub fn defer(&self, command: &Command, under: &[Subject]) -> Option<PendingCall> {
        let ((answer, answered), (parked, parked_seen)) = (oneshot::channel(), oneshot::channel());
        let asker = Asker::Caller { answer, parked: Some(parked) };
        // One lock covers the check and the note, so that no recall is confirmed between them.
        let sequence = self.ask_later(command, asker, |sequence| {
            let (mut uses, now) = (self.inner.free.lock(), Instant::now());
            let holds = under.iter().all(|subject| uses.promises.covers(*subject, now));
            if holds && !under.is_empty() {
                uses.promises.defer(sequence);
            }
            holds
        })?;
        Some(PendingRequest {
            request: self.request(sequence),
            timer: Timer::start(),
            server: self.clone(),
            answer: answered,
            parked: parked_seen,
            answered: None,
            is_parked: false,
            expected: |index, outcome| Ok((index, outcome.clone())),
        })
    }

    /// Sends a deferred request now.
    pub(crate) fn hurry(&self, sequence: Sequence) {
        // A full queue drops this order. The session then sends the request after its usual delay.
        self.inner.orders.try_send(Order::Hurry { sequence: sequence.get() }).ok();
    }

    /// Returns the request's sequence. None if `admit` refuses it, or if too many requests wait.
    fn ask_later(&self, command: &Command, asker: Asker, admit: impl FnOnce(Sequence) -> bool) -> Option<u64> {
        let (command, permit) = (command_to(command)?.into(), self.inner.orders.try_reserve().ok()?);
        self.inner.sequences.with_next(|sequence| {
            admit(Sequence::new(sequence)).then(|| permit.send(Order::AskLater { sequence, command, asker })).map(|()| sequence)
        })
    }
}
