//! Free use and promises.

use super::{Deadline, Index};
use crate::free::FreeUse;
use crate::id::{NoticeNumber, ServerId};
use crate::promise::Subject;
use crate::state::{Promise, Returning};

impl Index {
    /// What a server may do through an open without asking changes.
    pub(crate) fn change_free(&mut self, from: Option<FreeUse>, into: Option<FreeUse>) {
        if let Some(free) = from {
            self.free[usize::from(free == FreeUse::Write)] -= 1;
        }
        if let Some(free) = into {
            self.free[usize::from(free == FreeUse::Write)] += 1;
        }
    }

    pub(crate) fn add_returning(&mut self, server: ServerId, number: NoticeNumber, returning: &Returning) {
        self.returning.insert((returning.file.clone(), returning.ordinal), (server, number));
        self.deadlines.insert((returning.until, Deadline::Return(server, number)));
        self.recalls.extend(Subject::of_key(&returning.file).map(|_| (returning.file.behind(), server, number)));
    }

    pub(crate) fn add_promise(&mut self, server: ServerId, subject: Subject, promise: Promise) {
        self.promises.insert((subject, server));
        self.deadlines.insert((promise.until, Deadline::Promise(server, subject)));
    }
}
