//! What is kept with a file and the host does not understand, as bytes: extended attributes, security descriptors, who is just making it.

use std::os::fd::AsFd;

use lease::FileId;
use rustix::io::Errno;

use super::bundle::Bundled;
use super::identity;
use super::large_attributes::{self, marked_name};
use super::record::Records;
use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::names::hidden_folder;
use crate::sys::{AtFlags, XattrFlags, fgetxattr, fremovexattr, fsetxattr, unlinkat};
use crate::volume::Volume;

/// Bytes of one kind that are kept in an extended attribute. Some file systems keep all of it in one block of 4 KiB.
pub const EXTRA_BYTES_MAX: usize = 3072;

/// This value of `user.tenure.maker` says that the maker in a file's bundle no longer counts. A change
/// of the bundle would need a lock.
const NO_MAKER: &[u8] = &[0];

/// The most tries to read large attributes while other clients keep replacing their file.
const MARKER_READS_MAX: usize = 8;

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

impl Handle {
    /// What is kept with the file; empty if nothing is. A stream has what its file has.
    pub fn extra(&self, extra: Extra) -> Result<Vec<u8>> {
        match extra {
            Extra::SecurityDescriptor => match &self.first_look {
                Some(look) => self.descriptor_of_look(look),
                None => self.volume.descriptor(&self.file, self.id, self.kind, &self.late_errors),
            },
            Extra::ExtendedAttributes => self.volume.extra(&self.file, self.id, extra),
            Extra::Maker => match self.volume.extra(&self.file, self.id, extra) {
                // A creation asks this about the file that has its name. "Not found" would tell its
                // client that the folder is gone.
                Err(error) if self.volume.means_deleted(error) => Ok(Vec::new()),
                maker => maker,
            },
        }
    }

    /// Keeps a security descriptor with a file that was just made.
    pub(crate) fn set_first_descriptor(&self, bytes: &[u8]) -> Result<()> {
        match bytes {
            [] => Ok(()),
            bytes => self.keep(Extra::SecurityDescriptor, bytes),
        }
    }

    /// Keeps these bytes with the file, in place of those that were; no bytes are nothing.
    ///
    /// # Errors
    /// [`Error::AttributesTooLarge`] and [`Error::DescriptorTooLarge`] if the file has no room for them.
    pub fn set_extra(&self, extra: Extra, bytes: &[u8]) -> Result<()> {
        if extra == Extra::Maker {
            // Only the CREATE that makes the file writes it, so it needs no lock.
            let hides_bundled = bytes.is_empty() && self.volume.bundled_maker(&self.file, self.id)?.is_some();
            return self.keep(extra, if hides_bundled { NO_MAKER } else { bytes });
        }
        self.change_extra(extra, |_| Ok(bytes.to_vec()))
    }

    /// Keeps what `change` makes of the bytes that are kept, while nobody else changes them. It must not ask where the file is.
    ///
    /// # Errors
    /// Those of `change`, and as for [`set_extra`](Handle::set_extra).
    pub fn change_extra(&self, extra: Extra, change: impl FnOnce(Vec<u8>) -> Result<Vec<u8>>) -> Result<()> {
        self.alone(|| {
            let before = if extra == Extra::SecurityDescriptor && !self.volume.is_unix() {
                self.volume.windows_descriptor(&self.file, self.id, None)?
            } else {
                self.volume.extra(&self.file, self.id, extra)?
            };
            let bytes = change(before)?;
            if extra != Extra::ExtendedAttributes {
                return self.keep(extra, &bytes);
            }
            self.keep_extended(&bytes)?;
            // Listings tell how long they are, and read nothing but the record.
            let ea_bytes = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            self.change_record_alone(|record| record.ea_bytes = ea_bytes)
        })
    }

    /// Gives a restored file these attributes, if its marker has their name.
    pub(crate) fn restore_large_attributes(&self, name: &str, bytes: &[u8]) -> Result<()> {
        if self.marked_name()?.as_deref() != Some(name) {
            return Ok(());
        }
        self.volume.store_large_attributes(self.id, name, bytes)
    }

    fn marked_name(&self) -> Result<Option<String>> {
        let value = self.volume.records().extra(&self.file, self.id, Extra::ExtendedAttributes)?;
        Ok(marked_name(&value).map(str::to_owned))
    }

    /// Stores extended attributes with the file if they fit, and else beside its streams.
    fn keep_extended(&self, bytes: &[u8]) -> Result<()> {
        let old = self.marked_name()?;
        let new = match self.keep(Extra::ExtendedAttributes, bytes) {
            Ok(()) => None,
            Err(Error::AttributesTooLarge) => {
                // Changes that keep failing must not pile their files up.
                self.volume.remove_large_attributes(self.id, old.as_deref())?;
                let name = large_attributes::new_name();
                self.volume.store_large_attributes(self.id, &name, bytes)?;
                self.keep(Extra::ExtendedAttributes, name.as_bytes())?;
                Some(name)
            }
            Err(error) => return Err(error),
        };
        if old.is_some() {
            // A power cut must not bring the old marker back once its attributes are gone.
            self.flush_with_attributes()?;
            self.volume.remove_large_attributes(self.id, new.as_deref())?;
        }
        Ok(())
    }

