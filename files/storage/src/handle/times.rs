//! The times of an open file: those that a client sets or freezes (MS-FSA 2.1.5.15.2), and those
//! that a cluster file system fails to move.
//!
//! The host moves its change time with each change, and nobody can set it. So the file's record
//! says which time clients see.
//!
//! Clients check their caches by the times. But GlusterFS keeps the change time when a program sets
//! an extended attribute or an ACL, or calls fallocate(2). It keeps the time of the last write too
//! when a program punches a hole. So the node moves them itself.

use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use rustix::io::Errno;

use super::Handle;
use crate::base::error::Result;
use crate::base::formats::record::{SETTING_LASTS, filetime};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, NOW, Stat, Times, time_of, timespec};
use crate::base::sys::{AtFlags, OFlags, Statx, StatxFlags, Timestamps, fchown, fcntl_getfl, fcntl_setfl, futimens, statx};
use crate::volume::Volume;

/// The times that changes through one handle leave alone (MS-FSA 2.1.1.6).
#[derive(Debug, Default)]
pub(crate) struct KeptTimes {
    changed: Mutex<Option<KeptChange>>,
    /// Writes set the access time. That costs a call to the storage, so only a client that asks for it gets it.
    writes_access: AtomicBool,
}

#[derive(Debug, Clone, Copy)]
struct KeptChange {
    time: SystemTime,
    /// A change through this handle has moved the host's time, and the record does not cover that yet.
    is_under_way: bool,
}

impl Handle {
    /// Says whether changes through this handle leave the change time as it is.
    pub fn keep_changed(&self, keep: bool) -> Result<()> {
        if !keep {
            *self.kept.changed.lock() = None;
        } else if !self.keeps_changed() {
            self.keep_change_time(self.stat()?.changed);
        }
        Ok(())
    }

    pub(crate) fn keeps_changed(&self) -> bool {
        self.kept.changed.lock().is_some()
    }

    pub(crate) fn keep_change_time(&self, time: SystemTime) {
        *self.kept.changed.lock() = Some(KeptChange { time, is_under_way: false });
    }

