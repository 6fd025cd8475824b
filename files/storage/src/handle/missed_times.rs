//! Moves the times that a cluster file system leaves alone, because clients check their caches by
//! them.
//!
//! GlusterFS keeps the change time when a program sets an extended attribute or an ACL, or calls
//! fallocate(2). It keeps the time of the last write too when a program punches a hole.

use std::fs::File;
use std::time::SystemTime;

use rustix::io::Errno;

use super::Handle;
use crate::base::error::Result;
use crate::base::identity;
use crate::base::stat::{NOW, time_of, timespec};
use crate::base::sys::{Timestamps, fchown, futimens};

impl Handle {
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
}
