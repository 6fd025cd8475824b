//! The operations on ranges of NFS 4.2 (RFC 7862): seek, allocate and copy. Unlike those of SMB, they hold for a file that is not marked sparse.

use lease::{ByteRange, Operation};
use storage::Handle;
use tenure_boxed::boxed;

use super::{Extent, Open};
use crate::base::{AccessMask, Cost, Error, Event, Result};
use crate::operations::Caller;

/// The bytes that are copied in one step, and in one request. The client asks for the rest, so a request does not keep its slot for long.
const PIECE_BYTES: u32 = 8 << 20;
const REQUEST_BYTES_MAX: u64 = 64 << 20;

impl Open {
    /// The start of the next hole or data from an offset on, and the file's size. None if there is none before the end.
    #[boxed]
    pub async fn seek(&self, caller: &mut Caller<'_>, offset: u64, for_hole: bool) -> Result<Option<(u64, u64)>> {
        self.ask(caller, &Operation::Read { range: None }).await?;
        Ok(self.run(caller, Cost::Long, move |handle| handle.seek(offset, for_hole)).await?)
    }

    /// Reserves the space of a range, and extends the file to its end.
    #[boxed]
    pub async fn reserve(&self, caller: &mut Caller<'_>, offset: u64, length: u64) -> Result<()> {
        self.require(AccessMask::WRITE_DATA)?;
        let (operation, mark) = (Operation::Write { range: Some(ByteRange::new(offset, length)) }, self.handle.sync_mark());
        self.change(caller, &operation, move |handle| handle.reserve(offset, length)).await?;
        self.share.changes.tell(&[Event::written(&self.handle)]);
        self.store_for_nfs(caller, mark).await
    }

    /// Copies the start of a range of another open, as far as that file reaches. Returns the number of bytes.
    #[boxed]
    pub async fn copy_range(&self, caller: &mut Caller<'_>, source: &Open, (from, to): (u64, u64), length: u64) -> Result<u64> {
        // Another client may have cached writes that make the source longer.
        source.ask(caller, &Operation::Read { range: None }).await?;
        let size = source.run(caller, Cost::Short, Handle::stat).await?.size;
        let length = length.min(size.saturating_sub(from)).min(REQUEST_BYTES_MAX);
        for done in (0..length).step_by(PIECE_BYTES as usize) {
            let piece = u32::try_from(length - done).map_or(PIECE_BYTES, |rest| rest.min(PIECE_BYTES));
            let extent = Extent { from: from + done, to: to.saturating_add(done), length: piece };
            match self.copy_from(caller, source, &[extent]).await.error {
                None => {}
                // The source has been cut off meanwhile. A count of 0 would tell the client that the copy is complete.
                Some(Error::BeyondSource) if done == 0 => return Err(Error::Unavailable),
                Some(Error::BeyondSource) => return Ok(done),
                Some(error) => return Err(error),
            }
        }
        Ok(length)
    }
}
