//! Moves deleted files into recycle bins, and finds those that have been there too long.
//!
//! A file goes at its last close, which may be another user's, on another node, or after a crash. So the node that gets the request marks the file
//! with the bin of the user who has asked. The node that would unlink the file reads that mark.

mod folders;

use std::path::Path;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::UnixRights;
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::{NAME_BYTES_MAX, Name};
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, time_of};
use crate::base::sys::{FileType, Statx};
use crate::base::threads::Threads;
use crate::handle::Handle;
use crate::mount::folder::path_of;
use crate::mount::xattr;
use crate::names::directory::Directory;
use crate::names::listing::LISTING_NAMES_MAX;
use crate::names::named::{ChangedFolders, Link, Named, Permit};
use crate::names::rename::Relocation;
use crate::names::window::{Window, WindowBuilder};
use crate::volume::Volume;
use crate::volume::cache::budget::Reservation;
use crate::volume::metadata::records::Extra;

/// The SID S-1-9-1-2. A folder is a bin if its security descriptor has this group, so a bin stays private under any name.
pub const BIN_GROUP: [u8; 16] = [1, 2, 0, 0, 0, 0, 0, 9, 1, 0, 0, 0, 2, 0, 0, 0];
/// The path of the bin in the volume.
const MARK_XATTR: &str = "user.tenure.bin";
/// The last byte of a mark if the file's place in a bin does not prove where the file was. No path
/// has this byte.
const DOUBTFUL: &[u8] = b"/";
/// The name that a file had before its client gave it a [temporary one](is_deletion_name), or
/// before it got a number in its bin.
const FORMER_NAME_XATTR: &str = "user.tenure.former";
/// A bin keeps this many files of one name under small numbers. Further ones get random numbers, so that a deletion takes few lookups.
const COUNTED_MAX: u32 = 20;
/// How often a move is tried while other nodes change the bin.
const TRIES_MAX: u32 = 4;

/// The name with a number before its extension, as in `report (2).docx`. The number 1 leaves it as it is.
pub fn numbered(name: &Name, number: u32) -> Result<Name> {
    if number == 1 { Ok(name.clone()) } else { with_remark(name, &number.to_string()) }
}

/// The name with a short remark before its extension, as in `report (restored).docx`.
pub fn with_remark(name: &Name, remark: &str) -> Result<Name> {
    let text = name.as_str();
    let (stem, extension) = text.split_at(text.rfind('.').filter(|dot| *dot > 0 && text.len() - dot <= 16).unwrap_or(text.len()));
    let ending = format!(" ({remark}){extension}");
    let fitting = (0..=NAME_BYTES_MAX - ending.len()).rev().find_map(|end| stem.get(..end)).unwrap_or_default();
    Name::file(&[fitting, &ending].concat())
}

/// The name that the entry of a bin at this path of the host had before it got its number.
pub(super) fn name_before_bin(path: &Path, name: &Name) -> Result<Name> {
    let number = name.as_str().rsplit(" (").find_map(|rest| rest.split_once(')')?.0.parse().ok());
    let Some(number) = number else { return Ok(name.clone()) };
    let former = xattr::get_at(path, FORMER_NAME_XATTR)?.and_then(|bytes| Name::exact(&bytes).ok());
    // The attribute may be left from an earlier deletion under another name.
    let is_meant = |former: &Name| numbered(former, number).is_ok_and(|numbered| numbered == *name);
    Ok(former.filter(is_meant).unwrap_or_else(|| name.clone()))
}

/// True for a name that a client gives a file which is deleted while one of its programs has it
/// open. The client deletes that name at the last close.
pub fn is_deletion_name(name: &Name) -> bool {
    let is_number = |rest: &str| rest.len() >= 4 && rest.chars().all(|c| c.is_ascii_hexdigit() || c == '.');
    let text = name.as_str();
    text.starts_with(".smbdelete") || [".nfs", ".__smb"].iter().any(|start| text.strip_prefix(start).is_some_and(is_number))
}

/// How a file gets into a bin.
#[derive(Debug, Clone, Copy)]
pub struct ToBin<'a> {
    /// The bin.
    pub bin: &'a Handle,
    /// The name that the file has.
    pub from: &'a Link,
    /// The permissions of the folders above the file. Their copies in the bin get the same, so that
    /// a restored folder works as before.
    pub folders: &'a [Vec<u8>],
    /// The file keeps its name too, until a rename replaces it in one step.
    pub as_link: bool,
}

