//! Copies named streams from a backup of a share to files that were restored without `.tenure`.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use super::walk::Visited;
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::base::sys::{self, FileType, Mode, OFlags};
use crate::mount::folder::{open_below, open_directory, open_root};
use crate::mount::hidden_folder;
use crate::mount::open_entry::open_entry;
use crate::volume::Volume;
use crate::volume::metadata::{ids, large_attributes};
use crate::volume::streams::stream_names;

/// Makes this thread of root use files as another user, until it is dropped.
#[derive(Debug)]
pub struct FileUser {
    before: u32,
}

impl FileUser {
    /// Acts as the owner of a share's hidden folder. The nodes cannot read what root makes there.
    pub fn of_nodes(share: &Path) -> Result<FileUser> {
        Ok(FileUser { before: sys::setfsuid(sys::stat(share.join(hidden_folder::HIDDEN))?.st_uid) })
    }

    fn of_process() -> FileUser {
        FileUser { before: sys::setfsuid(rustix::process::geteuid().as_raw()) }
    }
}

impl Drop for FileUser {
    fn drop(&mut self) {
        sys::setfsuid(self.before);
    }
}

/// A file or folder in an unpacked backup of a share, or in a snapshot.
#[derive(Debug)]
pub struct Backup {
    root: OwnedFd,
    streams: OwnedFd,
    /// The path from the root to the file or folder.
    inside: PathBuf,
}

/// The content of the folder of one file's streams.
#[derive(Default)]
struct SavedStreams {
    streams: Vec<(Name, File)>,
    /// Extended attributes that were too large to stay with the file.
    attributes: BTreeMap<String, Vec<u8>>,
}

impl Backup {
    /// Takes a path without symbolic links. None if no folder above it has a share's streams.
    pub fn around(path: &Path) -> Result<Option<Backup>> {
        for (depth, above) in path.ancestors().enumerate().filter(|(_, above)| above.is_dir()) {
            let root = open_root(above)?;
            if let Some((_, streams)) = hidden_folder::existing(&root)? {
                return Ok(Some(Backup { root, streams, inside: path.iter().skip(path.iter().count() - depth).collect() }));
            }
        }
        Ok(None)
    }

    /// Opens the streams of an entry below the file or folder. It follows no symbolic link, because
    /// a user's link could lead to the file of another.
    fn streams_of(&self, names: &[Name]) -> Result<SavedStreams> {
        let _root = FileUser::of_process();
        let path: PathBuf = self.inside.iter().chain(names.iter().map(Name::on_host)).collect();
        let find = || -> Result<OwnedFd> {
            let folder = open_below(&self.root, path.parent().unwrap_or(&path))?;
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
            let file = sys::openat(folder, path.file_name().unwrap_or(".".as_ref()), flags, Mode::empty())?;
            Ok(open_directory(&self.streams, ids::stored_id(file)?.ok_or(Error::NotFound)?.to_string())?)
        };
        let streams = match find() {
            // The entry is newer than the backup, or has had no streams.
            Err(Error::NotFound | Error::NotDirectory) => return Ok(SavedStreams::default()),
            found => found?,
        };
        let open = |name: Name| Ok((name.clone(), open_entry(&streams, &name, FileType::RegularFile, false)?.fd.into()));
        Ok(SavedStreams {
            streams: stream_names(&streams)?.map(|name| open(name?)).collect::<Result<_>>()?,
            attributes: large_attributes::read_all(&streams)?,
        })
    }

    /// Gives `top` and all below it the streams that they have in this backup. Other streams stay.
    /// `note` gets the path of each entry, and the number of its restored streams.
    pub fn restore(&self, volume: &Volume, top: &SmbPath, note: &mut dyn FnMut(&Path, Result<usize>)) -> Result<()> {
        let restore = |visited: &Visited<'_>| {
            let SavedStreams { streams, attributes } = self.streams_of(&visited.names[top.names().len()..])?;
            for (name, bytes) in &attributes {
                visited.open()?.restore_large_attributes(name, bytes)?;
            }
            streams.iter().try_for_each(|(name, data)| visited.write_stream(name, data, true)).map(|()| streams.len())
        };
        let mut visit = |visited: &Visited<'_>, below: Result<()>| note(&visited.path(), below.and(restore(visited)));
        let itself = Visited { volume, place: None, names: top.names().to_vec() };
        match itself.open()?.kind() {
            Kind::Directory => volume.walk_all(top, &mut visit),
            Kind::File => visit(&itself, Ok(())),
        }
        Ok(sys::syncfs(volume.streams())?)
    }
}
