//! Directory entries as the file server has them, on a mount that caches names.
//!
//! The kernel can be made to look a name up again. A FUSE daemon may then still answer from its own cache, with a file that another node has renamed
//! since. Only a listing gets past that, and a listing for each lookup would take too long. So a node that renames a file notes the new name on it, and
//! other nodes list the folder only when they reach the file under another name.

use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant};

use lease::FileId;
use rustix::io::Errno;
use xxhash_rust::xxh3::xxh3_64;

use super::folder::path_of;
use super::{Cache, Caches, Mount, hidden_folder};
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::mutation::Mutation;
use crate::base::name::Name;
use crate::base::sys::{self, AtFlags, Statx, StatxAttributes, XattrFlags, fsetxattr, lgetxattr, linkat, renameat};

/// A hash of the folder and the name that a node has last given to the file.
const RENAMED_XATTR: &str = "user.tenure.renamed";
/// The inode number in listings of a FUSE file system that is mounted without `use_ino`.
const UNKNOWN_INODE: u64 = 0xffff_ffff;
/// How long a mount may take to forget a name that is gone, and how often the node looks.
const FORGOTTEN_WITHIN: (Duration, Duration) = (Duration::from_secs(3), Duration::from_millis(10));

impl Mount {
    /// The attributes of an entry. The entry is current; its size and times may be cached. `folder` is none for the small folders that hold streams.
    pub(crate) fn entry(&self, directory: impl AsFd, folder: Option<FileId>, name: &Name) -> Result<Statx> {
        let cache = self.caches().names;
        if cache != Cache::Coherent {
            look_up_again(&directory, name);
        }
        if cache == Cache::Daemon && folder.is_none_or(|folder| may_be_renamed(&directory, folder, name)) {
            return listed_entry(&directory, name);
        }
        self.entry_as_mount_has_it(directory, name)
    }

    /// Has the kernel ask about a name again, if this mount caches names.
    pub(crate) fn refresh_name(&self, directory: impl AsFd, name: &Name) {
        if self.caches().names != Cache::Coherent {
            look_up_again(directory, name);
        }
    }

    /// The attributes of an entry, as far as the mount's caches know it.
    pub(crate) fn entry_as_mount_has_it(&self, directory: impl AsFd, name: &Name) -> Result<Statx> {
        // On `ceph-fuse` each lookup reaches the daemon, and its reply has the attributes.
        let is_ceph_fuse = self.is_only_ceph() && !self.coherent;
        if is_ceph_fuse { identity::unsynced_facts_at(directory, name) } else { identity::facts_at(directory, name) }
    }

    /// The attributes of an entry, past the kernel's cache.
    pub(crate) fn refreshed_entry(&self, directory: impl AsFd, name: &Name) -> Result<Statx> {
        // A forced refresh would make the kernel's CephFS client ask the metadata server.
        if self.caches() == Caches::default() {
            identity::facts_at(directory, name)
        } else {
            identity::synced_facts_at(directory, name)
        }
    }

    /// True if another node's mount may keep a name after it has gone.
    pub(crate) fn needs_name_notes(&self) -> bool {
        self.is_remote() && !self.is_only_ceph()
    }

    /// Notes on a file which name it is about to get. None if it is about to lose one of several.
    pub(crate) fn note_name(&self, file: impl AsFd, place: Option<(FileId, &Name)>) -> Result<()> {
        if !self.needs_name_notes() {
            return Ok(());
        }
        store_hint(file, RENAMED_XATTR, &place.map(|(folder, name)| note_of(folder, name)).unwrap_or_default())
    }

