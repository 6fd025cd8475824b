//! Remembers how much of a file's metadata is in its [bundle](crate::base::formats::bundle).

use std::sync::atomic::{AtomicU64, Ordering};

use lease::FileId;

use crate::base::formats::bundle::Bundle;
use crate::base::identity::index_number;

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

    pub(crate) fn note(&self, id: FileId, bundle: Option<&Bundle>) {
        let bundled = match bundle {
            None => Bundled::Nothing,
            Some(Bundle { descriptor: None, .. }) => Bundled::RecordAndMaker,
            Some(_) => Bundled::Descriptor,
        };
        let (slot, hash) = self.slot(id);
        slot.store(hash | bundled as u64, Ordering::Relaxed);
    }

    pub(crate) fn lacks(&self, id: FileId, part: Bundled) -> bool {
        let (slot, hash) = self.slot(id);
        let known = slot.load(Ordering::Relaxed);
        known & !3 == hash && known & 3 < part as u64
    }
}
