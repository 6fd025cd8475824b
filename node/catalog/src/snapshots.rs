//! The keys of a share for snapshots, its size and Macs.

use std::path::Path;
use std::time::Duration;

use files::ShareSpec;
use storage::SnapshotFolder;

use super::key::{self, Key};
use super::{Capacity, Draft, Kind, Period, Record, Refusal, folder_of, quoted};

/// The rule level from which a cluster may have a backup key, and the keys in `FOR_SECOND_SITE`.
pub const SECOND_SITE_SINCE: u32 = 28;
const FOR_SECOND_SITE: [&Key; 7] = [
    key::SNAPSHOT_KEEP_HOURLY,
    key::SNAPSHOT_KEEP_DAILY,
    key::SNAPSHOT_KEEP_WEEKLY,
    key::SNAPSHOT_KEEP_MONTHLY,
    key::SNAPSHOT_LIMIT,
    key::MIRRORED.key(),
    key::CATALOG_BACKUP.key(),
];
/// Only the share that has the volume can have these keys, and those in [`FOR_SECOND_SITE`].
const OF_VOLUME: [&Key; 3] = [key::SNAPSHOTS, key::SNAPSHOT_EVERY, key::SNAPSHOT_KEEP];

/// Keeps the first snapshot of each of the last hours, days, weeks or months.
#[derive(Debug, Clone, Copy)]
pub struct Tier {
    /// It has the number of those periods.
    pub key: &'static Key,
    /// The `strftime` format in which all times of one period are equal.
    pub period: &'static str,
}

pub const TIERS: [Tier; 4] = [
    Tier { key: key::SNAPSHOT_KEEP_HOURLY, period: "%F %H" },
    Tier { key: key::SNAPSHOT_KEEP_DAILY, period: "%F" },
    Tier { key: key::SNAPSHOT_KEEP_WEEKLY, period: "%G %V" },
    Tier { key: key::SNAPSHOT_KEEP_MONTHLY, period: "%Y %m" },
];

/// The number of periods for each of the [`TIERS`].
pub type TierCounts = [usize; TIERS.len()];

pub(super) fn tier_counts(share: &Record) -> TierCounts {
    TIERS.map(|tier| share.parsed(tier.key).unwrap_or(0))
}

/// The most snapshots that the share's schedule has at one time. None without a schedule.
pub fn snapshots_at_most(share: &Record) -> Option<usize> {
    let kept = Schedule::of(share)?.keep + tier_counts(share).iter().sum::<usize>();
    // The node removes an old snapshot only after it has taken the new one. The same holds for the
    // snapshot that carries a list of attributes to a mirror.
    Some(kept + 1 + if share.flag(key::MIRRORED) { 2 } else { 0 })
}

/// True if a node below [`SECOND_SITE_SINCE`] would misread this record.
pub fn is_for_second_site(record: &Record) -> bool {
    record.kind == Kind::BackupKey || FOR_SECOND_SITE.iter().any(|key| record.text(key).is_some())
}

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
    if let Some(schedule) = schedule {
        let of_mirror = if share.flag(key::MIRRORED) { schedule.text("mirror_problem") } else { None };
        spec.schedule_problem = schedule.text("problem").or(of_mirror).map(str::to_owned);
    }
    spec.was_restored = share.text(key::RESTORED_PATH).is_some();
    spec.may_be_empty = share.text(key::RESTORED_PATH) != share.text(key::PATH);
    spec.snapshots = snapshot_folder(share).and_then(Result::ok);
    spec.size = share.parsed(key::SIZE).map(|Capacity(bytes)| bytes);
    (spec.time_machine, spec.mac_modes, spec.mac_streams) =
        (share.flag(key::TIME_MACHINE), share.flag(key::MAC_MODES), share.flag(key::MAC_STREAMS));
}

impl Draft {
    /// Notes that nodes have served the shares' present folders. A restored cluster then does not
    /// take a folder without `.tenure` for a new one.
    pub fn note_restored_shares(&mut self) {
        for share in self.all(Kind::Share) {
            if let Some(path) = share.parsed::<String>(key::PATH) {
                self.put(share.with(key::RESTORED_PATH, path));
            }
        }
    }

    /// Checks these keys, once each share knows which other one it lies in.
    pub(super) fn check_snapshots(&self) -> Result<(), Refusal> {
        let all = self.all(Kind::Share);
        let volumes: Vec<_> = all
            .iter()
            .filter(|share| share.text("inside").is_none())
            .filter_map(|share| Some((folder_of(share)?, share)))
            .collect();
        for share in &all {
            let of_volume = OF_VOLUME.iter().chain(&FOR_SECOND_SITE).find(|key| share.text(key).is_some());
            if let Some((key, outer)) = of_volume.zip(share.list("inside").last()) {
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
            if Schedule::of(share).is_none()
                && let Some(Tier { key, .. }) = TIERS.iter().find(|tier| share.text(tier.key).is_some())
            {
                return Err(Refusal::Invalid(format!("{share}: {key} needs a schedule, as in snapshot_every=1h snapshot_keep=48")));
            }
            if let Some((most, limit)) = snapshots_at_most(share).zip(share.parsed::<usize>(key::SNAPSHOT_LIMIT))
                && most > limit
            {
                return Err(Refusal::Invalid(format!(
                    "the schedule of {share} needs room for {most} snapshots, but its snapshot_limit is {limit}: keep fewer"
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
