//! Gives a stream another name in its file (MS-FSA 2.1.5.15.12.1).

mod claim;
pub(crate) mod copy;

use std::sync::Arc;

use lease::Operation;
use storage::Error::{Exists, InvalidParameter, NotFound};
use storage::{Handle, Kind, Name};
use tenure_boxed::boxed;

use self::claim::IN_USE;
use super::Open;
use crate::base::{AccessMask, Cost, Error, Event, Result};
use crate::operations::Caller;

impl Open {
    /// Gives a named stream another name. With `replace`, an empty stream of that name that nobody has open is deleted.
    #[boxed]
    pub async fn rename_stream(&self, caller: &mut Caller<'_>, name: Name, replace: bool) -> Result<()> {
        self.check_stream_rename(caller)?;
        let occupant = self.claim_occupant(caller, Some(name.clone()), replace).await?;
        let replaces = occupant.is_some();
        let syncs = self.share.config().continuously_available;
        let rename = move |handle: &Handle| {
            let old = handle.path();
            handle.rename_stream(&name, replaces)?;
            handle.note_names_changed();
            if syncs {
                handle.flush_with_names()?;
            }
            Ok((old, handle.path()))
        };
        // In the directory nothing has another name. The table goes by what the stream is, and need not know what it is called.
        let renamed = self.change(caller, &Operation::SetAttributes, rename).await;
        release_claim(caller, occupant).await;
        let (old, new) = renamed?;
        self.share.changes.tell(&Event::stream_renamed(old, new));
        Ok(())
    }

    /// Renames the unnamed stream, which leaves an empty one behind. Without a `name`, makes a named stream the unnamed one.
    ///
    /// The table knows an open by its stream. So the caller has to use the returned open from now on, and release this one.
    #[boxed]
    pub async fn move_stream(&self, caller: &mut Caller<'_>, name: Option<Name>, replace: bool) -> Result<Arc<Open>> {
        self.check_stream_rename(caller)?;
        if self.file_kind() == Kind::Directory || name.is_some() == self.is_stream() {
            return Err(InvalidParameter.into());
        }
        let share = self.check_movable(caller).await?;
        let occupant = self.claim_occupant(caller, name.clone(), replace).await?;
        let replaces = occupant.is_some();
        let moved = async {
            let own = self.run(caller, Cost::Long, |own| own.open_sibling(own.stream_name().as_ref())).await?;
            if own.key() != self.key {
                // Another client has renamed the stream, so it has the stream open or has just had.
                return Err(IN_USE);
            }
            let source = self.claim(caller, own).await?;
            let moved = self.move_data(caller, &source, (name, replaces), share).await;
            release_claim(caller, Some(source)).await;
            moved
        };
        let moved = Box::pin(moved).await;
        release_claim(caller, occupant).await;
        let moved = moved?;
        self.share.changes.tell(&if self.is_stream() {
            [Event::removed(&self.handle), Event::written(&moved.handle)]
        } else {
            [Event::added(&moved.handle), Event::written(&self.handle)]
        });
        Ok(moved)
    }

    fn check_stream_rename(&self, caller: &mut Caller<'_>) -> Result<()> {
        caller.audit_open(self, "rename", None);
        self.require(AccessMask::DELETE)?;
        self.require_writable(caller)
    }

    /// Claims the other stream that has the name, if there is one. It gives way only if it is empty and nobody has it open.
    async fn claim_occupant(&self, caller: &mut Caller<'_>, name: Option<Name>, replace: bool) -> Result<Option<Arc<Open>>> {
        self.follow_rename(caller).await;
        let occupant = match self.run(caller, Cost::Long, move |own| own.open_sibling(name.as_ref())).await {
            Ok(found) if found.key() != self.key => found,
            Ok(_) | Err(NotFound) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        if !replace {
            return Err(Exists.into());
        }
        let claim =
            self.claim(caller, occupant).await.map_err(|error| if error == IN_USE { InvalidParameter.into() } else { error })?;
        let error: Error = match claim.run(caller, Cost::Long, Handle::stat).await {
            Ok(stat) if stat.size == 0 => return Ok(Some(claim)),
            Ok(_) => InvalidParameter.into(),
            Err(error) => error.into(),
        };
        release_claim(caller, Some(claim)).await;
        Err(error)
    }
}

/// The client has to learn the outcome of the rename, so a claim that cannot be closed ends with its session.
async fn release_claim(caller: &mut Caller<'_>, claim: Option<Arc<Open>>) {
    if let Some(claim) = claim
        && let Err(error) = claim.release(caller).await
    {
        tracing::warn!(%error, "cannot unlock a stream after a rename; it may stay locked until the client's session ends");
    }
}
