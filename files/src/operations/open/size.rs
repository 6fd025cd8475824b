//! Sets the end and the allocation size of a file (MS-FSA 2.1.5.15.5, 2.1.5.15.1), and reserves a
//! range for NFS 4.2. A file also grows in `write`, `copy`, `rename_stream` and `create/finish`.

use lease::{Aspect, ByteRange, Operation};
use storage::{Handle, Kind};
use tenure_boxed::boxed;

use super::Open;
use super::write::{FILE_BYTES_MAX, check_end};
use crate::base::{AccessMask, Event, Result};
use crate::operations::Caller;

/// What the host keeps for a file comes in pieces of so many bytes, as far as locks are concerned.
const UNIT_BYTES: u64 = 4096;

impl Open {
    /// Cuts the file off, or extends it with zeroes.
    #[boxed]
    pub async fn set_end(&self, caller: &mut Caller<'_>, bytes: u64) -> Result<()> {
        if self.is_finder_info() {
            return self.keep_info_length(bytes);
        }
        if self.is_always_sparse() {
            return self.resize(caller, bytes, Handle::set_len).await;
        }
        self.resize(caller, bytes, |handle, bytes| check_end(handle, bytes).and_then(|()| handle.set_len(bytes))).await
    }

    /// Reserves space for the file. The space is rounded up to whole units, and less than the size cuts the file off.
    #[boxed]
    pub async fn set_allocation(&self, caller: &mut Caller<'_>, bytes: u64) -> Result<()> {
        if self.is_finder_info() {
            return self.keep_info_length(0);
        }
        self.resize(caller, bytes, |handle, bytes| handle.allocate(bytes.next_multiple_of(UNIT_BYTES))).await
    }

    pub(super) async fn resize(
        &self,
        caller: &mut Caller<'_>,
        bytes: u64,
        change: fn(&Handle, u64) -> storage::Result<()>,
    ) -> Result<()> {
        self.require(AccessMask::WRITE_DATA)?;
        self.require_kind(Kind::File)?;
        if bytes > FILE_BYTES_MAX {
            return Err(storage::Error::InvalidParameter.into());
        }
        let operation = Operation::Resize { allocation: Some(bytes.next_multiple_of(UNIT_BYTES)) };
        self.alter(caller, &operation, Aspect::Size(bytes), Box::new(move |handle| change(handle, bytes))).await?;
        self.share.changes.tell(&[Event::written(&self.handle)]);
        Ok(())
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
}
