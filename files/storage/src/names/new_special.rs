//! Makes symbolic links, pipes, sockets and devices.

use super::create::no_parent;
use super::directory::{Changing, Directory};
use super::named::{ChangedFolders, Link, Named, Permit, permitted};
use super::object::Object;
use super::open::OpenMode;
use super::special::{Special, SpecialKind, open_special};
use super::walk::NameInFolder;
use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::UnixChange;
use crate::base::identity::{self, Inode};
use crate::base::name::{Case, Name};
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::base::sys::{AtFlags, FileType, Mode, makedev, mknodat, renameat, symlinkat, unlinkat};
use crate::handle::Handle;
use crate::volume::Volume;

/// The name of a special file before it replaces another entry. The node holds the folder's lock,
/// so one name is enough.
const UNFINISHED: &str = ".tenure-new-link";
/// The mode of a pipe, a socket or a device until it has its owners.
const FIRST_MODE: Mode = Mode::RUSR.union(Mode::WUSR);

/// A special file that is about to be made.
#[derive(Debug, Clone)]
pub struct NewSpecial {
    /// Its kind.
    pub kind: SpecialKind,
    /// The text of a symbolic link.
    pub target: Vec<u8>,
    /// Its uid and gid. Without them it belongs to the node's user.
    pub owners: Option<(u32, u32)>,
    /// Its mode, in place of 0600. It counts only beside `owners`, and not for a symbolic link.
    pub mode: Option<u32>,
}

impl Volume {
    /// Makes a special file, with these owners if they are given. Only a symbolic link has a
    /// `target`. The others get the mode 0600.
    pub fn create_special(&self, path: &SmbPath, kind: SpecialKind, target: &[u8], owners: Option<(u32, u32)>) -> Result<Object> {
        let new = NewSpecial { kind, target: target.to_vec(), owners, mode: None };
        let NameInFolder { parent, .. } = self.parent_of(path, false)?.ok_or(Error::Exists)?;
        let link = Link { folder: parent.id, path: path.clone() };
        self.create_special_exactly(&link, &new, Case::Exact, &|| true).map(|(made, _)| made)
    }

    /// Makes a special file if the path of `link` still leads into its folder.
    pub fn create_special_exactly(
        &self,
        link: &Link,
        new: &NewSpecial,
        case: Case,
        permit: Permit<'_>,
    ) -> Result<(Object, ChangedFolders)> {
        self.check_length(&link.path)?;
        let NameInFolder { parent, above: names, name } = self.parent_of(&link.path, false)?.ok_or(Error::Exists)?;
        if parent.id != link.folder {
            return Err(Error::PathNotFound);
        }
        if parent.hides(name) {
            return Err(Error::AccessDenied);
        }
        let lock = parent.changing()?;
        if parent.taken_by(name, case)?.is_some() {
            return Err(Error::Exists);
        }
        permitted(permit)?;
        parent.added(name, self.make_special(&parent, &lock, name, new)?);
        // Another client may take the name as soon as the lock is free.
        let made = self.open_in_folder(&parent, &names, name, OpenMode::default())?;
        lock.finish();
        Ok((made, ChangedFolders::of(&[&parent])))
    }

    /// Sets the owners and the mode of a special file, as far as a lost node did not get to that.
    pub fn finish_special(&self, special: &Special, owners: Option<(u32, u32)>, mode: Option<u32>) -> Result<()> {
        let Some((uid, gid)) = owners else { return Ok(()) };
        self.with_special(special, |parent, name| {
            let file = open_special(parent, name)?;
            let facts = identity::synced_facts(&file)?;
            special.check(&facts)?;
            let present = Special::of_entry(parent, &[], name, &facts)?.ok_or(Error::NotFound)?;
            // A client may have changed the file since its node has answered.
            let is_of_node = if self.is_unix() { facts.stx_uid == rustix::process::geteuid().as_raw() } else { !present.has_owner };
            let mut change = UnixChange::default();
            if is_of_node {
                change.uid = Some(uid);
                change.gid = Some(gid);
            }
            if Mode::from_raw_mode(present.mode) == FIRST_MODE {
                change.mode = mode;
            }
            self.set_special_rights(&file, &present, &change)
        })
    }

