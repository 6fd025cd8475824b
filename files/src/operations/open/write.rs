//! Writes data (MS-FSA 2.1.5.4) or zeroes (2.1.5.10.39), and flushes them to disk (2.1.5.7).

use bytes::Bytes;
use lease::{ByteRange, Operation};
use storage::{Attributes, Handle, Kind, Stat};
use tenure_boxed::boxed;

use super::operate::ChangePlan;
use super::{Open, SHORT_BYTES_MAX};
use crate::base::{AccessMask, Cost, Error, Event, Result};
use crate::operations::Caller;

/// The most bytes that a file can have, as on NTFS with clusters of 64 KiB. A virtual disk of
/// 64 TiB fits, together with its own tables. The file system may allow less.
pub const FILE_BYTES_MAX: u64 = (1 << 48) - (64 << 10);
/// The largest file of NTFS with clusters of 4 KiB. On a smaller volume, a file of exactly this
/// size gets DISK_FULL, and a larger one INVALID_PARAMETER (smb2.rw.invalid). Sparse files are
/// exempt.
const SMALL_VOLUME_FILE_BYTES_MAX: u64 = (1 << 44) - (64 << 10);

/// Where a write goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteAt {
    /// To this offset, even through an open that may only append. Windows does the same (smb2.rw.append).
    Offset(u64),
    /// To wherever the file ends. Only an open that may do nothing but append can say so.
    End,
}

impl Open {
    /// Writes all of the data. Every node reads it once this returns. With `through` it is on disk by then.
    #[boxed]
    pub async fn write(&self, caller: &mut Caller<'_>, at: WriteAt, data: Bytes, through: bool) -> Result<()> {
        // A write that is refused must not use up the limits of those who may write.
        if self.check_write(at, data.len() as u64).is_ok() {
            self.await_rate(caller, data.len() as u64, true).await?;
        }
        let _writing = self.share.writing.read().await;
        if self.is_finder_info() && !data.is_empty() {
            Box::pin(self.write_info(caller, at, &data)).await?;
            return if through { self.sync(caller).await } else { Ok(()) };
        }
        self.write_data(caller, at, data, through).await
    }

    pub(super) async fn write_data(&self, caller: &mut Caller<'_>, at: WriteAt, data: Bytes, through: bool) -> Result<()> {
        let length = data.len() as u64;
        self.check_write(at, length)?;
        if data.is_empty() {
            return Ok(());
        }
        let cost = Cost::short_if(data.len() <= SHORT_BYTES_MAX);
        // Where the end is shows when it is written: until then it may be anywhere.
        let range = if let WriteAt::Offset(offset) = at { Some(ByteRange::new(offset, length)) } else { None };
        let is_always_sparse = self.is_always_sparse();
        let write = move |handle: &Handle| {
            let mark = handle.sync_mark();
            let offset = match at {
                WriteAt::End => handle.append(&data)?,
                WriteAt::Offset(offset) => {
                    if !is_always_sparse {
                        check_end(handle, offset.saturating_add(length))?;
                    }
                    handle.write_at(&data, offset)?;
                    offset
                }
            };
            // The sync of another request may have received the error of this write.
            handle.check_syncs_since(mark)?;
            Ok(offset.saturating_add(length))
        };
        let operation = Operation::Write { range };
        let asked = self.ask(caller, &operation).await?;
        let plan = ChangePlan { operation: &operation, cost, write_through: through };
        self.note_position(self.make(caller, plan, asked, write).await?);
        caller.count_written(&self.share, length);
        self.share.changes.tell(&[Event::written(&self.handle)]);
        Ok(())
    }

    fn check_write(&self, at: WriteAt, length: u64) -> Result<()> {
        if self.kind() == Kind::Directory {
            return Err(Error::NoData);
        }
        self.require_any(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)?;
        let end_max = if length == 0 { i64::MAX.unsigned_abs() } else { FILE_BYTES_MAX };
        let valid = match at {
            WriteAt::End => !self.access.contains(AccessMask::WRITE_DATA),
            WriteAt::Offset(offset) => offset.checked_add(length).is_some_and(|end| end <= end_max),
        };
        if valid { Ok(()) } else { Err(storage::Error::InvalidParameter.into()) }
    }

