//! The folders that are lent to servers.

use std::sync::Arc;

use crate::command::{Access, Disposition, Open, Share};
use crate::custody::{Borrower, Folder};
use crate::id::{FileId, FileKey, Incarnation, OpenId, RequestId, ServerId, VolumeId};
use crate::levels::CUSTODY_SINCE;
use crate::limits::{LENT_FOLDERS_MAX, OPENS_PER_CUSTODY};
use crate::snapshot::{Group, RecordOf};
use crate::state::{Deadline, File, Firm, FirmStage, OpenRecord, Role, Scope, State};
use crate::time::LogTime;

/// The access and share mode with which a rename enters a folder (MS-FSA 2.1.5.15.12).
pub(super) const ENTERS: (Access, Share) = (Access(Access::WRITE_DATA), Share(Share::READ | Share::WRITE));
/// FILE_READ_EA (MS-SMB2 2.2.13.1.1), which is part of GENERIC_READ.
const READ_EA: u32 = 0x8;
/// So many of the newest opens in a folder tell whether other servers use it. Older ones are safe, since no open file is answered early.
pub(super) const OPENS_LOOKED_AT: usize = 256;

/// The custody of one folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Custody {
    pub(crate) server: ServerId,
    pub(crate) incarnation: Incarnation,
    pub(crate) first_open: OpenId,
    /// A bit for each id from `first_open` on that was recorded: two opens with one id would corrupt the indexes.
    pub(crate) recorded: Vec<u8>,
    /// Its next deadline, once it is recalled.
    pub(crate) until: Option<LogTime>,
    /// None for a custody of rule level 6, which simply ends at its deadline.
    pub(crate) firm: Option<Firm>,
}

impl Custody {
    pub(crate) fn is_of(&self, request: RequestId) -> bool {
        (self.server, self.incarnation) == (request.server, request.incarnation)
    }

    pub(crate) fn is_in(&self, stage: FirmStage) -> bool {
        self.firm.as_ref().is_some_and(|firm| firm.stage == stage)
    }

    /// True if the server may have changed files without the table's knowledge.
    pub(crate) fn allows_changes(&self) -> bool {
        self.firm.as_ref().is_none_or(|firm| firm.for_changes)
    }

    /// Marks an id as recorded. None if it is not one of this custody, or was recorded before.
    pub(crate) fn with_recorded(&self, open: OpenId) -> Option<Custody> {
        let offset = open.get().checked_sub(self.first_open.get()).filter(|offset| *offset < OPENS_PER_CUSTODY)?;
        let (byte, bit) = (usize::try_from(offset / 8).ok()?, 1 << (offset % 8));
        let mut custody = self.clone();
        custody.recorded.resize(self.recorded.len().max(byte + 1), 0);
        custody.recorded[byte] |= bit;
        (custody != *self).then_some(custody)
    }
}

impl Open {
    /// True if it opens a folder only to list it.
    pub(crate) fn only_lists(&self) -> bool {
        self.directory
            && self.lease_context().is_none()
            && self.disposition == Disposition::Keep
            && only_lists(self.access, self.share, self.delete_on_close)
    }

    /// True if this open of a folder has to hear of changes in it, or forbids some.
    pub(crate) fn guards_folder(&self) -> bool {
        self.directory && (self.lease_context().is_some() || Share::conflicts((self.access, self.share), ENTERS))
    }
}

impl File {
    /// True for a folder that is open only to be listed. One more such open changes nothing for the others.
    pub(crate) fn is_only_listed(&self) -> bool {
        let lists = |open: &OpenRecord| only_lists(open.access, open.share, open.delete_on_close) && open.session.is_some();
        self.directory() && self.holds().is_empty() && self.deleting().is_none() && self.opens().iter().all(lists)
    }
}

fn only_lists(access: Access, share: Share, delete_on_close: bool) -> bool {
    Access(access.0 & !(Access::READ_DATA | READ_EA | Access::EXECUTE)).is_stat()
        && share.0 & ENTERS.1.0 == ENTERS.1.0
        && !delete_on_close
}

