//! A request on its way that may be parked.

use std::time::Duration;

use crate::trace::Timer;
use crate::waits::Wait;
use lease::{Command, Outcome, RequestId, Sequence};
use tokio::sync::oneshot;

use super::pending::trace;
use super::reply::Reply;
use super::server::Server;
use super::{CallError, Opened};

/// A request on its way that may be parked. Dropping it cancels the request, and closes what it opens or unlocks what it locks if it is
/// granted nevertheless.
#[derive(Debug)]
pub struct PendingRequest<T> {
    pub(super) server: Server,
    pub(super) request: RequestId,
    pub(super) timer: Timer,
    pub(super) answer: oneshot::Receiver<Reply>,
    pub(super) parked: oneshot::Receiver<()>,
    /// What came out, if it came while somebody asked whether it is parked.
    pub(super) answered: Option<Reply>,
    pub(super) is_parked: bool,
    pub(super) expected: fn(u64, &Outcome) -> Result<T, CallError>,
}

/// Whatever a server may ask for, on its way. The answer has its log index: for a request that had to be repeated, the one of the repeat.
pub type PendingCall = PendingRequest<(u64, Outcome)>;
/// An open on its way.
pub type PendingOpen = PendingRequest<Opened>;
/// An operation on its way.
pub type PendingOperation = PendingRequest<()>;
/// Locks on their way.
pub type PendingLock = PendingRequest<()>;
/// An access without an open on its way.
pub type PendingAccess = PendingRequest<()>;
/// A lock of NFS on its way. Dropped, it is cancelled, and kept if it was granted before that: what the owner had in its range before is
/// not known any more.
pub type PendingNfsLock = PendingRequest<()>;

impl<T> PendingRequest<T> {
    /// The request's name.
    pub fn request(&self) -> RequestId {
        self.request
    }

    /// Waits until the request is parked or answered; whether it is parked. Cancel safe.
    pub async fn parked(&mut self) -> bool {
        if self.is_parked || self.answered.is_some() {
            return self.is_parked;
        }
        let _wait = Wait::for_log();
        tokio::select! {
            biased;
            Ok(()) = &mut self.parked => self.is_parked = true,
            answer = &mut self.answer => self.answered = Some(answer.unwrap_or(Reply::from(Err(CallError::Fenced)))),
        }
        self.is_parked
    }

    /// Waits for the answer: for at most the call timeout, but without limit while the request is parked.
    pub async fn finish(mut self) -> Result<T, CallError> {
        let timeout = self.server.call_timeout();
        match tokio::time::timeout(timeout, self.parked()).await {
            Ok(_) => self.answer().await,
            Err(_) => Err(self.server.no_answer(timeout)),
        }
    }

    /// Sends a deferred request at once, and waits for its answer. A client that waits for it sends
    /// no further request that could carry it.
    #[doc(hidden)]
    pub async fn finish_now(self) -> Result<T, CallError> {
        if self.answered.is_none() && self.answer.is_empty() {
            self.server.hurry(self.request.sequence);
        }
        self.finish().await
    }

    /// Cancels the request (MS-SMB2 3.3.5.16). Returns its outcome if it was carried out already.
    pub async fn cancel(mut self) -> Result<Option<T>, CallError> {
        if self.request.sequence == Sequence::default() {
            // Nobody had to be asked.
            return self.answer().await.map(Some);
        }
        let sequence = Sequence::new(self.request.sequence.get());
        self.server.call(&Command::Cancel { sequence }).await?;
        // The request's own answer follows. If the request reaches the cluster only now, its session cancels it again.
        let timeout: Duration = self.server.call_timeout();
        match tokio::time::timeout(timeout, self.answer()).await {
            Ok(Ok(outcome)) => Ok(Some(outcome)),
            Ok(Err(CallError::Rejected(lease::Rejection::Cancelled))) => Ok(None),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(self.server.no_answer(timeout)),
        }
    }

    /// Waits for the answer, without limit. Cancel safe.
    pub async fn answer(&mut self) -> Result<T, CallError> {
        let _wait = if self.is_parked { Wait::for_lease() } else { Wait::for_log() };
        let answer = match self.answered.take() {
            Some(reply) => reply.take(),
            None => (&mut self.answer).await.map_or(Err(CallError::Fenced), Reply::take),
        };
        trace(self.timer, &self.request, &answer);
        let (index, outcome) = answer?;
        (self.expected)(index, &outcome)
    }
}

pub(super) fn opened(index: u64, outcome: &Outcome) -> Result<Opened, CallError> {
    let Outcome::Opened { open, lease, oplock, delegation, durable, before } = outcome else { return Err(unexpected(outcome)) };
    let before = before.as_deref().cloned();
    Ok(Opened { open: *open, lease: *lease, oplock: *oplock, delegation: *delegation, durable: *durable, before, index })
}

pub(super) fn locked(_: u64, outcome: &Outcome) -> Result<(), CallError> {
    if *outcome == Outcome::Locked { Ok(()) } else { Err(unexpected(outcome)) }
}

pub(super) fn clear(_: u64, outcome: &Outcome) -> Result<(), CallError> {
    if *outcome == Outcome::Clear { Ok(()) } else { Err(unexpected(outcome)) }
}

/// An answer of the wrong kind: the node and this client disagree about the protocol.
pub(super) fn unexpected(outcome: &Outcome) -> CallError {
    CallError::Invalid(format!("the answer does not match the kind of request: {outcome:?}"))
}
