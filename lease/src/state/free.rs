//! Free use: which opens their servers may use without asking, and which servers have yet to confirm that this has ended.

use crate::command::Access;
use crate::free::FreeUse;
use crate::id::{FileKey, NoticeNumber, ServerId};
use crate::mutation::Mutation;
use crate::snapshot::{Group, RecordOf};
use crate::state::{Deadline, File, HoldId, Locks, OpenRecord, Returning, State};

impl File {
    /// What the server of an open may do through it without asking, as things are. Not under a legacy oplock, whose own client loses level II with
    /// a write; and nothing while somebody waits, who would be overtaken for ever.
    pub(crate) fn free_use(&self, open: &OpenRecord) -> Option<FreeUse> {
        let locked = self.locks().is_some_and(|locks: &Locks| !locks.is_empty()) && !Mutation::FreeUseOfLocked.is_on();
        if self.directory() || !self.parked().is_empty() || locked {
            return None;
        }
        let own = self.own_of(open);
        let oplock = open.hold().is_some_and(HoldId::is_oplock);
        // The server of an open that deletes its file then need not ask other clients to close their handles.
        if (open.access.writes_data() || open.delete_on_close) && !oplock && !self.others_cache(own) {
            return Some(FreeUse::Write);
        }
        let reads = open.access.0 & (Access::READ_DATA | Access::EXECUTE) != 0;
        (reads && !self.others_write(own)).then_some(FreeUse::Read)
    }
}

impl State {
    /// True while a server other than `asking` has yet to confirm that its free use of a file has ended. The asking server hears of its own end before it hears
    /// the answer.
    pub(crate) fn awaits_return(&self, file: &FileKey, asking: Option<ServerId>) -> bool {
        self.awaits_return_since(file, asking, u64::MAX)
    }

    /// The same of what began no later than the break with this ordinal.
    pub(crate) fn awaits_return_since(&self, file: &FileKey, asking: Option<ServerId>, ordinal: u64) -> bool {
        let returning = &self.index().returning;
        let mut of_file = returning.range((file.clone(), 0)..=(file.clone(), ordinal));
        !returning.is_empty() && of_file.any(|(_, (server, _))| Some(*server) != asking)
    }

    /// Notes that a server has to confirm something.
    pub(crate) fn add_returning(&mut self, server: ServerId, number: NoticeNumber, returning: Returning) {
        self.digest.add(&RecordOf::Returning(server, number, &returning));
        self.index.add_returning(server, number, &returning);
        self.edit_server(server, |known| known.returning.insert(number, returning));
    }

    /// Forgets it: it is confirmed, or its time is over.
    pub(crate) fn remove_returning(&mut self, server: ServerId, number: NoticeNumber) -> Option<Returning> {
        self.server(server)?.returning.get(&number)?;
        let returning = self.edit_server(server, |known| known.returning.remove(&number))?;
        self.touched.note(Group::Server(server));
        self.digest.subtract(&RecordOf::Returning(server, number, &returning));
        self.index.returning.remove(&(returning.file.clone(), returning.ordinal));
        self.index.recalls.remove(&(returning.file.behind(), server, number));
        self.index.deadlines.remove(&(returning.until, Deadline::Return(server, number)));
        Some(returning)
    }
}