    /// Says whether reads and writes through this handle leave the access time as it is.
    pub fn keep_accessed(&self, keep: bool) -> Result<()> {
        self.kept.writes_access.store(!keep, Ordering::Relaxed);
        let mut flags = fcntl_getfl(&self.file)?;
        flags.set(OFlags::NOATIME, keep);
        match fcntl_setfl(&self.file, flags) {
            // PERM: the node's user does not own the file, so the mount decides. BADF: the handle cannot read anyway.
            Ok(()) | Err(Errno::PERM | Errno::BADF) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Makes this handle keep the times that another handle of the file keeps.
    pub(crate) fn keep_times_like(&self, other: &Handle) {
        let changed = *other.kept.changed.lock();
        *self.kept.changed.lock() = changed;
        self.kept.writes_access.store(other.kept.writes_access.load(Ordering::Relaxed), Ordering::Relaxed);
        self.keep_written(other.keeps_written.load(Ordering::Relaxed));
    }

    /// Changes attributes or times. The change time moves unless this handle keeps it.
    pub fn change_metadata(&self, change: impl FnOnce(&Handle) -> Result<()>) -> Result<()> {
        if !self.keeps_changed() {
            return self.with_new_change_time(change);
        }
        self.before_change()?;
        self.with_new_change_time(change)?;
        let stored = self.current_record()?.and_then(|record| record.changed);
        if self.change_time_to_store(stored) == stored {
            return Ok(());
        }
        self.change_record(|record| record.changed = self.change_time_to_store(record.changed))
    }

    /// Reads the change time to keep again, because a change through another handle may have moved it.
    pub(crate) fn before_change(&self) -> Result<()> {
        if self.kept.changed.lock().is_none_or(|kept| kept.is_under_way) {
            return Ok(());
        }
        let time = self.stat()?.changed;
        if let Some(kept) = self.kept.changed.lock().as_mut().filter(|kept| !kept.is_under_way) {
            *kept = KeptChange { time, is_under_way: true };
        }
        Ok(())
    }

    /// The change time that belongs in the record after a change through this handle, with the moment at which it was stored.
    pub(crate) fn change_time_to_store(&self, stored: Option<(SystemTime, SystemTime)>) -> Option<(SystemTime, SystemTime)> {
        let mut kept = self.kept.changed.lock();
        let KeptChange { time, is_under_way } = kept.as_mut()?;
        // A young entry covers this change too, so a run of writes stores only two a second.
        let covers = |(shown, set): &(SystemTime, SystemTime)| {
            filetime(*shown) == filetime(*time) && set.elapsed().is_ok_and(|age| age < SETTING_LASTS / 2)
        };
        *is_under_way = false;
        stored.filter(covers).or(Some((*time, SystemTime::now())))
    }

    /// Sets the access time after a write, if the client has asked for that (MS-FSA 2.1.4.17).
    pub(crate) fn note_write_access(&self) -> Result<()> {
        if !self.kept.writes_access.load(Ordering::Relaxed) {
            return Ok(());
        }

        match futimens(&self.file, &Timestamps { last_access: NOW, last_modification: timespec(None) }) {
            // Only the owner may set one time alone, and the data is written in any case.
            Ok(()) | Err(Errno::PERM) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Sets times (MS-FSA 2.1.5.15.2). Later changes through this handle leave a change time that was set as it is.
    pub fn set_times(&self, times: Times) -> Result<()> {
        if let Some(created) = times.created {
            self.change_record(|record| record.created = Some(created))?;
        }
        if times.accessed.is_some() || times.written.is_some() {
            let stamps = Timestamps { last_access: timespec(times.accessed), last_modification: timespec(times.written) };
            futimens(&self.file, &stamps)?;
        }
        if let Some(written) = times.written {
            self.keep_written(true);
            if self.kind == Kind::Directory {
                self.volume.mount().note_folder_time(&self.file, written)?;
            }
        }
        if let Some(changed) = times.changed {
            // Last: it is kept with the moment at which it was set.
            self.change_record(|record| record.changed = Some((changed, SystemTime::now())))?;
            self.keep_change_time(changed);
        }
        Ok(())
    }

    /// Whether what is written through this handle from now on leaves the time of the last write as it is (MS-FSA 2.1.5.15.2).
    pub fn keep_written(&self, keep: bool) {
        self.keeps_written.store(keep, Ordering::Relaxed);
    }

    fn may_miss_times(&self) -> bool {
        self.volume.mount().is_remote() && !self.volume.mount().is_only_ceph()
    }

    /// Changes metadata, and moves the host's change time if the change has not done so.
    pub fn with_new_change_time(&self, change: impl FnOnce(&Handle) -> Result<()>) -> Result<()> {
        let begun = SystemTime::now();
        change(self)?;
        if !self.may_miss_times() {
            return Ok(());
        }
        let facts = identity::facts(&self.file)?;
        if time_of(facts.stx_ctime) >= begun {
            return Ok(());
        }
        let same = Timestamps { last_access: timespec(Some(time_of(facts.stx_atime))), last_modification: timespec(None) };
        match futimens(&self.file, &same) {
            // Any user may make this call. It comes second, because it takes a setuid bit away.
            Err(Errno::PERM) => Ok(fchown(&self.file, None, None)?),
            set => Ok(set?),
        }
    }

    /// Moves the times of a file after fallocate(2) has changed its data.
    pub(crate) fn note_fallocate(&self, file: &File) -> Result<()> {
        if !self.may_miss_times() {
            return Ok(());
        }
        // A user who may write the file can set only both times together.

        Ok(futimens(file, &Timestamps { last_access: NOW, last_modification: NOW })?)
    }

    /// Reads the file's stamp past the caches of the node and of the kernel.
    pub fn stamp(&self) -> Result<Stamp> {
        Ok(Stamp::of_facts(&identity::synced_facts(&self.file)?))
    }
}

/// The attributes by which clients check their caches of a file.
///
/// It tells cheaply whether any program has changed a file, on this machine or on another.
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

impl Volume {
    /// Like [`Handle::stamp`], for whatever has this path now. It takes one call.
    pub fn stamp_at(&self, path: &SmbPath) -> Result<Stamp> {
        let names: Vec<&[u8]> = path.names().iter().map(Name::host_bytes).collect();
        let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::STATX_FORCE_SYNC;
        Ok(Stamp::of_facts(&statx(self.root_fd(), names.join(&b'/'), flags, StatxFlags::BASIC_STATS)?))
    }
}
