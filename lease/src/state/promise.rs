//! The promises that servers have, and the requests that have to recall them.

use smallvec::SmallVec;

use crate::command::{Access, Disposition, Open, Operation};
use crate::custody::Folder;
use crate::id::{FileId, FileKey, NoticeNumber, OpenId, ServerId};
use crate::levels::{PROMISES_BESIDE_CUSTODY_SINCE, PROMISES_SINCE};
use crate::limits::{OPENS_BELOW_MAX, PROMISES_PER_SERVER_MAX};
use crate::mutation::Mutation;
use crate::oplock::OplockLevel;
use crate::promise::Subject;
use crate::snapshot::RecordOf;
use crate::state::{Deadline, File, FirmStage, Keyed, OpenRecord, Parked, Server, Session, State};
use crate::time::LogTime;

/// A file with more opens is not promised, because the check reads each of them.
const OPENS_LOOKED_AT: usize = 256;

/// A promise to the present life of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Promise {
    pub(crate) until: LogTime,
    /// It has ended. The record keeps the server from getting it again at once.
    pub(crate) recalled: bool,
}

/// The subjects that other servers have to give up before the table decides a request.
pub(crate) type Subjects = SmallVec<[Subject; 4]>;

/// True if a server can change a file through such an open without asking first.
fn can_change(access: Access, delete_on_close: bool) -> bool {
    access.writes_data() || access.0 & Access::DELETE != 0 || delete_on_close
}

impl State {
    /// The server and the subject of each promise that holds.
    pub fn promises(&self) -> impl Iterator<Item = (ServerId, Subject)> {
        let held = self.index.promises.iter().filter(|(subject, server)| self.has_promise(*server, *subject));
        held.map(|(subject, server)| (*server, *subject))
    }

    pub(crate) fn has_promise(&self, server: ServerId, subject: Subject) -> bool {
        self.server(server).and_then(|known| known.promises.get(&subject)).is_some_and(|promise| !promise.recalled)
    }

    /// The servers that have a promise.
    pub(crate) fn holders(&self, subject: Subject) -> impl Iterator<Item = ServerId> {
        let known = self.index.promises.range((subject, ServerId::default())..).take_while(move |(of, _)| *of == subject);
        known.map(|(_, server)| *server).filter(move |server| self.has_promise(*server, subject))
    }

    /// True while another server, or an earlier life of this one, has yet to confirm the end of a promise or of free use.
    pub(crate) fn awaits_other_life(&self, key: &FileKey, asking: ServerId) -> bool {
        let mut of_key = self.index.returning.range((key.clone(), 0)..=(key.clone(), u64::MAX));
        of_key.any(|(_, notice)| self.is_for_other_life(*notice, asking))
    }

    /// The process of an earlier life may still run, and does not hear what its successor is told.
    fn is_for_other_life(&self, (server, notice): (ServerId, NoticeNumber), asking: ServerId) -> bool {
        let is_earlier = |known: &Server| known.returning.get(&notice).is_some_and(|told| told.incarnation != known.incarnation);
        server != asking || self.server(server).is_some_and(is_earlier)
    }

    /// True if another server has the promise for a file, or has yet to confirm its recall.
    pub(crate) fn others_may_cache(&self, file: &FileKey, asking: ServerId) -> bool {
        let subject = Subject::file(file);
        self.has_promises()
            && (self.holders(subject).any(|server| server != asking) || self.awaits_other_life(&subject.key(), asking))
    }

    /// True if another server's promise forbids the loan of a folder. The promise for a file does not, because a custodian sees it in its copy of the table.
    pub(crate) fn promises_forbid_loan(&self, folder: Folder, asking: ServerId) -> bool {
        if self.rule_level() >= PROMISES_BESIDE_CUSTODY_SINCE {
            return self.others_may_cache(&Subject::names(folder).file_key(), asking);
        }
        let volume = folder.volume;
        let first = (Subject { volume, id: FileId::default() }, ServerId::default());
        self.index.promises.range(first..).take_while(|(of, _)| of.volume == volume).any(|(_, server)| *server != asking)
    }

    /// True if the table can grant or renew the promise now. The caller has checked that no other server has custody of `folder`, if the subject is its names.
    pub(crate) fn would_promise(&self, subject: Subject, folder: Option<Folder>, asking: ServerId) -> bool {
        let Some(server) = self.server(asking).filter(|server| server.uses_freely) else { return false };
        let has_room = server.promises.get(&subject).map_or(server.promises.len() < PROMISES_PER_SERVER_MAX, |own| !own.recalled);
        let is_foreign =
            |open: &OpenRecord| open.session.and_then(|session| self.session(session)).map(Session::server) != Some(asking);
        let is_in_use = |file: &File| {
            // A change of a stream changes the times of its file.
            let changes = |open: &OpenRecord| can_change(open.access, open.delete_on_close) || file.key().stream.is_some();
            file.deleting().is_some()
                || !file.parked().is_empty()
                || file.opens().len() > OPENS_LOOKED_AT
                || file.opens().iter().any(|open| changes(open) && is_foreign(open) && !Mutation::IgnoresWriters.is_on())
        };
        // A server that has a folder in custody changes files without telling the table first.
        let has_no_lent_folder = || self.custodies_on(subject.volume).all(|(_, custody)| custody.is_in(FirmStage::Ended));
        let is_clear_of_custody = || {
            let of_folder = folder.is_some_and(|folder| [Subject::names(folder), Subject::leases(folder)].contains(&subject));
            // A custodian's copy of the table shows either this open, or the promise that was granted before its close.
            let is_open = |file: &File| file.opens().iter().take(OPENS_LOOKED_AT).any(|open| !is_foreign(open));
            self.rule_level() >= PROMISES_BESIDE_CUSTODY_SINCE && (of_folder || self.file(&subject.file_key()).is_some_and(is_open))
        };
        self.rule_level() >= PROMISES_SINCE
            && has_room
            && !self.is_intended_by_other(subject, asking)
            // The table cannot tell from a promise's subject which folder it is in.
            && self.index.quarantined.is_empty()
            && !self.awaits_return(&subject.key(), None)
            // A server whose open has ended without its word may still write.
            && !self.awaits_other_life(&subject.file_key(), asking)
            && (is_clear_of_custody() || has_no_lent_folder())
            && !self.index.streams_of(subject.file_key()).any(|stream| self.file(&stream).is_some_and(is_in_use))
    }

