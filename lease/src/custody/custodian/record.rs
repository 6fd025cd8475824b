//! Brings early answers into the log, and drops the clients whose opens do not get there.

use std::time::Duration;

use super::order::names_of;
use super::{Custodian, CustodyAction, Early, RECORD_AFTER, RECORD_ALONG, Stage, Subject};
use crate::command::Command;
use crate::custody::{CustodyCommand, EarlyOpen};
use crate::id::OpenId;
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};

impl Custodian {
    /// The opens with an answer that is not on its way to the log, oldest first.
    pub(super) fn unsent(&self) -> impl Iterator<Item = (Duration, OpenId)> {
        let is_unsent = |early: &Early| matches!(early.stage, Stage::Unsent | Stage::Recorded) && early.changing.is_none();
        self.unrecorded.iter().copied().filter(move |(_, id)| is_unsent(&self.opens[id]))
    }

    pub(super) fn record_due(&mut self, now: Duration) {
        let is_late = |early: &Early| !early.grant.is_firm && early.drop_at.is_some_and(|at| at <= now);
        let late = self.unrecorded.iter().map(|(_, id)| *id).filter(|id| is_late(&self.opens[id]));
        for id in late.filter(|_| !Mutation::KeepsUnrecordedClients.is_on()).collect::<Vec<_>>() {
            self.drop_client(id);
        }
        if self.unsent().next().is_some_and(|(since, _)| since + RECORD_AFTER <= now) {
            for (_, id) in self.unsent().take_while(|(since, _)| *since + RECORD_ALONG <= now).collect::<Vec<_>>() {
                self.advance(id);
            }
        }
    }

    /// Leaves the early opens about a subject to the table, as soon as the log has all their answers.
    pub(super) fn await_opens(&mut self, subject: Subject) {
        for id in self.opens_about(subject).collect::<Vec<_>>() {
            self.opens.entry(id).and_modify(|early| early.awaited = true);
            self.advance(id);
        }
    }

    /// Sends the next request about an open. There is one at a time, because a repeated close could overtake its open.
    pub(super) fn advance(&mut self, id: OpenId) {
        let Some(early) = self.opens.get_mut(&id).filter(|early| early.changing.is_none()) else { return };
        let Early { written, deleting, .. } = *early;
        match early.stage {
            Stage::Unsent => {
                early.stage = Stage::Recording;
                self.private.remove(early.grant.open.file.file);
                let record = EarlyOpen { id, folder: early.grant.folder.id, open: early.grant.open.clone(), written, deleting };
                self.ask(Command::Custody(CustodyCommand::Record(Box::new(record))));
            }
            Stage::Recorded if early.closed => {
                early.stage = Stage::Closing;
                let session = early.grant.open.session;
                self.ask(Command::Close { session, open: id });
            }
            Stage::Recorded if early.awaited => self.forget(id),
            Stage::Recorded | Stage::Recording | Stage::Closing => {}
        }
    }

    /// The table has answered the record or the close of an early open.
    pub(super) fn recorded(&mut self, id: OpenId, index: u64, answer: &Result<Outcome, Rejection>) {
        let Some(early) = self.opens.get_mut(&id) else { return };
        self.requests.note_answered(names_of(&early.grant.open), index);
        if early.stage == Stage::Closing {
            let owes_deletion = *answer == Ok(Outcome::Closed { delete: true });
            if owes_deletion && early.deleted {
                let file = early.grant.open.file.clone();
                self.ask(Command::Deleted { file });
            } else if owes_deletion && !early.deletes() {
                self.actions.push(CustodyAction::FetchOwed);
            }
            self.forget(id);
        } else if *answer == Ok(early.grant.outcome(id)) {
            (early.stage, early.drop_at) = (Stage::Recorded, None);
            if !early.closed {
                self.unrecorded.remove(&(early.since, id));
            }
            self.advance(id);
        } else if *answer == Err(Rejection::SharingViolation)
            && early.grant.is_firm
            && !early.closed
            && early.drop_at > Some(self.heard)
        {
            // Another server has opened the file under an outdated name. That server notices
            // this and closes its open, so the next tick sends the record again.
            early.stage = Stage::Unsent;
        } else {
            self.drop_client(id);
            self.forget(id);
        }
    }

    fn drop_client(&mut self, id: OpenId) {
        let Some(early) = self.opens.get_mut(&id) else { return };
        early.awaited = true;
        if early.drop_at.take().is_some() && !early.closed {
            self.counts.lost += 1;
            self.actions.push(CustodyAction::Drop(early.grant.connection, early.grant.open.session, early.grant.client));
        }
    }

    pub(super) fn forget(&mut self, id: OpenId) {
        let Some(early) = self.opens.remove(&id) else { return };
        self.unrecorded.remove(&(early.since, id));
        if early.deletes() {
            // A new file in any folder may get its id.
            self.private.remove(early.grant.open.file.file);
        }
        for subject in early.subjects {
            self.about.remove(&(subject, id));
            if let Subject::Folder(folder) = subject {
                self.return_if_recorded(folder);
            }
        }
    }
}
