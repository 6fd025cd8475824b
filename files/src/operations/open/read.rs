//! Reads data (MS-FSA 2.1.5.3), and finds the ranges that hold any (2.1.5.10.23, and SEEK of NFS).

use lease::{ByteRange, Operation};
use tenure_boxed::boxed;

use super::{Open, SHORT_BYTES_MAX};
use crate::base::{AccessMask, Cost, Error, FileError, Kind, Result};
use crate::operations::Caller;

impl Open {
    /// Appends up to `length` bytes to a buffer. Returns the buffer and their number, which is lower at the end of the file.
    ///
    /// The service calls `buffer` once no other client is in the way, so that a waiting read takes no memory.
    pub async fn read(
        &self,
        caller: &mut Caller<'_>,
        offset: u64,
        length: usize,
        buffer: impl FnOnce() -> Vec<u8>,
    ) -> Result<(Vec<u8>, usize)> {
        if !self.is_finder_info() {
            self.await_rate(caller, length as u64, false).await?;
            let read = self.read_data(caller, offset, length, buffer).await;
            self.refund_rate(length - read.as_ref().map_or(0, |(_, count)| *count));
            return read;
        }
        let (info, mut buffer) = (self.read_info(caller, offset, length).await?, buffer());
        buffer.extend_from_slice(&info);
        Ok((buffer, info.len()))
    }

    pub(super) async fn read_data(
        &self,
        caller: &mut Caller<'_>,
        offset: u64,
        length: usize,
        buffer: impl FnOnce() -> Vec<u8>,
    ) -> Result<(Vec<u8>, usize)> {
        if self.kind() == Kind::Directory {
            return Err(Error::NoData);
        }
        self.require_any(AccessMask::READ_DATA | AccessMask::EXECUTE)?;
        end_of(offset, length as u64)?;
        if length == 0 || self.special.is_some() {
            return Ok((buffer(), 0));
        }
        // Linux reads whole pages, so a lock on a few bytes would refuse reads of their neighbours. Without an open, the range brings the check of share modes.
        let range = if self.is_posix {
            self.is_foreign.then_some(ByteRange::new(offset, 0))
        } else {
            Some(ByteRange::new(offset, length as u64))
        };
        self.ask(caller, &Operation::Read { range }).await?;
        let mut buffer = buffer();
        if let Some(count) = self.handle.read_from_memory(&mut buffer, length, offset) {
            caller.count_read(&self.share, count);
            return Ok((buffer, count));
        }
        let read = self.run(caller, Cost::short_if(length <= SHORT_BYTES_MAX), move |handle| {
            let count = handle.read_into(&mut buffer, length, offset)?;
            Ok((buffer, count))
        });
        Ok(read.await.inspect(|(_, count)| caller.count_read(&self.share, *count))?)
    }

    /// The offsets and lengths of the first parts of a range that may hold something else than zeroes.
    #[boxed]
    pub async fn allocated_ranges(
        &self,
        caller: &mut Caller<'_>,
        from: u64,
        length: u64,
        count_max: usize,
    ) -> Result<Vec<(u64, u64)>> {
        self.require_kind(Kind::File)?;
        self.require(AccessMask::READ_DATA)?;
        let end = end_of(from, length)?;
        self.ask(caller, &Operation::Read { range: None }).await?;
        Ok(self.run(caller, Cost::Long, move |handle| handle.allocated_ranges(from, end, count_max)).await?)
    }

    /// The start of the next hole or data from an offset on, and the file's size. None if there is none before the end.
    #[boxed]
    pub async fn seek(&self, caller: &mut Caller<'_>, offset: u64, for_hole: bool) -> Result<Option<(u64, u64)>> {
        self.ask(caller, &Operation::Read { range: None }).await?;
        Ok(self.run(caller, Cost::Long, move |handle| handle.seek(offset, for_hole)).await?)
    }
}

/// The end of a range. Offsets are signed where files are kept.
fn end_of(offset: u64, length: u64) -> Result<u64> {
    Ok(offset.checked_add(length).filter(|end| i64::try_from(*end).is_ok()).ok_or(FileError::InvalidParameter)?)
}
