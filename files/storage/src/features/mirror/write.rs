//! Lists the attributes in a snapshot, at the site that serves the share.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::OwnedFd;

use super::list::{Row, Writer, is_carried};
use super::walk::{Reached, walk};
use super::{EXTENSION, LISTS, is_entry_of, snapshot_of};
use crate::base::error::{Error, Result};
use crate::base::sys::{self, OFlags};
use crate::mount::folder::{open_if_there, open_private, path_of, remove_if_there, sync_folder, texts_of};
use crate::mount::snapshots::{Resolve, Snapshot};
use crate::mount::{self, hidden_folder, xattr};
use crate::volume::Volume;

/// Ends the name of a list while a node writes it.
const UNFINISHED: &str = ".part";

impl Volume {
    /// Writes the list for the snapshot with this name, which takes some calls for each file.
    /// Returns the number of files and folders that the node may not read, and that the list
    /// therefore lacks.
    pub fn list_attributes(&self, name: &str, resolve: Resolve<'_>) -> Result<u64> {
        if self.is_read_only() {
            return Err(Error::WriteProtected);
        }
        let snapshot = self.snapshot_named(name, resolve)?;
        let (snapshots, _) = self.open_snapshots(resolve)?.ok_or(Error::NotFound)?;
        let lists = hidden_folder::directory(self.hidden(), LISTS)?;
        let list = format!("{}.{name}{EXTENSION}", snapshot.seconds);
        let unfinished = format!("{list}{UNFINISHED}");
        let write = || {
            let file = open_private(&lists, &unfinished, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
            let unreadable = write_list(&snapshot.open(&snapshots)?, file)?;
            // Check that the snapshot still exists. If it was deleted during the walk, its folders
            // may have looked empty, and the list would lack their files.
            self.snapshot_named(name, resolve)?;
            sys::renameat(&lists, &unfinished, &lists, &list)?;
            Ok(unreadable)
        };
        let unreadable = write().or_else(|error: Error| remove_if_there(&lists, &unfinished).and(Err(error)))?;
        remove_older(&lists, snapshot.seconds)?;
        sync_folder(&lists)?;
        Ok(unreadable)
    }

    /// The name of the newest snapshot whose extended attributes a node has listed for the mirror.
    pub fn newest_listed_snapshot(&self) -> Result<Option<String>> {
        let Some(lists) = open_if_there(self.hidden(), LISTS)? else { return Ok(None) };
        let names = texts_of(sys::list(&lists)?)?;
        Ok(names.iter().filter_map(|list| snapshot_of(list)).max().map(|(_, name)| name.to_owned()))
    }

    fn snapshot_named(&self, name: &str, resolve: Resolve<'_>) -> Result<Snapshot> {
        let all = self.snapshots(resolve)?;
        all.iter().find(|snapshot| is_entry_of(&snapshot.name.to_string_lossy(), name)).cloned().ok_or(Error::NotFound)
    }
}

fn write_list(top: &OwnedFd, file: File) -> Result<u64> {
    let mut writer = Writer::new(file)?;
    let unreadable = walk(top, |entry| writer.push(&row_of(entry)?))?;
    let file = writer.finish()?;
    sys::sync_all(&file)?;
    mount::close(file)?;
    Ok(unreadable)
}

fn row_of(entry: &Reached<'_>) -> Result<Row> {
    let path = path_of(entry.folder).join(entry.name);
    let mut attributes = BTreeMap::new();
    for name in xattr::Names::at(&path)?.iter().filter(|name| is_carried(name)) {
        // A snapshot never changes, so a listed attribute that is missing is a fault of the
        // storage.
        let value = xattr::get_at(&path, &*name)?.ok_or(Error::Busy)?;
        attributes.insert(name, value);
    }
    Ok(Row::new(entry, attributes))
}

/// Removes the lists, finished or not, of the snapshots from before `seconds`. The newest finished
/// one of them stays: the mirror may not have the latest snapshot yet, and then needs that list.
fn remove_older(lists: &OwnedFd, seconds: i64) -> Result<()> {
    let names = texts_of(sys::list(lists)?)?;
    let time_of = |name: &str| snapshot_of(name).map(|(time, _)| time).filter(|time| *time < seconds);
    let last = names.iter().filter(|name| time_of(name).is_some()).max_by_key(|name| time_of(name));
    for name in &names {
        if time_of(name.strip_suffix(UNFINISHED).unwrap_or(name)).is_some() && Some(name) != last {
            remove_if_there(lists, name)?;
        }
    }
    Ok(())
}
