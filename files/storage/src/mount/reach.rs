//! Finds out whether two folders have a file in common (docs/shares.md).
//!
//! On one device the kernel's list of mounts decides that. Two mounts of one cluster file system
//! are two devices. Their paths and inode numbers only raise a suspicion, because a clone has the
//! same. A new file that shows through both mounts proves it.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::io::Errno;

use super::hidden_folder::{HIDDEN, unused_name};
use super::mount_table::{MountTable, Place};
use crate::base::error::{Error, Result};
use crate::base::sys::{self, AtFlags, CWD, Mode, OFlags};
use crate::mount;

/// All folders that the clients of one share can get to.
#[derive(Debug)]
pub struct Reach {
    /// The share's folder, without symbolic links.
    top: PathBuf,
    places: Vec<Place>,
    /// The hidden folders in the share's folder and in those above it, on the same mount.
    hidden: Vec<HiddenFolder>,
}

#[derive(Debug)]
struct HiddenFolder {
    parent: PathBuf,
    inode: u64,
}

/// Two paths that may lead to one folder.
struct Suspects(PathBuf, PathBuf);

impl Reach {
    /// Looks at a share's folder, and changes nothing. The call blocks.
    pub fn of(path: &Path) -> Result<Reach> {
        let top = path.canonicalize()?;
        let places = MountTable::read()?.places(&top);
        let mut hidden = Vec::new();
        for parent in top.ancestors().take_while(|parent| places.first().is_some_and(|own| parent.starts_with(&own.mount.point))) {
            hidden.extend(inode_at(&parent.join(HIDDEN))?.map(|inode| HiddenFolder { parent: parent.to_owned(), inode }));
        }
        Ok(Reach { top, places, hidden })
    }

    /// False once something has been mounted or unmounted in it. It makes no call to the storage.
    pub fn is_current(&self) -> Result<bool> {
        Ok(MountTable::read()?.places(&self.top) == self.places)
    }

    /// Those `folders` that lie on the mount of one of the `shares`. It makes no call to the
    /// storage.
    pub fn on_mounts_of(shares: &[Arc<Reach>], folders: BTreeSet<PathBuf>) -> Result<Vec<PathBuf>> {
        if folders.is_empty() {
            return Ok(Vec::new());
        }
        let table = MountTable::read()?;
        let is_known = |place: &Place| shares.iter().flat_map(|share| &share.places).any(|own| own.mount == place.mount);
        Ok(folders.into_iter().filter(|folder| table.places(folder).first().is_some_and(is_known)).collect())
    }

