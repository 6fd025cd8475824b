//! Lets a change of a file's size or attributes happen once, although its client repeats the
//! request (docs/repeats.md).

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use lease::{Alteration, Aspect, Intent, IntentCommand, NameChange, Operation, RepeatCommand};
use storage::{Attributes, Extra, Handle};
use xxhash_rust::xxh3::Xxh3;

use super::Open;
use super::operate::{BoxedChange, ChangePlan};
use crate::caller::Caller;
use crate::error::Result;
use crate::extended;
use crate::once::{refuse_repeat, settlement_of};
use crate::service::Service;
use crate::share::{Cost, Share};

/// The size, or a hash of another aspect. It blocks.
fn value_of(handle: &Handle, aspect: Aspect) -> storage::Result<u64> {
    let mut hash = Xxh3::new();
    match aspect {
        Aspect::Size => return Ok(handle.stat()?.size),
        Aspect::Permissions => hash.update(&handle.extra(Extra::SecurityDescriptor)?),
        // Any write sets the archive attribute.
        Aspect::Attributes => hash.update(&(handle.stat()?.attributes.bits() | Attributes::ARCHIVE.bits()).to_le_bytes()),
        Aspect::WriteTime => handle.stat()?.written.hash(&mut hash),
        Aspect::Extended => extended::with_empty(handle)?.iter().for_each(|own| (&own.name, &own.value).hash(&mut hash)),
    }
    Ok(hash.finish())
}

impl Open {
    /// Like [`change`](Open::change), for one aspect of the file. `size` is the new one.
    pub(super) async fn alter(
        &self,
        caller: &mut Caller<'_>,
        operation: &Operation,
        aspect: Aspect,
        size: Option<u64>,
        change: BoxedChange<()>,
    ) -> Result<()> {
        let Some(key) = caller.key_for_any_change().await?.filter(|_| !self.is_stream()) else {
            return self.change(caller, (operation, Cost::Long), change).await;
        };
        self.require_writable(caller)?;
        let key = key.of_alterations();
        if let Some(first) = caller.take_earlier_try(key).await?
            && !self.has_to_finish(caller, &first).await?
        {
            // The lost node may not have told the clients that cache the file.
            return self.settle(caller, operation).await;
        }
        // The breaks come first, because a client may need an open to write its cache back.
        let asked = self.ask_before_change(caller, operation).await?;
        let value = match size {
            Some(size) => size,
            None => self.run(caller, Cost::Short, move |handle| value_of(handle, aspect)).await?,
        };
        let alteration = NameChange::Alter(Alteration { aspect, value, is_uncertain: false });
        let intent = Intent::new(self.key.clone(), self.handle.table_path(), self.handle.parent(), alteration);
        let _underway = caller.service.changes.token();
        let (_, mut standing) = caller.intend(intent.with_key(Some(key))).await?;
        standing.note_begun();
        let plan = ChangePlan { operation, cost: Cost::Long, write_through: false };
        let attempted = self.attempt(caller, plan, asked, change).await;
        standing.settle(settlement_of(attempted.flatten().err()));
        // A change that has failed may have been made in part.
        attempted?.and(self.settle(caller, operation).await)
    }

    /// True if the first try may have stopped halfway, and a second one undoes no later change.
    async fn has_to_finish(&self, caller: &mut Caller<'_>, first: &Intent) -> Result<bool> {
        match first.change {
            _ if first.file != self.key => Ok(false),
            NameChange::Alter(Alteration { aspect: Aspect::Size, is_uncertain: true, .. }) => {
                Err(refuse_repeat(&self.share, &self.handle.path()))
            }
            NameChange::Alter(Alteration { aspect, value, is_uncertain: true }) => {
                Ok(self.run(caller, Cost::Long, move |handle| value_of(handle, aspect)).await? == value)
            }
            _ => Ok(false),
        }
    }
}

impl Service {
    /// Looks at the storage for the alteration of a lost node. Returns the answer for the table.
    pub(crate) async fn resolve_alteration(
        &self,
        share: &Share,
        number: u64,
        intent: &Arc<Intent>,
        Alteration { aspect, value, .. }: Alteration,
    ) -> Result<IntentCommand> {
        let handle = match self.open_known(share, &intent.file, vec![Arc::clone(&intent.path)]).await {
            Err(storage::Error::NotFound) => return Ok(IntentCommand::Resolve { number, done: false }),
            opened => opened?,
        };
        let intent = Arc::clone(intent);
        let has_rival = self.read_table(move |state| state.has_rival_writer(&intent)).await?;
        let found = share.run(Cost::Long, move || value_of(&handle, aspect)).await?;
        Ok(match aspect {
            Aspect::Size if found == value || !has_rival => IntentCommand::Resolve { number, done: found == value },
            _ if found == value => IntentCommand::Resolve { number, done: false },
            // A rival may have written since the truncation, and other aspects take several calls.
            _ => IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number, value: found }),
        })
    }
}
