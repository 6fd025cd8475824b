//! Tells cheaply whether any program has changed a file, on this machine or on another.

use std::time::SystemTime;

use super::Handle;
use crate::base::error::Result;
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Stat, time_of};
use crate::base::sys::{AtFlags, Statx, StatxFlags, statx};
use crate::volume::Volume;

/// The attributes by which clients check their caches of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    changed: SystemTime,
    written: SystemTime,
    size: u64,
}

impl Stamp {
    /// The stamp of the attributes that an NFS client gets.
    pub fn of(stat: &Stat) -> Stamp {
        Stamp { changed: stat.changed, written: stat.written, size: stat.size }
    }

    fn of_facts(facts: &Statx) -> Stamp {
        Stamp { changed: time_of(facts.stx_ctime), written: time_of(facts.stx_mtime), size: facts.stx_size }
    }
}

impl Handle {
    /// Reads the file's stamp past the caches of the node and of the kernel.
    pub fn stamp(&self) -> Result<Stamp> {
        Ok(Stamp::of_facts(&identity::synced_facts(&self.file)?))
    }
}

impl Volume {
    /// Like [`Handle::stamp`], for whatever has this path now. It takes one call.
    pub fn stamp_at(&self, path: &SmbPath) -> Result<Stamp> {
        let names: Vec<&[u8]> = path.names().iter().map(Name::host_bytes).collect();
        let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::STATX_FORCE_SYNC;
        Ok(Stamp::of_facts(&statx(self.root_fd(), names.join(&b'/'), flags, StatxFlags::BASIC_STATS)?))
    }
}
