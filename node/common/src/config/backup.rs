//! The table `[backup]`: where and how often this node saves the table for `tenure restore`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Faults;
use super::{Config, Period};

const INTERVALS: std::ops::RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(31 * 24 * 3600);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Backup {
    pub folder: Option<PathBuf>,
    pub every: Period,
    /// The files that stay. With 0 the node saves nothing.
    pub keep: u16,
}

impl Default for Backup {
    fn default() -> Backup {
        Backup { folder: None, every: Period(Duration::from_secs(3600)), keep: 3 }
    }
}

impl Backup {
    /// The table as the documents show it.
    pub(super) fn example() -> Backup {
        Backup { folder: Some("/mnt/backup/tenure".into()), ..Backup::default() }
    }

    /// The folder, for a node with this data folder.
    pub fn folder_in(&self, data: &Path) -> PathBuf {
        self.folder.clone().unwrap_or_else(|| data.join("saved"))
    }
}

pub(super) fn check(config: &Config, faults: &mut Faults) {
    let every = config.backup.every;
    faults.unless(INTERVALS.contains(&every.0), || format!("backup.every ({every}) must be from 1s to 744h, such as \"1h\""));
}
