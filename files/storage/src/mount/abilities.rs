//! The properties of a share's file system that one node can find out by itself.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use rustix::io::Errno;

use super::Mount;
use super::advice::remedy;
use super::declared::Declared;
use super::folder::open_root;
use super::probe::{Defect, PROBE_XATTR, Probe, RENAMED, open, present};
use super::shortcomings::{Shortcomings, works};
use super::storage::Storage;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::sys::{OFlags, RenameFlags, XattrFlags, fsetxattr, fsync, renameat_with};
use crate::mount;

/// Sizes of extended attributes that are tried, in bytes.
const XATTR_SIZES: [usize; 4] = [60_000, 3072, 1024, 256];
/// One attribute of this size takes as much room as the id and the owner of a new file.
const USUAL_XATTR_BYTES: usize = 108;
/// Longer than a tick of the clock that files are stamped with.
const TICK: Duration = Duration::from_millis(20);

/// The properties of a file system that one node can try by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is the result of its own test")]
pub struct Abilities {
    /// It is a network or FUSE file system.
    pub remote: bool,
    /// The largest of the tried sizes that an extended attribute can have, in bytes.
    pub attribute_bytes: usize,
    /// It has `RENAME_NOREPLACE`.
    pub renames_without_replacing: bool,
    /// The defects that the node has found in it.
    pub defects: Vec<Defect>,
    /// False if the disk had no room to try anything.
    pub tried: bool,
    /// The mount is read-only, so the node has tried nothing.
    pub read_only: bool,
    /// The settings that the mount declares.
    pub declared: Declared,
    punches: bool,
    attribute_blocks: u64,
    shortcomings: Shortcomings,
}

impl Abilities {
    /// Reads what the mount of a folder declares, and tries its file system with files in `.tenure` that are removed again.
    ///
    /// Nothing can be tried on a full disk. That is no defect, because clients have to be able to delete files. A node tries again when there is room.
    pub fn of(path: &Path) -> Result<Abilities> {
        let declared = Abilities::declared_at(path)?;
        let root = open_root(path)?;
        let untried =
            Abilities { remote: mount::is_remote(&root)?, read_only: mount::is_read_only(&root)?, ..Abilities::default() };
        if untried.read_only {
            return Ok(Abilities { declared, ..untried });
        }
        let mut abilities = match Abilities::tried(path, &declared) {
            Err(Error::DiskFull) => untried,
            tried => tried?,
        };
        abilities.defects.extend(declared.stale_data().map(|_| Defect::StaleData));
        Ok(Abilities { declared, ..abilities })
    }

    /// True if the folder is on a read-only mount, or in a read-only snapshot.
    pub fn is_read_only_at(path: &Path) -> Result<bool> {
        mount::is_read_only(open_root(path)?)
    }

    /// The settings that the mount of a folder declares now.
    pub fn declared_at(path: &Path) -> Result<Declared> {
        let root = open_root(path)?;
        if mount::is_remote(&root)? { Declared::of(root) } else { Ok(Declared::default()) }
    }

    /// A sentence for operators on a defect of this file system, with the remedy.
    pub fn explain(&self, defect: Defect) -> String {
        let declared = self.declared.stale_data().filter(|_| defect == Defect::StaleData);
        declared.unwrap_or_else(|| format!("{defect}; {}", remedy(self.declared.file_system, defect)))
    }

    fn tried(path: &Path, declared: &Declared) -> Result<Abilities> {
        let probe = Probe::prepare(path)?;
        let (folder, file) = (probe.folder(), &probe.overwritten);
        let remote = mount::is_remote(folder)?;
        let syncs = works(fsync(file).map_err(Error::from))?;
        let defects = present([(probe.attribute()?.is_none(), Defect::NoAttributes), (!syncs, Defect::NoSync)]);
        // File systems refuse an attribute that is too large with many different errors.
        let fits = |bytes: &usize| fsetxattr(file, PROBE_XATTR, &vec![0; *bytes], XattrFlags::empty()).is_ok();
        let empty = open(folder, RENAMED[0], OFlags::TRUNC)?;
        works(fsetxattr(&empty, PROBE_XATTR, &[0; USUAL_XATTR_BYTES], XattrFlags::empty()).map_err(Error::from))?;
        let attribute_blocks = identity::synced_facts(empty)?.stx_blocks;
        let renamed = renameat_with(folder, RENAMED[0], folder, RENAMED[1], RenameFlags::NOREPLACE);
        Ok(Abilities {
            remote,
            attribute_bytes: XATTR_SIZES.into_iter().find(fits).unwrap_or_default(),
            renames_without_replacing: works(renamed.map_err(Error::from))?,
            defects,
            tried: true,
            read_only: false,
            declared: Declared::default(),
            punches: remote && syncs && punching_is_harmless(file)?,
            attribute_blocks,
            // Local file systems, CephFS and GlusterFS have none, and each call there delays the start of a share.
            shortcomings: if declared.storage == Storage::Other {
                Shortcomings::of(folder, file)?
            } else {
                Shortcomings::default()
            },
        })
    }

    /// What a node knows of the mount before any probe.
    pub fn mount(&self) -> Mount {
        let mut mount = Mount::untried(self.remote);
        mount.snapshot_folder.clone_from(&self.declared.snapshot_folder);
        (mount.coherent, mount.drops_old_pages) = (self.declared.coherent, self.declared.drops_old_pages);
        mount.set_caches(None);
        self.apply_to(&mount);
        mount
    }

    /// Tells a mount how it can be refreshed, if that is known.
    pub fn apply_to(&self, mount: &Mount) {
        if self.tried {
            mount.note_tried(self.punches, self.attribute_blocks);
            *mount.shortcomings.write() = self.shortcomings;
        }
    }
}

fn punching_is_harmless(file: &File) -> Result<bool> {
    let look = || -> Result<_> {
        fsync(file)?;
        let facts = identity::synced_facts(file)?;
        Ok((facts.stx_size, identity::nanoseconds(facts.stx_mtime), identity::nanoseconds(facts.stx_ctime)))
    };
    if !works(file.set_modified(UNIX_EPOCH + Duration::from_secs(1 << 30)).map_err(Error::from))? {
        return Ok(false);
    }
    let before = look()?;
    std::thread::sleep(TICK);
    match mount::punch_behind_end(file) {
        // The file system has no files of that size.
        Err(Errno::FBIG) => Ok(false),
        punched => Ok(works(punched.map_err(Error::from))? && look()? == before),
    }
}