/// The names that a file or folder may get in a bin, in the order of preference.
fn names_for(name: &Name) -> impl Iterator<Item = Result<Name>> {
    let random = std::iter::repeat_with(|| rand::random_range(COUNTED_MAX + 1..u32::MAX)).take(TRIES_MAX as usize);
    (1..=COUNTED_MAX).chain(random).map(|number| numbered(name, number))
}

impl Volume {
    /// The SID of a bin's user. None unless these are the permissions of a bin, as this volume gives them for a folder.
    pub fn bin_owner<'a>(&self, permissions: &'a [u8]) -> Option<&'a [u8]> {
        let descriptor = if self.is_unix() { UnixRights::descriptor_in(permissions)? } else { permissions };
        let sid = |at: usize| {
            let offset = Some(u32::from_le_bytes(*descriptor.get(at..)?.first_chunk()?)).filter(|offset| *offset != 0)?;
            let sid = descriptor.get(offset as usize..)?;
            sid.get(..8 + 4 * usize::from(*sid.get(1)?))
        };
        sid(8).filter(|group| *group == BIN_GROUP).and_then(|_| sid(4))
    }
}

impl Handle {
    /// True if the file lies in a bin, where a deletion is final.
    pub fn is_in_bin(&self) -> Result<bool> {
        Ok(self.above_now()?.iter().any(|folder| self.volume.bin_owner(folder).is_some()))
    }

    /// Notes the bin that the file goes to when it is deleted, or that it goes to none.
    ///
    /// # Errors
    /// [`Error::NotSameDevice`] if no rename could take it there.
    pub fn mark_for_bin(&self, bin: Option<&Handle>) -> Result<()> {
        let Some(bin) = bin else {
            return if xattr::get(&self.file, MARK_XATTR)?.is_some() { xattr::remove(&self.file, MARK_XATTR) } else { Ok(()) };
        };
        let device = |facts: Statx| (facts.stx_dev_major, facts.stx_dev_minor);
        if device(identity::facts(&self.file)?) != device(identity::facts(&bin.file)?)
            || self.limited_folder()? != bin.limited_folder()?
        {
            return Err(Error::NotSameDevice);
        }
        // The file's other name may be one that a user has made in a bin.
        let ending = if self.has_other_names()? { DOUBTFUL } else { b"" };
        xattr::set(&self.file, MARK_XATTR, &[bin.path().to_string().as_bytes(), ending].concat())
    }

    /// Notes in a marked file whether its place in a bin proves where it was.
    pub fn set_doubtful(&self, is_doubtful: bool) -> Result<()> {
        let Some(mark) = xattr::get(&self.file, MARK_XATTR)? else { return Ok(()) };
        match mark.strip_suffix(DOUBTFUL) {
            Some(bin) if !is_doubtful => xattr::set(&self.file, MARK_XATTR, bin),
            None if is_doubtful => match xattr::set(&self.file, MARK_XATTR, &[&mark, DOUBTFUL].concat()) {
                // Removing the mark needs no room, and a restore distrusts an unmarked file too.
                Err(Error::DiskFull) => xattr::remove(&self.file, MARK_XATTR),
                set => set,
            },
            Some(_) | None => Ok(()),
        }
    }

    /// The bin that the file goes to. None if its deletion is final, or takes only one of its names.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if the mark names no bin any more.
    pub fn marked_bin(&self) -> Result<Option<Handle>> {
        let is_plain = self.kind == Kind::File && self.stream.is_none();
        let Some(mark) = is_plain.then(|| xattr::get(&self.file, MARK_XATTR)).transpose()?.flatten() else { return Ok(None) };
        if self.has_other_names()? || self.is_in_bin()? {
            return Ok(None);
        }
        let path = mark.strip_suffix(DOUBTFUL).unwrap_or(&mark);
        match self.volume.open_file(&SmbPath::parse(&String::from_utf8_lossy(path))?, false) {
            Ok(bin) if self.volume.bin_owner(&bin.extra(Extra::SecurityDescriptor)?).is_some() => Ok(Some(bin)),
            Ok(_) | Err(Error::NotFound | Error::PathNotFound) => Err(Error::AccessDenied),
            Err(error) => Err(error),
        }
    }

