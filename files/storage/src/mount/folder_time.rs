//! The time of a folder's last change, stored where every mount reads it at once.
//!
//! GlusterFS keeps a copy of each folder on every brick. A mount shows the latest time that it has ever seen of any copy, and asks again only after a
//! second. So a change shows late, and a time that a client sets back never shows. Extended attributes are not cached there.

use std::os::fd::AsFd;
use std::time::SystemTime;

use super::entries::store_hint;
use super::{Cache, Mount};
use crate::base::error::Result;
use crate::base::formats::record::{Record, filetime, time};
use crate::base::stat::{Kind, Stat, time_of};
use crate::base::sys::{Statx, fgetxattr};

/// Two FILETIMEs, little-endian: the time of the last write, and when the node stored it.
const WRITTEN_XATTR: &str = "user.tenure.written";

impl Mount {
    /// Notes that this node has added a name to a folder or removed one.
    pub(crate) fn note_folder_changed(&self, folder: impl AsFd) {
        if self.caches().data == Cache::Daemon
            && let Err(error) = self.note_folder_time(folder, SystemTime::now())
        {
            // The name is changed, so the client's request has succeeded.
            tracing::warn!(%error, "cannot store the time of a folder's change; other nodes show it late");
        }
    }

    /// Notes the time of the last write that a folder has just been given.
    pub(crate) fn note_folder_time(&self, folder: impl AsFd, written: SystemTime) -> Result<()> {
        if !self.is_remote() {
            return Ok(());
        }
        store_hint(folder, WRITTEN_XATTR, [written, SystemTime::now()].map(|time| filetime(time).to_le_bytes()).as_flattened())
    }

    /// The attributes of an open file or folder. A folder has its stored times, unless the mount
    /// knows of a later change.
    pub(crate) fn stat(&self, file: impl AsFd, kind: Kind, facts: &Statx, record: Option<&Record>) -> Stat {
        let mut stat = Stat::new(kind, facts, record);
        let is_stored = kind == Kind::Directory && self.caches().data == Cache::Daemon;
        let Some((written, stored)) = is_stored.then(|| stored_times(file)).flatten() else { return stat };
        let on_host = time_of(facts.stx_ctime);
        // A change moves both times. A time in the future was set by a client.
        if stat.written <= stored || stat.written > on_host {
            stat.written = written;
        }
        // NFS clients check their caches by the change time, which the mount shows just as late.
        let changed = on_host.max(stored);
        stat.changed = record.map_or(changed, |record| record.changed(changed));
        stat
    }
}

fn stored_times(folder: impl AsFd) -> Option<(SystemTime, SystemTime)> {
    let mut times = [[0; 8]; 2];
    fgetxattr(folder, WRITTEN_XATTR, times.as_flattened_mut()).ok()?;
    time(times[0]).zip(time(times[1]))
}
