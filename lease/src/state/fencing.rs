//! The servers' mounts and fences, and the files in quarantine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::command::{ForeignAccess, Open, Operation};
use crate::fencing::{FencePhase, Fencing, Quarantine};
use crate::id::{ConnectionId, FileId, FileKey, Incarnation, ServerId, SessionId};
use crate::intent::{Intent, NameChange};
use crate::promise::Subject;
use crate::snapshot::RecordOf;
use crate::state::{File, Index, Keyed, Parked, State, Waiting};
use crate::time::LogTime;

/// Paths that a [`Quarantine`] names.
const PATHS_MAX: usize = 100;

/// Which of a server's records it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FenceSlot {
    Phase,
    Mount(u64),
    /// The number is its place among the breaks of the whole table.
    Quarantined(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FenceRecord {
    /// With the number of fences that have begun.
    Phase(FencePhase, u64),
    Mount(Arc<[u8]>),
    Quarantined(Scope, LogTime),
}

/// The files that a server may still change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// No request waits for this. It makes the leader fence a machine without open files too, whose mount may hold up those of others.
    Incarnation(Incarnation),
    /// A file with all its streams, a folder, or a lock of the nodes.
    File(Subject),
    /// All files in a folder that was in the server's custody. The table may not have heard of their opens.
    Entries(Subject),
}

/// The parts of the storage that a request depends on.
pub(crate) type Scopes = SmallVec<[Scope; 6]>;

pub(crate) type FenceRecords = BTreeMap<(ServerId, FenceSlot), FenceRecord>;

impl Scope {
    pub(crate) fn of_file(file: &FileKey, folder: Option<FileId>) -> Scopes {
        let entries = folder.map(|id| Scope::Entries(Subject { volume: file.volume, id }));
        std::iter::once(Scope::File(Subject::file(file))).chain(entries).collect()
    }

    pub(crate) fn of_open(open: &Open) -> Scopes {
        Scope::of_file(&open.file, open.parent)
    }

    pub(crate) fn of_access(access: &ForeignAccess) -> Scopes {
        Scope::of_file(&access.file, access.parent)
    }

    /// A request that only tells the table of an open's use does not touch the storage.
    pub(crate) fn of_operation(file: &FileKey, operation: &Operation) -> Scopes {
        if matches!(operation, Operation::Use { .. }) { Scopes::new() } else { Scope::of_file(file, None) }
    }

    pub(crate) fn of_intent(intent: &Intent) -> Scopes {
        let folders = intent.folders().filter(|_| !matches!(intent.change, NameChange::Alter(_)));
        let ids = folders.chain([intent.file.file]).chain(intent.new_name().and_then(|name| name.replaces));
        ids.map(|id| Scope::File(Subject { volume: intent.file.volume, id })).collect()
    }

    fn of_parked(line: &File, parked: &Parked) -> Scopes {
        match &parked.waiting {
            Waiting::Open(open) => Scope::of_open(open),
            Waiting::Operation { operation, .. } => Scope::of_operation(line.key(), operation),
            Waiting::Access(access) => Scope::of_access(access),
            Waiting::Intent(intent) => Scope::of_intent(intent),
            Waiting::Lock(_) | Waiting::NfsLock(_) => Scopes::new(),
        }
    }
}

impl Index {
    pub(crate) fn add_fence_record(&mut self, (server, slot): (ServerId, FenceSlot), record: &FenceRecord) {
        if let (FenceSlot::Quarantined(number), FenceRecord::Quarantined(scope, _)) = (slot, record) {
            self.quarantined.insert((*scope, server), number);
        }
    }
}

impl State {
    /// The servers that have declared mounts.
    #[doc(hidden)]
    pub fn fencings(&self) -> BTreeMap<ServerId, Fencing> {
        let mut all: BTreeMap<ServerId, Fencing> = BTreeMap::new();
        for ((server, slot), record) in self.fencing.iter() {
            let fencing = all.entry(*server).or_default();
            match (slot, record) {
                (_, FenceRecord::Phase(phase, fences)) => (fencing.phase, fencing.fences) = (*phase, *fences),
                (_, FenceRecord::Mount(mount)) => fencing.mounts.push(Arc::clone(mount)),
                (FenceSlot::Quarantined(number), FenceRecord::Quarantined(scope, since)) => {
                    let quarantine = fencing.quarantine.get_or_insert_with(|| Quarantine {
                        since: *since,
                        oldest: *number,
                        ..Quarantine::default()
                    });
                    self.describe(quarantine, *number, *scope);
                }
                (FenceSlot::Phase | FenceSlot::Mount(_), FenceRecord::Quarantined(..)) => {}
            }
        }
        for (server, fencing) in &mut all {
            fencing.quarantine.iter_mut().for_each(|quarantine| quarantine.requests = self.requests_waiting_for(*server));
        }
        all
    }

