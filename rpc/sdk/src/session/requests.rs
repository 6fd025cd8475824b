//! Takes a request from the server's handle into the table of those without an answer.

use std::time::Instant;

use super::{OPENS_PENDING_MAX, Session, deliveries};
use crate::CallError;
use crate::outgoing::Outgoing;
use crate::pending::{Asker, REQUEST_MAX};
use crate::proto::v1 as pb;
use crate::proto::v1::request::Command as Wire;
use crate::reply::Reply;

impl Session {
    pub(super) fn take_request(&mut self, sequence: u64, command: Outgoing, asker: Asker) {
        self.highest = self.highest.max(sequence);
        if !matches!(asker, Asker::Renewal) {
            self.schedule.note_busy(Instant::now());
        }
        let command = self.give_up_use(command);
        let refused = matches!(command.command(), Some(Wire::Open(_))) && self.table.owed() >= OPENS_PENDING_MAX;
        let bytes = command.encoded_len();
        if refused && let Asker::Caller { answer, .. } = asker {
            let problem = format!("too many pending requests: the limit is {OPENS_PENDING_MAX}");
            // The caller may have gone.
            answer.send(Reply::from(Err(CallError::Unavailable(problem)))).ok();
        } else if bytes > REQUEST_MAX {
            deliveries::refuse(sequence, asker, format!("command: it has {bytes} bytes, and the limit is {REQUEST_MAX}"));
        } else {
            self.prepare(&command);
            self.add(sequence, command, asker);
        }
    }

    fn prepare(&mut self, command: &Outgoing) {
        match command {
            Outgoing::Command(Wire::Cancel(pb::Cancel { sequence })) => self.table.note_cancel(*sequence, Instant::now()),
            Outgoing::Command(Wire::DeclineDeletion(pb::DeclineDeletion { file })) => {
                if let Ok(file) = crate::convert::file_key(file.as_ref()) {
                    // The deletion may come back before the answer does, and is no repeat then.
                    self.outlet.deleted(&file);
                }
            }
            Outgoing::Command(_) | Outgoing::Intent(_) | Outgoing::Action(_) => {}
        }
    }
}
