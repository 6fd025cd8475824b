//! Finding and opening what is there.

use std::os::fd::AsFd;
use std::sync::Arc;

use lease::{FileId, FileKey};

use super::directory::Directory;
use super::location::unless_replaced;
use super::object::Object;
use super::walk::NameInFolder;
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::{Case, Name};
use crate::base::path::{SmbPath, StreamPart};
use crate::base::stat::{Found, Kind, Lookup, kind_of};
use crate::base::sys::Statx;
use crate::handle::Handle;
use crate::handle::first_look::JustOpened;
use crate::handle::host_file::HostFile;
use crate::mount::Cache;
use crate::mount::late_errors::LateErrors;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::volume::Volume;
use crate::volume::cache::OpenFile;

impl Volume {
    /// What the path leads to. Nothing is held on to: by the time the caller looks at it, it may be another.
    ///
    /// # Errors
    /// [`Error::PathNotFound`] if a directory on the way is not there; [`Error::AccessDenied`] for a symbolic link, a pipe and the like.
    pub fn lookup(&self, path: &SmbPath) -> Result<Lookup> {
        let Some(NameInFolder { parent, name, .. }) = self.parent_of(path, true)? else {
            let root = self.root()?;
            let found = self.examine(&root, &identity::facts(&root)?, root.id, None, self.mount().caches().data)?;
            return Ok(Lookup { parent: root.id, folders: Vec::new(), found: self.with_stream(found, path)? });
        };
        let found = match parent.find(name)? {
            Some((name, facts)) => self.look_at(&parent, parent.id, &name, &facts)?,
            None => None,
        };
        let found = match found {
            Some(found) => self.with_stream(found, path)?,
            None => None,
        };
        Ok(Lookup { parent: parent.id, folders: parent.descriptors, found })
    }

    /// The security descriptors of the directories on the way to a path, as far as those exist.
    pub fn descriptors_toward(&self, path: &SmbPath) -> Result<Vec<Vec<u8>>> {
        let (seen, above) = (std::cell::RefCell::new(Vec::new()), path.names().split_last().map(|(_, above)| above));
        let note = |here: &mut Directory| {
            seen.borrow_mut().push(here.descriptor()?);
            Ok(())
        };
        match self.walk(above.unwrap_or_default(), true, note) {
            Ok(_) | Err(Error::PathNotFound) => Ok(seen.into_inner()),
            Err(error) => Err(error),
        }
    }

    /// What is known of an entry of a directory; none if it has gone meanwhile.
    pub(crate) fn look_at(&self, parent: impl AsFd, id: FileId, name: &Name, facts: &Statx) -> Result<Option<Found>> {
        self.look_past(self.mount().caches().data, parent, id, name, facts)
    }

    /// Looks at an entry past the mount's caches, down to this one.
    pub(crate) fn look_past(
        &self,
        cache: Cache,
        parent: impl AsFd,
        id: FileId,
        name: &Name,
        facts: &Statx,
    ) -> Result<Option<Found>> {
        if let Some(target) = self.follow(&parent, name, facts)? {
            return Ok(Some(Found { parent: id, name: Some(name.clone()), ..target.found()? }));
        }
        let write = cache == Cache::Daemon && self.mount().refreshes_by_writing();
        let opened = open_entry(parent, name, identity::file_type(facts), write);
        if_found(opened.and_then(|opened| self.examine(&opened.fd, &opened.facts, id, Some(name.clone()), cache)))
    }

    fn examine(&self, file: &impl AsFd, facts: &Statx, parent: FileId, name: Option<Name>, cache: Cache) -> Result<Found> {
        // The id comes first, since storing it changes the file's change time.
        let (kind, id) = (kind_of(facts)?, self.id_of(file, facts)?);
        let (stat, _) = self.stat_and_facts(OpenFile { fd: file.as_fd(), id, kind, late_errors: &LateErrors::default() }, cache)?;
        let stat = self.stat_by_name(stat, name.as_ref());
        Ok(Found { id, parent, name, stream: None, stat })
    }

    /// The stream of what was found that the path means. None if there is no stream of the name.
    fn with_stream(&self, found: Found, path: &SmbPath) -> Result<Option<Found>> {
        match path.stream() {
            // A directory has no unnamed stream of data (MS-FSA 2.1.5.1).
            Some(StreamPart::Data) if found.stat.kind == Kind::Directory => Err(Error::IsDirectory),
            None | Some(StreamPart::Data) => Ok(Some(found)),
            Some(StreamPart::Named(name)) => self.find_stream(found, name),
        }
    }

    /// Opens what the path leads to. The handle can write if the host allows that.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it is not there, and as [`lookup`](Volume::lookup).
    pub fn open_existing(&self, path: &SmbPath) -> Result<Handle> {
        self.open_path(path, OpenMode::default())
    }

    /// Opens a file for a client's request, and reads its metadata on the way. With [`Case::Exact`]
    /// it works like [`open_exact`](Volume::open_exact), and a special file gives [`Error::Exists`].
    pub fn open_for_request(&self, path: &SmbPath, case: Case) -> Result<JustOpened> {
        self.open_for_access(path, case, false)
    }

