//! Copies data from one open to another on the server.

use std::sync::Arc;
use std::time::Instant;

use lease::{ByteRange, Operation};
use storage::{Handle, Kind};
use tenure_boxed::boxed;

use super::Open;
use super::operate::ChangePlan;
use super::write::{FILE_BYTES_MAX, check_end};
use crate::base::{AccessMask, Cost, CreateDisposition, Error, Event, FileError, Name, Result, Stat, Times};
use crate::operations::Caller;
use crate::operations::create::Wanted;

/// The bytes of a file that are copied in one step.
const PIECE_BYTES: u32 = 8 << 20;
/// The bytes that one NFS request copies. The client asks for the rest, so a request does not keep
/// its slot for long.
const REQUEST_BYTES_MAX: u64 = 64 << 20;

/// One piece of a copy, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    /// The offset in the source.
    pub from: u64,
    /// The offset in the target.
    pub to: u64,
    /// The length.
    pub length: u32,
}

/// The outcome of a copy. The first extents are copied even if a later one fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Copied {
    /// The number of extents that were copied.
    pub extents: usize,
    /// Why the next one was not.
    pub error: Option<Error>,
}

impl Open {
    /// Fails unless the source may be read and this open written.
    pub fn check_copy_from(&self, source: &Open) -> Result<()> {
        if source.kind() == Kind::Directory || self.kind() == Kind::Directory {
            return Err(Error::NoData);
        }
        source.require_any(AccessMask::READ_DATA | AccessMask::EXECUTE)?;
        self.require_any(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)
    }

    /// Copies extents of another open into this one, in order.
    #[boxed]
    pub async fn copy_from(&self, caller: &mut Caller<'_>, source: &Open, extents: &[Extent]) -> Copied {
        let mut copied = Copied { extents: 0, error: self.check_copy_from(source).err() };
        for run in extents.chunk_by(follows) {
            if copied.error.is_some() {
                break;
            }
            let more = self.copy_run(caller, source, run).await.unwrap_or_else(|error| Copied { extents: 0, error: Some(error) });
            copied = Copied { extents: copied.extents + more.extents, ..more };
        }
        copied
    }

    /// Copies a whole file into this one, with its streams and times, as a Mac asks for. Returns the bytes of its data.
    #[boxed]
    pub async fn copy_whole(&self, caller: &mut Caller<'_>, source: &Open) -> Result<u64> {
        if self.is_stream() || source.is_stream() {
            return self.copy_data(caller, source).await;
        }
        let has_modes = self.has_mode_entries(caller) && self.share.volume.is_unix() && source.share.volume.is_unix();
        let mode = if has_modes { Some(source.mode(caller).await? & 0o777) } else { None };
        // The copy of a private file is never open to others. Its owner still has to write its streams.
        if let Some(mode) = mode {
            self.set_mode_of_entry(caller, mode | 0o600).await?;
        }
        let bytes = self.copy_data(caller, source).await?;
        self.copy_streams(caller, source).await?;
        if self.access.contains(AccessMask::WRITE_ATTRIBUTES) {
            let Stat { created, written, .. } = source.stat(caller).await?;
            self.set_attributes(caller, None, Times { created: Some(created), written: Some(written), ..Times::default() }, None)
                .await?;
        }
        if let Some(mode) = mode {
            self.set_mode_of_entry(caller, mode).await?;
        }
        Ok(bytes)
    }

    /// Copies all named streams of a file or folder.
    pub(crate) async fn copy_streams(&self, caller: &mut Caller<'_>, source: &Open) -> Result<()> {
        for name in source.details(caller, true, false).await?.streams.into_iter().filter_map(|stream| stream.name) {
            let from = source.open_stream(caller, &name, AccessMask::READ_DATA, CreateDisposition::Open).await?;
            let copied = match self.open_stream(caller, &name, AccessMask::WRITE_DATA, CreateDisposition::OverwriteIf).await {
                Ok(to) => to.copy_stream(caller, &from).await.and(to.release(caller).await),
                Err(error) => Err(error),
            };
            copied.and(from.release(caller).await)?;
        }
        Ok(())
    }

    /// Copies a named stream and syncs it. No flush of the client's own open would reach it.
    async fn copy_stream(&self, caller: &mut Caller<'_>, source: &Open) -> Result<()> {
        self.copy_data(caller, source).await?;
        match self.run(caller, Cost::Long, Handle::flush_stream).await {
            // The file system has no sync.
            Err(storage::Error::InvalidParameter | storage::Error::Unsupported) => Ok(()),
            synced => Ok(synced?),
        }
    }

