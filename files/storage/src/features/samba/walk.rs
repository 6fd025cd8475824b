//! Goes through all files below a folder of a volume, without following symbolic links.

use std::ffi::OsStr;
use std::path::PathBuf;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::timespec;
use crate::base::sys::{AtFlags, FileType, Timespec, Timestamps, futimens, renameat, statat};
use crate::handle::Handle;
use crate::mount::folder::{open_directory, path_of};
use crate::mount::open_entry::open_entry;
use crate::mount::xattr;
use crate::names::directory::Directory;
use crate::volume::Volume;

/// A file or folder that the walk has reached.
#[derive(Debug)]
pub struct Visited<'a> {
    pub(crate) volume: &'a Volume,
    /// None for the folder at which the walk begins.
    pub(crate) place: Option<(&'a Directory, FileType)>,
    pub(crate) names: Vec<Name>,
}

impl Volume {
    /// Shows a folder and all below it, each folder after its entries. Memory grows with the largest folder.
    ///
    /// `visit` gets the error of a folder that cannot be read, and the walk goes on.
    pub fn walk_all(&self, top: &SmbPath, visit: &mut dyn FnMut(&Visited<'_>, Result<()>)) {
        let below = self.directory(top.names()).and_then(|top| self.walk_below(top.folder, top.names, visit));
        visit(&Visited { volume: self, place: None, names: top.names().to_vec() }, below);
    }

    /// Visits the entries below `top` without recursion, because users can nest folders deeply.
    fn walk_below(&self, top: Directory, mut names: Vec<Name>, visit: &mut dyn FnMut(&Visited<'_>, Result<()>)) -> Result<()> {
        let mut entered = vec![Entered::new(top)?];
        loop {
            let Some(Entered { folder, left }) = entered.last_mut() else { return Ok(()) };
            let next = left.next().map(|name| Ok((identity::file_type(&identity::facts_at(&*folder, &name)?), name))).transpose();
            let (kind, below) = match next {
                Ok(Some((FileType::Directory, name))) => {
                    let opened = open_directory(&*folder, name.on_host()).map_err(Error::from);
                    names.push(name);
                    match opened.and_then(|fd| Entered::new(Directory::new(fd, false, self)?)) {
                        Ok(next) => {
                            entered.push(next);
                            continue;
                        }
                        Err(error) => (FileType::Directory, Err(error)),
                    }
                }
                Ok(Some((FileType::RegularFile, name))) => {
                    names.push(name);
                    (FileType::RegularFile, Ok(()))
                }
                Ok(Some(_)) | Err(Error::NotFound) => continue,
                ended => {
                    entered.pop();
                    (FileType::Directory, ended.map(drop))
                }
            };
            let Some(Entered { folder, .. }) = entered.last() else { return below };
            visit(&Visited { volume: self, place: Some((folder, kind)), names: names.clone() }, below);
            names.pop();
        }
    }
}

/// A folder on the way from the top of a walk to its present entry.
struct Entered {
    folder: Directory,
    /// The entries that the walk has not visited yet.
    left: std::vec::IntoIter<Name>,
}

impl Entered {
    fn new(folder: Directory) -> Result<Entered> {
        let left = folder.names()?.collect::<Result<Vec<Name>>>()?.into_iter();
        Ok(Entered { folder, left })
    }
}

impl Visited<'_> {
    /// Its path on the host, from the root of the volume.
    pub fn path(&self) -> PathBuf {
        self.names.iter().map(Name::on_host).collect()
    }

    /// Its folder and its name there. None for the folder at which the walk begins.
    pub(crate) fn entry(&self) -> Option<(&Directory, &Name)> {
        Some((self.place?.0, self.names.last()?))
    }

    /// Opens it.
    pub fn open(&self) -> Result<Handle> {
        let Some(((folder, kind), name)) = self.place.zip(self.names.last()) else {
            return self.volume.open_file(&SmbPath::of_names(self.names.clone(), None), false);
        };
        let place = Location { parent: folder.id, names: self.names.clone() };
        Handle::new(self.volume.clone(), open_entry(folder, name, kind, false)?, place)
    }

    /// It does not open an entry, so that a file without metadata costs one call.
    pub(crate) fn attribute_names(&self) -> Result<xattr::Names> {
        match self.entry() {
            Some((folder, name)) => xattr::Names::at(&path_of(folder).join(name.on_host())),
            None => xattr::Names::of(&self.open()?.file),
        }
    }

    /// Gives it the name that `change` makes of its own. Returns true if that is another.
    pub(crate) fn rename(&self, change: fn(&str) -> String) -> Result<bool> {
        let Some((folder, name)) = self.entry() else { return Ok(false) };
        let Some(new) = name.on_host().to_str().map(change).filter(|new| OsStr::new(new) != name.on_host()) else {
            return Ok(false);
        };
        keeping_time(folder, || match statat(folder, &new, AtFlags::SYMLINK_NOFOLLOW).map_err(Error::from) {
            Ok(_) => Err(Error::Exists),
            // GlusterFS has no RENAME_NOREPLACE.
            Err(Error::NotFound) => Ok(renameat(folder, name.on_host(), folder, &new).map(|()| true)?),
            Err(error) => Err(error),
        })
    }
}

/// Changes the entries of a folder, and gives it its time of last write back.
pub(super) fn keeping_time<T>(folder: &Directory, change: impl FnOnce() -> Result<T>) -> Result<T> {
    let written = identity::synced_facts(folder)?.stx_mtime;
    let changed = change()?;
    let last_modification = Timespec { tv_sec: written.tv_sec, tv_nsec: written.tv_nsec.into() };
    futimens(folder, &Timestamps { last_access: timespec(None), last_modification })?;
    Ok(changed)
}
