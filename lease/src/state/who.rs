//! Who has a file, for people and programs to look at.

use std::sync::Arc;

use crate::caching::Caching;
use crate::id::{ClientGuid, FileKey, LeaseKey, OpenId, RequestId};
use crate::oplock::OplockLevel;
use crate::snapshot::View;
use crate::state::delegation::delegated;
use crate::state::query::{LeaseInfo, OpenInfo};
use crate::state::{File, Handle, HoldId, Keyed, OpenRecord, Parked, State, Waiting};
use crate::time::LogTime;

/// One stream of a file, and who has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileInfo {
    /// The file.
    pub file: FileKey,
    /// Its path when it was first opened or last renamed.
    pub name: Arc<str>,
    /// Whether it is a directory.
    pub directory: bool,
    /// Whether it goes when its last open is closed.
    pub delete_pending: bool,
    /// Until when nobody caches writes on it, since clients of SMB and of NFS have taken it from each other.
    pub disputed_until: Option<LogTime>,
    /// Its opens.
    pub opens: Vec<OpenInfo>,
    /// Its leases.
    pub leases: Vec<LeaseInfo>,
    /// What waits, first in first out.
    pub parked: Vec<ParkedInfo>,
}

/// A request that waits, for people and programs to look at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParkedInfo {
    /// The request.
    pub request: RequestId,
    /// Whose it is; none for what is done without an open.
    pub client: Option<ClientGuid>,
    /// What it asks for, as a word or a few: `open`, `write through o5`.
    pub what: String,
}

/// True if people could mean this file by the name: they write it in any case, with either slash, and sometimes with one at the front.
fn is_called(file: &str, name: &str) -> bool {
    fn folded(name: &str) -> impl Iterator<Item = char> {
        name.chars().map(|letter| if letter == '/' { '\\' } else { letter }).map(crate::case::upper)
    }
    folded(file).eq(folded(name.trim_start_matches(['\\', '/'])))
}

impl State {
    /// Who has a stream of a file. Nothing if nobody has.
    pub fn file_info(&self, key: &FileKey) -> Option<FileInfo> {
        self.file(key).map(|file| self.info_of(file))
    }

    /// How many files are being deleted, or will be with their last open.
    pub fn deleting(&self) -> usize {
        self.index().deleting
    }

    /// Whether this one is.
    pub fn deletes(&self, key: &FileKey) -> bool {
        self.file(key).is_some_and(|file| file.deleting().is_some())
    }

    /// True if a file has lost its last open, and a server has yet to delete it.
    #[doc(hidden)]
    pub fn owes_deletion(&self, key: &FileKey) -> bool {
        self.file(key).is_some_and(|file| file.deletion_owed().is_some())
    }

    /// True if a file has a lease, an oplock or a delegation besides that of this open, or besides this lease.
    #[doc(hidden)]
    pub fn is_cached_by_others(&self, key: &FileKey, open: OpenId, lease: Option<LeaseKey>) -> bool {
        let Some(file) = self.file(key) else { return false };
        let own = file.open(open).and_then(OpenRecord::hold);
        // Without the open the table does not know the client, and goes by the key alone.
        let is_own = |id: HoldId| own.map_or(matches!(id, HoldId::Lease(of) if Some(of.key) == lease), |own| own == id);
        file.holds().iter().any(|hold| !is_own(hold.id) && hold.current() != Caching::None)
    }

    /// What a file is called that somebody has open.
    pub fn name_of(&self, key: &FileKey) -> Option<&Arc<str>> {
        self.file(key).map(File::name)
    }

    fn info_of(&self, file: &File) -> FileInfo {
        let lease = |id| if let HoldId::Lease(lease) = id { self.lease(lease.client, lease.key) } else { None };
        FileInfo {
            file: file.key().clone(),
            name: Arc::clone(file.name()),
            directory: file.directory(),
            delete_pending: file.deleting().is_some(),
            disputed_until: self.disputed_until(file.key()),
            opens: file.opens().iter().map(|open| self.open_info(file, open)).collect(),
            leases: file.holds().iter().filter_map(|hold| lease(hold.id)).collect(),
            parked: file.parked().iter().map(|parked| parked_info(parked)).collect(),
        }
    }

    /// An open of this file.
    pub(super) fn open_info(&self, file: &File, open: &OpenRecord) -> OpenInfo {
        let OpenRecord { id, session, client, access, share, free, .. } = *open;
        let oplock = file.hold(HoldId::Oplock(id)).map_or(OplockLevel::None, |hold| OplockLevel::of(hold.current()));
        let delegation = file.hold(HoldId::Delegation(id)).and_then(|hold| delegated(hold.current()));
        let kept = file.handle(id);
        let (durable, until) = (kept.and_then(Handle::durable), kept.and_then(|kept| kept.until));
        let user = match session {
            Some(session) => self.session(session).and_then(|session| session.user.clone()),
            None => kept.and_then(|kept| kept.owner.clone()),
        };
        let (file, key) = (file.key().clone(), open.key());
        OpenInfo { id, session, client, user, file, key, oplock, delegation, access, share, free, durable, until }
    }
}

impl View {
    /// Streams of files that are called so, at most so many, by volume and file id. Looks at every file.
    pub fn files_named(&self, name: &str, most: usize) -> Vec<FileKey> {
        let named = self.files.iter().filter(|file| is_called(file.name(), name));
        let mut found: Vec<FileKey> = named.take(most).map(|file| file.key().clone()).collect();
        found.sort();
        found
    }
}

fn parked_info(parked: &Parked) -> ParkedInfo {
    let what = match &parked.waiting {
        Waiting::Open(_) => "open".to_owned(),
        Waiting::Operation { session: _, open, operation } => format!("{operation} through {open}"),
        Waiting::Lock(lock) => lock.to_string(),
        Waiting::Access(access) => format!("{} without an open", access.operation),
        Waiting::NfsLock(lock) => lock.to_string(),
        Waiting::Intent(intent) => intent.to_string(),
    };
    ParkedInfo { request: parked.request, client: parked.client, what }
}
