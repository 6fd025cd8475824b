//! Reads and sets times, attributes and extended attributes (MS-FSA 2.1.5.12, 2.1.5.15.2,
//! 2.1.5.15.6, 2.1.5.10.36).

use lease::{Aspect, Operation};
use policy::OwnerChange;
use storage::{Attributes, Handle, Kind, Stat, StreamInfo, Times};
use tenure_boxed::boxed;

use super::{AppleStream, Open};
use crate::base::{AccessMask, CompletionFilter, Cost, Event, FullEa, Result};
use crate::operations::Caller;
use crate::share::extended;

impl Open {
    /// File or folder. For a named stream, the kind of the file that has it.
    pub fn file_kind(&self) -> Kind {
        self.handle.file_kind()
    }

    /// Says whether requests through this open leave the access time and the change time alone. None changes nothing.
    #[boxed]
    pub async fn keep_times(&self, caller: &mut Caller<'_>, accessed: Option<bool>, changed: Option<bool>) -> Result<()> {
        self.require(AccessMask::WRITE_ATTRIBUTES)?;
        if accessed.is_none() && changed.is_none() || self.special.is_some() {
            return Ok(());
        }
        let keep = move |handle: &Handle| {
            accessed.map_or(Ok(()), |keep| handle.keep_accessed(keep))?;
            changed.map_or(Ok(()), |keep| handle.keep_changed(keep))
        };
        Ok(self.run(caller, Cost::Short, keep).await?)
    }

    /// Sets the attributes and the times that are given. `keep_written` says whether later writes through this open leave the last write time alone.
    #[boxed]
    pub async fn set_attributes(
        &self,
        caller: &mut Caller<'_>,
        attributes: Option<Attributes>,
        times: Times,
        keep_written: Option<bool>,
    ) -> Result<()> {
        self.require(AccessMask::WRITE_ATTRIBUTES)?;
        if self.special.is_some() {
            return Box::pin(self.change_special(caller, OwnerChange::default(), times)).await;
        }
        if let Some(keep) = keep_written {
            self.handle.keep_written(keep);
        }
        if attributes.is_none() && times == Times::default() {
            return Ok(());
        }
        if self.seal.is_some() && attributes.is_some_and(|attributes| attributes.contains(Attributes::READONLY)) {
            // After a failover, the next node checks the rights of an unrecorded open again. It
            // would refuse write access to a read-only file.
            self.record(caller).await?;
        }
        let mut filter = CompletionFilter::empty();
        filter.set(CompletionFilter::ATTRIBUTES, attributes.is_some());
        filter.set(CompletionFilter::CREATION, times.created.is_some());
        filter.set(CompletionFilter::LAST_ACCESS, times.accessed.is_some());
        filter.set(CompletionFilter::LAST_WRITE, times.written.is_some());
        let set = move |handle: &Handle| {
            attributes.map_or(Ok(()), |attributes| handle.set_attributes(settable_on(handle, attributes)?))?;
            handle.set_times(times)
        };
        let changed = self.modify(caller, filter, set).await;
        if self.has_posix_extensions() {
            // In POSIX each later write changes the time again.
            self.handle.keep_written(false);
        }
        changed
    }

    /// Tells the clients that cache or watch the file that another change has set its times too.
    pub(crate) async fn report_new_times(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.settle(caller, &Operation::SetAttributes).await?;
        self.share.changes.tell(&[Event::modified(&self.handle, CompletionFilter::LAST_ACCESS | CompletionFilter::LAST_WRITE)]);
        Ok(())
    }

    /// Sets extended attributes beside those that the file has. One without a value is removed.
    #[boxed]
    pub async fn set_extended(&self, caller: &mut Caller<'_>, attributes: Vec<FullEa>) -> Result<()> {
        self.require(AccessMask::WRITE_EA)?;
        self.modify(caller, CompletionFilter::EA, |handle| extended::set(handle, attributes).and_then(|()| handle.set_archive()))
            .await
    }

    /// Says whether the file may have holes.
    #[boxed]
    pub async fn set_sparse(&self, caller: &mut Caller<'_>, sparse: bool) -> Result<()> {
        self.require_kind(Kind::File)?;
        self.require_any(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA | AccessMask::WRITE_ATTRIBUTES)?;
        self.modify(caller, CompletionFilter::ATTRIBUTES, move |handle| handle.set_sparse(sparse)).await
    }

    pub(crate) async fn modify(
        &self,
        caller: &mut Caller<'_>,
        filter: CompletionFilter,
        change: impl FnOnce(&Handle) -> storage::Result<()> + Send + 'static,
    ) -> Result<()> {
        let aspect = if filter.contains(CompletionFilter::EA) {
            Aspect::Extended
        } else if filter.contains(CompletionFilter::LAST_WRITE) {
            Aspect::WriteTime
        } else {
            Aspect::Attributes
        };
        self.alter(caller, &Operation::SetAttributes, aspect, Box::new(|handle| handle.change_metadata(change))).await?;
        self.share.changes.tell(&[Event::modified(&self.handle, filter)]);
        Ok(())
    }

    /// Sizes, times and attributes, with all changes through other nodes. It needs no right, since the answer to an open shows the same.
    #[boxed]
    pub async fn stat(&self, caller: &mut Caller<'_>) -> Result<Stat> {
        if let Some(seen) = &self.special {
            return Ok(seen.lock().stat);
        }
        Ok(self.shown_stat(self.run(caller, Cost::Short, Handle::stat).await?))
    }

    /// The same with the `streams` or the `extended` attributes.
    #[boxed]
    pub async fn details(&self, caller: &mut Caller<'_>, streams: bool, extended: bool) -> Result<Details> {
        if extended {
            self.require(AccessMask::READ_EA)?;
        }
        if self.special.is_some() {
            return Ok(Details { stat: self.stat(caller).await?, streams: Vec::new(), extended: Vec::new() });
        }
        let details = self.run(caller, Cost::Short, move |handle| {
            Ok(Details {
                stat: handle.stat()?,
                streams: if streams { handle.streams()? } else { Vec::new() },
                extended: if extended { extended::of(handle)? } else { Vec::new() },
            })
        });
        let (mut details, hides_empty) = (details.await?, caller.request.needs.hides_empty_streams);
        let kind = |stream: &StreamInfo| AppleStream::of(&self.share, hides_empty, stream.name.as_ref()?);
        details.streams.retain(|stream| !kind(stream).is_some_and(|kind| kind.is_absent(hides_empty, stream.size)));
        Ok(Details { stat: self.shown_stat(details.stat), ..details })
    }
}

/// A client cannot change whether the root of a volume is hidden or a system folder.
fn settable_on(handle: &Handle, asked: Attributes) -> storage::Result<Attributes> {
    if !handle.path().is_root() {
        return Ok(asked);
    }
    let fixed = Attributes::HIDDEN | Attributes::SYSTEM;
    Ok(Attributes::new(asked.bits() & !fixed.bits()) | handle.stat()?.attributes & fixed)
}

/// The attributes of a file, with the lists that were asked for.
#[derive(Debug, Clone)]
pub struct Details {
    /// Sizes, times and attributes.
    pub stat: Stat,
    /// Its streams.
    pub streams: Vec<StreamInfo>,
    /// Its extended attributes.
    pub extended: Vec<FullEa>,
}
