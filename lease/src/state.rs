//! The replicated state.

mod addresses;
mod asked;
mod below;
mod catalog;
mod client;
mod clients;
mod crowd;
mod custody;
mod delegation;
mod deleting;
mod edit;
mod fencing;
mod file;
mod file_limits;
mod firm;
mod free;
mod handles;
mod hold;
mod index;
mod intents;
mod lasting;
pub(crate) mod left_writes;
mod list;
mod locks;
mod lost_names;
mod lost_opens;
mod members;
mod needs;
mod nfs3;
mod nlm;
mod opens;
mod others;
mod owned;
mod parked;
mod period;
mod promise;
mod query;
mod repeat_guard;
mod repeats;
mod seed;
mod server;
mod shards;
mod share;
mod shortcuts;
mod size;
mod stranded;
mod table;
mod tally;
mod ticks;
mod touched;
mod who;
mod writers;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;

use crate::catalog::Catalog;
use crate::custody::Folder;
use crate::id::{ClientGuid, Incarnation, ServerId, ShareId};
use crate::levels::RULE_LEVEL;
use crate::settings::{Settings, ShareSettings};
use crate::snapshot::{Digest, Group, RecordOf, StateHash, View};
use crate::time::LogTime;

pub(crate) use client::{Client, Connection, Lapses, Session};
pub use clients::ClientInfo;
pub(crate) use custody::Custody;
pub use delegation::DelegationInfo;
pub(crate) use deleting::{Deleter, Deleting};
pub(crate) use edit::FileEdit;
pub(crate) use fencing::{FenceRecord, FenceRecords, FenceSlot, Scope};
pub(crate) use file::{File, Head, OpenRecord, Under};
pub use file_limits::FileLimit;
pub(crate) use firm::{FileUse, Firm, FirmStage, folder_of};
pub(crate) use handles::{Handle, Survival, Untold};
pub use hold::NoSuchBreak;
pub(crate) use hold::{Breaking, Hold, HoldId, HoldV2, LeaseId, News, Notice, Own, Reason, Standing};
pub(crate) use index::{Deadline, GROUPS as LEASE_GROUPS, Index, Leases, directory};
pub(crate) use intents::{Granted, Phase, Role};
pub use intents::{IntentCounts, LostMaker};
pub use lasting::LastingOpen;
#[cfg(test)]
pub(crate) use list::List;
pub(crate) use locks::{LockRecord, Locks, Replaced, Replays};
pub(crate) use lost_names::hash_of_name;
pub(crate) use lost_opens::LostOpens;
pub(crate) use needs::Needs;
pub use nfs3::NlmLocks;
pub(crate) use nlm::NlmRecords;
pub(crate) use opens::Opens;
pub(crate) use owned::{Owned, Owners};
pub(crate) use parked::{Parked, Waiting};
pub use period::Period;
pub(crate) use promise::{Promise, Subjects};
pub use query::{BreakInfo, Counts, LeaseInfo, LockInfo, OpenInfo, OplockInfo, ServerInfo};
pub(crate) use repeat_guard::RepeatGuard;
pub(crate) use server::{Answer, Answers, Remembered, Returning, Server};
pub(crate) use shards::{Filled, group_of};
#[cfg(test)]
pub(crate) use shards::{Placed, Shards};
pub use size::{LOCK_BYTES, OPEN_BYTES};
pub use stranded::{KeptOpen, OldHandle};
pub(crate) use stranded::{Stranded, StrandedStage};
pub(crate) use table::{Keyed, Slot, Spread, Table};
pub(crate) use touched::Changed;
use touched::Touched;
pub use who::{FileInfo, ParkedInfo};
pub use writers::CachedWrites;

/// The level that a table begins at.
const RULE_LEVEL_FIRST: u32 = 1;

/// What there is once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) now: LogTime,
    pub(crate) rule_level: u32,
    /// The last session id given out. The counters below likewise.
    pub(crate) sessions: u64,
    pub(crate) opens: u64,
    pub(crate) tickets: u64,
    pub(crate) breaks: u64,
    /// Invariants found violated so far.
    pub(crate) violations: u64,
    /// See [`IntentCounts::name_changes`].
    pub(crate) name_changes: u64,
    /// See [`State::seed`].
    pub(crate) seed: Option<NonZeroU64>,
}

/// Groups of shards of the large tables: a million files make fifteen a shard.
pub(crate) const FILE_GROUPS: usize = 512;
const CLIENT_GROUPS: usize = 8;

/// The lease table: everything that the cluster has to agree on. See the [crate's documentation](crate).
#[derive(Debug, Clone)]
pub struct State {
    meta: Meta,
    settings: Arc<Settings>,
    catalog: Catalog,
    /// What ends by itself, and when.
    periods: BTreeMap<Period, LogTime>,
    lent: Arc<BTreeMap<Folder, Custody>>,
    intents: Arc<BTreeMap<u64, Granted>>,
    fencing: Arc<FenceRecords>,
    nlm: Arc<NlmRecords>,
    servers: BTreeMap<ServerId, Arc<Server>>,
    clients: Table<Client>,
    sessions: Table<Session>,
    files: Table<File>,
    index: Index,
    /// Sums the hashes of all records but those of [`Meta`] and of the servers' heads, which change with every entry and are few.
    digest: Digest,
    touched: Touched,
    /// What the entry at hand has changed: what invariants are checked on after it.
    changed: Changed,
    address_changes: u64,
    fencing_changes: u64,
    pub(crate) reported: intents::Reported,
    lost_names: lost_names::LostNames,
}

