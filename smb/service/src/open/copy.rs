//! Copies data from one open to another on the server.

use std::sync::Arc;
use std::time::Instant;

use lease::{ByteRange, Operation};
use smb_files::{Handle, Kind};

use super::Open;
use super::write::{FILE_BYTES_MAX, check_room};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::share::Cost;
use crate::terms::{AccessMask, FileError};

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

    /// Copies extents that follow each other. The table is asked about them as about one read and one write.
    async fn copy_run(&self, caller: &mut Caller<'_>, source: &Open, run: &[Extent]) -> Result<Copied> {
        let Some(&Extent { from, to, .. }) = run.first() else { return Ok(Copied::default()) };
        let length: u64 = run.iter().map(|extent| u64::from(extent.length)).sum();
        if from.max(to).checked_add(length).is_none_or(|end| end > FILE_BYTES_MAX) {
            return Err(FileError::InvalidParameter.into());
        }
        let (write, asked) = (Operation::Write { range: Some(ByteRange::new(to, length)) }, Instant::now());
        self.ask(caller, &write).await?;
        // Last, so that the data is as new as for a read.
        source.ask(caller, &Operation::Read { range: Some(ByteRange::new(from, length)) }).await?;
        let (source, run, through) = (Arc::clone(&source.handle), run.to_vec(), self.writes_through());
        let copy = move |handle: &Handle| {
            check_room(handle, to, length)?;
            let mut copied = Copied::default();
            for extent in run {
                match handle.copy_from(&source, extent.from, extent.to, extent.length as usize) {
                    Ok(true) => copied.extents += 1,
                    failed => {
                        copied.error = Some(failed.map_or_else(Error::File, |_| Error::BeyondSource));
                        break;
                    }
                }
            }
            if through {
                handle.flush()?;
            }
            Ok(copied)
        };
        let copied = self.make(caller, (&write, Cost::Long), asked, copy).await?;
        if copied.extents > 0 {
            self.share.changes.tell(&[Event::written(&self.handle)]);
        }
        Ok(copied)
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