    /// True if a node has put the file where it is in its bin, below all its former folders.
    pub fn has_place_from_deletion(&self) -> Result<bool> {
        Ok(xattr::get(&self.file, MARK_XATTR)?.is_some_and(|mark| !mark.ends_with(DOUBTFUL)) && self.is_in_bin()?)
    }

    /// Notes the name under which the file is to appear in a bin.
    pub fn note_former_name(&self, name: &Name) -> Result<()> {
        xattr::set(&self.file, FORMER_NAME_XATTR, name.host_bytes())
    }

    /// The name by which the user knows a file that is deleted under `name`.
    pub fn name_for_bin(&self, name: &Name) -> Result<Name> {
        let former = if is_deletion_name(name) { xattr::get(&self.file, FORMER_NAME_XATTR)? } else { None };
        Ok(former.and_then(|bytes| Name::exact(&bytes).ok()).unwrap_or_else(|| name.clone()))
    }

    /// Puts the file into a bin, below the names of its folders. Also returns its name there.
    pub fn move_to_bin(&self, how: ToBin<'_>, permit: Permit<'_>) -> Result<(ChangedFolders, Link)> {
        let ToBin { bin, from, .. } = how;
        let top = bin.path().parent().and_then(|bins| bins.parent()).unwrap_or_default();
        let below = from.path.parent().and_then(|folder| folder.seen_from(top.names())).unwrap_or_default();
        let (mut folders, name) = (below.names(), self.name_for_bin(from.path.file_name().ok_or(Error::AccessDenied)?)?);
        let relocate = if how.as_link { Volume::link_exactly } else { Volume::rename_exactly };
        for _ in 0..TRIES_MAX {
            let permissions = &how.folders[how.folders.len().saturating_sub(folders.len())..];
            let moved = bin.free_place(folders, permissions, &name).and_then(|to| {
                if to.path.file_name() != Some(&name) {
                    match self.note_former_name(&name) {
                        // The file matters more than its name.
                        Ok(()) | Err(Error::DiskFull) => {}
                        Err(error) => return Err(error),
                    }
                }
                self.set_doubtful(folders.len() < below.names().len())?;
                let planned = Relocation { from: from.clone(), to, replaces: None, posix: false };
                Ok((relocate(&self.volume, Named::File(self), &planned, permit)?, planned.to))
            });
            match moved {
                // Another node has taken the name, or has removed an empty folder on the way.
                Err(Error::Exists | Error::PathNotFound) => {}
                Err(Error::TooLong | Error::InvalidName | Error::DiskFull) if !folders.is_empty() => folders = &[],
                moved => return moved,
            }
        }
        Err(Error::Busy)
    }

    /// Notes that a replaced file has only its link in a bin left, so that no NFS handle starts a
    /// search.
    pub fn note_kept_as(&self, link: &Link) {
        let place = Location { parent: link.folder, names: link.path.names().to_vec() };
        self.inode.inspect(|inode| self.volume.note_move(self.id, self.kind, *inode, &place));
    }

    /// A name that is free below these folders of this bin. It makes the folders that are missing.
    fn free_place(&self, folders: &[Name], permissions: &[Vec<u8>], name: &Name) -> Result<Link> {
        let (mut path, mut here) = (self.path(), self.as_directory()?);
        for (folder, original) in folders.iter().zip(permissions) {
            let (name, exists) = first_usable(&here, folder, true)?;
            path = path.join(&name);
            if !exists {
                self.copy_folder(&here, &path, original)?;
            }
            here = here.enter(&name)?.0;
            if !exists && name.as_str() != folder.as_str() {
                xattr::set(&here, FORMER_NAME_XATTR, folder.host_bytes())?;
            }
            self.update_copy(&here, &path, original, !exists)?;
        }
        let path = path.join(&first_usable(&here, name, false)?.0);
        self.volume.check_length(&path).map(|()| Link { folder: here.id, path })
    }