    /// Makes all bytes from one offset up to the other zero. The file gets no longer.
    #[boxed]
    pub async fn zero(&self, caller: &mut Caller<'_>, from: u64, to: u64) -> Result<()> {
        self.zero_range(caller, (from, to), false).await
    }

    /// Makes those bytes zero, and frees their space.
    #[boxed]
    pub async fn punch_hole(&self, caller: &mut Caller<'_>, from: u64, to: u64) -> Result<()> {
        self.zero_range(caller, (from, to), true).await
    }

    async fn zero_range(&self, caller: &mut Caller<'_>, (from, to): (u64, u64), frees: bool) -> Result<()> {
        self.require_kind(Kind::File)?;
        self.require(AccessMask::WRITE_DATA)?;
        if from > to {
            return Err(storage::Error::InvalidParameter.into());
        }
        let (mut at, mark) = (from, self.handle.sync_mark());
        while at < to {
            // What takes long is done in pieces: each is asked for, and none is written after the end of this incarnation.
            let operation = Operation::Write { range: Some(ByteRange::new(at, to - at)) };
            at = self.change(caller, &operation, move |handle| handle.zero_range(at, to, frees)).await?;
        }
        if from < to {
            self.share.changes.tell(&[Event::written(&self.handle)]);
            self.store_for_nfs(caller, mark).await?;
        }
        Ok(())
    }

    /// Waits for the writes that other clients have cached, and puts the file on disk.
    #[boxed]
    pub async fn flush(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.flush_with(caller, false).await
    }

    /// Flushes the file. With `with_names` it also syncs the folders on its path, as a Mac's full sync asks.
    #[boxed]
    pub async fn flush_with(&self, caller: &mut Caller<'_>, with_names: bool) -> Result<()> {
        // The rights to add a file or a directory have the same bits.
        self.require_any(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)?;
        if self.special.is_some() {
            return self.sync_special(caller).await;
        }
        if self.kind() == Kind::File {
            self.ask(caller, &Operation::Read { range: None }).await?;
        }
        self.sync_with(caller, with_names).await
    }

    /// Puts the writes through this node on disk.
    #[boxed]
    pub async fn sync(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.sync_with(caller, false).await
    }

    async fn sync_with(&self, caller: &mut Caller<'_>, with_names: bool) -> Result<()> {
        if self.is_version() {
            return Ok(());
        }
        self.check_earlier_writes(caller).await?;
        let with_names = with_names || self.share.config().continuously_available;
        if with_names {
            self.follow_rename(caller).await;
        }
        let mark = self.mark_for_flush();
        let (is_posix, covered) = (self.is_posix, self.tracked().map(|tracked| (tracked, tracked.changes())));
        let flush = move |handle: &Handle| {
            if with_names {
                handle.flush_with_names()
            } else if is_posix {
                handle.flush()
            } else {
                handle.flush_with_attributes()
            }?;
            handle.check_syncs_since(mark)
        };
        self.run(caller, Cost::Long, flush).await?;
        if let Some((tracked, changes)) = covered {
            tracked.note_synced(changes);
        }
        Ok(())
    }
}

/// Applies the limit of NTFS to the new end of a file that is not marked sparse.
///
/// The free space does not count, because a hole takes none on the host. Most clients leave holes
/// without marking the file.
pub(super) fn check_end(handle: &Handle, end: u64) -> storage::Result<()> {
    if end < SMALL_VOLUME_FILE_BYTES_MAX {
        return Ok(());
    }
    let Stat { size, attributes, .. } = handle.stat()?;
    if end <= size || attributes.contains(Attributes::SPARSE) {
        return Ok(());
    }
    let space = handle.volume().space()?;
    if space.total_units.saturating_mul(space.unit_bytes) > SMALL_VOLUME_FILE_BYTES_MAX {
        return Ok(());
    }
    Err(if end > SMALL_VOLUME_FILE_BYTES_MAX { storage::Error::InvalidParameter } else { storage::Error::DiskFull })
}
