//! Where a volume keeps the metadata that is in no bundle: in extended attributes, or in small
//! files if the file system has none.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use lease::FileId;
use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::formats::record::{RECORD_XATTR, Record};
use crate::base::sys::{XattrFlags, fgetxattr, fremovexattr, fsetxattr, lgetxattr};
use crate::mount::folder::remove_if_there;
use crate::mount::hidden_folder;

/// Bytes of one kind that are kept in an extended attribute. Some file systems keep all of it in one block of 4 KiB.
pub const EXTRA_BYTES_MAX: usize = 3072;

/// What is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extra {
    /// The extended attributes, as FILE_FULL_EA_INFORMATION (MS-FSCC 2.4.16).
    ExtendedAttributes,
    /// The security descriptor, self-relative (MS-DTYP 2.4.6).
    SecurityDescriptor,
    /// The CreateGuid of the CREATE that has made it, until that is granted: if its node is lost before, it is repeated at another.
    Maker,
}

impl Extra {
    /// All kinds.
    pub(crate) const ALL: [Extra; 3] = [Extra::ExtendedAttributes, Extra::SecurityDescriptor, Extra::Maker];

    pub(crate) const fn xattr(self) -> &'static str {
        match self {
            Extra::ExtendedAttributes => "user.tenure.ea",
            Extra::SecurityDescriptor => "user.tenure.sd",
            Extra::Maker => "user.tenure.maker",
        }
    }

    /// Where it is beside the record of a file, on file systems without extended attributes.
    pub(crate) fn file_name(self, id: FileId) -> String {
        match self {
            Extra::ExtendedAttributes => format!("{id}.ea"),
            Extra::SecurityDescriptor => format!("{id}.sd"),
            Extra::Maker => format!("{id}.maker"),
        }
    }
}

/// Where the records of a volume are.
#[derive(Debug)]
pub(crate) enum Records {
    /// With the files.
    Xattrs,
    /// In a directory, named by the file's id: the file system has no extended attributes for users.
    Sidecar(OwnedFd),
}

impl Records {
    /// Tries which of the two the file system of the hidden directory has. All processes find the same.
    pub(crate) fn of_volume(hidden: &OwnedFd) -> Result<Records> {
        // By this record a hidden directory is known where it lies in another share, see `Record::is_of_server`.
        match fsetxattr(hidden, RECORD_XATTR, &Record::default().encode(), XattrFlags::empty()) {
            Ok(()) => Ok(Records::Xattrs),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Records::sidecar(hidden),
            Err(errno) => Err(errno.into()),
        }
    }

    /// In files of their own.
    pub(crate) fn sidecar(hidden: &OwnedFd) -> Result<Records> {
        Ok(Records::Sidecar(hidden_folder::directory(hidden, hidden_folder::ATTRIBUTES)?))
    }

    /// The record that a node has stored for an open file without a bundle, or else Samba's.
    pub(crate) fn read(&self, file: impl AsFd, id: FileId) -> Result<Option<Record>> {
        match self {
            Records::Xattrs => match Record::stored(|name, bytes| fgetxattr(&file, name, bytes)) {
                // BADF: it was opened without any right, only to be looked at. RANGE: longer than any this program knows.
                // STALE: another node has deleted it.
                Err(Errno::BADF | Errno::RANGE | Errno::OPNOTSUPP | Errno::STALE) => Ok(None),
                record => Ok(record?),
            },
            Records::Sidecar(directory) => {
                Ok(hidden_folder::read(directory, &id.to_string())?.and_then(|bytes| Record::decode(&bytes)))
            }
        }
    }

    /// The record of the file at this path. None if that takes a descriptor, or if the call fails.
    #[expect(clippy::option_option, reason = "a file need not have a record")]
    pub(crate) fn read_at(&self, path: &Path) -> Option<Option<Record>> {
        matches!(self, Records::Xattrs).then(|| Record::stored(|name, bytes| lgetxattr(path, name, bytes)))?.ok()
    }

    /// Stores it for the open file.
    pub(crate) fn write(&self, file: impl AsFd, id: FileId, record: &Record) -> Result<()> {
        match self {
            Records::Xattrs => Ok(fsetxattr(file, RECORD_XATTR, &record.encode(), XattrFlags::empty())?),
            Records::Sidecar(directory) => hidden_folder::replace(directory, &id.to_string(), &record.encode(), false),
        }
    }

    /// The file is gone.
    pub(crate) fn forget(&self, id: FileId) -> Result<()> {
        let Records::Sidecar(directory) = self else { return Ok(()) };
        for extra in Extra::ALL {
            remove_if_there(directory, extra.file_name(id))?;
        }
        remove_if_there(directory, id.to_string())
    }

    pub(crate) fn extra(&self, file: impl AsFd, id: FileId, extra: Extra) -> Result<Vec<u8>> {
        match self {
            Records::Xattrs => {
                let mut bytes = [0; EXTRA_BYTES_MAX];
                match fgetxattr(file, extra.xattr(), &mut bytes[..]) {
                    Ok(length) => Ok(bytes.get(..length).unwrap_or_default().to_vec()),
                    // BADF: it was opened without any right, only to be looked at.
                    Err(Errno::NODATA | Errno::BADF | Errno::OPNOTSUPP) => Ok(Vec::new()),
                    // Longer than any that this program writes: that it means nothing is not to say that there is nothing.
                    Err(Errno::RANGE) => Ok(vec![0]),
                    Err(errno) => Err(errno.into()),
                }
            }
            Records::Sidecar(directory) => Ok(hidden_folder::read(directory, &extra.file_name(id))?.unwrap_or_default()),
        }
    }

    pub(crate) fn set_extra(&self, file: impl AsFd, id: FileId, extra: Extra, bytes: &[u8]) -> Result<()> {
        match (self, bytes) {
            (Records::Xattrs, []) => match fremovexattr(file, extra.xattr()) {
                Ok(()) | Err(Errno::NODATA) => Ok(()),
                Err(errno) => Err(errno.into()),
            },
            (Records::Xattrs, bytes) => match fsetxattr(file, extra.xattr(), bytes, XattrFlags::empty()) {
                // ext4 says NOSPC when the one block for a file's attributes is full.
                Err(Errno::NOSPC | Errno::TOOBIG | Errno::RANGE) => Err(Error::AttributesTooLarge),
                set => Ok(set?),
            },
            (Records::Sidecar(directory), []) => remove_if_there(directory, extra.file_name(id)),
            (Records::Sidecar(directory), bytes) => hidden_folder::replace(directory, &extra.file_name(id), bytes, false),
        }
    }
}
