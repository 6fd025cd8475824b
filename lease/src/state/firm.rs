//! The state of a firm custody (rule level 22, docs/caching.md).
//!
//! An *orphan* is an early open that has lost its session before its server could record it.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::custody::{ENTERS, OPENS_LOOKED_AT};
use crate::caching::Caching;
use crate::command::{Access, Disposition, Open, Share};
use crate::custody::{Borrower, EarlyCommand, Folder};
use crate::id::{ClientGuid, FileId, LeaseKey, OpenId, ServerId};
use crate::levels::FIRM_CUSTODY_SINCE;
use crate::state::{Custody, File, HoldId, OpenRecord, Own, RepeatGuard, Role, Session, Standing, State};

/// The most used files that the table notes for one folder. Beyond it, every file counts as used.
const USED_FILES_MAX: usize = 2048;

/// The part of a [`Custody`] that only a firm one has.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Firm {
    pub(crate) path: Arc<str>,
    pub(crate) for_changes: bool,
    pub(crate) stage: FirmStage,
    /// True if the custody may have orphans.
    pub(crate) has_orphans: bool,
    /// The uses of files since `has_orphans` became true, sorted. The high half of each is a hash
    /// of the file, and the low half a hash of the lease under which it was used.
    pub(crate) used: Vec<u64>,
    /// True if the unrecorded opens may have lost writes.
    pub(crate) has_lost_writes: bool,
    /// The clients that may have got durable opens early (rule level 27).
    pub(crate) clients: Vec<ClientGuid>,
    /// The custody has just ended, and other clients wait for the reclaims of those clients.
    pub(crate) awaits_reclaims: bool,
    /// Another client has used a file of the folder since `has_orphans` became true.
    pub(crate) has_rivals: bool,
    pub(crate) repeat_guard: RepeatGuard,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirmStage {
    /// The server may answer early, or is returning the folder.
    Lent,
    /// The server is late with the return. It answers nothing early any more, but its clients may
    /// rely on unrecorded opens.
    Overdue,
    /// No server has the folder. The table keeps the record so that clients can reclaim orphans.
    Ended,
}

/// One use of a file, in the form of [`Firm::used`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct FileUse(u64);

impl FileUse {
    pub(crate) fn new(file: FileId, lease: Option<(ClientGuid, LeaseKey)>) -> FileUse {
        let of_lease = lease.map_or(0, |(client, key)| xxh3_64([client.to_bytes(), key.to_bytes()].as_flattened()));
        FileUse(xxh3_64(&file.to_bytes()) << u32::BITS | of_lease >> u32::BITS)
    }
}

impl Firm {
    pub(crate) fn new(path: Arc<str>, for_changes: bool) -> Firm {
        Firm {
            path,
            for_changes,
            stage: FirmStage::Lent,
            has_orphans: false,
            used: Vec::new(),
            has_lost_writes: false,
            clients: Vec::new(),
            awaits_reclaims: false,
            has_rivals: false,
            repeat_guard: RepeatGuard::default(),
        }
    }

    /// True if a request of this client could meet the orphan of another client.
    pub(crate) fn is_rival(&self, client: Option<ClientGuid>) -> bool {
        self.clients.iter().any(|named| Some(*named) != client)
    }

    /// The noted uses of the same file. None if the custody has no orphans, or has had too many
    /// uses.
    fn uses_of_file(&self, FileUse(hash): FileUse) -> Option<&[u64]> {
        let [first, end] = [0, 1].map(|next| self.used.partition_point(|known| known >> u32::BITS < (hash >> u32::BITS) + next));
        (self.has_orphans && self.used.len() < USED_FILES_MAX).then(|| &self.used[first..end])
    }

    /// True if the file may have an orphan under this lease, because no request has broken the
    /// lease.
    pub(crate) fn may_have_orphan(&self, orphan: FileUse) -> bool {
        self.uses_of_file(orphan).is_some_and(|uses| uses.iter().all(|known| *known == orphan.0))
    }

    /// True if this use may end an orphan. After uses under two leases, the file has none left.
    pub(crate) fn has_to_note(&self, used: FileUse) -> bool {
        self.uses_of_file(used).is_some_and(|uses| uses.len() < 2 && !uses.contains(&used.0))
    }

    pub(crate) fn note(&mut self, FileUse(hash): FileUse) {
        if let Err(place) = self.used.binary_search(&hash) {
            self.used.insert(place, hash);
        }
    }

    /// True if `path` lies directly in this folder. The folder's path is outdated if a folder above
    /// was renamed just before the custody began. The next such rename would then not recall it.
    pub(crate) fn has_entry_at(&self, path: &str) -> bool {
        folder_of(path) == &*self.path
    }
}

pub(crate) fn folder_of(path: &str) -> &str {
    path.rsplit_once('\\').map_or("", |(folder, _)| folder)
}

impl Open {
    /// True if the open changes its file, or lets its client do so.
    pub(crate) fn may_change(&self) -> bool {
        self.access.changes_file() || self.created || self.delete_on_close || self.disposition != Disposition::Keep
    }
}

