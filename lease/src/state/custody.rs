//! The folders that are lent to servers, and the requests that have to wait for them.

use std::sync::Arc;

use crate::command::{Access, Disposition, ForeignAccess, Open, Operation, Share};
use crate::custody::Folder;
use crate::id::{FileId, FileKey, Incarnation, OpenId, RequestId, ServerId, VolumeId};
use crate::intent::Intent;
use crate::levels::{CUSTODY_SINCE, PROMISES_BESIDE_CUSTODY_SINCE};
use crate::limits::{LENT_FOLDERS_MAX, OPENS_PER_CUSTODY};
use crate::mutation::Mutation;
use crate::snapshot::{Group, RecordOf};
use crate::state::Scope;
use crate::state::{Deadline, File, Keyed, OpenRecord, Parked, Role, State, Waiting};
use crate::time::LogTime;

/// The access and share mode with which a rename enters a folder (MS-FSA 2.1.5.15.12).
const ENTERS: (Access, Share) = (Access(Access::WRITE_DATA), Share(Share::READ | Share::WRITE));
/// FILE_READ_EA (MS-SMB2 2.2.13.1.1), which is part of GENERIC_READ.
const READ_EA: u32 = 0x8;
/// So many of the newest opens in a folder tell whether other servers use it. Older ones are safe, since no open file is answered early.
const OPENS_LOOKED_AT: usize = 256;

/// The custody of one folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Custody {
    pub(crate) server: ServerId,
    pub(crate) incarnation: Incarnation,
    pub(crate) first_open: OpenId,
    /// A bit for each id from `first_open` on that was recorded: two opens with one id would corrupt the indexes.
    pub(crate) recorded: Vec<u8>,
    /// The time at which it ends, once it is recalled.
    pub(crate) until: Option<LogTime>,
}

