//! Empties a file or gives a new one its attributes, once the table has granted the open.

use std::sync::Arc;
use std::time::Instant;

use lease::{Operation, OplockLevel};
use storage::{Attributes, Extra, FirstLook, Handle, Kind, Stat};
use tenure_sdk::Opened;

use crate::base::{AccessMask, Cost, Result};
use crate::operations::create::Wanted;
use crate::operations::create::wanted::MAY_BE_ABANDONED;
use crate::operations::open::ChangePlan;
use crate::operations::{Caller, Open};
use crate::share::extended;

/// Brings the file into the state that is asked for. None if it is gone.
///
/// `made` is true for a new file. `look` has the metadata that the lookup has read, if any.
pub(crate) async fn prepare(
    caller: &mut Caller<'_>,
    wanted: &Arc<Wanted>,
    open: &Open,
    (made, look): (bool, Option<Box<FirstLook>>),
    (opened, begun): (&Opened, Instant),
) -> Result<Option<Stat>> {
    let asked = Arc::clone(wanted);
    let prepare = move |handle: &Handle| prepare_file(handle, &asked, made, look.as_deref());
    if made || !wanted.overwrites() {
        let stat = open.run(caller, Cost::short_if(wanted.allocation.is_none()), prepare).await?;
        if made && wanted.asks_for_space_or_attributes() {
            open.recall_promises(caller).await?;
        }
        return Ok(stat);
    }
    let resize = Operation::Resize { allocation: Some(wanted.allocation.unwrap_or_default()) };
    let emptied = ChangePlan::new(&resize, Cost::Long);
    // Who caches writes is asked before anybody else is let in. His request can still be replayed: nothing was done through his open. An oplock of level
    // II would be broken by the second question, before its client has heard of it (smb2.oplock.batch13): whoever was let in since the grant, some
    // milliseconds ago, may go on caching the old data.
    let alone = opened.lease.is_some_and(|lease| lease.state.writes()) || opened.oplock != OplockLevel::None;
    if !alone {
        let stat = open.make(caller, emptied, begun, prepare).await;
        open.forget_use();
        return stat;
    }
    let stat = open.make_alone(caller, emptied, begun, prepare).await;
    open.recall_promises(caller).await.and(stat)
}

impl Wanted {
    /// True if the request has an allocation size or extended attributes. The node applies them to
    /// a new file only after the lease table has granted the open.
    pub(crate) fn asks_for_space_or_attributes(&self) -> bool {
        self.allocation.is_some() || !self.extended.is_empty()
    }
}

fn prepare_file(handle: &Handle, wanted: &Wanted, made: bool, look: Option<&FirstLook>) -> storage::Result<Option<Stat>> {
    let overwrite = !made && wanted.overwrites();
    // A client that abandons handles has a new CreateGuid for each try, so its file keeps the mark.
    let persistent = wanted.persistent().is_some() && !wanted.options.contains(MAY_BE_ABANDONED);
    if (made || overwrite) && handle.stream_name().is_some() {
        // The answer shows the attributes of the stream's file (MS-FSA 2.1.5.1.2).
        handle.set_archive().or_else(|error| if error == storage::Error::NotFound { Ok(()) } else { Err(error) })?;
    }
    let uses_data = wanted.desired.intersects(AccessMask::READ_DATA | AccessMask::WRITE_DATA);
    let stat = match handle.stat_after_grant(look, uses_data) {
        Ok(Stat { links: 0, .. }) | Err(storage::Error::NotFound) => return Ok(None),
        stat => stat?,
    };
    if !overwrite && (!made || !persistent && !wanted.asks_for_space_or_attributes()) {
        return Ok(Some(stat));
    }
    if made && persistent {
        // It is granted: a repeat is answered by the table.
        handle.set_extra(Extra::Maker, &[])?;
    }
    if overwrite {
        // A refused request must leave the old contents.
        wanted.allocation.map_or(Ok(()), |bytes| handle.check_allocation(bytes))?;
        handle.set_len(0)?;
    }
    // What was kept with the data that went goes with it (MS-FSA 2.1.5.1.2), unless that was one stream of several.
    if overwrite && handle.stream_name().is_none() && !wanted.has_posix_extensions() {
        let asked = Attributes::new(wanted.attributes.bits() & !Attributes::NOT_CONTENT_INDEXED.bits());
        handle.set_attributes(asked | Attributes::ARCHIVE)?;
        handle.remove_streams()?;
        if handle.stat()?.ea_bytes > 0 {
            handle.set_extra(Extra::ExtendedAttributes, &[])?;
        }
    }
    if !wanted.extended.is_empty() {
        extended::set(handle, wanted.extended.clone())?;
    }
    // What a directory takes is the host's to say, whatever is asked for (MS-FSA 2.1.5.1.1).
    // A replay may find data of other clients in its new file, which the allocation could cut off.
    if let Some(bytes) = wanted.allocation.filter(|_| handle.kind() == Kind::File && (overwrite || stat.size == 0)) {
        handle.allocate(bytes)?;
    }
    Ok(Some(handle.stat()?))
}
