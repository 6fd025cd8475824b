//! Carries what a node has read when it opened a file, up to the answer to that open.
//!
//! An open checks the client's rights, asks the lease table, and answers with the file's
//! attributes. Without this, each of those steps would ask the mount again.

use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;
use std::time::Duration;

use lease::FileId;

use super::Handle;
use crate::base::error::Result;
use crate::base::formats::record::Record;
use crate::base::identity;
use crate::base::stat::{Kind, Stat, time_of};
use crate::base::sys::Statx;
use crate::mount::Cache;
use crate::mount::open_entry::OpenEntry;
use crate::volume::Volume;

/// A younger change time may stay the same at the next change. Kernels have coarse clocks, and the
/// clocks of two machines differ.
const CTIME_SETTLED_AFTER: Duration = Duration::from_secs(1);
/// The pages of a larger file are checked at its first read or write. That check waits for the
/// file's running reads, which an open should not do.
const SMALL_FILE_BYTES: u64 = 1 << 20;

/// The metadata of a file at the moment at which the node opened or made it.
#[derive(Debug, Clone)]
pub struct FirstLook {
    pub(super) facts: Statx,
    pub(super) record: Option<Record>,
    /// Unset until the node has read it.
    descriptor: OnceLock<Vec<u8>>,
    /// True if `facts` has the file's present owners and mode.
    shows_permissions: bool,
    /// True if a later change of the DOS attributes or the ACL is sure to change the ctime.
    ctime_shows_changes: bool,
}

/// A handle that answers from its [`FirstLook`]. It is for the checks that follow an open at once.
#[derive(Debug)]
pub struct JustOpened(pub(crate) Handle);

impl JustOpened {
    /// The handle, which asks the mount from now on, and the input for [`Handle::stat_after_grant`].
    pub fn into_parts(mut self) -> (Handle, Option<Box<FirstLook>>) {
        let look = self.0.first_look.take();
        (self.0, look)
    }

    /// The handle, which asks the mount from now on.
    pub fn into_handle(self) -> Handle {
        self.into_parts().0
    }

    /// Another handle with the same descriptor and the same metadata. The caller must not write
    /// through it, because a failed write is reported to a descriptor only once.
    #[must_use]
    pub fn duplicate(&self) -> JustOpened {
        JustOpened(Handle { first_look: self.0.first_look.clone(), ..self.0.with_same_descriptor() })
    }
}

impl Deref for JustOpened {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.0
    }
}

impl DerefMut for JustOpened {
    fn deref_mut(&mut self) -> &mut Handle {
        &mut self.0
    }
}

impl FirstLook {
    /// The metadata that this node has just given to a new file.
    pub(crate) fn of_new(facts: &Statx, record: Record, descriptor: Option<Vec<u8>>) -> FirstLook {
        let descriptor = descriptor.map(OnceLock::from).unwrap_or_default();
        FirstLook { facts: *facts, record: Some(record), descriptor, shows_permissions: false, ctime_shows_changes: false }
    }
}

impl Volume {
    /// Reads the id and the metadata of an entry. None unless the entry has a current stored id.
    pub(crate) fn first_look(&self, OpenEntry { fd, facts, .. }: &OpenEntry) -> Result<Option<(FileId, FirstLook)>> {
        let mount = self.mount();
        let is_settled = time_of(facts.stx_ctime).elapsed().is_ok_and(|age| age > CTIME_SETTLED_AFTER);
        let ctime_shows_changes = is_settled && mount.is_only_ceph();
        let shows_permissions = mount.caches().data != Cache::Daemon;
        let cached = self.cached_inode(facts).and_then(|(id, item)| Some((id, item.facts().attributes()?)));
        if let Some((id, (record, descriptor))) = cached {
            let facts = mount.for_clients(*facts);
            let descriptor = OnceLock::from(descriptor);
            return Ok(Some((id, FirstLook { facts, record, descriptor, shows_permissions, ctime_shows_changes })));
        }
        if self.generation_for(facts).is_none() {
            return Ok(None);
        }
        // The kernel keeps no attributes for `ceph-fuse`.
        let is_current = mount.caches().data == Cache::Coherent || mount.is_only_ceph();
        let facts = mount.for_clients(if is_current { *facts } else { identity::synced_facts(fd)? });
        let Some((id, bundle)) = self.current_id(fd, &facts)? else { return Ok(None) };
        let (record, descriptor) = match bundle {
            Some(bundle) => (Some(bundle.record), self.bundled_descriptor_if_final(bundle.descriptor, &facts)),
            None => (self.records().read(fd, id)?, None),
        };
        let descriptor = descriptor.map(OnceLock::from).unwrap_or_default();
        Ok(Some((id, FirstLook { facts, record, descriptor, shows_permissions, ctime_shows_changes })))
    }
}

