//! Free use of files: heard of, kept up and given up.

use std::time::Instant;

use lease::{ConnectionId, FileKey, NoticeNumber, OpenId, Sequence, SessionId, Subject};

use super::{Asker, RENEWALS_PENDING_MAX, Session};
use crate::free::Uses;
use crate::outgoing::Outgoing;
use crate::proto::v1 as pb;
use crate::proto::v1::action_request::Command as ActionWire;
use crate::proto::v1::intent_request::Command as IntentWire;
use crate::proto::v1::request::Command as Wire;

impl Session {
    /// Says that this server knows what free use is, once its life has begun.
    pub(super) fn accept_use(&mut self) {
        if self.alive_until.is_some() && !self.uses_freely {
            self.uses_freely = true;
            self.ask(Wire::AcceptFreeUse(pb::AcceptFreeUse {}), Asker::Nobody);
        }
    }

    /// Free use of a file has ended, or of all files: others wait until the table knows that this server does not go on.
    pub(super) fn end_use(&mut self, file: Option<&FileKey>, notice: NoticeNumber) {
        let (mut uses, subject) = (self.free.lock(), file.and_then(Subject::of_key));
        uses.opens.end(file);
        if file.is_none() || subject.is_some() {
            uses.promises.recalled(subject, notice);
        }
        drop(uses);
        if file.is_none() {
            self.custodian.with(|custodian, _| custodian.give_all_back());
        }
        if self.outlet.confirm(notice) {
            self.renew();
        }
    }

    /// A request is answered, parked or refused. A recall that has waited for it is confirmed.
    pub(super) fn settle(&mut self, sequence: u64, answer: Option<(u64, Instant)>) {
        let (mut uses, sequence) = (self.free.lock(), Sequence::new(sequence));
        let confirms = match answer {
            Some((index, sent)) => {
                uses.opens.hear(sent);
                uses.promises.answered(index, sequence, sent, Instant::now())
            }
            None => uses.promises.settled(sequence),
        };
        drop(uses);
        if confirms {
            self.renew();
        }
    }

    /// Has the life renewed now. That says too which notices have arrived.
    pub(super) fn renew(&mut self) {
        self.schedule.note_busy(Instant::now());
        self.ask(Wire::RenewServer(pb::RenewServer {}), Asker::Renewal);
    }

    /// Asks something now and then while files are used freely: that ends half a second after the last answer.
    pub(super) fn stay_in_contact(&mut self, now: Instant) {
        let mut uses = self.free.lock();
        let needed = uses.promises.tick(now) || uses.opens.needs_contact(now);
        drop(uses);
        let needed = needed || self.custodian.with(|custodian, now| custodian.needs_contact(now)) == Some(true);
        if needed && self.alive_until.is_some() && self.table.renewals() < RENEWALS_PENDING_MAX {
            self.renew();
        }
    }

    /// Gives up the free use that a request ends, before the request is sent. A close then tells
    /// the table if the server has written without asking.
    pub(super) fn give_up_use(&self, command: Outgoing) -> Outgoing {
        match command {
            Outgoing::Command(Wire::Close(pb::Close { session, open })) => {
                let has_written = self.free.lock().opens.close(OpenId::new(open));
                if has_written {
                    return Wire::CloseWritten(pb::CloseWritten { session, open }).into();
                }
            }
            Outgoing::Action(
                ActionWire::GiveOpenBack(pb::OpenOfSession { open, .. }) | ActionWire::LoseOpen(pb::OpenOfSession { open, .. }),
            ) => {
                self.free.lock().opens.close(OpenId::new(open));
            }
            Outgoing::Command(_) | Outgoing::Intent(_) | Outgoing::Action(_) => self.drop_unrecalled_grants(&command),
        }
        command
    }

    /// Stops reads and writes without asking on the opens that this request ends. The table sends
    /// no `FreeUseEnds` for them.
    ///
    /// The session calls this again at the answer, because a grant can arrive after the request was
    /// sent. That grant would apply again if its open came back to this server.
    pub(super) fn drop_unrecalled_grants(&self, command: &Outgoing) {
        match command {
            Outgoing::Command(Wire::Close(pb::Close { open, .. }) | Wire::CloseWritten(pb::CloseWritten { open, .. }))
            | Outgoing::Intent(IntentWire::KeepAtClose(pb::KeepAtClose { open, .. })) => {
                self.free.lock().opens.close(OpenId::new(*open));
            }
            Outgoing::Command(
                Wire::EndSession(pb::EndSession { session }) | Wire::StartSession(pb::StartSession { previous: Some(session), .. }),
            ) => self.free.lock().opens.end_session(SessionId::new(*session)),
            Outgoing::Command(Wire::Disconnect(pb::Disconnect { connection }))
            | Outgoing::Action(ActionWire::HandOver(pb::HandOver { connection })) => {
                self.free.lock().opens.disconnect(ConnectionId::new(*connection));
            }
            Outgoing::Command(Wire::StopServer(_)) => *self.free.lock() = Uses::default(),
            Outgoing::Command(_) | Outgoing::Intent(_) | Outgoing::Action(_) => {}
        }
    }
}