    /// False if no request has to wait for any promise.
    pub(crate) fn has_promises(&self) -> bool {
        self.rule_level() >= PROMISES_SINCE && (!self.index.promises.is_empty() || !self.index.recalls.is_empty())
    }

    pub(crate) fn subjects_of_open(&self, open: &Open) -> Subjects {
        let mut subjects = Subjects::new();
        let changes = can_change(open.access, open.delete_on_close) || open.disposition != Disposition::Keep || open.created;
        let caches = open.lease_context().is_some() || open.oplock != OplockLevel::None || open.delegation.is_some();
        // The holder of the promise may have answered the close of an open that is still in the table.
        let meets_opens = self.file(&open.file).is_some_and(|file| {
            caches && !file.opens().is_empty() || !file.holds().is_empty() || file.tally().conflicts(open.access, open.share)
        });
        // An open of the file itself can refuse one of its streams.
        let meets_opens = meets_opens || self.file_of_stream(&open.file).is_some();
        if changes && !Mutation::WriterRecallsNothing.is_on() || meets_opens && !Mutation::RefusesForClosedOpen.is_on() {
            subjects.push(Subject::file(&open.file));
        }
        if open.created && !Mutation::CreateKeepsNames.is_on() || open.delete_on_close {
            subjects.extend(open.parent.map(|parent| Subject::names(Folder::beside(&open.file, parent))));
        }
        if open.directory && caches {
            subjects.push(Subject::leases(Folder::from(open.file.clone())));
        }
        subjects
    }

    /// The subjects of an operation on a file that lies in `folder`.
    pub(crate) fn subjects_of_operation(&self, file: &FileKey, folder: Option<FileId>, operation: &Operation) -> Subjects {
        let names = |id: Option<FileId>| id.map(|id| Subject::names(Folder::beside(file, id)));
        let mut subjects = Subjects::from_slice(&[Subject::file(file)]);
        match operation {
            Operation::Read { .. } | Operation::Use { .. } => subjects.clear(),
            Operation::Write { .. } | Operation::Resize { .. } if file.stream.is_none() => {}
            // The file may be a folder.
            Operation::Write { .. } | Operation::Resize { .. } | Operation::SetSecurity | Operation::SetAttributes => {
                subjects.extend(names(Some(file.file)));
            }
            Operation::Dispose { .. } => subjects.extend(names(folder)),
            Operation::Link { parent } => subjects.extend(names(parent.or(folder))),
            Operation::Rename { name: _, parent, replaces } => {
                let target = parent.filter(|_| !Mutation::RenameKeepsTarget.is_on());
                subjects.extend([Some(file.file), folder, target].into_iter().filter_map(names));
                subjects.extend(replaces.map(|id| Subject { volume: file.volume, id }));
                // An open below a folder forbids its rename, unless the client has closed it.
                let below = self.opens_below(file, OPENS_BELOW_MAX).unwrap_or_default();
                subjects.extend(below.into_iter().map(|(below, _)| Subject::file(below.key())));
            }
        }
        subjects
    }

    /// The folder that an open names for its file.
    pub(crate) fn folder_of(&self, file: &FileKey, open: OpenId) -> Option<FileId> {
        self.file(file)?.open(open)?.parent
    }

    /// True while a parked request waits behind the recall of a promise that another server has yet to confirm.
    pub(crate) fn awaits_promise(&self, parked: &Parked) -> bool {
        let Some(behind) = parked.behind.filter(|_| self.rule_level() >= PROMISES_SINCE) else { return false };
        let recalls = self.index.recalls.range((behind, ServerId::default(), NoticeNumber::new(0))..);
        recalls
            .take_while(|(hash, ..)| *hash == behind)
            .any(|(_, server, notice)| self.is_for_other_life((*server, *notice), parked.request.server))
    }

    /// Grants, changes or forgets a promise.
    pub(crate) fn set_promise(&mut self, server: ServerId, subject: Subject, promise: Option<Promise>) {
        if let Some(before) = self.edit_server(server, |known| known.promises.remove(&subject)) {
            self.digest.subtract(&RecordOf::Promise(server, subject, before));
            self.index.promises.remove(&(subject, server));
            self.index.deadlines.remove(&(before.until, Deadline::Promise(server, subject)));
        }
        if let Some(promise) = promise {
            self.digest.add(&RecordOf::Promise(server, subject, promise));
            self.index.add_promise(server, subject, promise);
            self.edit_server(server, |known| known.promises.insert(subject, promise));
        }
    }
}
