//! The archive attribute. A backup program clears it, and saves a file again once a change has set it (MS-FSA 2.1.4.17).

use super::Handle;
use crate::base::attributes::Attributes;
use crate::base::error::Result;
use crate::base::formats::record::Record;
use crate::base::identity;
use crate::mount::Cache;

impl Handle {
    /// Sets the attribute. Called after the change, so that a backup which clears the attribute meanwhile cannot miss the change.
    ///
    /// It also stores the change time that this handle keeps, or removes one that another handle has set.
    pub fn set_archive(&self) -> Result<()> {
        let record = self.current_record()?;
        let default = if self.volume.is_unix() { Attributes::default() } else { Attributes::of_new(self.kind) };
        let (attributes, changed) = record.map_or((default, None), |record| (record.attributes, record.changed));
        if attributes.contains(Attributes::ARCHIVE) && self.change_time_to_store(changed) == changed {
            return Ok(());
        }
        self.change_record(|record| {
            record.attributes |= Attributes::ARCHIVE;
            record.changed = self.change_time_to_store(record.changed);
        })
    }

    /// Any node may have changed the record since the last call, so it is read each time unless the file is cached. That needs no lock.
    pub(crate) fn current_record(&self) -> Result<Option<Record>> {
        let item = self.volume.cached(self.id, self.kind);
        let mount = self.volume.mount();
        if item.is_none() && mount.caches().data != Cache::Coherent && !mount.is_only_ceph() {
            // NFS drops the extended attributes that it has cached when it sees that the file has changed.
            identity::synced_facts(&self.file)?;
        }
        self.volume.record(&self.file, self.id, item.as_deref())
    }

    /// Sets the attribute after a name was changed, added or removed. A failure is logged, because the client has to learn that the name has changed.
    pub fn note_names_changed(&self) {
        if let Err(error) = self.set_archive() {
            tracing::warn!(file = %self.key(), %error, "cannot set the archive attribute after a change of name; a backup may skip the file");
        }
    }
}
