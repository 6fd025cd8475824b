//! SEEK, ALLOCATE, DEALLOCATE and COPY (RFC 7862, 15.1, 15.2, 15.4, 15.11). Each change is on disk before its reply, since no COMMIT follows.

use files::{Caller, FILE_BYTES_MAX};

use super::Compound;
use super::data::{FILE_SYNC, refused};
use crate::decode::OnRange;
use crate::state::{READ, StateId, WRITE};
use crate::status::{Result, Status};
use crate::xdr::Writer;

impl Compound {
    pub(super) async fn on_range(&mut self, caller: &mut Caller<'_>, operation: OnRange) -> Result<()> {
        match operation {
            OnRange::Seek { state, offset, for_hole } => {
                let open = self.open_for(caller, state, READ).await?;
                let found = open.seek(caller, offset, for_hole).await.map_err(|error| refused(error, state))?;
                let (offset, size) = found.ok_or(Status::NXIO)?;
                self.out.flag(offset >= size).u64(offset);
                Ok(())
            }
            OnRange::Allocate { state, offset, length, frees } => {
                let (open, end) = (self.open_for(caller, state, WRITE).await?, offset.saturating_add(length));
                Status::INVAL.when(length == 0)?;
                Status::FBIG.when(!frees && end > FILE_BYTES_MAX)?;
                let changed = if frees {
                    open.punch_hole(caller, offset.min(FILE_BYTES_MAX), end.min(FILE_BYTES_MAX)).await
                } else {
                    open.reserve(caller, offset, length).await
                };
                changed.map_err(|error| refused(error, state))?;
                self.life.note_sync(&open.share, open.sync(caller).await).map_err(|error| refused(error, state))
            }
            OnRange::Copy { states, offsets, length } => Box::pin(self.copy(caller, states, offsets, length)).await,
        }
    }

    /// Copies from the saved file to the current one.
    async fn copy(
        &mut self,
        caller: &mut Caller<'_>,
        (from, to): (StateId, StateId),
        offsets: (u64, u64),
        length: u64,
    ) -> Result<()> {
        self.check_same_share()?;
        let (target, key) = (self.open_for(caller, to, WRITE).await?, self.key()?);
        std::mem::swap(&mut self.current, &mut self.saved);
        let source = (self.open_for(caller, from, READ).await, self.key());
        std::mem::swap(&mut self.current, &mut self.saved);
        Status::INVAL.when(source.1? == key)?;
        Status::FBIG.when(offsets.1 >= FILE_BYTES_MAX)?;
        // A length of 0 means all up to the end.
        let length = if length == 0 { u64::MAX } else { length }.min(FILE_BYTES_MAX - offsets.1);
        let copied = target.copy_range(caller, &*source.0?, offsets, length).await.map_err(|error| refused(error, to))?;
        self.life.note_sync(&target.share, target.sync(caller).await).map_err(|error| refused(error, to))?;
        // No stateid for a callback, and the copy was consecutive and synchronous.
        self.out.count(0).u64(copied).u32(FILE_SYNC).u64(self.life.verifier(&target.share)).flag(true).flag(true);
        Ok(())
    }
}