impl Handle {
    /// Returns a second handle that answers with the metadata from the open. `self` gives that
    /// metadata up, and reads from the mount from now on.
    pub(crate) fn split_off_look(&mut self) -> Option<JustOpened> {
        let first_look = Some(self.first_look.take()?);
        Some(JustOpened(Handle { first_look, ..self.with_same_descriptor() }))
    }

    /// The first call reads the security descriptor. Later calls return that copy.
    pub(crate) fn descriptor_of_look(&self, look: &FirstLook) -> Result<Vec<u8>> {
        if let Some(descriptor) = look.descriptor.get() {
            return Ok(descriptor.clone());
        }
        let descriptor = if self.volume.is_unix() && look.shows_permissions {
            self.volume.unix_rights_with(&self.file, self.id, &look.facts)?.encode()
        } else {
            self.volume.descriptor(self.as_open_file(), Some(&look.facts))?
        };
        Ok(look.descriptor.get_or_init(|| descriptor).clone())
    }

    /// The attributes for the answer to an open that the table has granted. If the client
    /// `uses_data`, the same refresh also serves its first read or write.
    pub fn stat_after_grant(&self, look: Option<&FirstLook>, uses_data: bool) -> Result<Stat> {
        let Some(look) = look else { return self.stat() };
        let (volume, cache) = (&self.volume, self.mount_cache());
        let is_unchanged = |facts: &Statx| {
            look.ctime_shows_changes && identity::nanoseconds(facts.stx_ctime) == identity::nanoseconds(look.facts.stx_ctime)
        };
        let item = volume.cached(self.id, self.kind);
        let facts = match item.as_deref() {
            None => volume.refresh(&self.file, None, cache, &self.late_errors)?,
            Some(item) => {
                let is_small = self.kind == Kind::File && look.facts.stx_size < SMALL_FILE_BYTES;
                let renews = uses_data && is_small && !item.facts().has_new_pages;
                let refresh = || {
                    if renews {
                        self.wait_and_renew_pages(item)
                    } else {
                        volume.refresh(&self.file, Some(item), cache, &self.late_errors)
                    }
                };
                item.fill(refresh, |known, facts| {
                    if is_unchanged(facts) {
                        known.note_attributes(look.record, look.descriptor.get().map(Vec::as_slice));
                    }
                })?
            }
        };
        volume.note_inode(self.id, item.as_deref(), &facts);
        let record = if is_unchanged(&facts) { look.record } else { volume.record(&self.file, self.id, item.as_deref())? };
        Ok(self.stat_with(&facts, record))
    }

    /// The attributes as of the first look, and the `statx` that they come from. Only the cache of a
    /// FUSE daemon needs a further refresh.
    pub(crate) fn stat_of_look(&self, look: &FirstLook, cache: Cache) -> Result<(Stat, Statx)> {
        let facts = if cache == Cache::Daemon { self.refresh(&self.file)? } else { look.facts };
        Ok((self.stat_with(&facts, look.record), facts))
    }

    fn stat_with(&self, facts: &Statx, record: Option<Record>) -> Stat {
        let record = record.unwrap_or_else(|| self.volume.default_record(self.kind, facts));
        let stat = self.volume.mount().stat(&self.file, self.kind, facts, Some(&record));
        self.volume.stat_by_name(stat, self.location.lock().last_name())
    }
}
