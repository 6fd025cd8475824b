//! Writes the frames that wait for the socket.

use std::io::IoSlice;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Connection, Outgoing};
use crate::limits::Refusal;

/// Frames that are written at once.
const FRAMES_AT_ONCE: usize = 64;

impl Connection {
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
