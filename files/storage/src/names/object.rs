//! Entries as a POSIX client sees them: found by their exact names, and with special files, which the node never opens or follows.

use std::os::fd::OwnedFd;

use lease::FileId;

use super::directory::Directory;
use super::location::unless_replaced;
use super::named::{Link, Named};
use super::open::OpenMode;
use super::rename::Relocation;
use super::special::{Special, SpecialKind, open_special};
use super::walk::{NameInFolder, Reached};
use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::UnixChange;
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::{Case, Name};
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, Stat, Times, timespec};
use crate::base::sys::{AtFlags, Gid, Mode, Statx, Timestamps, Uid, chmod, chownat, utimensat};
use crate::handle::Handle;
use crate::handle::first_look::JustOpened;
use crate::mount::folder::path_of;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::mount::{self};
use crate::volume::Volume;
use crate::volume::metadata::records::Extra;
use crate::volume::metadata::special_rights::SpecialRights;

/// An entry of a folder.
#[derive(Debug)]
pub enum Object {
    /// A file or a folder.
    File(Box<Handle>),
    /// Anything else.
    Special(Box<Special>),
}

/// An entry that was opened for a client's request.
#[derive(Debug)]
pub struct FoundObject {
    /// The entry. It asks the mount at each call.
    pub object: Object,
    /// A second handle of the file. It answers with the metadata that the node read at the open.
    pub just_opened: Option<JustOpened>,
}

impl From<Object> for FoundObject {
    fn from(mut object: Object) -> FoundObject {
        let just_opened = if let Object::File(handle) = &mut object { handle.split_off_look() } else { None };
        FoundObject { object, just_opened }
    }
}

impl Object {
    /// The id by which [`Volume::open_by_id`] finds it.
    pub fn id(&self) -> FileId {
        match self {
            Object::File(handle) => handle.id,
            Object::Special(link) => link.id,
        }
    }
}

impl Volume {
    /// The object at a path whose last name is exact. It follows no symbolic link.
    pub fn open_exact(&self, path: &SmbPath) -> Result<Object> {
        self.open_exact_with(path, OpenMode::default())
    }

    pub(crate) fn open_exact_with(&self, path: &SmbPath, opening: OpenMode) -> Result<Object> {
        match self.parent_of(path, false)? {
            Some(NameInFolder { parent, above: names, name }) => self.open_in_folder(&parent, &names, name, opening),
            None => Ok(Object::File(Box::new(self.open_file(path, false)?))),
        }
    }

    /// The symbolic link that an SMB client means by a path, whose names may differ in case.
    pub fn open_symlink(&self, path: &SmbPath) -> Result<Special> {
        let NameInFolder { parent, above: names, name } = self.parent_of(path, true)?.ok_or(Error::AccessDenied)?;
        let (name, _) = parent.find(name)?.ok_or(Error::NotFound)?;
        match self.open_in_folder(&parent, &names, &name, OpenMode::default())? {
            Object::Special(link) if link.kind == SpecialKind::Symlink => Ok(*link),
            Object::Special(_) | Object::File(_) => Err(Error::AccessDenied),
        }
    }

    pub(super) fn open_in_folder(&self, parent: &Directory, names: &[Name], name: &Name, opening: OpenMode) -> Result<Object> {
        if parent.hides(name) {
            return Err(Error::NotFound);
        }
        let place = || Location { parent: parent.id, names: [names, std::slice::from_ref(name)].concat() };
        let object_of = |handle| Object::File(Box::new(Handle { above: parent.descriptors.clone(), ..handle }));
        let of_folder = |folder| object_of(Handle::of_folder(self.clone(), folder, place()));
        let of_opened = |opened| opening.make_handle(self.clone(), opened, place()).map(object_of);
        if opening.checks_id
            && let Some(folder) = parent.kept_folder(name)
        {
            return Ok(of_folder(folder));
        }
        match parent.open_cached_file(name, opening.needs_write_access(self)).map(of_opened) {
            None | Some(Err(Error::NotFound)) => {}
            Some(opened) => return opened,
        }
        let open = |facts: Statx| {
            if let Some(special) = Special::of_entry(parent, names, name, &facts)? {
                return Ok(Object::Special(Box::new(special)));
            }
            if let Some(folder) = parent.enter_found(name, &facts) {
                return Ok(of_folder(folder));
            }
            of_opened(open_entry(parent, name, identity::file_type(&facts), opening.needs_write_access(self))?)
        };
        unless_replaced(parent, || parent.entry(name), open)
    }