impl Access {
    /// True if an open with these rights can change a file's data, name or metadata.
    pub(crate) fn changes_file(self) -> bool {
        /// FILE_WRITE_EA, FILE_WRITE_ATTRIBUTES, WRITE_DAC and WRITE_OWNER (MS-SMB2 2.2.13.1.1).
        const WRITES_METADATA: u32 = 0x10 | Access::WRITE_ATTRIBUTES | 0x4_0000 | 0x8_0000;
        self.writes_data() || self.0 & (Access::DELETE | WRITES_METADATA) != 0
    }
}

impl State {
    /// The request that gets a server firm custody of the folder that contains the path `entry`.
    /// None if the server has that custody, or if the table would refuse.
    #[doc(hidden)]
    pub fn borrow_request(&self, folder: Folder, entry: &str, for_changes: bool, borrower: &Borrower<'_>) -> Option<EarlyCommand> {
        let is_useful = match self.custody(folder) {
            Some(custody) => {
                custody.server == borrower.server && custody.until.is_none() && for_changes && !custody.allows_changes()
            }
            None => self.would_lend_firmly(folder, borrower),
        };
        is_useful.then(|| EarlyCommand::Borrow { folder, path: folder_of(entry).into(), for_changes })
    }

    /// Only the server's own clients may cache the folder. Their leases end with the server, so no
    /// lease outlives a change that the server has not reported.
    pub(crate) fn would_lend_firmly(&self, folder: Folder, borrower: &Borrower<'_>) -> bool {
        let server = borrower.server;
        let is_cached_elsewhere = |file: &File| {
            let is_foreign = |open: &OpenRecord| open.session.and_then(|id| self.session(id)).map(Session::server) != Some(server);
            let caches =
                |open: &OpenRecord| open.hold().and_then(|id| file.hold(id)).is_some_and(|hold| hold.current() != Caching::None);
            file.opens().len() > OPENS_LOOKED_AT || file.opens().iter().any(|open| caches(open) && is_foreign(open))
        };
        self.rule_level() >= FIRM_CUSTODY_SINCE
            && !self.file(&folder.key()).is_some_and(is_cached_elsewhere)
            && !self.has_other_maker(folder, server)
            && !self.renames_folder_on(folder.volume)
            && self.would_lend_beside_leases(folder, borrower)
    }

    /// True if a change in this folder would break no lease, apart from the `spared` one.
    pub(crate) fn is_unleased_except(&self, folder: Folder, spared: Option<HoldId>) -> bool {
        self.file(&folder.key()).is_none_or(|file| !file.others_cache(Own::hold(spared)))
    }

    /// True if no client caches this folder under a lease.
    #[doc(hidden)]
    pub fn is_unleased(&self, folder: Folder) -> bool {
        self.is_unleased_except(folder, None)
    }

    /// True if a server may have changed names in this folder that the table has not heard of.
    #[doc(hidden)]
    pub fn may_have_unreported_changes_in(&self, folder: Folder) -> bool {
        self.custody_record(folder).is_some_and(Custody::allows_changes)
    }

    /// The server to which this folder is lent.
    #[doc(hidden)]
    pub fn custodian_of(&self, folder: Folder) -> Option<ServerId> {
        self.custody(folder).map(|custody| custody.server)
    }

    fn has_other_maker(&self, folder: Folder, server: ServerId) -> bool {
        let mut intents = self.intents_with(folder.key().behind(), Role::Creating);
        intents.any(|(_, granted)| granted.request.is_some_and(|request| request.server != server))
    }

    /// True if this open is an orphan, and another client may have used its file.
    #[doc(hidden)]
    pub fn is_contested_orphan(&self, open: OpenId) -> bool {
        let has_rivals = |custody: &Custody| custody.firm.as_ref().is_some_and(|firm| firm.has_rivals);
        self.custodies().any(|(_, custody)| has_rivals(custody) && custody.with_recorded(open).is_some())
    }

    /// True if clients may still reclaim opens in this folder.
    #[doc(hidden)]
    pub fn may_have_orphans_in(&self, folder: Folder) -> bool {
        self.custody_record(folder).and_then(|custody| custody.firm.as_ref()).is_some_and(|firm| firm.has_orphans)
    }

    /// True if this open of a lent folder only joins a lease that its custodian knows already.
    /// Windows sends such an open for each listing.
    pub(crate) fn joins_known_lease(&self, open: &Open, client: ClientGuid, server: ServerId) -> bool {
        let Some(asked) = open.lease_context().filter(|_| open.directory) else { return false };
        let hold = self.file(&open.file).and_then(|file| file.hold(HoldId::lease(client, asked.key)));
        hold.is_some_and(|hold| hold.standing == Standing::Settled(Caching::RH))
            && !Share::conflicts((open.access, open.share), ENTERS)
            && self.custody(open.file.clone().into()).is_some_and(|custody| custody.server == server && custody.firm.is_some())
    }

    /// Changes a folder's custody, if it is firm.
    pub(crate) fn edit_firm(&mut self, folder: Folder, edit: impl FnOnce(&mut Firm)) {
        if let Some(mut custody) = self.custody_record(folder).cloned()
            && let Some(firm) = &mut custody.firm
        {
            edit(firm);
            self.set_custody(folder, Some(custody));
        }
    }
}
