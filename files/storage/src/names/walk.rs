//! Goes from the root of a volume to a folder, name by name.

use std::cell::Cell;

use super::directory::Directory;
use crate::base::error::{Error, Result};
use crate::base::location::Location;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::mount::folder::open_directory;
use crate::volume::Volume;
use crate::volume::cache::cached_names::OpenFolder;

/// Symbolic links that are followed in one path, as by Linux.
const SYMLINKS_PER_PATH_MAX: usize = 40;
/// The maximum total size of the security descriptors of the folders on one path. A request keeps
/// them all in memory.
const DESCRIPTOR_BYTES_PER_PATH_MAX: usize = 2 << 20;

/// The folder at the end of a path.
pub(crate) struct Reached {
    pub(crate) folder: Directory,
    /// The names from the root to the folder, as the host has them.
    pub(crate) names: Vec<Name>,
}

/// A name that a client has asked for, with the open folder in which it is or is to be.
pub(crate) struct NameInFolder<'a> {
    pub(crate) parent: Directory,
    /// The names from the root to that folder, as the host has them.
    pub(crate) above: Vec<Name>,
    pub(crate) name: &'a Name,
}

impl NameInFolder<'_> {
    pub(crate) fn location(&self) -> Location {
        let mut names = self.above.clone();
        names.push(self.name.clone());
        Location { parent: self.parent.id, names }
    }
}

impl Volume {
    /// The root. Unless it is cached it is opened anew, so that a `flock` on it is the caller's own.
    pub(crate) fn root(&self) -> Result<Directory> {
        let id = *self.memory().root_id.lock();
        let item = id.and_then(|id| self.cached(id, Kind::Directory));
        if let Some(root) = item.as_ref().and_then(|item| item.facts().names.itself.clone()) {
            return Ok(Directory::known(root.fd, root.id, root.inode, true, self));
        }
        let root = Directory::new(open_directory(self.root_fd(), ".")?, true, self)?;
        *self.memory().root_id.lock() = Some(root.id);
        if id == Some(root.id)
            && let Some(item) = item
            && let Some(kept) = OpenFolder::new(&root.fd, root.id, root.inode, None)
        {
            item.facts().names.itself.get_or_insert(kept);
        }
        Ok(root)
    }

    /// The directory at the end of these names.
    pub(crate) fn directory(&self, names: &[Name]) -> Result<Reached> {
        self.walk(names, true, |_| Ok(()))
    }

    /// Opens the directory at the end of these names, and reads the security descriptors on the way.
    pub(crate) fn described_directory(&self, names: &[Name], follow: bool) -> Result<Reached> {
        let bytes = Cell::new(0);
        self.walk(names, follow, |here| {
            let descriptor = here.descriptor()?;
            bytes.set(bytes.get() + descriptor.len());
            if bytes.get() > DESCRIPTOR_BYTES_PER_PATH_MAX {
                return Err(Error::TooLong);
            }
            here.descriptors.push(descriptor);
            Ok(())
        })
    }

    /// Goes down from the root, and shows each directory on the way. With `follow` it heeds the share's setting for symbolic links.
    pub(crate) fn walk(&self, names: &[Name], follow: bool, show: impl Fn(&mut Directory) -> Result<()> + Copy) -> Result<Reached> {
        self.graveyard().tidy();
        let mut here = self.root()?;
        let mut actual = Vec::with_capacity(names.len());
        let mut links = if follow && self.follows_symlinks() { SYMLINKS_PER_PATH_MAX } else { 0 };
        here.descriptors = self.above_root();
        self.want_cached(here.id, Kind::Directory);
        show(&mut here)?;
        for name in names {
            match here.enter(name) {
                Err(Error::PathNotFound) if links > 0 => {
                    links -= 1;
                    let (link, facts) = here.find(name)?.ok_or(Error::PathNotFound)?;
                    let target = match self.follow(&here, &link, &facts) {
                        Err(Error::AccessDenied) => None,
                        target => target?,
                    };
                    Reached { folder: here, names: actual } =
                        self.walk(&target.ok_or(Error::PathNotFound)?.location().names, false, show)?;
                }
                entered => {
                    let (mut next, name) = entered?;
                    next.descriptors = std::mem::take(&mut here.descriptors);
                    here = next;
                    actual.push(name);
                    self.want_cached(here.id, Kind::Directory);
                    show(&mut here)?;
                }
            }
        }
        Ok(Reached { folder: here, names: actual })
    }

    /// The folder that a file is in or is to be in, with the security descriptors on the way. None
    /// for the root.
    pub(crate) fn parent_of<'a>(&self, path: &'a SmbPath, follow: bool) -> Result<Option<NameInFolder<'a>>> {
        let Some((name, above)) = path.names().split_last() else { return Ok(None) };
        let Reached { folder, names } = self.described_directory(above, follow)?;
        Ok(Some(NameInFolder { parent: folder, above: names, name }))
    }
}
