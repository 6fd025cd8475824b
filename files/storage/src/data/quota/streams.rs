//! Counts named streams against the quotas of their files, although they lie in `.tenure`.
//!
//! A stream has the owners of its file, so the kernel charges it to their quotas. For the quota of
//! a folder below the root, the nodes keep [an account](crate::volume::charges).

use std::sync::atomic::Ordering;

use rustix::io::Errno;

use super::LimitedFolder;
use crate::base::error::Result;
use crate::base::identity;
use crate::base::sys::{self, OFlags};
use crate::handle::{Handle, OpenStream};
use crate::mount::folder::open_private;
use crate::mount::{hidden_folder, xattr};
use crate::volume::charges::{CHARGED_XATTR, CHARGES, FREE_STREAM_BYTES, UNIT_BYTES};

/// A file of up to this size is not checked against the charges, because that takes several round trips.
const UNCHECKED_FILE_BYTES: u64 = 64 << 10;

impl Handle {
    /// Fails as a quota does unless the data may grow to this size. It charges a stream for that size.
    pub(crate) fn make_room(&self, end: u64) -> Result<()> {
        if !self.volume.mount().allows_size(end) {
            return Err(Errno::FBIG.into());
        }
        if end <= self.room_until.load(Ordering::Relaxed) {
            return Ok(());
        }
        let room_until = match &self.stream {
            Some(stream) => self.give_to_owner(&stream.file).and_then(|()| self.charge(stream, end))?,
            None if end <= UNCHECKED_FILE_BYTES => return Ok(()),
            None => self.room_beside_streams()?,
        };
        self.room_until.store(room_until, Ordering::Relaxed);
        if self.stream.is_none() && end > room_until { Err(Errno::DQUOT.into()) } else { Ok(()) }
    }

    /// The largest size that a file may reach. Named streams use up a part of its quotas.
    fn room_beside_streams(&self) -> Result<u64> {
        if !self.volume.has_folder_quotas()? || self.volume.charges_at(".")?.is_none() {
            return Ok(u64::MAX);
        }
        let own = self.size()?;
        // CephFS may not have counted the last writes to this file yet.
        let room = |folder: &LimitedFolder| own + folder.quota().free_bytes.saturating_sub(own.saturating_sub(folder.used_bytes));
        Ok(self.limited_folders()?.iter().filter(|folder| folder.charged_bytes > 0).map(room).min().unwrap_or(u64::MAX))
    }

    /// Charges a stream for this size. Returns the size up to which it needs no further charge, even if another handle shortens it.
    fn charge(&self, stream: &OpenStream, end: u64) -> Result<u64> {
        if end <= FREE_STREAM_BYTES {
            return Ok(FREE_STREAM_BYTES);
        }
        let _turn = self.large_write.lock();
        let limited = self.limited_folders()?;
        let limited: Vec<_> = limited.iter().filter_map(|folder| Some((folder.id?.to_string(), folder.quota()))).collect();
        if limited.is_empty() {
            return Ok(u64::MAX);
        }
        let (units, name) = (end.max(self.size()?).div_ceil(UNIT_BYTES), stream.id.to_string());
        let paths: Vec<String> = limited.iter().map(|(folder, _)| format!("{folder}/{name}")).collect();
        if xattr::get(&stream.file, CHARGED_XATTR)?.as_deref() != Some(paths.join("\n").as_bytes()) {
            self.volume.lower_charges(&stream.file, 0)?;
            xattr::set(&stream.file, CHARGED_XATTR, paths.join("\n").as_bytes())?;
        }
        let (charges, mut growing) = (hidden_folder::directory(self.volume.hidden(), CHARGES)?, Vec::new());
        for (folder, quota) in limited {
            let charge = open_private(hidden_folder::directory(&charges, &folder)?, &name, OFlags::WRONLY | OFlags::CREATE)?;
            let more = units.saturating_sub(identity::synced_facts(&charge)?.stx_size);
            if more > quota.free_bytes / UNIT_BYTES {
                return Err(Errno::DQUOT.into());
            }
            growing.extend((more > 0).then_some(charge));
        }
        growing.iter().try_for_each(|charge| sys::set_len(charge, units))?;
        Ok(FREE_STREAM_BYTES)
    }
}
