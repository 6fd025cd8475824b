//! Puts the listed attributes back on a copy of their snapshot, at the other site. It runs as root.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use super::list::{DAMAGED, Reader, Row, is_carried};
use super::walk::{Reached, walk};
use super::{LISTS, is_entry_of, snapshot_of};
use crate::base::error::{Error, Result, if_found};
use crate::base::sys::{self, FileType, Gid, Mode, OFlags, Uid};
use crate::mount::folder::{open_below, open_if_there, open_private, open_root, remove_if_there, sync_folder, texts_of};
use crate::mount::hidden_folder::{self, HIDDEN};
use crate::mount::xattr;
use crate::volume::metadata::proof;
use crate::volume::metadata::records::Extra;

const SNAPSHOTS: &str = ".snap";
/// An invalid descriptor, which admits only administrators.
const CLOSED: &[u8] = &[0];

/// A snapshot in a mirror, with the whole list of its attributes.
#[derive(Debug)]
pub struct Mirrored {
    /// The name that the first site has given it.
    pub name: String,
    /// When the first site has taken it, in seconds since 1970.
    pub seconds: i64,
    /// Its folder.
    pub path: PathBuf,
    mirror: PathBuf,
    /// The path from the mirror's folder to the folder of the list, and the list's name there.
    list: (PathBuf, String),
}

