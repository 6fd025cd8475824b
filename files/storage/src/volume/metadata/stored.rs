//! Reads and writes what is stored with a file, whether that is in its bundle or in the volume's
//! [records](super::records).

use std::os::fd::AsFd;
use std::path::Path;

use lease::FileId;

use super::ids::IdAttribute;
use super::large_attributes::marked_name;
use super::records::{Extra, Records};
use crate::base::attributes::Attributes;
use crate::base::error::{Error, Result};
use crate::base::formats::bundle::Bundle;
use crate::base::formats::record::{RECORD_XATTR, Record};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{Statx, XattrFlags};
use crate::mount::folder::open_root;
use crate::mount::{is_read_only, xattr};
use crate::volume::cache::item::Bundled;
use crate::volume::{HostView, Volume};

/// This value of `user.tenure.maker` says that the maker in a file's bundle no longer counts. A change
/// of the bundle would need a lock.
pub(crate) const NO_MAKER: &[u8] = &[0];

/// The most tries to read large attributes while other clients keep replacing their file.
const MARKER_READS_MAX: usize = 8;

impl Volume {
    /// The record that counts for a file without one. With Unix permissions it says what smbd would.
    pub(crate) fn default_record(&self, kind: Kind, facts: &Statx) -> Record {
        if !self.is_unix() {
            return Record { attributes: Attributes::of_new(kind), ..Record::default() };
        }
        Record::of_host(facts)
    }

    /// Stores the creation time that smbd shows for a share's folder, before the first probe changes the times that it follows from.
    pub fn keep_creation_time(path: &Path) -> Result<()> {
        let root = open_root(path)?;
        if is_read_only(&root)? || Records::Xattrs.read(&root, FileId::from_u128(0))?.is_some() {
            return Ok(());
        }
        match xattr::set(&root, RECORD_XATTR, &Record::of_host(&identity::facts(&root)?).encode()) {
            // The probe reports a file system without extended attributes.
            Err(Error::Unsupported) => Ok(()),
            set => set,
        }
    }

    /// Hides a file whose name begins with a dot, if the volume does that.
    pub(crate) fn stat_by_name(&self, stat: Stat, name: Option<&Name>) -> Stat {
        let hides = self.host_view() == HostView::UnixHidingDotFiles && name.is_some_and(|name| name.as_str().starts_with('.'));
        let hidden = (stat.attributes.kept() | Attributes::HIDDEN).shown(stat.kind == Kind::Directory);
        if hides { Stat { attributes: hidden, ..stat } } else { stat }
    }

    /// Reads the record of an open file, from its bundle if it has one.
    pub(crate) fn read_record(&self, file: impl AsFd, id: FileId) -> Result<Option<Record>> {
        match self.bundle(&file, id, Bundled::RecordAndMaker) {
            Ok(Some(bundle)) => Ok(Some(bundle.record)),
            // NotFound: another node has deleted the file.
            Ok(None) | Err(Error::NotFound) => self.records().read(file, id),
            Err(error) => Err(error),
        }
    }

    /// Stores the record of an open file.
    pub(crate) fn write_record(&self, file: impl AsFd, id: FileId, record: &Record) -> Result<()> {
        let bundled = self.change_bundle(&file, id, Bundled::RecordAndMaker, |bundle| bundle.record = *record);
        let written = bundled.and_then(|is_bundled| if is_bundled { Ok(()) } else { self.records().write(file, id, record) });
        self.forget_attributes(id);
        written
    }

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

    pub(crate) fn bundled_maker(&self, file: impl AsFd, id: FileId) -> Result<Option<[u8; 16]>> {
        Ok(self.bundle(file, id, Bundled::RecordAndMaker)?.and_then(|bundle| bundle.maker))
    }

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
