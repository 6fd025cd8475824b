//! Sends frames, and queues those that the socket does not take at once.

use std::io::IoSlice;
use std::sync::Arc;
use std::time::Duration;

use files::budget::{Charged, Kept, Memory};
use parking_lot::MutexGuard;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Connection, Reserved, Undelivered};
use crate::limits::Refusal;
use crate::wire::frame;

/// Frames that are written at once.
const FRAMES_AT_ONCE: usize = 64;
/// Frames up to this size are not charged, because a client at its limit must still receive breaks
/// and CREATE responses.
const UNCHARGED_FRAME_BYTES_MAX: usize = 512;
/// A client with more unread frames pays for the small ones too.
const UNCHARGED_FRAMES_MAX: usize = 32;

/// A frame that waits for the socket, and the room that it takes until it is sent.
#[derive(Debug)]
pub(crate) struct Outgoing {
    prefix: [u8; frame::PREFIX_LENGTH],
    frame: Vec<u8>,
    /// The bytes of `prefix` and `frame` that were sent already.
    sent: usize,
    _held: Held,
    /// The charge for a frame whose memory `_held` does not cover.
    _charged: Option<Charged>,
}

/// The connection's room and the node's memory that a response takes.
pub(crate) type Held = (Option<Reserved>, Memory);

impl Outgoing {
    fn unsent(&self) -> [&[u8]; 2] {
        let rest = self.sent.saturating_sub(self.prefix.len());
        [self.prefix.get(self.sent..), self.frame.get(rest..)].map(Option::unwrap_or_default)
    }
}

/// How often a task checks whether the queued messages are with the host.
const QUEUE_CHECKED_EVERY: Duration = Duration::from_millis(50);

impl Connection {
    /// Sends a message. If the queue is empty, writes what the socket accepts now. Queues the rest.
    pub(crate) fn send_frame(&self, message: Vec<u8>, held: Held) -> Result<(), Undelivered> {
        let prefix = frame::prefix(message.len()).map_err(|_| Undelivered)?;
        let mut queued = self.queued();
        let mut sent = 0;
        if *queued == 0 {
            sent = self.sender.try_send(&[IoSlice::new(&prefix), IoSlice::new(&message)]).map_err(|_| {
                self.end();
                Undelivered
            })?;
        }
        if sent == prefix.len() + message.len() {
            self.buffers.give_back(message);
            return Ok(());
        }
        self.queue_behind(&mut queued, (prefix, message, sent), held)
    }

    /// Waits until the client's machine has acknowledged all messages so far, or the connection has
    /// ended. False if a message may be lost.
    pub(crate) async fn await_delivery(&self) -> bool {
        self.await_delivery_with_max_pause(Duration::MAX).await
    }

    /// Like [`await_delivery`](Self::await_delivery), with at most `pause_max` between two checks,
    /// however much a check costs.
    pub(crate) async fn await_delivery_with_max_pause(&self, pause_max: Duration) -> bool {
        while *self.queued() > 0 && !self.has_ended() {
            tokio::time::sleep(QUEUE_CHECKED_EVERY).await;
        }
        // An ended connection drops its messages.
        if self.has_ended() {
            return false;
        }
        let end = self.sender.bytes_sent();
        loop {
            let sent = self.sender.bytes_sent();
            let counted_at = Instant::now();
            let pause = self.sender.pause_between_looks().await.min(pause_max);
            let has_ended = tokio::time::timeout(pause, self.until_ended()).await.is_ok();
            let since = if has_ended { Instant::now() } else { counted_at };
            // The socket may have later bytes too, so this never overstates the acknowledged ones.
            let acknowledged = self.sender.unacknowledged_since(since).await.map(|bytes| sent.saturating_sub(bytes));
            if acknowledged >= Some(end) || has_ended {
                return acknowledged >= Some(end);
            }
        }
    }

    pub(crate) fn queued(&self) -> MutexGuard<'_, usize> {
        self.queued.lock()
    }

    /// Records that the socket has accepted `frames` queued frames.
    fn note_sent(&self, frames: usize) {
        *self.queued() -= frames;
    }

    /// Queues a frame whose first `sent` bytes were sent already. Ends the connection if the client
    /// has left too much unread.
    pub(super) fn queue_behind(
        &self,
        queued: &mut usize,
        (prefix, frame, sent): ([u8; frame::PREFIX_LENGTH], Vec<u8>, usize),
        held: Held,
    ) -> Result<(), Undelivered> {
        let uncounted = frame.len().saturating_sub(held.1.bytes());
        let is_free = uncounted == 0 || uncounted <= UNCHARGED_FRAME_BYTES_MAX && *queued < UNCHARGED_FRAMES_MAX;
        let bytes = frame.capacity().saturating_sub(held.1.bytes()) + size_of::<Outgoing>();
        let charged = (!is_free).then(|| self.origin.client.charge(Kept::Buffer(bytes))).transpose();
        let charged = charged.inspect_err(|_| self.end()).map_err(|_| Undelivered)?;
        let sent = self.outgoing.try_send(Outgoing { prefix, frame, sent, _held: held, _charged: charged });
        *queued += usize::from(sent.is_ok());
        if let Err(error) = &sent {
            if matches!(error, mpsc::error::TrySendError::Full(_)) && !self.has_ended() {
                self.refuse(Refusal::Stall, "the client does not read its responses: the send queue is full");
            }
            self.end();
        }
        sent.map_err(|_| Undelivered)
    }

    /// Writes what is to be sent, until the connection ends.
    pub(crate) async fn write_frames(self: Arc<Self>, mut queue: mpsc::Receiver<Outgoing>, leaving: CancellationToken) {
        tokio::select! {
            biased;
            () = self.ended.cancelled() => {}
            () = self.send_frames(&mut queue) => {}
            () = self.sender.until_stalled() => self.refuse(Refusal::Stall, "the client has stopped reading its responses"),
        }
        self.end();
        if !leaving.is_cancelled() {
            self.sender.shut_down();
        }
    }

    /// Sends as much at once as has gathered: two breaks of one entry reach the client together. Ends when nothing can be sent any more.
    async fn send_frames(&self, queue: &mut mpsc::Receiver<Outgoing>) {
        let mut frames = Vec::with_capacity(FRAMES_AT_ONCE);
        while queue.recv_many(&mut frames, FRAMES_AT_ONCE).await > 0 {
            let mut parts: Vec<IoSlice<'_>> = frames.iter().flat_map(Outgoing::unsent).map(IoSlice::new).collect();
            if self.sender.send(&mut parts).await.is_err() {
                return;
            }
            for outgoing in &mut frames {
                self.buffers.give_back(std::mem::take(&mut outgoing.frame));
            }
            self.note_sent(frames.len());
            // The room that they took is free from here on.
            frames.clear();
        }
    }
}