    fn describe(&self, quarantine: &mut Quarantine, number: u64, scope: Scope) {
        quarantine.newest = number;
        match scope {
            Scope::Incarnation(incarnation) => quarantine.lost = Some(incarnation),
            Scope::File(subject) => {
                quarantine.files += 1;
                let path = self.name_of(&subject.file_key()).filter(|_| quarantine.paths.len() < PATHS_MAX);
                quarantine.paths.extend(path.cloned());
            }
            Scope::Entries(_) => {}
        }
    }

    fn requests_waiting_for(&self, server: ServerId) -> usize {
        let lines: BTreeSet<&FileKey> = self.index.parked.values().collect();
        let scopes = lines.into_iter().filter_map(|line| self.file(line));
        let scopes = scopes.flat_map(|line| line.parked().iter().map(move |parked| Scope::of_parked(line, parked)));
        scopes.filter(|scopes| scopes.iter().any(|scope| self.index.quarantined.contains_key(&(*scope, server)))).count()
    }

    /// A number that grows whenever [`fencings`](State::fencings) gets another phase, mount or file. It is no part of the replicated state.
    #[doc(hidden)]
    pub fn fencing_changes(&self) -> u64 {
        self.fencing_changes
    }

    /// True if a server may still change one of these parts of the storage.
    pub(crate) fn is_quarantined(&self, scopes: impl FnOnce() -> Scopes) -> bool {
        let quarantined = &self.index.quarantined;
        let has = |scope: &Scope| quarantined.range((*scope, ServerId::default())..).next().is_some_and(|((of, _), _)| of == scope);
        !quarantined.is_empty() && scopes().iter().any(has)
    }

    /// True if the file is in quarantine, or all entries of its `folder` are.
    #[doc(hidden)]
    pub fn is_file_quarantined(&self, file: &FileKey, folder: FileId) -> bool {
        self.is_quarantined(|| Scope::of_file(file, Some(folder)))
    }

    pub(crate) fn awaits_fence(&self, line: &File, parked: &Parked) -> bool {
        self.is_quarantined(|| Scope::of_parked(line, parked))
    }

    /// The phase of a server's fence, and the number of its fences.
    pub(crate) fn fence_phase(&self, server: ServerId) -> (FencePhase, u64) {
        match self.fencing.get(&(server, FenceSlot::Phase)) {
            Some(FenceRecord::Phase(phase, fences)) => (*phase, *fences),
            Some(FenceRecord::Mount(_) | FenceRecord::Quarantined(..)) | None => Default::default(),
        }
    }

    /// True if a call of this server can land late.
    pub(crate) fn has_remote_mounts(&self, server: ServerId) -> bool {
        self.fencing.contains_key(&(server, FenceSlot::Mount(0))) && self.fence_phase(server).0 != FencePhase::Fenced
    }

    /// True if an incarnation of the server has ended without its word, and may have calls under way.
    pub(crate) fn has_lost_incarnation(&self, server: ServerId) -> bool {
        self.fence_records_of(server).any(|(_, record)| matches!(record, FenceRecord::Quarantined(Scope::Incarnation(_), _)))
    }

    /// The connection on which a session began.
    #[doc(hidden)]
    pub fn connection_of(&self, session: SessionId) -> Option<ConnectionId> {
        self.session(session).map(|session| session.route.connection)
    }

    /// The records of one server, in order.
    pub(crate) fn fence_records_of(&self, server: ServerId) -> impl Iterator<Item = (FenceSlot, &FenceRecord)> {
        let all = self.fencing.range((server, FenceSlot::Phase)..=(server, FenceSlot::Quarantined(u64::MAX)));
        all.map(|((_, slot), record)| (*slot, record))
    }

    pub(crate) fn fence_records(&self) -> &FenceRecords {
        &self.fencing
    }

    /// Keeps, changes or forgets a record. Returns the one before.
    pub(crate) fn set_fence_record(&mut self, key: (ServerId, FenceSlot), record: Option<FenceRecord>) -> Option<FenceRecord> {
        let records = Arc::make_mut(&mut self.fencing);
        let before = records.remove(&key);
        if let Some(before) = &before {
            self.digest.subtract(&RecordOf::Fence(key, before));
            if let FenceRecord::Quarantined(scope, _) = before {
                self.index.quarantined.remove(&(*scope, key.0));
            }
        }
        if let Some(record) = record {
            self.digest.add(&RecordOf::Fence(key, &record));
            self.index.add_fence_record(key, &record);
            records.insert(key, record);
        }
        self.fencing_changes += 1;
        self.touched.note_meta();
        before
    }
}