    /// True if a file can lie in both. If they may be on one storage, the call blocks, and makes a
    /// file there for a moment.
    pub fn overlaps(&self, other: &Reach) -> Result<bool> {
        if self.places.iter().any(|own| other.places.iter().any(|theirs| own.meets(theirs))) {
            return Ok(true);
        }
        for suspects in self.suspects_in(other).into_iter().chain(other.suspects_in(self)) {
            if suspects.are_one_folder()? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The paths under which `outer` may show one of these folders through another device.
    fn suspects_in(&self, outer: &Reach) -> Vec<Suspects> {
        let mut suspects = Vec::new();
        for own in &self.places {
            suspects.extend(outer.places.iter().filter_map(|theirs| Suspects::by_path(own, theirs)));
        }
        // The source of `ceph-fuse` does not say which folder it shows.
        let is_remote = |reach: &Reach| reach.places.first().is_some_and(|own| own.on_storage.is_some());
        if let Some(theirs) = outer.hidden.first().filter(|hidden| hidden.parent == outer.top)
            && (is_remote(self) || is_remote(outer))
        {
            let alike = self.hidden.iter().filter(|own| own.inode == theirs.inode);
            suspects.extend(alike.map(|own| Suspects(own.parent.clone(), outer.top.clone())));
        }
        suspects
    }
}

impl Suspects {
    fn by_path(inner: &Place, outer: &Place) -> Option<Suspects> {
        let below = inner.on_storage.as_ref()?.strip_prefix(outer.on_storage.as_ref()?).ok()?;
        (inner.mount.file_system == outer.mount.file_system).then(|| Suspects(inner.path.clone(), outer.path.join(below)))
    }

    fn are_one_folder(&self) -> Result<bool> {
        let Suspects(one, other) = self;
        // A user's symbolic link must not make two shares look like one.
        match other.canonicalize().map_err(Error::from) {
            Ok(real) if real == *other && real.is_dir() => {}
            Ok(_) | Err(Error::NotFound | Error::NotDirectory | Error::AccessDenied) => return Ok(false),
            Err(error) => return Err(error),
        }
        let shows = match shows_new_file(one, other) {
            Err(Error::WriteProtected | Error::AccessDenied | Error::DiskFull) => shows_new_file(other, one),
            shows => shows,
        };
        match shows {
            // No client can change a file through either path.
            Err(Error::WriteProtected | Error::AccessDenied) => Ok(false),
            shows => shows,
        }
    }
}

/// True if a file that is made in the folder `written` shows in the folder `read`.
fn shows_new_file(written: &Path, read: &Path) -> Result<bool> {
    let folder = if inode_at(&written.join(HIDDEN))?.is_some() { HIDDEN } else { "" };
    let name = Path::new(folder).join(unused_name());
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    mount::close(File::from(sys::open(written.join(&name), flags, Mode::RUSR)?))?;
    let found = inode_at(&read.join(&name));
    sys::unlinkat(CWD, written.join(&name), AtFlags::empty())?;
    Ok(found?.is_some())
}

fn inode_at(path: &Path) -> Result<Option<u64>> {
    match sys::statat(CWD, path, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(facts) => Ok(Some(facts.st_ino)),
        Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paths under which a share at `outer` may show the folder of one at `inner`.
    fn suspects(inner: &str, outer: &str) -> Vec<PathBuf> {
        let table = MountTable::parse(
            b"21 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
              40 21 0:50 / /whole rw - fuse.glusterfs store:/v0 rw\n\
              41 21 0:51 / /part rw - fuse.glusterfs 10.0.0.1:v0/sales rw\n\
              42 21 0:52 / /another rw - fuse.glusterfs store:/v1 rw\n\
              43 21 0:53 / /ceph rw - ceph 10.0.0.1:6789:/ rw\n\
              44 21 0:54 /q1 /srv/top/below rw - ceph admin@id.fs=/sales rw\n",
        );
        let reach = |path: &str| Reach { top: path.into(), places: table.places(Path::new(path)), hidden: Vec::new() };
        reach(inner).suspects_in(&reach(outer)).into_iter().map(|Suspects(_, other)| other).collect()
    }

    #[test]
    fn the_source_of_a_mount_tells_where_another_mount_would_show_it() {
        assert_eq!(suspects("/part/q1", "/whole"), [Path::new("/whole/sales/q1")]);
        assert_eq!(suspects("/srv/top", "/ceph/sales"), [Path::new("/ceph/sales/q1")]);
        for (inner, outer) in [("/part", "/whole/plans"), ("/part", "/another"), ("/part", "/ceph"), ("/srv/a", "/srv/b")] {
            assert!(suspects(inner, outer).is_empty(), "{inner} in {outer}");
        }
    }

    #[test]
    fn only_a_new_file_proves_that_two_paths_lead_to_one_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        let [one, copy, link] = ["one", "copy", "link"].map(|name| folder.path().canonicalize().expect("a path").join(name));
        for top in [&one, &copy] {
            std::fs::create_dir_all(top.join(HIDDEN)).expect("a hidden folder");
        }
        std::os::unix::fs::symlink(&one, &link).expect("a link");
        let verdicts = [&one, &copy, &link].map(|other| Suspects(one.clone(), other.clone()).are_one_folder());
        assert_eq!(verdicts, [Ok(true), Ok(false), Ok(false)]);
        assert_eq!(std::fs::read_dir(one.join(HIDDEN)).expect("a listing").count(), 0);
    }
}
