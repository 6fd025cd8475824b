//! The archive attribute. A backup program clears it, and saves a file again once a change has set it (MS-FSA 2.1.4.17).

use super::attributes::Attributes;
use super::error::Result;
use super::handle::Handle;
use super::identity;
use super::mount::Cache;

impl Handle {
    /// Sets the attribute. Called after the change, so that a backup which clears the attribute meanwhile cannot miss the change.
    ///
    /// Any node may have cleared it since the last call, so it is read each time unless the file is cached. That needs no lock.
    pub fn set_archive(&self) -> Result<()> {
        let item = self.volume.cached(self.id, self.kind);
        if item.is_none() && self.volume.mount().caches().data != Cache::Coherent {
            // NFS drops the extended attributes that it has cached when it sees that the file has changed.
            identity::synced_facts(&self.file)?;
        }
        let record = self.volume.record(&self.file, self.id, item.as_deref())?;
        let default = if self.volume.is_unix() { Attributes::default() } else { Attributes::of_new(self.kind) };
        if record.map_or(default, |record| record.attributes).contains(Attributes::ARCHIVE) {
            return Ok(());
        }
        self.change_record(|record| record.attributes = record.attributes | Attributes::ARCHIVE)
    }

    /// Sets the attribute after a name was changed, added or removed. A failure is logged, because the client has to learn that the name has changed.
    pub fn note_names_changed(&self) {
        if let Err(error) = self.set_archive() {
            tracing::warn!(file = %self.key(), %error, "cannot set the archive attribute after a change of name; a backup may skip the file");
        }
    }
}
