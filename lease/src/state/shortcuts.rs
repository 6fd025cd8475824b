//! The checks by which a server saves its client a wait for the log. The server reads them from its node's copy of the table (docs/caching.md).

use crate::command::{Access, ForeignAccess};
use crate::custody::Folder;
use crate::id::{FileKey, OpenId, RequestId};
use crate::range::LockOwner;
use crate::state::{File, Handle, HoldId, OpenRecord, Own, Scope, State, directory};

impl State {
    /// True if the close of this open would change nothing but who has the file open. Only its server knows whether it has `written`.
    /// `known_folder` is the file's folder, if this copy shows all leases on it.
    ///
    /// If the server is lost before the table has the close, a durable open stays until its lease breaks. So it has to be the last one under that
    /// lease, because a client's own lease does not break for it.
    #[doc(hidden)]
    pub fn closes_quietly(&self, file: &FileKey, open: OpenId, written: bool, known_folder: Option<Folder>) -> bool {
        let Some((record, open)) = self.file(file).and_then(|record| Some((record, record.open(open)?))) else { return false };
        let handle = record.handle(open.id);
        let is_durable = handle.is_some_and(|handle| handle.survival.is_some());
        let hold = open.hold().and_then(|hold| record.hold(hold));
        let changes_folder = written || open.modified;
        !handle.is_some_and(Handle::outlives_caching)
            && !open.delete_on_close
            && record.deleting().is_none()
            && record.parked().is_empty()
            && record.locks().is_none_or(|locks| locks.len_of(LockOwner::Open(open.id)) == 0)
            && hold.is_none_or(|hold| hold.breaking().is_none() && (!is_durable || hold.opens == 1))
            && (!changes_folder || known_folder.is_some_and(|folder| self.spares_folder(file, open.id, folder)))
    }

    /// True if the open lies in this folder, and a change through it breaks no lease on the folder.
    #[doc(hidden)]
    pub fn spares_folder(&self, file: &FileKey, open: OpenId, folder: Folder) -> bool {
        self.file(file).and_then(|record| record.open(open)).is_some_and(|open| {
            let is_uncached = |of: &File| !of.others_cache(Own::hold(open.parent_lease().map(HoldId::Lease)));
            Some(folder.id) == open.parent && self.file(&directory(file, folder.id)).is_none_or(is_uncached)
        })
    }

    /// True if a change of a file's attributes would recall no delegation, and break no lease on
    /// this folder.
    #[doc(hidden)]
    pub fn are_attributes_uncached(&self, file: &FileKey, folder: Folder) -> bool {
        self.is_unleased(folder) && self.file(file).is_none_or(|record| record.tally().delegations() == 0)
    }

    /// True if a file and its streams have no lock, no pending deletion, and no opens but those that are `closed`.
    #[doc(hidden)]
    pub fn is_closed(&self, file: &FileKey, closed: impl Fn(OpenId) -> bool) -> bool {
        let is_closed = |record: &File| {
            record.locks().is_none() && record.deleting().is_none() && record.opens().iter().all(|open| closed(open.id))
        };
        self.index.streams_of(file.clone()).all(|stream| self.file(&stream).is_none_or(is_closed))
    }

    /// True if the table would allow this read at once, and no client or server would have to hear of it.
    #[doc(hidden)]
    pub fn allows_unrecorded_read(&self, read: &ForeignAccess) -> bool {
        let file = &read.file;
        self.file(file).is_none()
            && !self.awaits_return(file, None)
            && self.grace(file.volume).is_none()
            // A custodian grants opens before the table hears of them.
            && self.custodies_on(file.volume).next().is_none()
            && !self.is_quarantined(|| Scope::of_access(read))
    }

    /// True if a file or one of its streams has another open than this one.
    #[doc(hidden)]
    pub fn has_other_opens(&self, file: &FileKey, own: OpenId) -> bool {
        let has_other = |record: &File| record.opens().iter().any(|open| open.id != own);
        self.index.streams_of(file.clone()).any(|stream| self.file(&stream).is_some_and(has_other))
    }

    /// True if a connected client has a delete-on-close open of this file, without access to its data.
    #[doc(hidden)]
    pub fn is_open_for_deletion(&self, file: &FileKey, ignored_open: Option<OpenId>) -> bool {
        let only_deletes = |open: &OpenRecord| open.delete_on_close && Access(open.access.0 & !Access::DELETE).is_stat();
        let mut opens = self.file(file).into_iter().flat_map(File::opens);
        opens.any(|open| Some(open.id) != ignored_open && open.session.is_some() && only_deletes(open))
    }

    /// True if the intent of this request stands, and no client has its files open. An open for the change would then have been granted too.
    #[doc(hidden)]
    pub fn holds_unopened(&self, request: RequestId) -> bool {
        let granted = self.index.intents_asked.get(&request).and_then(|number| self.intent(*number));
        granted.filter(|granted| granted.stands()).is_some_and(|granted| {
            let mut files = [Some(granted.intent.file.clone()), granted.intent.replaced()].into_iter().flatten();
            files.all(|file| self.is_closed(&file, |_| false) && !self.awaits_return(&file, Some(request.server)))
        })
    }
}