    /// Puts a new special file in the place of an empty file, an empty folder or a special file.
    ///
    /// # Errors
    /// [`Error::NotEmpty`]; [`Error::NotFound`] if the entry has lost that name.
    pub fn replace_by_special(&self, old: Named<'_>, link: &Link, new: &NewSpecial, permit: Permit<'_>) -> Result<ChangedFolders> {
        let NameInFolder { parent, name, .. } = self.folder_of(link)?;
        let (lock, unfinished) = (parent.changing()?, Name::file(UNFINISHED)?);
        old.check_at(&parent, name)?;
        if let Named::File(handle) = old {
            if !handle.holds_nothing()? {
                return Err(Error::NotEmpty);
            }
            self.before_unlink(&handle.file, || handle.refresh(&handle.file))?;
        }
        lock.confirm().and_then(|()| permitted(permit))?;
        match parent.entry_now(&unfinished).map(|facts| identity::file_type(&facts)) {
            Err(Error::NotFound) => {}
            Ok(FileType::RegularFile | FileType::Directory) => return Err(Error::AccessDenied),
            // A node has died between the next two steps.
            left => left.and_then(|_| Ok(unlinkat(&parent, UNFINISHED, AtFlags::empty())?))?,
        }
        let inode = self.make_special(&parent, &lock, &unfinished, new)?;
        lock.confirm()?;
        let freed = if old.kind() == Kind::Directory { unlinkat(&parent, name.on_host(), AtFlags::REMOVEDIR) } else { Ok(()) };
        if let Err(errno) = freed.and_then(|()| renameat(&parent, UNFINISHED, &parent, name.on_host())) {
            unlinkat(&parent, UNFINISHED, AtFlags::empty())?;
            return Err(errno.into());
        }
        parent.added(name, inode);
        match old {
            Named::File(handle) => self.after_unlink(&handle.file, handle.id, handle.kind),
            Named::Special(special) => self.after_unlink_special(special),
        }
        Ok(ChangedFolders::of(&[&parent]))
    }

    /// Makes a special file under a free name, and removes it again if it cannot get its owners.
    fn make_special(&self, parent: &Directory, lock: &Changing<'_>, name: &Name, new: &NewSpecial) -> Result<Inode> {
        parent.clear(name)?;
        lock.confirm()?;
        let make = |kind, device| mknodat(parent, name.on_host(), kind, FIRST_MODE, device);
        match new.kind {
            SpecialKind::Symlink => symlinkat(&new.target[..], parent, name.on_host()),
            SpecialKind::Pipe => make(FileType::Fifo, 0),
            SpecialKind::Socket => make(FileType::Socket, 0),
            SpecialKind::Character(major, minor) => make(FileType::CharacterDevice, makedev(major, minor)),
            SpecialKind::Block(major, minor) => make(FileType::BlockDevice, makedev(major, minor)),
        }
        .map_err(no_parent)?;
        if let Err(error) = self.give_first_rights(parent, name, new) {
            if error != Error::Exists {
                lock.confirm()?;
                unlinkat(parent, name.on_host(), AtFlags::empty())?;
            }
            return Err(error);
        }
        Ok(Inode::of(&identity::facts_at(parent, name)?))
    }

    fn give_first_rights(&self, parent: &Directory, name: &Name, new: &NewSpecial) -> Result<()> {
        let file = open_special(parent, name)?;
        let facts = identity::facts(&file)?;
        // A user of the host may have put another user's file under the name meanwhile.
        let made = Special::of_entry(parent, &[], name, &facts)?.ok_or(Error::Exists)?;
        let Some((uid, gid)) = new.owners else { return self.forget_special_rights(made.id) };
        let (_, _, first_mode) = identity::owners_and_mode(&facts);
        let change = UnixChange { uid: Some(uid), gid: Some(gid), mode: new.mode, ..UnixChange::default() };
        // A former file with this id may have left its stored mode behind.
        self.set_special_rights(&file, &Special { mode: first_mode, ..made }, &change)
    }
}

impl Handle {
    /// True for an empty file or folder without named streams.
    fn holds_nothing(&self) -> Result<bool> {
        let is_empty = if self.kind == Kind::Directory { self.is_empty()? } else { self.stat()?.size == 0 };
        Ok(is_empty && self.named_streams()?.is_empty())
    }
}
