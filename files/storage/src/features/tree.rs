//! Goes through a tree in the order of its names, for searches and counts that take many calls.
//!
//! The walk keeps no descriptor, so its caller can pause at any folder. It also gives no file an
//! id, which would change the file's `ctime` and make a backup copy the file again. It changes a
//! file only to add the missing mark of an ACL to its mode.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{self, FileType, OFlags};
use crate::data::quota::has_own_quota;
use crate::mount::folder::{open_below, open_private, path_of};
use crate::mount::xattr;
use crate::volume::Volume;
use crate::volume::metadata::ids::IdAttribute;
use crate::volume::metadata::records::{Extra, Records};

/// The folders that a walk has yet to read.
#[derive(Debug)]
pub struct TreeWalk {
    /// The next folder is the last.
    pending: Vec<SmbPath>,
}

/// One folder of a walk.
#[derive(Debug)]
pub struct TreeFolder<'a> {
    volume: &'a Volume,
    fd: OwnedFd,
    is_root: bool,
}

/// An entry of a [`TreeFolder`].
#[derive(Debug, Clone)]
pub struct TreeEntry {
    /// Its name.
    pub name: Name,
    /// The kind is None for a special file.
    pub kind: Option<Kind>,
}

/// The owner of a file, as far as the file itself says that.
#[derive(Debug)]
pub struct StoredOwner {
    /// The owner on the host. None if that is the node, which owns the files of all clients.
    pub uid: Option<u32>,
    /// The stored security descriptor. It is empty with Unix permissions.
    pub descriptor: Vec<u8>,
}

impl TreeWalk {
    /// A walk that begins with this folder.
    pub fn new(top: SmbPath) -> TreeWalk {
        TreeWalk { pending: vec![top] }
    }

    /// The folder to read next. Each comes before those in it, so the folders' names ascend.
    pub fn next_folder(&mut self) -> Option<SmbPath> {
        self.pending.pop()
    }

    /// Adds those subfolders of the last folder that the walk is to enter.
    pub fn enter(&mut self, path: &SmbPath, entries: &[TreeEntry], is_wanted: impl Fn(&SmbPath) -> bool) {
        let subfolders = entries.iter().rev().filter(|entry| entry.kind == Some(Kind::Directory));
        self.pending.extend(subfolders.map(|entry| path.join(&entry.name)).filter(is_wanted));
    }
}

impl Volume {
    /// Opens the folder with exactly this path, and follows no symbolic link. None if the path
    /// leads to no folder.
    pub fn tree_folder(&self, path: &SmbPath) -> Result<Option<TreeFolder<'_>>> {
        let on_host: PathBuf = path.names().iter().map(Name::on_host).collect();
        match open_below(self.root_fd(), &on_host) {
            Err(Error::NotFound | Error::NotDirectory) => Ok(None),
            opened => Ok(Some(TreeFolder { volume: self, fd: opened?, is_root: path.is_root() })),
        }
    }
}

fn stat_of(facts: &sys::Statx) -> Stat {
    Stat::new(if identity::file_type(facts).is_dir() { Kind::Directory } else { Kind::File }, facts, None)
}

impl TreeFolder<'_> {
    /// The entries that clients see, sorted by name.
    pub fn entries(&self) -> Result<Vec<TreeEntry>> {
        let mut entries = Vec::new();
        for entry in sys::list(&self.fd)? {
            let entry = entry?;
            let Some(name) = Name::of_host(entry.file_name(), Name::file) else { continue };
            if self.volume.hides(&self.fd, self.is_root, &name) {
                continue;
            }
            let mut file_type = entry.file_type();
            if file_type == FileType::Unknown {
                let Some(facts) = if_found(identity::facts_at(&self.fd, &name))? else { continue };
                file_type = identity::file_type(&facts);
            }
            let kind = if file_type.is_dir() { Some(Kind::Directory) } else { file_type.is_file().then_some(Kind::File) };
            entries.push(TreeEntry { name, kind });
        }
        entries.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(entries)
    }

    /// The host's size and times of an entry. None if it is gone.
    pub fn stat(&self, name: &Name) -> Result<Option<Stat>> {
        Ok(if_found(identity::facts_at(&self.fd, name))?.as_ref().map(stat_of))
    }

    /// Returns the size and the owner of a regular file, and adds the mark of its ACL if that is
    /// missing. None if the file is gone.
    pub fn scan_file(&self, name: &Name) -> Result<Option<(Stat, StoredOwner)>> {
        let read = || {
            let facts = identity::facts_at(&self.fd, name)?;
            let is_unix = self.volume.is_unix();
            let uid = (is_unix || !self.volume.node_user().owns(&facts)).then_some(facts.stx_uid);
            let descriptor = if is_unix { Vec::new() } else { self.stored_descriptor(name.on_host())? };
            self.mark_file(name, &facts, &descriptor)?;
            Ok((stat_of(&facts), StoredOwner { uid, descriptor }))
        };
        if_found(read())
    }

    /// Gives this folder's mode the mark of its ACL. An older node or a chmod on the host may have
    /// left it without.
    pub fn mark_acl(&self) -> Result<()> {
        if self.volume.is_unix() {
            return Ok(());
        }
        self.volume.add_acl_mark(&self.fd, &self.stored_descriptor(".".as_ref())?)
    }

    fn mark_file(&self, name: &Name, facts: &sys::Statx, descriptor: &[u8]) -> Result<()> {
        if !self.volume.lacks_acl_mark(descriptor, facts) {
            return Ok(());
        }
        let file = open_private(&self.fd, name.on_host(), OFlags::RDONLY | OFlags::NONBLOCK)?;
        let is_replaced = identity::facts(&file)?.stx_ino != facts.stx_ino;
        if is_replaced { Ok(()) } else { self.volume.add_acl_mark(&file, descriptor) }
    }

    fn stored_descriptor(&self, name: &OsStr) -> Result<Vec<u8>> {
        let path = path_of(&self.fd).join(name);
        let read = || {
            if let Records::Sidecar(_) = self.volume.records() {
                let file = open_private(&self.fd, name, OFlags::RDONLY | OFlags::NONBLOCK)?;
                let id = identity::file_id(&file, &identity::facts(&file)?)?;
                return self.volume.records().extra(&file, id, Extra::SecurityDescriptor);
            }
            let bundle =
                if self.volume.mount().is_remote_for_any() { IdAttribute::at(&path)?.and_then(|id| id.bundle) } else { None };
            match bundle.and_then(|bundle| bundle.descriptor) {
                Some(descriptor) => Ok(descriptor),
                None => Ok(xattr::get_at(&path, Extra::SecurityDescriptor.xattr())?.unwrap_or_default()),
            }
        };
        match read() {
            // The file is private to a user of the host, whose uid it has.
            Err(Error::AccessDenied) => Ok(Vec::new()),
            stored => self.volume.resolve_descriptor(stored?),
        }
    }

    /// True if this folder has a quota that the folder above it lacks.
    pub fn has_own_quota(&self) -> Result<bool> {
        has_own_quota(self.volume, &self.fd)
    }

    /// The name that an entry of this folder in a recycle bin had before its deletion.
    pub fn name_before_bin(&self, name: &Name) -> Result<Name> {
        super::recycle::name_before_bin(&path_of(&self.fd).join(name.on_host()), name)
    }
}