    /// Like [`open_for_request`](Volume::open_for_request). If the client `writes`, the file is
    /// open for writing at once.
    pub fn open_for_access(&self, path: &SmbPath, case: Case, writes: bool) -> Result<JustOpened> {
        let is_file_itself = path.stream_name().is_none();
        let opening = OpenMode { writes: writes && is_file_itself, takes_first_look: is_file_itself, ..OpenMode::default() };
        match case {
            Case::Ignored => self.open_path(path, opening).map(JustOpened),
            Case::Exact => match self.open_exact_with(path, opening)? {
                Object::File(handle) => Ok(JustOpened(*handle)),
                Object::Special(_) => Err(Error::Exists),
            },
        }
    }

    fn open_path(&self, path: &SmbPath, opening: OpenMode) -> Result<Handle> {
        let base = self.open_file_with(path, true, opening)?;
        match path.stream() {
            Some(StreamPart::Data) if base.kind == Kind::Directory => Err(Error::IsDirectory),
            None | Some(StreamPart::Data) => Ok(base),
            Some(StreamPart::Named(name)) => base.open_stream(name),
        }
    }

    /// Opens the file or folder of a path, whatever stream that names. With `follow` it heeds the share's setting for symbolic links.
    pub(crate) fn open_file(&self, path: &SmbPath, follow: bool) -> Result<Handle> {
        self.open_file_with(path, follow, OpenMode::default())
    }

    fn open_file_with(&self, path: &SmbPath, follow: bool, opening: OpenMode) -> Result<Handle> {
        let Some(NameInFolder { parent, above: names, name }) = self.parent_of(path, follow)? else {
            let root = self.root()?;
            let place = Location { parent: root.id, names: Vec::new() };
            return Ok(Handle { above: self.above_root(), ..Handle::of_folder(self.clone(), root, place) });
        };
        let place_of = |name: Name| Location { parent: parent.id, names: [&names[..], &[name]].concat() };
        let handle_of = |name: Name, opened| {
            let handle = opening.make_handle(self.clone(), opened, place_of(name))?;
            Ok(Handle { above: parent.descriptors.clone(), ..handle })
        };
        match parent.open_cached_file(name, opening.needs_write_access(self)).map(|opened| handle_of(name.clone(), opened)) {
            None | Some(Err(Error::NotFound)) => {}
            Some(opened) => return opened,
        }
        let open = |(name, facts): (Name, Statx)| {
            if follow && let Some(target) = self.follow(&parent, &name, &facts)? {
                return Ok(target);
            }
            if let Some(folder) = parent.enter_found(&name, &facts) {
                return Ok(Handle { above: parent.descriptors.clone(), ..Handle::of_folder(self.clone(), folder, place_of(name)) });
            }
            let opened = open_entry(&parent, &name, identity::file_type(&facts), opening.needs_write_access(self))?;
            handle_of(name, opened)
        };
        unless_replaced(&parent, || parent.find(name)?.ok_or(Error::NotFound), open)
    }

    /// Opens what a key means, by a path that it had: a stream may have another name since.
    ///
    /// # Errors
    /// [`Error::NotFound`] if what has the path now is not meant; the errors of [`open_existing`](Volume::open_existing).
    pub fn open_known(&self, path: &SmbPath, key: &FileKey) -> Result<Handle> {
        match self.open_existing(path) {
            Ok(handle) if handle.key() == *key => return Ok(handle),
            Ok(_) | Err(Error::NotFound) if key.stream.is_some() => {}
            Ok(_) => return Err(Error::NotFound),
            Err(error) => return Err(error),
        }
        let streams = self.open_existing(&path.base())?.streams()?;
        for name in streams.into_iter().filter_map(|stream| stream.name) {
            match self.open_existing(&SmbPath::of_names(path.names().to_vec(), Some(name))) {
                Ok(handle) if handle.key() == *key => return Ok(handle),
                Ok(_) | Err(Error::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Err(Error::NotFound)
    }
}

/// How the node opens a file.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct OpenMode {
    /// The caller expects to change the data. Opening for writing at once saves a second open.
    writes: bool,
    /// The caller needs the file's metadata next.
    takes_first_look: bool,
    /// The caller checks the result's id. So the node may return a cached folder without a lookup.
    pub(super) checks_id: bool,
}

impl OpenMode {
    /// For a request that names its file in a folder.
    pub(crate) const BY_NAME: OpenMode = OpenMode { writes: false, takes_first_look: true, checks_id: false };
    /// For a request that names its file by an id.
    pub(crate) const BY_ID: OpenMode = OpenMode { checks_id: true, ..OpenMode::BY_NAME };

    /// True if the descriptor has to be open for writing. A needless writer would make CephFS take
    /// the caches of all mounts away, and would keep the host from running the file.
    pub(super) fn needs_write_access(self, volume: &Volume) -> bool {
        !volume.is_read_only() && (self.writes || volume.mount().may_refresh_by_writing())
    }

    pub(super) fn make_handle(self, volume: Volume, opened: OpenEntry, place: Location) -> Result<Handle> {
        if self.takes_first_look { Handle::with_first_look(volume, opened, place) } else { Handle::new(volume, opened, place) }
    }
}

impl Handle {
    /// A handle with the descriptor of a folder that is open already. It makes no call to the mount.
    pub(crate) fn of_folder(volume: Volume, folder: Directory, place: Location) -> Handle {
        let file = Arc::new(HostFile::sharing(folder.fd, &volume));
        Handle { inode: folder.inode, ..Handle::with_defaults(volume, file, folder.id, Kind::Directory, place) }
    }
}
