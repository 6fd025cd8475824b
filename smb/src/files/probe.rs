//! Finds out by trying what a share's file system does, and whether another node has the same folder.
//!
//! A node prepares files in `.tenure` and reads them, so that its mount caches them. The other node changes them through its own mount. The first node
//! then looks what it takes to see the changes.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use rustix::fs::{
    AtFlags, FlockOperation, Mode, OFlags, RenameFlags, XattrFlags, fgetxattr, flock, fsetxattr, fsync, openat, renameat,
    renameat_with, unlinkat,
};
use rustix::io::Errno;

use super::directory::open_directory;
use super::entries::{is_listed, look_up_again};
use super::error::{Error, Result};
use super::mount::{self, Cache, Caches, Mount};
use super::name::Name;
use super::volume::open_root;
use super::{hidden, identity};

/// The other node overwrites this file without changing its size.
const OVERWRITTEN: &str = "overwritten";
/// It appends to this one.
const APPENDED: &str = "appended";
/// It gives the first of these the second name.
const RENAMED: [&str; 2] = ["before", "after"];
const PROBE_XATTR: &str = "user.tenure.probe";
/// Sizes of extended attributes that are tried, in bytes.
const XATTR_SIZES: [usize; 4] = [60_000, 3072, 1024, 256];
/// One attribute of this size takes as much room as the id and the owner of a new file.
const USUAL_XATTR_BYTES: usize = 108;
/// Longer than a tick of the clock that files are stamped with.
const TICK: Duration = Duration::from_millis(20);

/// Something that a file system lacks, and that the nodes cannot make up for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Defect {
    /// No `user.` attributes.
    #[error(
        "the file system has no extended attributes for users, so ids, streams and access lists do not survive a restore; mount it with user_xattr, or NFS with vers=4.2"
    )]
    NoAttributes,
    /// `fsync` fails.
    #[error("the file system refuses fsync, so FLUSH cannot work; mount it with sync, and without an option that turns fsync off")]
    NoSync,
    /// Contents or sizes stay stale.
    #[error(
        "this node's mount does not show what another node has written; mount NFS with noac, ceph-fuse with --fuse_disable_pagecache=true, GlusterFS with direct-io-mode=enable and the volume's performance.quick-read and performance.stat-prefetch off"
    )]
    StaleData,
    /// Directory entries stay stale.
    #[error(
        "this node's mount does not show a rename by another node; mount NFS with lookupcache=none, GlusterFS with entry-timeout=0 and the volume's performance.nl-cache and performance.readdir-ahead off"
    )]
    StaleNames,
    /// Extended attributes stay stale.
    #[error(
        "this node's mount does not show an extended attribute that another node has set; mount NFS with noac, and take user.* out of GlusterFS' performance.xattr-cache-list"
    )]
    StaleAttributes,
    /// The mounts number files differently.
    #[error(
        "the nodes see different inode numbers for one file, so leases and share modes do not hold between them; mount FUSE with use_ino, and no node with ino32 or enable-ino32"
    )]
    InodesDiffer,
}

/// The properties of a file system that one node can try by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Abilities {
    /// It is a network or FUSE file system.
    pub remote: bool,
    /// The largest of the tried sizes that an extended attribute can have, in bytes.
    pub attribute_bytes: usize,
    /// It has `RENAME_NOREPLACE`.
    pub renames_without_replacing: bool,
    /// The defects that the node has found in it.
    pub defects: Vec<Defect>,
    punches: bool,
    attribute_blocks: u64,
}

impl Abilities {
    /// Tries the file system of a folder, with files in `.tenure` that are removed again.
    ///
    /// Nothing can be tried on a full disk, and no ability is assumed then. That is no defect, because clients have to be able to delete files.
    pub fn of(path: &Path) -> Result<Abilities> {
        match Abilities::tried(path) {
            Err(Error::DiskFull) => Ok(Abilities { remote: mount::is_remote(open_root(path)?)?, ..Abilities::default() }),
            tried => tried,
        }
    }

    fn tried(path: &Path) -> Result<Abilities> {
        let probe = Probe::prepare(path)?;
        let (folder, file) = (&probe.scratch.folder, &probe.overwritten);
        let remote = mount::is_remote(folder)?;
        let fits = |bytes: &usize| fsetxattr(file, PROBE_XATTR, &vec![0; *bytes], XattrFlags::empty()).is_ok();
        let attribute_bytes = XATTR_SIZES.into_iter().find(fits).unwrap_or_default();
        let defects = [
            (probe.attribute().is_none(), Defect::NoAttributes),
            (!matches!(fsync(file), Ok(()) | Err(Errno::NOSPC | Errno::DQUOT)), Defect::NoSync),
        ];
        let empty = open(folder, RENAMED[0], OFlags::TRUNC)?;
        fsetxattr(&empty, PROBE_XATTR, &[0; USUAL_XATTR_BYTES], XattrFlags::empty()).ok();
        Ok(Abilities {
            attribute_blocks: identity::synced_facts(empty)?.stx_blocks,
            remote,
            attribute_bytes,
            renames_without_replacing: renameat_with(folder, RENAMED[0], folder, RENAMED[1], RenameFlags::NOREPLACE).is_ok(),
            defects: present(defects),
            punches: remote && punching_is_harmless(file).unwrap_or_default(),
        })
    }

    pub(crate) fn mount(&self) -> Mount {
        let mut mount = Mount::new(self.remote, self.punches);
        mount.attribute_blocks = self.attribute_blocks;
        mount
    }
}

fn present<const N: usize>(defects: [(bool, Defect); N]) -> Vec<Defect> {
    defects.into_iter().filter_map(|(found, defect)| found.then_some(defect)).collect()
}