    /// The special file at which a path ends or stops, and the number of names behind it.
    pub fn first_special(&self, path: &SmbPath, case: Case) -> Result<Option<(Special, usize)>> {
        let Some((_, above)) = path.names().split_last() else { return Ok(None) };
        let folders = std::cell::Cell::new(0_usize);
        let count = |_: &mut Directory| {
            folders.set(folders.get() + 1);
            Ok(())
        };
        match self.walk(above, false, count) {
            Ok(_) | Err(Error::PathNotFound) => {}
            Err(error) => return Err(error),
        }
        // The root was counted too.
        let depth = folders.get().saturating_sub(1);
        let Reached { folder: parent, names } = self.described_directory(&above[..depth], false)?;
        let found = parent.taken_by(&path.names()[depth], case)?.filter(|(name, _)| !parent.hides(name));
        let Some((name, facts)) = found else { return Ok(None) };
        Ok(Special::of_entry(&parent, &names, &name, &facts)?.map(|special| (special, above.len() - depth)))
    }

    /// A handle that only identifies a special file. The kernel refuses all reads and changes
    /// through it.
    pub fn hold_special(&self, special: &Special) -> Result<Handle> {
        let link = Named::Special(special).link();
        let NameInFolder { parent, name, .. } = self.folder_of(&link)?;
        let opened = OpenEntry::new(open_special(&parent, name)?, false)?;
        special.check(&opened.facts)?;
        let place = Location { parent: parent.id, names: special.path.names().to_vec() };
        Ok(Handle::with_id(self.clone(), opened, special.id, Kind::File, place))
    }

    /// Gives a special file these owners and this mode. A symbolic link has no mode.
    pub(super) fn set_special_rights(&self, file: &OwnedFd, special: &Special, change: &UnixChange) -> Result<()> {
        let mode = change.mode.filter(|_| special.kind != SpecialKind::Symlink);
        let mut refusal = None;
        if change.uid.is_some() || change.gid.is_some() {
            match chownat(file, "", change.uid.map(Uid::from_raw), change.gid.map(Gid::from_raw), AtFlags::EMPTY_PATH) {
                // INVAL: the node's user namespace lacks that id.
                Err(errno @ (rustix::io::Errno::PERM | rustix::io::Errno::INVAL)) => refusal = Some(errno),
                changed => changed?,
            }
        } else if mode.is_none() {
            return Ok(());
        }
        // The file is still the node's if that lacks root, or if the storage squashes root.
        if !self.is_unix() && self.node_user().owns(&identity::synced_facts(file)?) {
            let (uid, gid) = special.owners;
            let rights = SpecialRights {
                uid: change.uid.unwrap_or(uid),
                gid: change.gid.unwrap_or(gid),
                mode: mode.unwrap_or(special.mode),
            };
            return self.store_special_rights(special.id, rights);
        }
        if let Some(errno) = refusal {
            return Err(errno.into());
        }
        // The file may have had a stored mode until this change has given it away.
        let has_left_node = !self.is_unix() && change.uid.is_some() && special.kind != SpecialKind::Symlink;
        if let Some(mode) = mode.or(has_left_node.then_some(special.mode)) {
            chmod(path_of(file), Mode::from_raw_mode(mode))?;
        }
        self.confirm_rights(file, (change.uid, change.gid), mode)
    }

    /// Sets the owners, the mode and the times of a special file. A symbolic link has no mode.
    pub fn change_special(&self, link: &Special, change: &UnixChange, times: Times) -> Result<()> {
        self.with_special(link, |parent, name| {
            // The descriptor keeps a user of the host from putting another file under the name meanwhile.
            let file = open_special(parent, name)?;
            let facts = identity::facts(&file)?;
            link.check(&facts)?;
            // Another client may have changed the stored owners since the lookup.
            let present = Special::of_entry(parent, &[], name, &facts)?.ok_or(Error::NotFound)?;
            self.set_special_rights(&file, &present, change)?;
            let stamps = Timestamps { last_access: timespec(times.accessed), last_modification: timespec(times.written) };
            Ok(utimensat(parent, name.on_host(), &stamps, AtFlags::SYMLINK_NOFOLLOW)?)
        })
    }

    /// Returns once the attributes of a special file are on the disk.
    pub fn sync_special(&self, link: &Special) -> Result<()> {
        match self.parent_of(&link.path, false) {
            Ok(Some(NameInFolder { parent, .. })) => mount::sync_entries_of(&parent),
            // Another client has moved the folder since the change.
            Ok(None) | Err(Error::PathNotFound) => mount::sync_entries_of(self.root_fd()),
            Err(error) => Err(error),
        }
    }

