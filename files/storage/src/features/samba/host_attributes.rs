//! The attributes `user.*` that smbd or another program of the host has given a file. Clients read
//! and change them in place, so the host goes on seeing them.

use std::os::unix::ffi::OsStrExt as _;

use super::{CONVERTED_XATTR, ClientAttribute};
use crate::base::error::{Error, Result};
use crate::handle::Handle;
use crate::mount::xattr;

/// The most bytes that clients see of a file's attributes on the host. That leaves clients some of
/// the 64 KiB that Windows allows.
const BYTES_MAX: usize = 60 << 10;

/// The most bytes that an attribute takes in FILE_FULL_EA_INFORMATION.
fn bytes_of(name: &[u8], value: &[u8]) -> usize {
    12 + name.len() + value.len()
}

impl Handle {
    /// The host's attributes of this file, without the prefix `user.`. A converted file has none,
    /// because clients have worked on the copies since.
    pub fn host_attributes(&self) -> Result<Vec<ClientAttribute>> {
        let names = match xattr::Names::of(&self.file) {
            // The node may only look at the file.
            Err(Error::AccessDenied) => return Ok(Vec::new()),
            names => names?,
        };
        let (mut all, mut room) = (Vec::new(), BYTES_MAX);
        if names.has(CONVERTED_XATTR) {
            return Ok(all);
        }
        for on_host in names.iter() {
            if let Some(name) = self.volume.client_attribute(on_host.as_bytes())
                && let Some(value) = xattr::get(&self.file, &on_host)?
                && let Some(left) = room.checked_sub(bytes_of(name, &value))
            {
                room = left;
                all.push((name.to_vec(), value));
            }
        }
        Ok(all)
    }

    /// Replaces the host's attributes that were read as `before`. It adds no name, so a client
    /// cannot set an attribute that means something to the host. The caller holds the lock for the
    /// file's attributes.
    pub fn replace_host_attributes(&self, before: &[ClientAttribute], after: &[ClientAttribute]) -> Result<()> {
        if after.iter().map(|(name, value)| bytes_of(name, value)).sum::<usize>() > BYTES_MAX {
            return Err(Error::AttributesTooLarge);
        }
        for (name, old) in before {
            let on_host = [b"user.", &name[..]].concat();
            match after.iter().find(|(other, _)| other == name) {
                Some((_, new)) if new == old => {}
                Some((_, new)) => match xattr::set(&self.file, on_host, new) {
                    // ext4 says NOSPC when the one block for a file's attributes is full.
                    Err(Error::DiskFull) if self.volume.space()?.available_units > 0 => return Err(Error::AttributesTooLarge),
                    set => set?,
                },
                None => xattr::remove(&self.file, on_host)?,
            }
        }
        Ok(())
    }
}
