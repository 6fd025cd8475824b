//! The [`Writes`] of durable opens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::fencing::{Writes, WrittenOpen};
use crate::id::{FileKey, OpenId, ShareId, VolumeId};
use crate::levels::{OUTAGES_SINCE, WRITES_STAY_TRACKED_SINCE};
use crate::settings::ShareSettings;
use crate::state::{File, Keyed, State};

/// FILE_WRITE_THROUGH (MS-SMB2 2.2.13).
const WRITE_THROUGH: u32 = 0x2;

impl State {
    /// The state of an open's writes. None if the table does not track them: the open is not
    /// durable, cannot write, has always written through, or belongs to an NFS client.
    #[doc(hidden)]
    pub fn writes_of(&self, file: &FileKey, open: OpenId) -> Option<Writes> {
        let file = self.file(file).filter(|file| !file.directory() && self.rule_level() >= OUTAGES_SINCE)?;
        let (record, handle) = (file.open(open)?, file.handle(open)?);
        let is_available = self.share(record.share_id).is_some_and(|share| share.continuously_available);
        let writes_through = (is_available && !handle.stays_tracked) || handle.options & WRITE_THROUGH != 0;
        // An NFS client keeps its writes until a COMMIT, and sends them again to the next node.
        let is_at_risk = handle.survival.is_some() && record.access.writes_data() && !writes_through && !handle.features().lasting;
        // A node's file can make a share continuously available after its opens have lost writes.
        (is_at_risk || matches!(handle.writes, Writes::Doubted(_) | Writes::Lost)).then_some(handle.writes)
    }

    /// Keeps tracking the opens of each share that the `next` settings make continuously available,
    /// because their earlier writes may be unstored. Such a change scans every file of the table.
    ///
    /// Only the catalog calls this. The settings from the nodes' files can flip with each leader,
    /// and persistent handles that sync each write would then be damaged by the next fence.
    pub(super) fn keep_tracking_writes(&mut self, next: &BTreeMap<ShareId, ShareSettings>) {
        let available = next.iter().filter(|(_, share)| share.continuously_available).map(|(id, _)| *id);
        let shares: BTreeSet<ShareId> =
            available.filter(|id| self.share(*id).is_none_or(|share| !share.continuously_available)).collect();
        if shares.is_empty() || self.rule_level() < WRITES_STAY_TRACKED_SINCE {
            return;
        }
        let mut tracked = Vec::new();
        for file in self.files.iter() {
            let is_of_shares = |open| file.open(open).is_some_and(|record| shares.contains(&record.share_id));
            let opens = file.handles().filter(|(open, _)| is_of_shares(*open) && self.writes_of(file.key(), *open).is_some());
            tracked.extend(opens.map(|(open, _)| (file.key().clone(), open)));
        }
        tracked.sort();
        for (file, open) in tracked {
            self.edit_file(&file).edit_handle(open, |handle| handle.stays_tracked = true);
        }
    }

    pub(crate) fn set_writes(&mut self, file: &FileKey, open: OpenId, writes: Writes) {
        self.edit_file(file).edit_handle(open, |handle| handle.writes = writes);
        // Nodes look for newly damaged opens when this number grows.
        self.fencing_changes += u64::from(writes == Writes::Lost);
    }

    /// The opens of a file whose writes are in this state.
    pub(crate) fn opens_with_writes(&self, file: &File, writes: Writes) -> Vec<OpenId> {
        file.handles().map(|(open, _)| open).filter(|open| self.writes_of(file.key(), *open) == Some(writes)).collect()
    }

    /// The opens of a volume that have unstored writes. The call scans every file of the table.
    ///
    /// An item that names a lent folder stands for all unrecorded opens in that folder.
    #[doc(hidden)]
    pub fn unstored_opens(&self, volume: VolumeId) -> Vec<WrittenOpen> {
        let lent = self.custodies_on(volume).filter(|(_, custody)| custody.firm.is_some() && custody.allows_changes());
        let mut opens: Vec<_> =
            lent.map(|(folder, custody)| WrittenOpen { file: folder.key(), open: custody.first_open, session: None }).collect();
        for file in self.files.iter().filter(|file| file.key().volume == volume) {
            let written = |open| WrittenOpen { file: file.key().clone(), open, session: None };
            opens.extend(self.opens_with_writes(file, Writes::Unstored).into_iter().map(written));
        }
        opens
    }

    /// The opens that may have lost writes, each with its file's volume and path.
    #[doc(hidden)]
    pub fn damaged_opens(&self) -> Vec<(OpenId, VolumeId, Arc<str>)> {
        let described = |(open, hash): (&OpenId, &u64)| {
            self.file_of_open(*open, *hash).map(|file| (*open, file.key().volume, Arc::clone(file.name())))
        };
        self.index.damaged.iter().filter_map(described).collect()
    }
}