    /// Has the mount forget a name that is gone, so that it can be given again. The caller holds the folder's lock, and has found the name free.
    pub(crate) fn forget_name(&self, directory: impl AsFd, name: &Name) -> Result<()> {
        let is_cached = || identity::facts_at(&directory, name).is_ok();
        if self.caches().names != Cache::Daemon || !is_cached() {
            return Ok(());
        }
        // The daemon passes a rename to its server, and believes the error. Unlike an unlink, it can be undone if a program of the host has just made the name.
        let aside = hidden_folder::unused_name();
        match renameat(&directory, name.on_host(), &directory, &aside).map_err(Error::from) {
            Ok(()) => {
                renameat(&directory, &aside, &directory, name.on_host())?;
                return Err(Error::Exists);
            }
            Err(error @ Error::Io(_)) => return Err(error),
            Err(_) => {}
        }
        let (begun, (patience, pause)) = (Instant::now(), FORGOTTEN_WITHIN);
        while begun.elapsed() < patience {
            look_up_again(&directory, name);
            if !is_cached() {
                return Ok(());
            }
            std::thread::sleep(pause);
        }
        Err(Error::Busy)
    }
}

/// Sets an extended attribute by which other nodes get past their caches. Clients can rename and delete without it, where the file cannot take it.
pub(crate) fn store_hint(file: impl AsFd, name: &str, value: &[u8]) -> Result<()> {
    match fsetxattr(file, name, value, XattrFlags::empty()).map_err(Error::from) {
        Err(error @ (Error::Unsupported | Error::AccessDenied | Error::DiskFull)) => {
            tracing::debug!(%error, name, "cannot set an attribute; other nodes may show a cached name or time for a moment");
            Ok(())
        }
        stored => stored,
    }
}

/// Has the kernel ask the file system about a name, whether it has cached the entry or its absence.
pub(crate) fn look_up_again(directory: impl AsFd, name: &Name) {
    // NFS forgets the entries of a folder when it sees that the folder has changed. The lookup that follows reports any error.
    identity::synced_facts(&directory).ok();
    // FUSE asks again before a name is made. A hard link to a folder is refused after that, so nothing is made.
    linkat(&directory, ".", &directory, name.on_host(), AtFlags::empty()).ok();
}

/// The entry that a listing of the folder has under this name.
///
/// The listing replaces a cached entry whose name has gone to another file. GlusterFS with several bricks does not do that for folders, so the node
/// waits until the mount has forgotten the old folder.
fn listed_entry(directory: impl AsFd, name: &Name) -> Result<Statx> {
    let (begun, (patience, pause)) = (Instant::now(), FORGOTTEN_WITHIN);
    while begun.elapsed() < patience {
        let inode = listed_inode(&directory, name)?.ok_or(Error::NotFound)?;
        look_up_again(&directory, name);
        let facts = identity::facts_at(&directory, name)?;
        // A listing has the inode that a mount point covers.
        if [facts.stx_ino, UNKNOWN_INODE].contains(&inode) || facts.stx_attributes.contains(StatxAttributes::MOUNT_ROOT) {
            return Ok(facts);
        }
        std::thread::sleep(pause);
    }
    Err(Error::Busy)
}

/// True if a listing of the folder has exactly this name.
pub(crate) fn is_listed(directory: impl AsFd, name: &Name) -> Result<bool> {
    Ok(listed_inode(directory, name)?.is_some())
}

fn listed_inode(directory: impl AsFd, name: &Name) -> Result<Option<u64>> {
    for entry in sys::list(directory)? {
        let entry = entry?;
        if entry.file_name().to_bytes() == name.on_host().as_bytes() {
            return Ok(Some(entry.ino()));
        }
    }
    Ok(None)
}

/// Reading the note also makes the mount notice a file that was deleted.
fn may_be_renamed(directory: impl AsFd, folder: FileId, name: &Name) -> bool {
    let mut note = [0; 8];
    match lgetxattr(path_of(&directory).join(name.on_host()), RENAMED_XATTR, &mut note[..]) {
        Ok(_) => note != note_of(folder, name) && !Mutation::TrustsCachedName.is_on(),
        Err(Errno::NODATA | Errno::OPNOTSUPP) => false,
        Err(_) => identity::facts_at(&directory, name).is_ok(),
    }
}

fn note_of(folder: FileId, name: &Name) -> [u8; 8] {
    xxh3_64(&[&folder.to_bytes(), name.on_host().as_bytes()].concat()).to_le_bytes()
}