    /// Renames a special file. The new name has to be free, or to be that of `replaces`.
    pub fn rename_special(&self, link: &Special, to: &SmbPath, replaces: Option<&Special>) -> Result<()> {
        self.check_length(to)?;
        let to = Link { folder: self.parent_of(to, false)?.ok_or(Error::Exists)?.parent.id, path: to.clone() };
        let planned = Relocation { from: Named::Special(link).link(), to, replaces: replaces.map(|other| other.id), posix: true };
        self.rename_exactly(Named::Special(link), &planned, &|| true).map(drop)
    }

    /// Changes a special file under the lock of its folder.
    pub(super) fn with_special(&self, link: &Special, change: impl FnOnce(&Directory, &Name) -> Result<()>) -> Result<()> {
        let NameInFolder { parent, name, .. } = self.parent_of(&link.path, false)?.ok_or(Error::NotFound)?;
        let lock = parent.changing()?;
        link.check_at(&parent, name)?;
        lock.confirm()?;
        change(&parent, name)?;
        lock.finish();
        Ok(())
    }
}

impl Handle {
    /// The entry of this folder with exactly this name. The handle must not have [forgotten](Handle::forget_above) the folders above it.
    pub fn entry(&self, name: &Name) -> Result<Object> {
        self.open_entry(name, OpenMode::default())
    }

    /// Like [`entry`](Handle::entry), for a caller that needs the entry's metadata next.
    pub fn entry_for_request(&self, name: &Name) -> Result<FoundObject> {
        self.want_names();
        Ok(self.open_entry(name, OpenMode::BY_NAME)?.into())
    }

    pub(crate) fn open_entry(&self, name: &Name, opening: OpenMode) -> Result<Object> {
        let mut folder = self.as_directory()?;
        folder.descriptors = self.with_above()?;
        self.volume.open_in_folder(&folder, &self.location().names, name, opening)
    }

    /// The host's spelling of the entry that a client without POSIX means by this name.
    pub fn name_in_any_case(&self, name: &Name) -> Result<Option<Name>> {
        Ok(self.as_directory()?.find(name)?.map(|(found, _)| found))
    }

    /// The uid, gid and mode of an entry that a listing of this folder has just refreshed, and its
    /// number of links.
    pub fn owners_mode_and_links_of(&self, name: &Name) -> Result<[u32; 4]> {
        let facts = identity::facts_at(&self.file, name)?;
        Ok([facts.stx_uid, facts.stx_gid, u32::from(facts.stx_mode) & 0o7777, facts.stx_nlink])
    }

    /// The security descriptors of the folders above this one, and its own.
    pub fn with_above(&self) -> Result<Vec<Vec<u8>>> {
        Ok([&self.above[..], &[self.volume.descriptor(self.as_open_file(), None)?]].concat())
    }

    /// Like [`with_above`](Handle::with_above), for a handle that has forgotten the folders above.
    pub fn with_above_now(&self) -> Result<Vec<Vec<u8>>> {
        Ok([self.above_now()?, vec![self.extra(Extra::SecurityDescriptor)?]].concat())
    }

    /// The number of links as the host has it. That of a folder counts its subfolders.
    pub fn host_links(&self) -> Result<u32> {
        Ok(identity::facts(&self.file)?.stx_nlink)
    }

    /// The attributes for an NFS client, with the host's uid, gid and mode. It takes one call to the storage.
    pub fn stat_as_on_host(&self) -> Result<(Stat, (u32, u32, u32))> {
        let (stat, facts) = match &self.first_look {
            Some(look) => self.stat_of_look(look, self.mount_cache())?,
            None => self.volume.stat_and_facts(self.as_open_file(), self.mount_cache())?,
        };
        let stat = self.volume.stat_by_name(stat, self.location.lock().last_name());
        Ok((stat.as_on_host(&facts), identity::owners_and_mode(&facts)))
    }

    /// Has the node ask in the background for the promise of this folder's names, if it caches on this mount.
    pub fn want_names(&self) {
        self.volume.want_cached(self.id, Kind::Directory);
    }

    /// The names in this folder, without those that no client may see.
    pub fn entry_names(&self) -> Result<Vec<Name>> {
        self.want_names();
        let mut names = Vec::new();
        self.as_directory()?.list(|name, _| names.push(name))?;
        Ok(names)
    }
}