    pub(crate) async fn copy_data(&self, caller: &mut Caller<'_>, source: &Open) -> Result<u64> {
        self.check_copy_from(source)?;
        // Another client may have cached writes that make the source longer.
        source.ask(caller, &Operation::Read { range: None }).await?;
        let size = source.run(caller, Cost::Short, Handle::stat).await?.size;
        for from in (0..size).step_by(PIECE_BYTES as usize) {
            if caller.request.cancellation.is_cancelled() {
                return Err(Error::Rejected(lease::Rejection::Cancelled));
            }
            let length = u32::try_from(size - from).map_or(PIECE_BYTES, |rest| rest.min(PIECE_BYTES));
            self.copy_run(caller, source, &[Extent { from, to: from, length }]).await?.error.map_or(Ok(()), Err)?;
        }
        Ok(size)
    }

    /// Opens a stream of this open's file.
    async fn open_stream(
        &self,
        caller: &mut Caller<'_>,
        name: &Name,
        access: AccessMask,
        how: CreateDisposition,
    ) -> Result<Arc<Open>> {
        self.follow_rename(caller).await;
        let wanted = Wanted::new(self.path().with_stream(name), access, how);
        let created = match &self.share.view.version {
            Some(version) => version.live.open_version(caller, wanted, version.seconds).await,
            None => self.share.open(caller, wanted).await,
        };
        let open = created?.open;
        if open.key.file == self.key.file { Ok(open) } else { open.release(caller).await.and(Err(FileError::NotFound.into())) }
    }

    /// Copies extents that follow each other. The table is asked about them as about one read and one write.
    async fn copy_run(&self, caller: &mut Caller<'_>, source: &Open, run: &[Extent]) -> Result<Copied> {
        let Some(&Extent { from, to, .. }) = run.first() else { return Ok(Copied::default()) };
        let length: u64 = run.iter().map(|extent| u64::from(extent.length)).sum();
        if from.max(to).checked_add(length).is_none_or(|end| end > FILE_BYTES_MAX) {
            return Err(FileError::InvalidParameter.into());
        }
        source.await_rate(caller, length, false).await?;
        self.await_rate(caller, length, true).await?;
        let (write, asked) = (Operation::Write { range: Some(ByteRange::new(to, length)) }, Instant::now());
        self.ask(caller, &write).await?;
        // Last, so that the data is as new as for a read.
        source.ask(caller, &Operation::Read { range: Some(ByteRange::new(from, length)) }).await?;
        let source_handle = Arc::clone(&source.handle);
        let extents = run.to_vec();
        let is_always_sparse = self.is_always_sparse();
        let copy = move |handle: &Handle| {
            if !is_always_sparse {
                check_end(handle, to.saturating_add(length))?;
            }
            let mut copied = Copied::default();
            for extent in extents {
                match handle.copy_from(&source_handle, extent.from, extent.to, extent.length as usize) {
                    Ok(true) => copied.extents += 1,
                    failed => {
                        copied.error = Some(failed.map_or_else(Error::File, |_| Error::BeyondSource));
                        break;
                    }
                }
            }
            Ok(copied)
        };
        let copied = self.make(caller, ChangePlan::new(&write, Cost::Long), asked, copy).await?;
        if copied.extents > 0 {
            let bytes: usize = run[..copied.extents].iter().map(|extent| extent.length as usize).sum();
            caller.count_read(&source.share, bytes);
            caller.count_written(&self.share, bytes as u64);
            self.share.changes.tell(&[Event::written(&self.handle)]);
        }
        Ok(copied)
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

/// True if an extent goes on where the one before it ends, on both sides.
fn follows(one: &Extent, next: &Extent) -> bool {
    let length = u64::from(one.length);
    one.from.checked_add(length) == Some(next.from) && one.to.checked_add(length) == Some(next.to)
}

#[cfg(test)]
mod tests {
    use super::{Extent, follows};

    #[test]
    fn what_follows_is_copied_at_once() {
        let extents = [(0, 8), (4, 12), (8, 17), (u64::MAX, 21), (3, 25)].map(|(from, to)| Extent { from, to, length: 4 });
        let runs: Vec<usize> = extents.chunk_by(follows).map(<[Extent]>::len).collect();
        assert_eq!(runs, [2, 1, 1, 1]);
    }
}
