//! Moves the data between the unnamed stream and a named one.
//!
//! The source loses its data only when the copy is on the disk. If the node dies before that, the source is as it was.

use std::sync::Arc;

use lease::{OpenInfo, Operation, OplockLevel, Rejection, Share as ShareMode};
use storage::Error::{AccessDenied, Unavailable, Unsupported};
use storage::{Handle, Name};

use super::claim::{IN_USE, SHARE_ALL};
use crate::base::{AccessMask, Cost, CreateOptions, Error, Result};
use crate::operations::{Caller, Open};

/// The bytes that are copied in one step. The node checks its fence before each.
const PIECE_BYTES: usize = 8 << 20;
/// A write that the claim's lock does not refuse.
pub(crate) const WRITE: Operation = Operation::Write { range: None };
const RESIZE: Operation = Operation::Resize { allocation: None };

impl Open {
    /// The share mode of this open. Fails if the open has a promise that an open of another stream could not keep.
    pub(super) async fn check_movable(&self, caller: &Caller<'_>) -> Result<ShareMode> {
        let own = self.opens_of_stream(caller).await?.into_iter().find(|open| open.id == self.id);
        // A durable open ends with its lease or oplock, which the move breaks. A persistent or resilient one would outlast that.
        let outlasts = |own: &OpenInfo| {
            own.durable.is_some_and(|durable| durable.persistent || own.key.is_none() && own.oplock == OplockLevel::None)
        };
        if self.options.contains(CreateOptions::DELETE_ON_CLOSE) || own.as_ref().is_some_and(outlasts) {
            return Err(Unsupported.into());
        }
        Ok(own.map_or(SHARE_ALL, |own| own.share))
    }

    /// Moves the data of the claimed `source` to the stream of this name, and returns an open of that.
    pub(super) async fn move_data(
        &self,
        caller: &mut Caller<'_>,
        source: &Open,
        (name, replaces): (Option<Name>, bool),
        share: ShareMode,
    ) -> Result<Arc<Open>> {
        // Until this open is closed, the new one must not conflict with it over DELETE (MS-FSA 2.1.5.1.2.1).
        let mut access = self.access;
        access.set(AccessMask::DELETE, name.is_some() || share.0 & ShareMode::DELETE != 0);
        let share = ShareMode(share.0 | ShareMode::DELETE);
        let open = move |own: &Handle| {
            let target = name.map_or_else(|| own.open_sibling(None), |name| own.draft_stream(&name))?;
            if own.is_writable() && target.is_writable() { Ok(target) } else { Err(AccessDenied) }
        };
        let handle = self.run(caller, Cost::Long, open).await?;
        let mut target = self.open_in_table(caller, handle, (access, share)).await?;
        (target.access, target.options) = (self.access, self.options);
        target.note_position(self.position());
        let target = Arc::new(target);
        let Err(error) = self.fill_and_commit(caller, source, &target, replaces).await else { return Ok(target) };
        if target.is_stream()
            && let Err(error) = target.run(caller, Cost::Long, Handle::discard_draft).await
        {
            tracing::warn!(file = %self.key, %error, "cannot remove the copy of a stream after a failed rename; it takes space");
        }
        self.handle.set_moving(false);
        // The client gets the first error. If the close fails too, the end of the session closes the open.
        target.release(caller).await.ok();
        Err(error)
    }

    async fn fill_and_commit(&self, caller: &mut Caller<'_>, source: &Open, target: &Open, replaces: bool) -> Result<()> {
        // A write of this very open may have passed the table before the claim.
        let stop = |own: &Handle| {
            own.set_moving(true);
            Ok(())
        };
        self.run(caller, Cost::Long, stop).await?;
        if let Err(error) = target.fill_from(caller, source).await {
            if !target.is_stream() {
                target.change(caller, &RESIZE, |file| file.set_len(0)).await?;
            }
            return Err(error);
        }
        // From here on nothing is undone: a call that reports an error may still have emptied the source.
        let (copy, fence) = (Arc::clone(&target.handle), Arc::clone(&caller.service));
        let commit = move |source: &Handle| {
            if copy.stream_name().is_some() {
                copy.publish_draft(replaces)?;
            }
            copy.flush_with_names()?;
            if !fence.allows() {
                return Err(Unavailable);
            }
            if source.stream_name().is_some() { source.unlink() } else { source.set_len(0) }
        };
        source.change(caller, &RESIZE, commit).await
    }

    /// Copies all data of the source into this empty stream, and puts it on the disk. Holes stay holes.
    async fn fill_from(&self, caller: &mut Caller<'_>, source: &Open) -> Result<()> {
        let survey =
            |source: &Handle| source.stat().and_then(|stat| Ok((stat.size, source.allocated_ranges(0, stat.size, usize::MAX)?)));
        let (size, ranges) = source.run(caller, Cost::Long, survey).await?;
        for (begin, end) in ranges.into_iter().map(|(begin, length)| (begin, begin.saturating_add(length))) {
            for at in (begin..end).step_by(PIECE_BYTES) {
                if caller.request.cancellation.is_cancelled() {
                    return Err(Error::Rejected(Rejection::Cancelled));
                }
                let length = usize::try_from(end - at).map_or(PIECE_BYTES, |rest| rest.min(PIECE_BYTES));
                let from = Arc::clone(&source.handle);
                if !self.change(caller, &WRITE, move |copy| copy.copy_from(&from, at, at, length)).await? {
                    return Err(IN_USE);
                }
            }
        }
        self.change(caller, &RESIZE, move |copy| copy.set_len(size).and_then(|()| copy.flush())).await?;
        // A lock does not stop a client that opens the file now and overwrites it.
        let now = source.run(caller, Cost::Long, Handle::stat).await?;
        if now.size == size && now.links > 0 { Ok(()) } else { Err(IN_USE) }
    }
}