impl Default for State {
    fn default() -> State {
        State::new()
    }
}

impl State {
    /// An empty table with default settings.
    pub fn new() -> State {
        let meta = Meta {
            now: LogTime::ZERO,
            rule_level: RULE_LEVEL_FIRST,
            sessions: 0,
            opens: 0,
            tickets: 0,
            breaks: 0,
            violations: 0,
            name_changes: 0,
            seed: None,
        };
        State {
            meta,
            settings: Arc::default(),
            catalog: Catalog::default(),
            periods: BTreeMap::new(),
            lent: Arc::default(),
            intents: Arc::default(),
            fencing: Arc::default(),
            nlm: Arc::default(),
            servers: BTreeMap::new(),
            clients: Table::new(CLIENT_GROUPS),
            sessions: Table::new(CLIENT_GROUPS),
            files: Table::new(FILE_GROUPS),
            index: Index::default(),
            digest: Digest::default(),
            touched: Touched::default(),
            changed: Changed::default(),
            address_changes: 0,
            fencing_changes: 0,
            reported: intents::Reported::default(),
            lost_names: lost_names::LostNames::default(),
        }
    }

    /// Log time.
    pub fn now(&self) -> LogTime {
        self.meta.now
    }

    /// The settings that hold.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The same, to be kept while others may come to hold.
    pub fn settings_shared(&self) -> Arc<Settings> {
        Arc::clone(&self.settings)
    }

    /// What is set for a share, if anything is.
    pub(crate) fn share(&self, id: ShareId) -> Option<&ShareSettings> {
        if id == ShareId::default() { None } else { self.settings.shares.get(&id) }
    }

    /// Whether a client let so many breaks time out that it caches neither writes nor handles for a while.
    pub(crate) fn is_barred(&self, client: ClientGuid) -> bool {
        !self.index.barred.is_empty() && self.settings.timeouts_until_barred > 0 && self.index.barred.contains(&client)
    }

    /// The rules that hold: all nodes follow the same, whatever else their versions know.
    pub fn rule_level(&self) -> u32 {
        self.meta.rule_level
    }

    /// What is noted as the time of something that is granted now: nothing under rules of the first level.
    pub(crate) fn granted_at(&self) -> LogTime {
        if self.rule_level() > RULE_LEVEL_FIRST { self.now() } else { LogTime::ZERO }
    }

    /// Comes to a newer level of the rules, if it is one. What this program does not know its caller has to refuse.
    pub(crate) fn raise_rules(&mut self, level: u32) {
        debug_assert!(level <= RULE_LEVEL, "whoever reads the log refuses rules that he does not know");
        self.meta_mut().rule_level = self.rule_level().max(level.min(RULE_LEVEL));
    }

    /// How many times an invariant was found violated; each time all caching on the file was taken away. Anything but zero is a bug.
    pub fn violations(&self) -> u64 {
        self.meta.violations
    }

    /// When something expires next, if anything does.
    pub fn next_deadline(&self) -> Option<LogTime> {
        self.index.deadlines.first().map(|(at, _)| *at)
    }

    /// The records as they are now. Takes microseconds.
    pub fn view(&self) -> View {
        View {
            meta: self.meta,
            settings: Arc::clone(&self.settings),
            catalog: self.catalog.clone(),
            periods: self.periods.clone(),
            lent: Arc::clone(&self.lent),
            intents: Arc::clone(&self.intents),
            fencing: Arc::clone(&self.fencing),
            nlm: Arc::clone(&self.nlm),
            servers: self.servers.clone(),
            clients: self.clients.clone(),
            sessions: self.sessions.clone(),
            files: self.files.clone(),
            hash: self.hash(),
        }
    }

    /// The groups whose records may have changed since this was last called.
    #[must_use]
    pub fn take_touched(&mut self) -> BTreeSet<Group> {
        self.touched.take()
    }

    /// The hash of all records: equal on all nodes that applied the same entries.
    pub fn hash(&self) -> StateHash {
        let mut digest = Digest::default();
        digest.add(&RecordOf::Meta(&self.meta, &self.settings));
        for (id, server) in &self.servers {
            digest.add(&RecordOf::Server(*id, server));
        }
        StateHash(digest.sum().wrapping_add(self.digest.sum()))
    }

    /// Whether this life of this server goes on.
    pub fn is_current(&self, server: ServerId, incarnation: Incarnation) -> bool {
        self.servers.get(&server).is_some_and(|known| known.incarnation == incarnation && known.is_alive())
    }
}