impl Mirrored {
    /// The newest snapshot in a mirror's folder that can be restored, or the one with this name.
    pub fn find(mirror: &Path, wanted: Option<&str>) -> Result<Option<Mirrored>> {
        let top = open_root(mirror)?;
        let Some(snapshots) = open_if_there(&top, SNAPSHOTS)? else { return Ok(None) };
        let mut entries = texts_of(sys::list_owned(snapshots)?)?;
        entries.retain(|entry| entry != "." && entry != "..");
        // A snapshot's list is written after it, so only later snapshots and the folder itself have it.
        let places = std::iter::once(PathBuf::new()).chain(entries.iter().map(|entry| Path::new(SNAPSHOTS).join(entry)));
        let mut candidates = Vec::new();
        for folder in places.map(|place| place.join(HIDDEN).join(LISTS)) {
            let Some(lists) = if_found(open_below(&top, &folder))? else { continue };
            for list in texts_of(sys::list_owned(lists)?)? {
                let Some((seconds, name)) = snapshot_of(&list) else { continue };
                let Some(entry) = entries.iter().find(|entry| is_entry_of(entry, name)) else { continue };
                if wanted.is_none_or(|wanted| is_entry_of(wanted, name)) {
                    let (name, path) = (name.to_owned(), mirror.join(SNAPSHOTS).join(entry));
                    candidates.push(Mirrored { name, seconds, path, mirror: mirror.to_owned(), list: (folder.clone(), list) });
                }
            }
        }
        // The mirror may still write to the lists in its live folder. They were found first, and
        // the sort is stable, so the reversed loop tries a snapshot's copy of a list before them.
        candidates.sort_by_key(|candidate| candidate.seconds);
        for candidate in candidates.into_iter().rev() {
            match candidate.read_through() {
                Ok(()) => return Ok(Some(candidate)),
                // The mirror has stopped in the middle of this list.
                Err(DAMAGED) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    fn reader(&self) -> Result<Reader> {
        let (folder, name) = &self.list;
        let folder = open_below(open_root(&self.mirror)?, folder)?;
        Reader::new(open_private(folder, name, OFlags::RDONLY | OFlags::NONBLOCK)?)
    }

    fn read_through(&self) -> Result<()> {
        let mut reader = self.reader()?;
        while reader.next_row()?.is_some() {}
        Ok(())
    }
}

/// The outcome of a restore.
#[derive(Debug, Default)]
pub struct Restored {
    /// The files and folders that have their attributes again.
    pub entries: u64,
    /// The files and folders that the list does not describe. Only administrators can use them now.
    pub closed: u64,
    /// The listed files and folders that the copy lacks.
    pub missing: u64,
}

/// A folder into which a snapshot is being restored. Until the end it has a marker file that is
/// named like a proof but lacks the attribute. So the nodes take it for a copy without
/// attributes, and do not serve it.
#[derive(Debug)]
pub struct UnfinishedCopy {
    top: OwnedFd,
}

fn mark() -> String {
    format!("{}restoring", proof::PREFIX)
}

impl UnfinishedCopy {
    /// True if a restore into this folder has begun, and has not ended.
    pub fn is_at(folder: &Path) -> Result<bool> {
        let found = sys::stat(folder.join(HIDDEN).join(mark())).map_err(Error::from);
        Ok(if_found(found)?.is_some())
    }

    /// Marks the folder, before anything is copied into it.
    pub fn begin(folder: &Path) -> Result<UnfinishedCopy> {
        let top = open_root(folder)?;
        let hidden = hidden_folder::directory(&top, HIDDEN)?;
        sys::sync_all(&open_private(&hidden, mark(), OFlags::WRONLY | OFlags::CREATE)?)?;
        sync_folder(&hidden)?;
        Ok(UnfinishedCopy { top })
    }

    /// The paths from the top that copying the snapshot must neither replace nor delete.
    pub fn kept_paths() -> [String; 2] {
        [format!("/{HIDDEN}/{}", mark()), format!("/{HIDDEN}/{LISTS}")]
    }

    /// Gives each file its attributes, and lets the nodes serve the folder. `note` gets the path of
    /// each entry that is closed, is missing or has failed, with a phrase that says which.
    pub fn finish(self, snapshot: &Mirrored, note: &mut dyn FnMut(&Path, &str)) -> Result<Restored> {
        let mut reader = snapshot.reader()?;
        let mut next = reader.next_row()?;
        let mut done = Restored::default();
        let unreadable = walk(&self.top, |entry| {
            while let Some(row) = next.take_if(|row| row.path.as_path() < entry.path) {
                done.note_missing(&row, note);
                next = reader.next_row()?;
            }
            let row = next.take_if(|row| row.path == entry.path);
            if row.is_some() {
                next = reader.next_row()?;
            }
            let outcome = match row {
                Some(row) if row.describes(entry) => {
                    done.entries += 1;
                    restore(entry, &row)
                }
                // No client reaches the hidden folder.
                _ if entry.path.starts_with(HIDDEN) => Ok(()),
                _ => {
                    done.closed += 1;
                    note(entry.path, "is not as listed, so only administrators can use it");
                    close(entry)
                }
            };
            outcome.inspect_err(|error| note(entry.path, &format!("has failed: {error}")))
        })?;
        if unreadable > 0 {
            return Err(Error::AccessDenied);
        }
        while let Some(row) = next {
            done.note_missing(&row, note);
            next = reader.next_row()?;
        }
        // Sync first. A power cut could otherwise lose an ACL but keep the removal of the mark, and
        // the nodes would serve that file without its ACL.
        sys::syncfs(&self.top)?;
        let hidden = open_below(&self.top, Path::new(HIDDEN))?;
        remove_if_there(&hidden, mark())?;
        sync_folder(&hidden)?;
        Ok(done)
    }
}

impl Restored {
    fn note_missing(&mut self, row: &Row, note: &mut dyn FnMut(&Path, &str)) {
        if !row.path.starts_with(Path::new(HIDDEN).join(LISTS)) {
            self.missing += 1;
            note(&row.path, "is missing in the mirror");
        }
    }
}

fn open(entry: &Reached<'_>) -> Result<File> {
    open_private(entry.folder, entry.name, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)
}

fn restore(entry: &Reached<'_>, row: &Row) -> Result<()> {
    let file = open(entry)?;
    let present_mode = u32::from(entry.facts.stx_mode);
    let is_folder = FileType::from_raw_mode(row.mode) == FileType::Directory;
    // Only a folder can differ in its owners.
    if (row.uid, row.gid) != (entry.facts.stx_uid, entry.facts.stx_gid) {
        sys::fchown(&file, Some(Uid::from_raw(row.uid)), Some(Gid::from_raw(row.gid)))?;
    }
    // The node's user writes the list, so the list must not make a program setuid.
    let mode = if is_folder { row.mode } else { row.mode & (present_mode | !0o6000) };
    if mode != present_mode {
        sys::fchmod(&file, Mode::from_raw_mode(mode))?;
    }
    replace_attributes(&file, &row.attributes)
}

/// Locks users out of an entry whose ACL is unknown, because that ACL may have been strict. Only
/// the owner's bits of the mode stay: the group's may have been the mask of a lost POSIX ACL.
fn close(entry: &Reached<'_>) -> Result<()> {
    let file = open(entry)?;
    replace_attributes(&file, &BTreeMap::from([(Extra::SecurityDescriptor.xattr().into(), CLOSED.to_vec())]))?;
    Ok(sys::fchmod(&file, Mode::from_raw_mode(u32::from(entry.facts.stx_mode) & 0o700))?)
}

/// Sets the wanted attributes, and removes the others of the kinds that a list has. The file may
/// have inherited a POSIX ACL from its folder, or have attributes left from an earlier share.
fn replace_attributes(file: &File, wanted: &BTreeMap<OsString, Vec<u8>>) -> Result<()> {
    for name in xattr::Names::of(file)?.iter().filter(|name| is_carried(name) && !wanted.contains_key(name)) {
        xattr::remove(file, &*name)?;
    }
    for (name, value) in wanted.iter().filter(|(name, _)| is_carried(name)) {
        xattr::set(file, &**name, value)?;
    }
    Ok(())
}
