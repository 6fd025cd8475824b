//! Lets the opens that only read one file share a descriptor, once the node uses many.
//!
//! All clients of a site open the root of a share, and many open the same programs. While descriptors are plenty, each open keeps its own, because a
//! new one works again after a mount has lost its session.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use lease::FileId;
use parking_lot::Mutex;
use storage::{Handle, Kind, SharedFile, Stat};

use super::Descriptors;
use crate::base::terms::AccessMask;

/// An open with no other rights changes nothing through its descriptor.
const READS: AccessMask = AccessMask::FILE_GENERIC_READ.union(AccessMask::EXECUTE);

/// The shared descriptors of one share.
#[derive(Debug, Default)]
pub(crate) struct Readers(Mutex<HashMap<FileId, Weak<Reader>>>);

/// One shared descriptor. It counts as the first client's until the last open ends.
#[derive(Debug)]
pub(crate) struct Reader {
    file: SharedFile,
    id: FileId,
    readers: Weak<Readers>,
    pub(crate) descriptors: Descriptors,
}

impl Readers {
    /// Has a new handle use the descriptor of the file's other readers, or offers its own to later ones. None if it keeps its own. It blocks.
    pub(crate) fn join(self: &Arc<Self>, handle: &mut Handle, access: AccessMask, stat: &Stat) -> Option<Arc<Reader>> {
        // A descriptor belongs to one name of its file.
        let is_linked = stat.kind == Kind::File && stat.links > 1;
        if !READS.contains(access) || is_linked || handle.stream_name().is_some() || !super::are_descriptors_scarce() {
            return None;
        }
        let id = handle.id();
        let known = self.0.lock().get(&id).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| handle.adopt(&known.file)) {
            return Some(known);
        }
        let (file, readers, descriptors) = (handle.shared_file(), Arc::downgrade(self), Descriptors::in_use(1));
        let reader = Arc::new(Reader { file, id, readers, descriptors });
        self.0.lock().insert(id, Arc::downgrade(&reader));
        Some(reader)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let Some(readers) = self.readers.upgrade() else { return };
        let mut all = readers.0.lock();
        if all.get(&self.id).is_some_and(|known| known.strong_count() == 0) {
            all.remove(&self.id);
        }
    }
}