    /// Stores the bytes with the file. A security descriptor moves to the hidden directory if the room is needed.
    fn keep(&self, extra: Extra, bytes: &[u8]) -> Result<()> {
        if self.keep_if_fits(extra, bytes)? {
            return Ok(());
        }
        let move_out = |descriptor: &[u8]| self.keep_if_fits(Extra::SecurityDescriptor, &self.volume.store_descriptor(descriptor)?);
        if extra == Extra::SecurityDescriptor {
            return if move_out(bytes)? { Ok(()) } else { Err(Error::DescriptorTooLarge) };
        }
        let descriptor = self.volume.extra(&self.file, self.id, Extra::SecurityDescriptor)?;
        let may_help = extra == Extra::ExtendedAttributes && bytes.len() <= EXTRA_BYTES_MAX && !descriptor.is_empty();
        let kept = may_help && move_out(&descriptor)? && self.keep_if_fits(extra, bytes)?;
        if kept { Ok(()) } else { Err(Error::AttributesTooLarge) }
    }

    /// False if the file has no room for the bytes, though the disk has.
    fn keep_if_fits(&self, extra: Extra, bytes: &[u8]) -> Result<bool> {
        if bytes.len() > EXTRA_BYTES_MAX {
            return Ok(false);
        }
        let mut kept = self.volume.records().set_extra(&self.file, self.id, extra, bytes);
        if kept.is_ok() && extra == Extra::SecurityDescriptor {
            // The bundle's descriptor counts until this step, so the file is never without an ACL.
            kept = self.volume.change_bundle(&self.file, self.id, Bundled::Descriptor, |bundle| bundle.descriptor = None).map(drop);
        }
        self.volume.forget_attributes(self.id);
        match kept {
            Err(Error::AttributesTooLarge) if self.volume.space()?.available_units == 0 => Err(Error::DiskFull),
            Err(Error::AttributesTooLarge) => Ok(false),
            kept => kept.map(|()| true),
        }
    }
}

impl Volume {
    /// The bytes that are kept with an open file; empty if there are none.
    pub(crate) fn extra(&self, file: impl AsFd, id: FileId, extra: Extra) -> Result<Vec<u8>> {
        let separate = || self.records().extra(&file, id, extra);
        match extra {
            Extra::ExtendedAttributes => self.extended_attributes(&file, id),
            Extra::SecurityDescriptor => {
                self.bundled_descriptor(&file, id)?.map_or_else(|| self.resolve_descriptor(separate()?), Ok)
            }
            Extra::Maker => match &separate()?[..] {
                [] => Ok(self.bundled_maker(&file, id)?.map(Vec::from).unwrap_or_default()),
                NO_MAKER => Ok(Vec::new()),
                maker => Ok(maker.to_vec()),
            },
        }
    }

    fn extended_attributes(&self, file: impl AsFd, id: FileId) -> Result<Vec<u8>> {
        let with_file = || self.records().extra(&file, id, Extra::ExtendedAttributes);
        let mut value = with_file()?;
        for _ in 0..MARKER_READS_MAX {
            let Some(name) = marked_name(&value) else { return Ok(value) };
            if let Some(large) = self.large_attributes(id, name)? {
                return Ok(large);
            }
            // Another client may have just changed the attributes.
            identity::synced_facts(&file)?;
            let newer = with_file()?;
            if newer == value {
                // A copy made on the host gets its original's streams at its first open, so its
                // marker can be older than those. A file restored without streams has none.
                return self.any_large_attributes(id);
            }
            value = newer;
        }
        Err(Error::Busy)
    }

    pub(super) fn bundled_descriptor(&self, file: impl AsFd, id: FileId) -> Result<Option<Vec<u8>>> {
        Ok(self.bundle(file, id, Bundled::Descriptor)?.and_then(|bundle| bundle.descriptor))
    }

    fn bundled_maker(&self, file: impl AsFd, id: FileId) -> Result<Option<[u8; 16]>> {
        Ok(self.bundle(file, id, Bundled::RecordAndMaker)?.and_then(|bundle| bundle.maker))
    }
}

impl Records {
    fn extra(&self, file: impl AsFd, id: FileId, extra: Extra) -> Result<Vec<u8>> {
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

    fn set_extra(&self, file: impl AsFd, id: FileId, extra: Extra, bytes: &[u8]) -> Result<()> {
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
            (Records::Sidecar(directory), []) => match unlinkat(directory, extra.file_name(id), AtFlags::empty()) {
                Ok(()) | Err(Errno::NOENT) => Ok(()),
                Err(errno) => Err(errno.into()),
            },
            (Records::Sidecar(directory), bytes) => hidden_folder::replace(directory, &extra.file_name(id), bytes, false),
        }
    }
}
