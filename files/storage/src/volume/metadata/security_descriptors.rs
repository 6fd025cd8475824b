//! Security descriptors that do not fit in an extended attribute.
//!
//! Each is a file in `.tenure/descriptors`, named after its SHA-256, and the attribute holds that name. All files that inherit a long access list share
//! one. It never changes and is never removed, so no mount can have a stale copy, and a file that the host copies keeps its list.

use std::os::fd::OwnedFd;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::mount::entries;
use crate::mount::folder::{open_if_there, sync_folder};
use crate::mount::hidden_folder::{self, DESCRIPTOR_BYTES_MAX};
use crate::volume::Volume;

const FOLDER: &str = "descriptors";
/// The first byte of an attribute that holds a hash. A descriptor begins with its revision, 1.
const REFERENCE: u8 = 0xff;

impl Volume {
    /// Puts a descriptor on the disk, and returns the value of the attribute that refers to it.
    pub(crate) fn store_descriptor(&self, bytes: &[u8]) -> Result<Vec<u8>> {
        if bytes.len() > DESCRIPTOR_BYTES_MAX {
            return Err(Error::DescriptorTooLarge);
        }
        let hash = Sha256::digest(bytes);
        if self.stored_descriptor(&hash)?.is_none() {
            let folder = hidden_folder::directory(self.hidden(), FOLDER)?;
            hidden_folder::replace(&folder, &HEXLOWER.encode(&hash), bytes, true)?;
            sync_folder(&folder)?;
            sync_folder(self.hidden())?;
        }
        Ok([&[REFERENCE], &hash[..]].concat())
    }

    /// Copies the descriptor that a value refers to from another share's hidden folder.
    pub(super) fn copy_descriptor(&self, hidden: &OwnedFd, value: &[u8]) -> Result<()> {
        let Some(hash) = hash_in(value) else { return Ok(()) };
        let Some(folder) = open_if_there(hidden, FOLDER)? else { return Ok(()) };
        let found = hidden_folder::read(folder, &HEXLOWER.encode(hash))?;
        found.map_or(Ok(()), |descriptor| self.store_descriptor(&descriptor).map(drop))
    }

    /// The descriptor that the value of an attribute stands for.
    pub(crate) fn resolve_descriptor(&self, value: Vec<u8>) -> Result<Vec<u8>> {
        let Some(hash) = hash_in(&value) else { return Ok(value) };
        // A reference is no descriptor, so a file whose list is missing is closed to all but administrators.
        Ok(self.stored_descriptor(hash)?.unwrap_or(value))
    }

    fn stored_descriptor(&self, hash: &[u8]) -> Result<Option<Vec<u8>>> {
        if let Some(live) = self.live() {
            return live.stored_descriptor(hash);
        }
        if self.is_bare() {
            return Ok(None);
        }
        let (folder, name) = (hidden_folder::directory(self.hidden(), FOLDER)?, HEXLOWER.encode(hash));
        if self.mount().is_remote() {
            entries::look_up_again(&folder, &Name::file(&name)?);
        }
        hidden_folder::read(&folder, &name)
    }
}

/// None if an attribute's value is no reference.
fn hash_in(value: &[u8]) -> Option<&[u8]> {
    value.strip_prefix(&[REFERENCE]).filter(|hash| hash.len() == Sha256::output_size())
}
