//! Decides whether a share that comes back with its name and path gets its id again.
//!
//! NFS handles have that id, so with it clients go on, and keep their locks. But a lock stops only
//! clients of the same volume, which is an outermost share with the shares inside it. Another
//! volume that has served the same files meanwhile (a "rival") has not seen those locks. After a
//! rival, a returning share gets a new id if its former volume has opens or locks. Its clients then
//! get ESTALE.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::vacated::UNRIVALLED;
use super::{Draft, Kind, Record, Refusal, folder_of, key};

/// A former share whose files no other volume has served since it left.
#[derive(Debug, Clone)]
pub struct Unrivalled {
    record: Record,
    /// The top folder of the volume that the share belonged to.
    pub folder: PathBuf,
}

impl Draft {
    /// Tells the draft in which volumes clients have files open or locked. Call it before any edit.
    pub fn set_busy_volumes(&mut self, volumes: BTreeSet<u64>) {
        self.busy_volumes = volumes;
    }

    /// Spares the nodes their comparisons with former shares that have no locks to protect.
    pub fn stop_vouching_for_idle_shares(&mut self) {
        for former in self.unrivalled() {
            if !self.is_busy(&former.record) {
                self.stop_vouching_for(former);
            }
        }
    }

    fn is_busy(&self, former: &Record) -> bool {
        volume_of(former).is_some_and(|volume| self.busy_volumes.contains(&volume))
    }

    /// The removed or moved shares whose locks the clients of `volume` would bypass, if the folders
    /// overlap.
    pub fn at_risk_from(&self, volume: u64) -> Vec<Unrivalled> {
        self.unrivalled().into_iter().filter(|former| volume_of(&former.record) != Some(volume)).collect()
    }

    /// Records that another volume may have served this former share's files. If the share returns
    /// while clients hold opens or locks, it gets a new id.
    pub fn stop_vouching_for(&mut self, Unrivalled { mut record, .. }: Unrivalled) {
        record.set_list(UNRIVALLED, Vec::new());
        self.put(record);
    }

    /// The former shares whose files no other volume has served. The list leaves out a share whose
    /// volume still has the same folder, because the nodes refuse volumes that overlap.
    fn unrivalled(&self) -> Vec<Unrivalled> {
        let mut formers = self.all_with(Kind::Vacated, UNRIVALLED);
        formers.retain(|former| former.text(UNRIVALLED).is_some());
        if formers.is_empty() {
            return Vec::new();
        }
        let served: BTreeSet<(u64, PathBuf)> = self.all(Kind::Share).iter().filter_map(volume_and_folder).collect();
        let unless_still_served = |record: Record| {
            let (_, folder) = volume_and_folder(&record).filter(|place| !served.contains(place))?;
            Some(Unrivalled { record, folder })
        };
        formers.into_iter().filter_map(unless_still_served).collect()
    }

    /// The remembered share that had both the path and the id of this one.
    fn former_with_id(&self, share: &Record) -> Option<Record> {
        let formers = [self.predecessor(share), self.former_self(share)];
        formers.into_iter().flatten().find(|former| former.text(key::ID) == share.text(key::ID))
    }

    /// True if no other volume can have served the files of this added or moved share. Either the
    /// share around it has stayed in place, or it has had no rival since it left this path.
    fn kept_files_to_itself(&self, share: &Record) -> bool {
        let former = self.former_with_id(share);
        if former.as_ref().is_some_and(|former| volume_of(former) != volume_of(share)) {
            return false;
        }
        let outer_folder = share.list("inside").last();
        let mut around = outer_folder.into_iter().flat_map(|folder| self.all_with(Kind::Share, folder));
        if around.any(|outer| outer.parsed(key::ID) == volume_of(share) && !self.has_new_path(&outer)) {
            return true;
        }
        former.is_some_and(|former| former.text(UNRIVALLED).is_some())
    }

    /// True if the share of this name must not keep its id: its former clients would go on under
    /// locks that rivals in another volume may have bypassed.
    pub(super) fn would_resume_bypassed_locks(&self, name: &str) -> bool {
        if self.busy_volumes.is_empty() {
            return false;
        }
        let Some(share) = self.get(Kind::Share, name).filter(|share| self.has_new_path(share)) else { return false };
        if let Some(former) = self.former_with_id(&share) {
            return self.is_busy(&former) && !self.kept_files_to_itself(&share);
        }
        let id = share.text(key::ID).unwrap_or_default();
        if let Some(before) = Record::find(&self.base, Kind::Share, name) {
            // The new path may be a link to a folder that the share has left in an earlier change.
            let has_left_earlier =
                |former: &Record| former.text(key::ID) == Some(id) && former.text(key::PATH) != before.text(key::PATH);
            return self.all_with(Kind::Vacated, id).iter().any(|former| has_left_earlier(former) && self.is_busy(former));
        }
        // An undo or an old export can name an id whose former volume the catalog has forgotten.
        // That can be any volume which has no share any more.
        let Ok(id) = id.parse::<u64>() else { return false };
        let was_issued = Record::single(&self.base, Kind::Cluster).parsed::<u64>("next_share").is_some_and(|next| id < next);
        let has_orphan = || {
            let served: BTreeSet<u64> = Record::all(&self.base, Kind::Share).filter_map(|share| volume_of(&share)).collect();
            !self.busy_volumes.is_subset(&served)
        };
        self.busy_volumes.contains(&id) || was_issued && has_orphan() && !self.kept_files_to_itself(&share)
    }

    /// Gives each share of a volume a new id, so that all handles of its clients become stale.
    /// `file_ids` are those of the shares in the node's own file.
    pub fn renumber(&mut self, volume: u64, file_ids: impl Iterator<Item = u64>) -> Result<(), Refusal> {
        let mut shares = self.all(Kind::Share);
        shares.sort_by_key(|share| share.parsed::<u64>(key::ID));
        let mut ids = shares.iter().filter_map(|share| share.parsed(key::ID)).chain(file_ids).collect();
        let former_ids = self.former_ids();
        for share in shares.into_iter().filter(|share| volume_of(share) == Some(volume)) {
            self.give_new_id(share, &mut ids, &former_ids);
        }
        self.nest_shares()
    }

    /// The ids that clients may still have in their handles, and that no new share may get.
    pub(super) fn former_ids(&self) -> BTreeSet<u64> {
        let formers = self.all(Kind::Vacated);
        formers.iter().filter_map(|former| former.parsed(key::ID)).chain(self.busy_volumes.iter().copied()).collect()
    }
}

/// The id of the outermost share around this one, or else its own.
fn volume_of(share: &Record) -> Option<u64> {
    share.parsed("inside").or_else(|| share.parsed(key::ID))
}

/// The share's volume, and the folder of that volume.
fn volume_and_folder(share: &Record) -> Option<(u64, PathBuf)> {
    let outer_folder = share.list("inside").last().map(PathBuf::from);
    Some((volume_of(share)?, outer_folder.or_else(|| folder_of(share))?))
}
