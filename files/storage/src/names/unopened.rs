//! Reads the metadata of a regular file by its name. That saves a listing one open and one close
//! for each entry.

use lease::FileId;

use crate::base::formats::record::Record;
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{FileType, Statx};
use crate::handle::Handle;
use crate::mount::folder::path_of;
use crate::volume::Volume;

/// The metadata of a regular file that the node has not opened.
#[derive(Debug)]
pub struct UnopenedFile {
    /// Its id.
    pub id: FileId,
    /// Its security descriptor, if that is stored together with the id.
    pub descriptor: Option<Vec<u8>>,
    pub(super) stat: Stat,
    facts: Statx,
}

impl UnopenedFile {
    pub(super) fn new(volume: &Volume, name: &Name, id: FileId, facts: &Statx, record: Option<Record>) -> UnopenedFile {
        let record = record.unwrap_or_else(|| volume.default_record(Kind::File, facts));
        let stat = Stat::new(Kind::File, &volume.mount().for_clients(*facts), Some(&record));
        UnopenedFile { id, descriptor: None, stat: volume.stat_by_name(stat, Some(name)), facts: *facts }
    }

    pub(crate) fn inode(&self) -> u64 {
        self.facts.stx_ino
    }

    /// See [`Handle::stat_as_on_host`].
    pub fn stat_as_on_host(&self) -> (Stat, (u32, u32, u32)) {
        (self.stat.as_on_host(&self.facts), identity::owners_and_mode(&self.facts))
    }
}

impl Handle {
    /// The regular file with exactly this name in this folder, on a mount that caches no names.
    ///
    /// None in any other case, and after an error. The caller then opens the entry, which reports
    /// the error.
    pub fn unopened_file(&self, name: &Name) -> Option<UnopenedFile> {
        let mount = self.volume.mount();
        if mount.is_remote() && !mount.is_only_ceph() || self.as_directory().ok()?.hides(name) {
            return None;
        }
        self.read_unopened(name)
    }

    /// Like [`unopened_file`](Handle::unopened_file). The caller must know that the mount has no
    /// stale entry for this name.
    pub(super) fn read_unopened(&self, name: &Name) -> Option<UnopenedFile> {
        let volume = &self.volume;
        let facts = volume.mount().refreshed_entry(&self.file, name).ok()?;
        if identity::file_type(&facts) != FileType::RegularFile {
            return None;
        }
        let path = path_of(&self.file).join(name.on_host());
        let (id, bundle) = volume.current_id_at(&path, &facts).ok()??;
        let record = if let Some(bundle) = &bundle { Some(bundle.record) } else { volume.records().read_at(&path)? };
        let descriptor = volume.bundled_descriptor_if_final(bundle.and_then(|bundle| bundle.descriptor), &facts);
        Some(UnopenedFile { descriptor, ..UnopenedFile::new(volume, name, id, &facts, record) })
    }
}