fn punching_is_harmless(file: &File) -> Result<bool> {
    let look = || -> Result<_> {
        fsync(file)?;
        let facts = identity::synced_facts(file)?;
        Ok((facts.stx_size, identity::nanoseconds(facts.stx_mtime), identity::nanoseconds(facts.stx_ctime)))
    };
    file.set_modified(UNIX_EPOCH + Duration::from_secs(1 << 30))?;
    let before = look()?;
    std::thread::sleep(TICK);
    mount::punch_behind_end(file)?;
    Ok(look()? == before)
}

/// Files that wait for another node to change them. They are removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Probe {
    overwritten: File,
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
pub(crate) struct Changed {
    pub(crate) written: u64,
    pub(crate) inode: u64,
    pub(crate) lock_refused: bool,
    pub(crate) remote: bool,
}

impl Probe {
    pub(crate) fn prepare(path: &Path) -> Result<Probe> {
        let hidden = hidden::directory(open_root(path)?, hidden::HIDDEN)?;
        let number = rand::random();
        let scratch = Scratch { number, folder: hidden::directory(&hidden, &folder_name(number))?, hidden };
        let make = |name| -> Result<File> {
            let file = open(&scratch.folder, name, OFlags::CREATE)?;
            file.write_all_at(&[0; 8], 0)?;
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
        self.attribute();
        for file in [&self.overwritten, &self.appended] {
            identity::facts(file)?;
            number_at(file, 0);
        }
        Ok(())
    }

    /// The number by which the other node finds the files.
    pub(crate) fn number(&self) -> u64 {
        self.scratch.number
    }

    /// Changes the files that another node has prepared. None if this node's folder does not have them.
    pub(crate) fn answer(path: &Path, number: u64) -> Result<Option<Changed>> {
        let enter = |parent: OwnedFd, name: &str| -> Result<OwnedFd> {
            look_up_again(&parent, &Name::file(name)?);
            Ok(open_directory(parent, name)?)
        };
        let found = open_root(path).and_then(|root| enter(enter(root, hidden::HIDDEN)?, &folder_name(number)));
        let folder = match found {
            Err(Error::NotFound | Error::NotDirectory) => return Ok(None),
            found => found?,
        };
        let (written, remote) = (rand::random::<u64>(), mount::is_remote(&folder)?);
        let (overwritten, appended) = (open(&folder, OVERWRITTEN, OFlags::empty())?, open(&folder, APPENDED, OFlags::empty())?);
        let lock_refused = flock(&overwritten, FlockOperation::NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK);
        let inode = identity::facts(&overwritten)?.stx_ino;
        // Each node finds out by itself whether there are extended attributes.
        fsetxattr(&appended, PROBE_XATTR, &written.to_le_bytes(), XattrFlags::empty()).ok();
        renameat(&folder, RENAMED[0], &folder, RENAMED[1])?;
        for (file, offset) in [(&appended, 8), (&overwritten, 0)] {
            file.write_all_at(&written.to_le_bytes(), offset)?;
            Mount::new(remote, false).publish(file)?;
        }
        Ok(Some(Changed { written, inode, lock_refused, remote }))
    }

    /// Which caches the node had to get past to see the other node's changes, and which changes it did not see at all.
    pub(crate) fn judge(&self, mount: &Mount, changed: Changed) -> Result<(Caches, Vec<Defect>)> {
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
            (self.attribute().is_some_and(|value| value != changed.written), Defect::StaleAttributes),
            (inodes_differ, Defect::InodesDiffer),
        ];
        Ok((Caches { data: data.unwrap_or(Cache::Daemon), names: names.unwrap_or(Cache::Daemon) }, present(defects)))
    }

    fn shows_data(&self, mount: &Mount, cache: Cache, written: u64) -> Result<bool> {
        for file in [&self.overwritten, &self.appended] {
            mount.refresh_past(cache, file)?;
            mount::drop_pages(file)?;
        }
        Ok(number_at(&self.overwritten, 0) == Some(written)
            && identity::facts(&self.appended)?.stx_size == 16
            && number_at(&self.appended, 8) == Some(written))
    }

    fn shows_names(&self, cache: Cache) -> Result<bool> {
        let (folder, old, new) = (&self.scratch.folder, Name::file(RENAMED[0])?, Name::file(RENAMED[1])?);
        let is_found = |name| {
            if cache != Cache::Coherent {
                look_up_again(folder, name);
            }
            identity::facts_at(folder, name).is_ok()
        };
        let old_stays = if cache == Cache::Daemon { is_listed(folder, &old)? } else { is_found(&old) };
        Ok(is_found(&new) && !old_stays && is_listed(folder, &new)?)
    }

    /// Zero if it is not set, and none on a file system without extended attributes.
    fn attribute(&self) -> Option<u64> {
        let mut value = [0; 8];
        (fgetxattr(&self.appended, PROBE_XATTR, &mut value[..]) != Err(Errno::OPNOTSUPP)).then(|| u64::from_le_bytes(value))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Files that stay take a few bytes, and no node reads them again.
        for name in [OVERWRITTEN, APPENDED].into_iter().chain(RENAMED) {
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

fn open(folder: &OwnedFd, name: &str, more: OFlags) -> Result<File> {
    Ok(openat(folder, name, OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC | more, Mode::RUSR | Mode::WUSR)?.into())
}

fn number_at(file: &File, offset: u64) -> Option<u64> {
    let mut bytes = [0; 8];
    file.read_exact_at(&mut bytes, offset).ok().map(|()| u64::from_le_bytes(bytes))
}
