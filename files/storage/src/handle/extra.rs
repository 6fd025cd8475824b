//! Reads and changes the bytes that a handle's file has and the host does not understand: extended
//! attributes, a security descriptor, and who is just making it.

use super::Handle;
use crate::base::error::{Error, Result};
use crate::volume::cache::item::Bundled;
use crate::volume::metadata::large_attributes::{self, marked_name};
use crate::volume::metadata::records::{EXTRA_BYTES_MAX, Extra};
use crate::volume::metadata::stored::NO_MAKER;

impl Handle {
    /// What is kept with the file; empty if nothing is. A stream has what its file has.
    pub fn extra(&self, extra: Extra) -> Result<Vec<u8>> {
        match extra {
            Extra::SecurityDescriptor => match &self.first_look {
                Some(look) => self.descriptor_of_look(look),
                None => self.volume.descriptor(self.as_open_file(), None),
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
        if bytes.is_empty() { Ok(()) } else { self.keep(Extra::SecurityDescriptor, bytes) }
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
            match extra {
                Extra::SecurityDescriptor => return self.replace_descriptor(&bytes),
                Extra::Maker => return self.keep(extra, &bytes),
                Extra::ExtendedAttributes => {}
            }
            self.keep_extended(&bytes)?;
            // Listings tell how long they are, and read nothing but the record.
            let ea_bytes = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            self.change_record_alone(|record| record.ea_bytes = ea_bytes)
        })
    }

    /// A file with the mark of an ACL and no descriptor is closed to all. So the node adds the mark
    /// after it has stored a descriptor, and removes the mark before it deletes one. It checks
    /// the mark each time, because a node may have died between the two steps of an earlier try.
    fn replace_descriptor(&self, descriptor: &[u8]) -> Result<()> {
        if descriptor.is_empty() {
            self.volume.remove_acl_mark(&self.file)?;
        }
        self.keep(Extra::SecurityDescriptor, descriptor)?;
        let marked = self.volume.add_acl_mark(&self.file, descriptor);
        // The chmod has changed the file's ctime.
        self.volume.forget_attributes(self.id);
        marked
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
