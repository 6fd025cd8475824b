//! Carries extended attributes through a mirror that copies only files, as `cephfs-mirror` does.
//!
//! A node goes through a snapshot, and writes the attributes of its files into a list in the
//! share's hidden folder. The mirror copies that list like any file. At the other site a command
//! puts the attributes back on a copy of the same snapshot. A snapshot never changes, so the two
//! always match.

mod list;
mod restore;
mod walk;
mod write;

pub use self::restore::{Mirrored, Restored, UnfinishedCopy};

/// The folder of the lists, in the hidden one. Their names are `SECONDS.SNAPSHOT.csv.gz`.
const LISTS: &str = "attribute-lists";
const EXTENSION: &str = ".csv.gz";

/// The time and the name of the snapshot that a list with this name describes.
fn snapshot_of(list: &str) -> Option<(i64, &str)> {
    let (seconds, name) = list.strip_suffix(EXTENSION)?.split_once('.')?;
    Some((seconds.parse().ok()?, name))
}

/// True if an entry of `.snap` is the snapshot with this name. CephFS shows a snapshot of a folder
/// above as `_NAME_INODE`.
fn is_entry_of(entry: &str, name: &str) -> bool {
    entry == name || entry.starts_with(&format!("_{name}_"))
}
