//! Extended attributes of clients that do not fit into one attribute of the host.
//!
//! They are a file in the folder of their file's streams, and so are copied and deleted with those.
//! The host's attribute then holds only a marker with that file's name. Each change makes a file of
//! a new name, because GlusterFS goes on serving the old content of a replaced one.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;

use lease::FileId;

use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::mount::folder::{self, remove_if_there, sync_folder};
use crate::mount::{entries, hidden_folder};
use crate::volume::Volume;

/// The most bytes of all extended attributes of a file, as on NTFS.
pub const EA_BYTES_MAX: usize = 0xffff;
/// The prefix of these files' names. It cannot be mistaken: no stream's name has a colon, and no
/// encoded list of attributes begins with these bytes.
const PREFIX: &str = ":ea-";

/// The name in a marker. None for any other value. A user of the host can write the attribute, so
/// the name must not be a path.
pub(crate) fn marked_name(value: &[u8]) -> Option<&str> {
    let name = str::from_utf8(value).ok()?;
    u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).is_ok().then_some(name)
}

pub(crate) fn new_name() -> String {
    format!("{PREFIX}{:016x}", rand::random::<u64>())
}

/// True for an entry among a file's streams that is no stream.
pub(crate) fn holds_attributes(name: &Name) -> bool {
    marked_name(name.host_bytes()).is_some()
}

/// The names of the attribute files in a folder of streams. There are several only during a change,
/// or after a crash.
fn names_in(folder: &OwnedFd) -> Result<Vec<String>> {
    let all: Vec<Name> = folder::names(folder, Name::stream)?.collect::<Result<_>>()?;
    Ok(all.iter().filter_map(|name| marked_name(name.host_bytes())).map(str::to_owned).collect())
}

/// The attributes in the folder of a file's streams, by the names of their files.
pub(crate) fn read_all(folder: &OwnedFd) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut all = BTreeMap::new();
    for name in names_in(folder)? {
        if let Some(bytes) = hidden_folder::read(folder, &name)? {
            all.insert(name, bytes);
        }
    }
    Ok(all)
}

pub(crate) fn copy(from: &OwnedFd, to: &OwnedFd) -> Result<()> {
    read_all(from)?.iter().try_for_each(|(name, bytes)| hidden_folder::replace(to, name, bytes, true))
}

impl Volume {
    /// Puts the attributes on the disk, so that a power cut cannot leave a marker without them.
    pub(crate) fn store_large_attributes(&self, id: FileId, name: &str, bytes: &[u8]) -> Result<()> {
        if bytes.len() > EA_BYTES_MAX {
            return Err(Error::AttributesTooLarge);
        }
        let folder = hidden_folder::directory(self.streams(), &id.to_string())?;
        // Clients would see a temporary file without the prefix as a stream.
        hidden_folder::replace_through(&folder, &new_name(), name, bytes, true)?;
        sync_folder(&folder)?;
        sync_folder(self.streams())
    }

    pub(crate) fn large_attributes(&self, id: FileId, name: &str) -> Result<Option<Vec<u8>>> {
        let Some(folder) = self.stream_directory(id)? else { return Ok(None) };
        if self.mount().is_remote() {
            entries::look_up_again(&folder, &Name::exact(name.as_bytes())?);
        }
        hidden_folder::read(&folder, name)
    }

    /// The attributes among a file's streams, whatever their file is called.
    pub(super) fn any_large_attributes(&self, id: FileId) -> Result<Vec<u8>> {
        let Some(folder) = self.stream_directory(id)? else { return Ok(Vec::new()) };
        Ok(read_all(&folder)?.into_values().next().unwrap_or_default())
    }

    pub(crate) fn remove_large_attributes(&self, id: FileId, except: Option<&str>) -> Result<()> {
        let Some(folder) = self.stream_directory(id)? else { return Ok(()) };
        for name in names_in(&folder)?.iter().filter(|name| Some(name.as_str()) != except) {
            remove_if_there(&folder, name)?;
        }
        Ok(())
    }
}