impl State {
    /// The folders that are lent, each with its server.
    pub fn lent_folders(&self) -> impl ExactSizeIterator<Item = (Folder, ServerId)> {
        let lent = self.custodies().filter(|(_, custody)| !custody.is_in(FirmStage::Ended));
        lent.map(|(folder, custody)| (folder, custody.server)).collect::<Vec<_>>().into_iter()
    }

    /// True if the table would lend the folder to this server now.
    pub fn would_lend(&self, folder: Folder, server: ServerId) -> bool {
        self.file(&folder.key()).is_none_or(|file| file.holds().is_empty())
            && self.would_lend_beside_leases(folder, &Borrower::new(server))
    }

    pub(super) fn would_lend_beside_leases(&self, folder: Folder, borrower: &Borrower<'_>) -> bool {
        let key = folder.key();
        let server = borrower.server;
        let mut changes = self.intents_with(key.behind(), Role::Changing);
        let guarded = |file: &File| file.tally().conflicts(ENTERS.0, ENTERS.1);
        let server_of =
            |hash, open| self.session(self.file_of_open(open, hash)?.open(open)?.session?).map(|known| known.route.server);
        self.rule_level() >= CUSTODY_SINCE
            && self.lent.len() < LENT_FOLDERS_MAX
            && !self.lent.contains_key(&folder)
            && self.server(server).is_some_and(|known| known.uses_freely)
            && !self.file(&key).is_some_and(guarded)
            && changes.all(|(_, granted)| granted.as_standing_change().is_some_and(borrower.has_ended))
            && !self.has_role(&key, Role::Held)
            && !self.is_quarantined(|| Scope::of_file(&key, Some(folder.id)))
            && !self.promises_forbid_loan(folder, server)
            && self.index.below_of(&key).rev().take(OPENS_LOOKED_AT).all(|(hash, open)| server_of(hash, open) == Some(server))
            && self.lines_needing(folder).next().is_none()
    }

    /// True if the table has no record of a file or of any of its streams.
    pub fn is_unused(&self, file: &FileKey) -> bool {
        self.index.streams_of(file.clone()).all(|stream| self.file(&stream).is_none())
            && !self.awaits_return(file, None)
            && !self.has_role(file, Role::Held)
            && !self.is_quarantined(|| Scope::of_file(file, None))
    }

    /// True if a file is [unused](State::is_unused), and no other server caches it.
    #[doc(hidden)]
    pub fn is_free_for(&self, file: &FileKey, server: ServerId) -> bool {
        self.is_unused(file) && !self.others_may_cache(file, server)
    }

    /// The custody of a folder that is lent now.
    pub(crate) fn custody(&self, folder: Folder) -> Option<&Custody> {
        self.custody_record(folder).filter(|custody| !custody.is_in(FirmStage::Ended))
    }

    /// The custody of a folder, even if the table keeps it only for its orphans.
    pub(crate) fn custody_record(&self, folder: Folder) -> Option<&Custody> {
        self.lent.get(&folder)
    }

    /// All records of custody, also those that have ended.
    pub(crate) fn custodies(&self) -> impl Iterator<Item = (Folder, &Custody)> {
        self.lent.iter().map(|(folder, custody)| (*folder, custody))
    }

    pub(crate) fn custodies_on(&self, volume: VolumeId) -> impl Iterator<Item = (Folder, &Custody)> {
        let from_first = self.lent.range(Folder { volume, id: FileId::default() }..);
        from_first.take_while(move |(folder, _)| folder.volume == volume).map(|(folder, custody)| (*folder, custody))
    }

    /// Begins, changes or ends the custody of a folder. Returns the one before.
    pub(crate) fn set_custody(&mut self, folder: Folder, custody: Option<Custody>) -> Option<Custody> {
        let lent = Arc::make_mut(&mut self.lent);
        let before = lent.remove(&folder);
        if let Some(before) = &before {
            self.digest.subtract(&RecordOf::Custody(folder, before));
            if let Some(until) = before.until {
                self.index.deadlines.remove(&(until, Deadline::Custody(folder)));
            }
        }
        if let Some(custody) = custody {
            self.digest.add(&RecordOf::Custody(folder, &custody));
            self.index.deadlines.extend(custody.until.map(|until| (until, Deadline::Custody(folder))));
            lent.insert(folder, custody);
        }
        self.touched.note(Group::Custody(folder));
        before
    }
}