impl Custody {
    pub(crate) fn is_of(&self, request: RequestId) -> bool {
        (self.server, self.incarnation) == (request.server, request.incarnation)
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

/// The folders that have to be back before the table decides a request.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Needs {
    volume: VolumeId,
    /// The request does not name its file's folder, so it may be any.
    all: bool,
    /// Needed from other servers only: a server puts its own requests behind its early answers.
    parents: [Option<FileId>; 2],
    /// The request is about this folder itself.
    itself: Option<FileId>,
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

impl Needs {
    pub(crate) fn of_file(file: &FileKey, parent: Option<FileId>) -> Needs {
        Needs { volume: file.volume, all: parent.is_none(), parents: [parent, None], itself: None }
    }

    pub(crate) fn of_open(open: &Open) -> Needs {
        let guards = open.guards_folder() && !Mutation::LeasesLentFolder.is_on();
        Needs { itself: guards.then_some(open.file.file), ..Needs::of_file(&open.file, open.parent) }
    }

    /// No server answers early about a file that is open in the table, so only new names count.
    pub(crate) fn of_operation(file: &FileKey, operation: &Operation) -> Needs {
        let none = Needs { volume: file.volume, ..Needs::default() };
        if Mutation::RenamesIntoLentFolder.is_on() {
            none
        } else if let Operation::Rename { parent, replaces, .. } = operation {
            Needs { all: parent.is_none() && replaces.is_some(), parents: [*parent, None], itself: Some(file.file), ..none }
        } else if let Operation::Link { parent } = operation {
            Needs { parents: [*parent, None], ..none }
        } else {
            none
        }
    }

    /// A change of attributes needs its folder only under the rules by which a custodian caches them.
    pub(crate) fn of_access(ForeignAccess { file, parent, operation }: &ForeignAccess, rule_level: u32) -> Needs {
        let needs = Needs::of_operation(file, operation);
        if *operation == Operation::SetAttributes && rule_level < PROMISES_BESIDE_CUSTODY_SINCE {
            return needs;
        }
        Needs { all: parent.is_none(), parents: [needs.parents[0], *parent], ..needs }
    }

    pub(crate) fn of_intent(intent: &Intent, rule_level: u32) -> Needs {
        if intent.through.is_some() {
            Needs::of_operation(&intent.file, &intent.operation())
        } else {
            Needs::of_access(&intent.access(), rule_level)
        }
    }

    fn of_parked(line: &FileKey, parked: &Parked, rule_level: u32) -> Needs {
        match &parked.waiting {
            Waiting::Open(open) => Needs::of_open(open),
            Waiting::Operation { operation, .. } => Needs::of_operation(line, operation),
            Waiting::Access(access) => Needs::of_access(access, rule_level),
            Waiting::NfsLock(lock) => Needs::of_file(&lock.file, None),
            Waiting::Intent(intent) => Needs::of_intent(intent, rule_level),
            Waiting::Lock(_) => Needs::default(),
        }
    }

    fn has(self, Folder { volume, id }: Folder) -> bool {
        volume == self.volume && (self.all || self.itself == Some(id) || self.parents.contains(&Some(id)))
    }
}

impl State {
    /// The folders that are lent, each with its server.
    pub fn lent_folders(&self) -> impl ExactSizeIterator<Item = (Folder, ServerId)> {
        self.lent.iter().map(|(folder, custody)| (*folder, custody.server))
    }

    /// True if the table would lend the folder to this server now.
    pub fn would_lend(&self, folder: Folder, server: ServerId) -> bool {
        let key = folder.key();
        let guarded = |file: &File| !file.holds().is_empty() || file.tally().conflicts(ENTERS.0, ENTERS.1);
        let server_of =
            |hash, open| self.session(self.file_of_open(open, hash)?.open(open)?.session?).map(|known| known.route.server);
        self.rule_level() >= CUSTODY_SINCE
            && self.lent.len() < LENT_FOLDERS_MAX
            && !self.lent.contains_key(&folder)
            && self.server(server).is_some_and(|known| known.uses_freely)
            && !self.file(&key).is_some_and(guarded)
            && !self.has_role(&key, Role::Changing)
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

    pub(crate) fn custody(&self, folder: Folder) -> Option<&Custody> {
        self.lent.get(&folder)
    }

    pub(crate) fn custodies(&self) -> impl Iterator<Item = (Folder, &Custody)> {
        self.lent.iter().map(|(folder, custody)| (*folder, custody))
    }

    /// The lent folders among those that a request needs.
    pub(crate) fn lent_among(&self, needs: Needs, asking: RequestId) -> impl Iterator<Item = (Folder, &Custody)> {
        let lent = move |id: Option<FileId>| self.lent.get_key_value(&Folder { volume: needs.volume, id: id? });
        let parents = needs.parents.into_iter().filter_map(lent).filter(move |(_, custody)| !custody.is_of(asking));
        let all = self
            .lent
            .range(Folder { volume: needs.volume, id: FileId::default() }..)
            .take_while(move |(folder, _)| needs.all && folder.volume == needs.volume);
        parents.chain(lent(needs.itself)).chain(all).map(|(folder, custody)| (*folder, custody))
    }

    /// True while a parked request waits for a recalled folder.
    pub(crate) fn awaits_folder(&self, line: &File, parked: &Parked) -> bool {
        !self.lent.is_empty()
            && self
                .lent_among(Needs::of_parked(line.key(), parked, self.rule_level()), parked.request)
                .any(|(_, custody)| custody.until.is_some())
    }

    /// The files on which a request is parked that needs this folder.
    pub(crate) fn lines_needing(&self, folder: Folder) -> impl Iterator<Item = &FileKey> {
        let needs = move |request: &RequestId, line: &FileKey| {
            let parked = self.file(line).map_or(&[][..], File::parked);
            // Each line is looked at once, with its first request.
            parked.first().is_some_and(|first| first.request == *request)
                && parked.iter().any(|parked| Needs::of_parked(line, parked, self.rule_level()).has(folder))
        };
        self.index.parked.iter().filter(move |(request, line)| needs(request, line)).map(|(_, line)| line)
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
