//! A bundle stores a new file's record, maker and ACL in the extended attribute of its id.
//!
//! On CephFS a second change of a file's attributes waits for the metadata server's journal, and on
//! any cluster file system each read of an attribute is a request. A local file system gets no
//! bundles: ext4 shares one block among files with equal ACLs, and an id would make each unique.
//!
//! A file has a bundle from its creation on, or never. The bundle follows the id's 32 bytes:
//!
//! | bytes | content |
//! | --- | --- |
//! | 1 | [`VERSION`] |
//! | 1 + n | the length of the record, and the record |
//! | 1 + n | the length of the maker, and the maker. An attribute `user.tenure.maker` overrides it |
//! | 1 + the rest | 1 and the security descriptor, or 0 if the descriptor is in `user.tenure.sd` |

use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};

use lease::FileId;

use super::identity::index_number;
use super::ids::IdAttribute;
use super::record::{Record, Records};
use crate::error::Result;
use crate::sys::XattrFlags;
use crate::volume::Volume;

const VERSION: u8 = 1;
/// A longer descriptor gets its own attribute. A client's extended attributes then still fit beside
/// the bundle where a file has only 4 KiB for all.
pub(crate) const BUNDLED_DESCRIPTOR_BYTES_MAX: usize = 768;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bundle {
    pub(crate) record: Record,
    /// See [`Extra::Maker`](super::extra::Extra::Maker).
    pub(crate) maker: Option<[u8; 16]>,
    /// Empty if the file only inherits its ACL. None if `user.tenure.sd` counts instead: for a folder,
    /// with Unix permissions, and for an ACL that is long or was changed. An operator can end a
    /// lockout by removing that attribute, and the file keeps its id.
    pub(crate) descriptor: Option<Vec<u8>>,
}

impl Bundle {
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.push(VERSION);
        for field in [&self.record.encode()[..], self.maker.as_slice().as_flattened()] {
            bytes.push(u8::try_from(field.len()).expect("both fields are short"));
            bytes.extend(field);
        }
        bytes.push(self.descriptor.is_some().into());
        bytes.extend(self.descriptor.iter().flatten());
    }

    /// Decodes the bytes behind an id. None if there are none.
    pub(super) fn decode(bytes: &[u8]) -> Option<Bundle> {
        // The lost ACL may have kept users out. An invalid descriptor admits only administrators.
        let damaged = || Bundle { record: Record::default(), maker: None, descriptor: Some(vec![0]) };
        (!bytes.is_empty()).then(|| bytes.strip_prefix(&[VERSION]).and_then(Bundle::of_fields).unwrap_or_else(damaged))
    }

    fn of_fields(mut rest: &[u8]) -> Option<Bundle> {
        let mut field = || {
            let length = *rest.split_off_first()?;
            rest.split_off(..usize::from(length))
        };
        let (record, maker) = (Record::decode(field()?)?, field()?.try_into().ok());
        match rest {
            [0] => Some(Bundle { record, maker, descriptor: None }),
            [1, descriptor @ ..] => Some(Bundle { record, maker, descriptor: Some(descriptor.to_vec()) }),
            _ => None,
        }
    }
}

/// How much of a file's metadata is in its bundle. Each variant includes those before it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Bundled {
    Nothing,
    RecordAndMaker,
    Descriptor,
}

/// Remembers [`Bundled`] for some recently used files, so that the node does not look for a bundle
/// before each read of a separate attribute. No node ever moves anything into a bundle.
///
/// Each slot has a hash of the file's id in its upper bits, and the variant in its lower two.
#[derive(Debug)]
pub(crate) struct KnownLayouts([AtomicU64; 256]);

impl Default for KnownLayouts {
    fn default() -> KnownLayouts {
        KnownLayouts([const { AtomicU64::new(Bundled::Descriptor as u64) }; 256])
    }
}

impl KnownLayouts {
    fn slot(&self, id: FileId) -> (&AtomicU64, u64) {
        let hash = index_number(id);
        (&self.0[usize::from(hash.to_le_bytes()[0])], hash & !3)
    }

    pub(super) fn note(&self, id: FileId, bundle: Option<&Bundle>) {
        let bundled = match bundle {
            None => Bundled::Nothing,
            Some(Bundle { descriptor: None, .. }) => Bundled::RecordAndMaker,
            Some(_) => Bundled::Descriptor,
        };
        let (slot, hash) = self.slot(id);
        slot.store(hash | bundled as u64, Ordering::Relaxed);
    }

    fn lacks(&self, id: FileId, part: Bundled) -> bool {
        let (slot, hash) = self.slot(id);
        let known = slot.load(Ordering::Relaxed);
        known & !3 == hash && known & 3 < part as u64
    }
}

impl Volume {
    /// True if the files that this node makes get a bundle.
    pub(crate) fn makes_bundles(&self) -> bool {
        self.mount().is_remote() && self.cluster().is_some()
    }

    /// Reads a file's bundle. None if the file has none, or if the bundle is known to lack `part`.
    pub(crate) fn bundle(&self, file: impl AsFd, id: FileId, part: Bundled) -> Result<Option<Bundle>> {
        Ok(self.id_attribute_unless_it_lacks(file, id, part)?.and_then(|attribute| attribute.bundle))
    }

    /// Changes `part` of a file's bundle. Returns false in the cases in which [`bundle`](Volume::bundle)
    /// returns none. The caller holds the lock for the file's attributes.
    pub(crate) fn change_bundle(
        &self,
        file: impl AsFd,
        id: FileId,
        part: Bundled,
        change: impl FnOnce(&mut Bundle),
    ) -> Result<bool> {
        let Some(before) = self.id_attribute_unless_it_lacks(&file, id, part)? else { return Ok(false) };
        let mut after = before.clone();
        let Some(bundle) = &mut after.bundle else { return Ok(false) };
        change(bundle);
        if after != before {
            after.write(&file, XattrFlags::empty())?;
        }
        Ok(true)
    }

    fn id_attribute_unless_it_lacks(&self, file: impl AsFd, id: FileId, part: Bundled) -> Result<Option<IdAttribute>> {
        // Where the node stores no ids, as in a snapshot, a file and its copy can have the same id.
        let ids_are_unique = self.generations().is_some() && !self.mount().inodes_differ();
        if matches!(self.records(), Records::Sidecar(_)) || ids_are_unique && self.items().layouts.lacks(id, part) {
            return Ok(None);
        }
        Ok(IdAttribute::read(file)?.inspect(|attribute| self.items().layouts.note(id, attribute.bundle.as_ref())))
    }
}
