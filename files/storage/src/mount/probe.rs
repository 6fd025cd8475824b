//! Finds out what a node's mount caches, and whether another node has the same folder.
//!
//! A node prepares files in `.tenure` and reads them, so that its mount caches them. The other node changes them through its own mount. The first node
//! then looks what it takes to see the changes.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::io::Errno;

use super::entries::{is_listed, look_up_again};
use super::folder::{open_directory, open_private, open_root};
use super::probe_turns::{self, ProbeTurns, TURNS};
use super::{Cache, Caches, Mount, hidden_folder};
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, AtFlags, FlockOperation, OFlags, XattrFlags, fgetxattr, flock, fsetxattr, renameat, unlinkat};
use crate::mount;

/// The other node overwrites this file without changing its size.
pub(crate) const OVERWRITTEN: &str = "overwritten";
/// It appends to this one.
const APPENDED: &str = "appended";
/// It gives the first of these the second name.
pub(crate) const RENAMED: [&str; 2] = ["before", "after"];
pub(crate) const PROBE_XATTR: &str = "user.tenure.probe";

/// Something that a file system lacks, and that the nodes cannot make up for.
/// [`Abilities::explain`](crate::Abilities::explain) adds the remedy for the mount at hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Defect {
    /// No `user.` attributes.
    #[error("the file system has no extended attributes for users, so ids, streams and access lists do not survive a restore")]
    NoAttributes,
    /// `fsync` fails.
    #[error("the file system refuses fsync, so FLUSH cannot work")]
    NoSync,
    /// Contents or sizes stay stale.
    #[error("this node's mount does not show what another node has written")]
    StaleData,
    /// Directory entries stay stale.
    #[error("this node's mount does not show a rename by another node")]
    StaleNames,
    /// Extended attributes stay stale.
    #[error("this node's mount does not show an extended attribute that another node has set")]
    StaleAttributes,
    /// The mounts number files differently.
    #[error("the nodes see different inode numbers for one file, so leases and share modes do not hold between them")]
    InodesDiffer,
}

pub(crate) fn present<const N: usize>(defects: [(bool, Defect); N]) -> Vec<Defect> {
    defects.into_iter().filter_map(|(found, defect)| found.then_some(defect)).collect()
}

/// Files that wait for another node to change them. They are removed when this is dropped.
#[derive(Debug)]
pub struct Probe {
    pub(crate) overwritten: File,
    appended: File,
    // Dropped after the files: NFS cannot remove a folder in which a file is open.
    scratch: Scratch,
}

#[derive(Debug)]
struct Scratch {
    number: u64,
    hidden: OwnedFd,
    folder: OwnedFd,
}

/// The other node's report of its changes to the probe's files.
#[derive(Debug, Clone, Copy)]
pub struct Changed {
    /// The number that it has written.
    pub written: u64,
    /// The inode number that it sees for the overwritten file.
    pub inode: u64,
    /// Its `flock` was refused because of this node's.
    pub lock_refused: bool,
    /// Its mount is of a network or FUSE file system.
    pub remote: bool,
}

impl Probe {
    /// Makes the files in the share at this path.
    pub fn prepare(path: &Path) -> Result<Probe> {
        let hidden = hidden_folder::directory(open_root(path)?, hidden_folder::HIDDEN)?;
        let number = rand::random();
        let scratch = Scratch { number, folder: hidden_folder::directory(&hidden, &folder_name(number))?, hidden };
        let make = |name| -> Result<File> {
            let file = open(&scratch.folder, name, OFlags::CREATE)?;
            sys::write_all_at(&file, &[0; 8], 0)?;
            Mount::new(true, false).publish(&file)?;
            Ok(file)
        };
        make(RENAMED[0])?;
        let probe = Probe { overwritten: make(OVERWRITTEN)?, appended: make(APPENDED)?, scratch };
        // A file system without locks shows in the other node's answer.
        flock(&probe.overwritten, FlockOperation::NonBlockingLockExclusive).ok();
        probe.fill_caches()?;
        Ok(probe)
    }

    /// Looks at everything that the other node is going to change.
    fn fill_caches(&self) -> Result<()> {
        for name in [OVERWRITTEN, APPENDED] {
            // GlusterFS fetches the contents of a small file with its lookup.
            look_up_again(&self.scratch.folder, &Name::file(name)?);
        }
        self.shows_names(Cache::Coherent)?;
        self.attribute()?;
        for file in [&self.overwritten, &self.appended] {
            identity::facts(file)?;
            number_at(file, 0)?;
        }
        Ok(())
    }

    pub(crate) fn folder(&self) -> &OwnedFd {
        &self.scratch.folder
    }

    /// Makes the files for the second part of the probe. The result has to be dropped before the probe.
    pub fn begin_turns(&self) -> Result<ProbeTurns> {
        ProbeTurns::create(self.scratch.folder.try_clone()?)
    }

    /// Opens those files on the other node.
    pub fn join_turns(path: &Path, number: u64) -> Result<ProbeTurns> {
        ProbeTurns::join(find_folder(path, number)?.ok_or(Error::NotFound)?)
    }

    /// The number by which the other node finds the files.
    pub fn number(&self) -> u64 {
        self.scratch.number
    }