    /// Classifies the entries of this recycle bin folder by `age`, without entering subfolders.
    /// A huge folder takes several calls, each with the `rest_after` of the one before.
    pub fn bin_contents(&self, age: Duration, after: Option<&Name>) -> Result<BinContents> {
        let (folder, mut window) = (self.as_directory()?, WindowBuilder::new(LISTING_NAMES_MAX));
        let is_old = is_older(&self.refresh(&self.file)?, age);
        for name in folder.names()? {
            let name = name?;
            if after.is_none_or(|after| name > *after) {
                window.add(&name, name.clone());
            }
        }
        let Window { entries, is_last, mut reserved, .. } = window.finish();
        let rest_after = entries.last().filter(|_| !is_last).cloned();
        let mut contents = BinContents { is_old, rest_after, ..BinContents::default() };
        let count = entries.len().max(1);
        for name in entries {
            Threads::refuse_superseded_job()?;
            match contents.add(&folder, name, age) {
                // The bin's user has restored or deleted the entry meanwhile.
                Ok(()) | Err(Error::NotFound | Error::PathNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        // The walk keeps these contents while it is in subfolders, so the rest goes to listings.
        reserved.truncate(reserved.len() * (contents.expired.len() + contents.folders.len()) / count);
        Ok(BinContents { _reserved: reserved, ..contents })
    }

    /// True if this file was moved into a bin more than this time ago, or if this is a folder.
    pub fn has_expired(&self, age: Duration) -> Result<bool> {
        Ok(self.kind == Kind::Directory
            || is_older(&self.refresh(&self.file)?, age) && xattr::get(&self.file, MARK_XATTR)?.is_some())
    }
}

/// The first of the [names for](names_for) an entry that is free, or that a folder has if `takes_folder`. Also returns true in the second case.
fn first_usable(folder: &Directory, wanted: &Name, takes_folder: bool) -> Result<(Name, bool)> {
    for name in names_for(wanted) {
        let name = name?;
        match folder.find(&name)? {
            None if !folder.hides(&name) => return Ok((name, false)),
            // A folder whose name differs in case can have other permissions. One with a number may
            // stand for a folder with or without that number.
            Some((found, facts))
                if takes_folder
                    && found.as_str() == name.as_str()
                    && identity::file_type(&facts) == FileType::Directory
                    && name_before_bin(&path_of(folder).join(found.on_host()), &found)?.as_str() == wanted.as_str() =>
            {
                return Ok((found, true));
            }
            Some(_) | None => {}
        }
    }
    Err(Error::Exists)
}

/// The move into the bin has set the change time, and no client can set that time back on the host.
fn is_older(facts: &Statx, age: Duration) -> bool {
    time_of(facts.stx_ctime).elapsed().is_ok_and(|elapsed| elapsed > age)
}

/// The entries of one folder of a bin.
#[derive(Debug, Default)]
pub struct BinContents {
    /// The files that have been in the bin for too long.
    pub expired: Vec<Name>,
    /// The subfolders.
    pub folders: Vec<Name>,
    /// The folder has other entries, which stay.
    pub has_others: bool,
    /// The folder itself has not changed within the retention period.
    pub is_old: bool,
    /// The last name that was classified, if the folder has further names.
    pub rest_after: Option<Name>,
    _reserved: Vec<Reservation>,
}

impl BinContents {
    fn add(&mut self, folder: &Directory, name: Name, age: Duration) -> Result<()> {
        let facts = folder.entry_now(&name)?;
        let is_marked = || Ok::<_, Error>(xattr::Names::at(&path_of(folder).join(name.on_host()))?.has(MARK_XATTR));
        if identity::file_type(&facts) == FileType::Directory {
            self.folders.push(name);
        } else if identity::file_type(&facts) == FileType::RegularFile && is_older(&facts, age) && is_marked()? {
            self.expired.push(name);
        } else {
            self.has_others = true;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Name, numbered};

    #[test]
    fn a_number_goes_before_the_extension_and_fits() {
        let second = |name: &str| numbered(&Name::file(name).unwrap(), 2).unwrap().to_string();
        assert_eq!(["report.docx", ".profile", "Makefile"].map(second), ["report (2).docx", ".profile (2)", "Makefile (2)"]);
        assert_eq!(second(&format!("{}.txt", "é".repeat(125))), format!("{} (2).txt", "é".repeat(123)));
    }
}
