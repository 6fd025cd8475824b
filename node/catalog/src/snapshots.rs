//! The keys of a share for snapshots, its size and Macs.

use std::path::Path;
use std::time::Duration;

use files::ShareSpec;
use storage::SnapshotFolder;

use super::key::{self, Key};
use super::{Capacity, Draft, Kind, Period, Record, Refusal, folder_of, quoted};

/// Only the share that has the volume can have these keys.
const OF_VOLUME: [&Key; 3] = [key::SNAPSHOTS, key::SNAPSHOT_EVERY, key::SNAPSHOT_KEEP];

/// The schedule of a share's snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    pub every: Duration,
    pub keep: usize,
}

impl Schedule {
    pub fn of(share: &Record) -> Option<Schedule> {
        Some(Schedule { every: share.parsed::<Period>(key::SNAPSHOT_EVERY)?.0, keep: share.parsed(key::SNAPSHOT_KEEP)? })
    }
}

/// The share's folder of snapshots, if it names one.
pub fn snapshot_folder(share: &Record) -> Option<Result<SnapshotFolder, &'static str>> {
    Some(SnapshotFolder::parse(share.text(key::SNAPSHOTS)?, &folder_of(share)?))
}

/// True if the snapshots, whose folder is at `path`, lie in a share or have it in them.
pub fn meets(folder: &SnapshotFolder, path: &Path, share: &Path) -> bool {
    path.starts_with(share) || share.strip_prefix(path).is_ok_and(|below| folder.has(below))
}

pub(super) fn read(share: &Record, catalog: &impl super::draft::Records, spec: &mut ShareSpec) {
    let schedule = Schedule::of(share).and_then(|_| catalog.record(Kind::Schedule, share.text(key::ID)?));
    spec.schedule_problem = schedule.and_then(|schedule| schedule.text("problem").map(str::to_owned));
    spec.snapshots = snapshot_folder(share).and_then(Result::ok);
    spec.size = share.parsed(key::SIZE).map(|Capacity(bytes)| bytes);
    (spec.time_machine, spec.mac_modes, spec.mac_streams) =
        (share.flag(key::TIME_MACHINE), share.flag(key::MAC_MODES), share.flag(key::MAC_STREAMS));
}

impl Draft {
    /// Checks these keys, once each share knows which other one it lies in.
    pub(super) fn check_snapshots(&self) -> Result<(), Refusal> {
        let all = self.all(Kind::Share);
        let volumes: Vec<_> = all
            .iter()
            .filter(|share| share.text("inside").is_none())
            .filter_map(|share| Some((folder_of(share)?, share)))
            .collect();
        for share in &all {
            if let Some((key, outer)) = OF_VOLUME.iter().find(|key| share.text(key).is_some()).zip(share.list("inside").last()) {
                return Err(Refusal::Conflict(format!(
                    "{share} has the snapshots of the share at {}: set {key} there",
                    quoted(outer)
                )));
            }
            if share.text(key::SNAPSHOT_EVERY).is_some() != share.text(key::SNAPSHOT_KEEP).is_some() {
                return Err(Refusal::Invalid(format!(
                    "{share} needs both keys of a schedule, as in snapshot_every=1h snapshot_keep=48"
                )));
            }
            let text = share.text(key::SNAPSHOTS).unwrap_or_default();
            let wrong = |example| Refusal::Invalid(format!("{share}: snapshots cannot be {}: write {example}", quoted(text)));
            let Some(folder) = snapshot_folder(share).transpose().map_err(wrong)? else { continue };
            if let Some((_, other)) =
                volumes.iter().find(|(path, other)| other.name != share.name && meets(&folder, folder.path(), path))
            {
                return Err(Refusal::Conflict(format!(
                    "the snapshots of {share} would overlap {other}, whose clients could reach them by name"
                )));
            }
        }
        Ok(())
    }
}