    /// Changes the files that another node has prepared. None if this node's folder does not have them.
    pub fn answer(path: &Path, number: u64) -> Result<Option<Changed>> {
        let Some(folder) = find_folder(path, number)? else { return Ok(None) };
        let (written, remote) = (rand::random::<u64>(), mount::is_remote(&folder)?);
        let (overwritten, appended) = (open(&folder, OVERWRITTEN, OFlags::empty())?, open(&folder, APPENDED, OFlags::empty())?);
        let lock_refused = flock(&overwritten, FlockOperation::NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK);
        let inode = identity::facts(&overwritten)?.stx_ino;
        match fsetxattr(&appended, PROBE_XATTR, &written.to_le_bytes(), XattrFlags::empty()) {
            // Each node finds out by itself whether there are extended attributes.
            Ok(()) | Err(Errno::OPNOTSUPP) => {}
            Err(errno) => return Err(errno.into()),
        }
        renameat(&folder, RENAMED[0], &folder, RENAMED[1])?;
        for (file, offset) in [(&appended, 8), (&overwritten, 0)] {
            sys::write_all_at(file, &written.to_le_bytes(), offset)?;
            Mount::new(remote, false).publish(file)?;
        }
        Ok(Some(Changed { written, inode, lock_refused, remote }))
    }

    /// Which caches the node had to get past to see the other node's changes, and which changes it did not see at all.
    pub fn judge(&self, mount: &Mount, changed: Changed) -> Result<(Caches, Vec<Defect>)> {
        // No probe proves the kernel's pages coherent: ceph-fuse drops them when another mount opens the file, and not for later writes.
        let data = shallowest(Cache::Kernel, |cache| self.shows_data(mount, cache, changed.written))?;
        let names = shallowest(Cache::Coherent, |cache| self.shows_names(cache))?;
        let inodes_differ = identity::facts(&self.overwritten)?.stx_ino != changed.inode;
        if inodes_differ {
            mount.note_other_inodes();
        }
        if changed.remote {
            mount.note_remote_peer();
        }
        let defects = [
            (data.is_none(), Defect::StaleData),
            (names.is_none(), Defect::StaleNames),
            (self.attribute()?.is_some_and(|value| value != changed.written), Defect::StaleAttributes),
            (inodes_differ, Defect::InodesDiffer),
        ];
        Ok((Caches { data: data.unwrap_or(Cache::Daemon), names: names.unwrap_or(Cache::Daemon) }, present(defects)))
    }

    fn shows_data(&self, mount: &Mount, cache: Cache, written: u64) -> Result<bool> {
        for file in [&self.overwritten, &self.appended] {
            mount.refresh_past(cache, file)?;
            mount::drop_pages(file)?;
        }
        Ok(number_at(&self.overwritten, 0)? == Some(written)
            && identity::facts(&self.appended)?.stx_size == 16
            && number_at(&self.appended, 8)? == Some(written))
    }

    fn shows_names(&self, cache: Cache) -> Result<bool> {
        let (folder, old, new) = (&self.scratch.folder, Name::file(RENAMED[0])?, Name::file(RENAMED[1])?);
        let is_found = |name| {
            if cache != Cache::Coherent {
                look_up_again(folder, name);
            }
            if_found(identity::facts_at(folder, name)).map(|facts| facts.is_some())
        };
        let old_stays = if cache == Cache::Daemon { is_listed(folder, &old)? } else { is_found(&old)? };
        // A cache would show the old name. GlusterFS shows neither while it has no connection to the file's brick.
        if cache == Cache::Daemon && !old_stays && !is_listed(folder, &new)? {
            return Err(Error::Unavailable);
        }
        Ok(is_found(&new)? && !old_stays && is_listed(folder, &new)?)
    }

    /// Zero if it is not set, and none on a file system without extended attributes.
    pub(crate) fn attribute(&self) -> Result<Option<u64>> {
        let mut value = [0; 8];
        match fgetxattr(&self.appended, PROBE_XATTR, &mut value[..]) {
            Ok(_) | Err(Errno::NODATA) => Ok(Some(u64::from_le_bytes(value))),
            Err(Errno::OPNOTSUPP) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }
}

/// The folder of another node's probe. None if this node's share does not have it.
fn find_folder(path: &Path, number: u64) -> Result<Option<OwnedFd>> {
    let enter = |parent: OwnedFd, name: &str| -> Result<OwnedFd> {
        look_up_again(&parent, &Name::file(name)?);
        Ok(open_directory(parent, name)?)
    };
    match open_root(path).and_then(|root| enter(enter(root, hidden_folder::HIDDEN)?, &folder_name(number))) {
        Err(Error::NotFound | Error::NotDirectory) => Ok(None),
        found => found.map(Some),
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Files that stay take a few bytes, and no node reads them again. A node that takes a late turn relies on the first being removed first.
        let names = [OVERWRITTEN, APPENDED, probe_turns::LEDGER].into_iter().chain(RENAMED).map(str::to_owned);
        for name in names.chain((0..TURNS).map(probe_turns::name_in)) {
            unlinkat(&self.folder, name, AtFlags::empty()).ok();
        }
        unlinkat(&self.hidden, folder_name(self.number), AtFlags::REMOVEDIR).ok();
    }
}

/// The first cache, from `least` on, past which a change shows.
fn shallowest(least: Cache, shows: impl Fn(Cache) -> Result<bool>) -> Result<Option<Cache>> {
    for cache in [Cache::Coherent, Cache::Kernel, Cache::Daemon] {
        if cache >= least && shows(cache)? {
            return Ok(Some(cache));
        }
    }
    Ok(None)
}

fn folder_name(number: u64) -> String {
    format!("probe-{number:016x}")
}

pub(crate) fn open(folder: &OwnedFd, name: &str, more: OFlags) -> Result<File> {
    open_private(folder, name, OFlags::RDWR | more)
}

/// None if the file ends before the number does.
pub(crate) fn number_at(file: &File, offset: u64) -> Result<Option<u64>> {
    let mut bytes = [0; 8];
    match sys::read_exact_at(file, &mut bytes, offset) {
        Ok(()) => Ok(Some(u64::from_le_bytes(bytes))),
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error.into()),
    }
}
