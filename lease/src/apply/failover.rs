//! Carries out a [`FailoverCommand`].

use std::sync::Arc;

use super::Step;
use super::handle::Loss;
use crate::failover::FailoverCommand;
use crate::id::{FileKey, OpenId, RequestId, SessionId, ShareId};
use crate::levels::STRANDED_OPENS_SINCE;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, File, Handle, Keyed, OldHandle, StrandedStage};

impl Step<'_> {
    pub(super) fn carry_out_failover(&mut self, id: RequestId, command: FailoverCommand) -> Answer {
        if self.state.rule_level() < STRANDED_OPENS_SINCE {
            return Err(Rejection::InvalidParameter);
        }
        match command {
            FailoverCommand::Accept => {
                self.state.edit_server(id.server, |server| server.strands_opens = true);
                Ok(Outcome::Noted)
            }
            FailoverCommand::HandOver(connection) => Ok(self.disconnect(id, connection, Loss::Server)),
            FailoverCommand::Return { session, share } => self.return_to_share(id, session, share),
            FailoverCommand::Borrow { session, open } => self.borrow_open(id, session, open),
            FailoverCommand::GiveBack { session, open } => self.give_open_back(id, session, open),
            FailoverCommand::Lose { session, open } => self.note_lost_open(id, session, open),
        }
    }

    fn return_to_share(&mut self, id: RequestId, session: SessionId, share: ShareId) -> Answer {
        let client = self.session_of(id, session)?.client;
        self.note_reconnect(client);
        let opens = self.state.awaiting_return(session, share).map(|(file, open)| (file.key().clone(), open.id));
        let opens: Vec<(FileKey, OpenId)> = opens.collect();
        for (file, open) in &opens {
            self.welcome_back(file, *open);
        }
        // A request may already wait for one of these opens.
        if opens.iter().any(|(file, _)| self.state.file(file).is_some_and(File::has_asked_opens)) {
            self.probe_newest_opens(client);
        }
        Ok(Outcome::Noted)
    }

    fn borrow_open(&mut self, id: RequestId, session: SessionId, open: OpenId) -> Answer {
        let client = self.session_of(id, session)?.client;
        let file = match self.state.old_handle(session, open) {
            Some(OldHandle::Stranded { file, .. }) => file,
            Some(OldHandle::Lost(_)) => return Err(Rejection::FileForcedClosed),
            None => return Err(Rejection::NoSuchDurableOpen),
        };
        if self.state.adrift_open(open).is_some() {
            // The request proves that the client is back, and that it knows the open.
            self.welcome_back(&file, open);
            let ticket = self.state.meta().tickets;
            self.edit_stranded(&file, open, |stranded| stranded.note_answer(ticket));
            self.set_stage(&file, open, StrandedStage::Protected);
            let mut edit = self.state.edit_file(&file);
            edit.set_session(open, Some(session), client);
            edit.edit_handle(open, |handle| handle.until = None);
        }
        Ok(self.reconnected(&file, open))
    }

    fn give_open_back(&mut self, id: RequestId, session: SessionId, open: OpenId) -> Answer {
        let file = self.file_of(id, session, open)?;
        // The client may have reconnected the open meanwhile.
        if self.state.borrowed_open(session, open).is_some() {
            self.end_parked_through(&file, open);
            self.detach(&file, open);
            self.set_stage(&file, open, StrandedStage::Protected);
            self.ask_if_needed(&file, open);
        }
        Ok(Outcome::Noted)
    }

    fn note_lost_open(&mut self, id: RequestId, session: SessionId, open: OpenId) -> Answer {
        let client = self.session_of(id, session)?.client;
        let Ok(file) = self.file_of(id, session, open) else {
            // The table has closed the open, or has never had it.
            self.remember_lost(client, open, None);
            return Ok(Outcome::Noted);
        };
        let record = self.state.file(&file).ok_or(Rejection::NoSuchOpen)?;
        if !record.handle(open).is_some_and(Handle::is_of_linux) {
            return Err(Rejection::InvalidParameter);
        }
        self.remember_lost(client, open, Some(Arc::clone(record.name())));
        self.close_open(&file, open, None);
        Ok(Outcome::Noted)
    }
}
