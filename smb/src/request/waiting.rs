//! How a request waits for other clients and for storage, without holding up the rest of its connection (MS-SMB2 3.3.4.2).

use std::sync::Arc;
use std::time::Duration;

use files::budget::Memory;
use files::{Open, Progress, Share, SmbPath, TooManyWaiting, Waiter};
use lease::OpenId;

use super::Context;
use crate::limits::Refusal;
use crate::wire::{Command, NtStatus};

/// How often a request that has not begun looks whether its share answers again.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Context {
    /// Counts the request among those that wait for other clients, and tells the client where that is allowed.
    ///
    /// # Errors
    /// STATUS_INSUFFICIENT_RESOURCES if too many of the client's requests wait already: then this one should not.
    pub(crate) fn pend(&mut self) -> Result<(), NtStatus> {
        if !self.connection.count_waiting(self.header.message_id, self.header.command) {
            return Err(NtStatus::INSUFFICIENT_RESOURCES);
        }
        if self.has_interim() {
            self.compound.underway = None;
            // Release the memory: the commands below can wait long and have short responses.
            if self.last && matches!(self.header.command, Command::ChangeNotify | Command::Lock | Command::Create) {
                self.compound.memory = Memory::default();
            }
            self.send_interim();
        }
        Ok(())
    }

    /// Keeps requests to a stalled share from filling the connection's room, which would stop the server from reading those to other shares.
    ///
    /// # Errors
    /// STATUS_INSUFFICIENT_RESOURCES if the share hangs and the client has as many requests waiting for storage as it may. Nothing has changed then.
    pub(crate) async fn admit(&mut self) -> Result<(), NtStatus> {
        use Command::{ChangeNotify, Create, Flush, Ioctl, QueryDirectory, QueryInfo, Read, SetInfo, Write};
        // The others give something up, or need no storage.
        if !matches!(
            self.header.command,
            Create | Read | Write | Flush | QueryDirectory | QueryInfo | SetInfo | Ioctl | ChangeNotify
        ) {
            return Ok(());
        }
        let Ok(tree) = self.tree() else { return Ok(()) };
        let Ok(share) = tree.share() else { return Ok(()) };
        while share.stalled_for() >= Share::SLOW_AFTER && !self.leave_room() {
            if share.stalled_for() >= Share::HANGS_AFTER || self.connection.has_ended() {
                self.connection.refuse(Refusal::Waiting, "the client has too many requests for a share that hangs");
                return Err(NtStatus::INSUFFICIENT_RESOURCES);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    fn leave_room(&mut self) -> bool {
        self.compound.underway.as_mut().is_none_or(|underway| self.connection.note_slow(underway))
    }

    fn set_granted(&self, granted: Option<(OpenId, u64)>) {
        if let Some(opening) = &self.opening {
            opening.set_granted(granted);
        }
    }
}

impl Waiter for Context {
    fn note(&mut self, progress: Progress<'_>) {
        match progress {
            // Breaks may pass the request now, since it may wait for them. Later requests are still
            // held up, and with them the answers that a client would take for the state after the
            // break.
            Progress::Parked => {
                if let Some(underway) = &mut self.compound.underway {
                    underway.unanswered = None;
                }
            }
            // STATUS_PENDING gives the client its credits back, and keeps Windows from dropping the
            // connection after a minute.
            Progress::SlowStorage => {
                if self.leave_room() && self.has_interim() {
                    self.send_interim();
                }
            }
            Progress::KeySent => {
                if let Some(key) = self.compound.related.key {
                    self.compound.records.recorded_slot = Some(key.slot);
                }
            }
            Progress::Asking => self.set_granted(None),
            Progress::Granted(open, index) => self.set_granted(Some((open, index))),
            Progress::NameTaken(path) => {
                if let Some(tree) = &self.tree {
                    tree.saving.note_taken(path);
                }
            }
            Progress::Audited(audited) => self.audited.push(audited),
            Progress::Closing(open) => {
                if let Some(session) = &self.session {
                    self.life.forget_breaks(session.client, open);
                }
            }
            Progress::NoRoom(_) | Progress::Delegated(..) => {}
        }
    }

    fn is_breaking(&self, open: &Open) -> bool {
        self.session.as_ref().is_some_and(|session| self.life.is_breaking(session.client, open))
    }

    fn is_saving(&self, path: &SmbPath) -> bool {
        self.tree.as_ref().is_some_and(|tree| tree.saving.contains(path))
    }

    fn has_gone(&self) -> bool {
        self.connection.has_ended()
    }

    fn disconnect(&self) {
        self.connection.hand_over();
    }

    fn allow_long_wait(&mut self) -> Result<(), TooManyWaiting> {
        self.compound.underway = None;
        self.pend().map_err(|_| TooManyWaiting)
    }

    fn unused_response_memory(&mut self) -> Option<&mut Memory> {
        (self.last && !self.compound.has_replies()).then_some(&mut self.compound.memory)
    }

    fn open(&self, id: OpenId) -> Option<Arc<Open>> {
        Some(self.session.as_ref()?.open(id).or_else(|| self.borrowed_open(id))?.into_file())
    }
}
