//! Lets a change of a file's size or attributes happen once, although its client repeats the
//! request. It also finds out whether a lost node has made such a change (docs/intents.md).

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use lease::{Alteration, Aspect, Intent, IntentCommand, NameChange, Operation, RepeatCommand, RequestKey};
use storage::{Attributes, Extra, Handle};
use xxhash_rust::xxh3::Xxh3;

use super::Open;
use super::operate::{BoxedChange, ChangePlan};
use crate::base::{Cost, Error, Result};
use crate::operations::Caller;
use crate::operations::once::{refuse_repeat, settlement_of};
use crate::operations::posix::value_of_special;
use crate::share::{Share, extended};
use crate::table::Service;

/// A hash of one aspect of a file. It blocks.
fn value_of(handle: &Handle, aspect: Aspect) -> storage::Result<u64> {
    let mut hash = Xxh3::new();
    match aspect {
        Aspect::Size(_) => handle.stat().map(|stat| (stat.size, stat.written))?.hash(&mut hash),
        Aspect::Permissions => hash.update(&handle.extra(Extra::SecurityDescriptor)?),
        // Any write sets the archive attribute.
        Aspect::Attributes => hash.update(&(handle.stat()?.attributes.bits() | Attributes::ARCHIVE.bits()).to_le_bytes()),
        Aspect::WriteTime => handle.stat()?.written.hash(&mut hash),
        Aspect::Extended => extended::with_empty(handle)?.iter().for_each(|own| (&own.name, &own.value).hash(&mut hash)),
    }
    Ok(hash.finish())
}

impl Open {
    /// Like [`change`](Open::change), for one aspect of the file.
    pub(super) async fn alter(
        &self,
        caller: &mut Caller<'_>,
        operation: &Operation,
        aspect: Aspect,
        change: BoxedChange<()>,
    ) -> Result<()> {
        // No rival gets at a file before its client has returned the delegation for writing.
        let is_delegated = self.delegation.is_some() && self.counts_as_write(caller, operation).is_some();
        let Some(key) = caller.key_for_any_change().await?.filter(|_| !is_delegated && !self.is_stream()) else {
            return self.change(caller, operation, change).await;
        };
        self.require_writable(caller)?;
        let key = key.of_alterations();
        if self.was_altered_before(caller, key, aspect).await? {
            // The lost node may not have told the clients that cache the file.
            return self.settle(caller, operation).await;
        }
        // The breaks come first, because a client may need an open to write its cache back.
        let asked = self.ask_before_change(caller, operation).await?;
        let value = self.run(caller, Cost::Short, move |handle| value_of(handle, aspect)).await?;
        let alteration = NameChange::Alter(Alteration { aspect, value, is_uncertain: false });
        let intent = Intent::new(self.key.clone(), self.handle.table_path(), self.handle.parent(), alteration);
        let _underway = caller.service.changes.token();
        let mut reserving = None;
        if aspect == Aspect::Permissions
            && let Some(lock) = self.share.volume.lock_for_permissions(self.key.file)
        {
            reserving = Some(caller.service.reserve_lock(lock).await);
        }
        let (_, mut standing) = caller.intend(intent.with_key(Some(key))).await?;
        if let Some(reserving) = reserving {
            caller.wait_for_storage(reserving).await.map_err(|_| Error::Unavailable)?;
        }
        standing.note_begun();
        let plan = ChangePlan::new(operation, Cost::Long);
        let attempted = self.attempt(caller, plan, asked, change).await;
        standing.settle(settlement_of(attempted.flatten().err()));
        // A change that has failed may have been made in part.
        attempted?.and(self.settle(caller, operation).await)
    }

    /// False for a new request. It is also false if the first try may have stopped halfway, and a
    /// second one undoes no later change.
    async fn was_altered_before(&self, caller: &mut Caller<'_>, key: RequestKey, aspect: Aspect) -> Result<bool> {
        while let Some(intent) = caller.take_earlier_try(key).await? {
            let NameChange::Alter(first) = intent.change else { continue };
            if first.aspect != aspect {
                // An earlier step that was made twice has left a second record.
                continue;
            }
            let is_same_file = intent.file == self.key;
            if matches!(aspect, Aspect::Size(_)) && (first.is_uncertain || !is_same_file) {
                // The client would write into a file that it takes for empty.
                return Err(refuse_repeat(&self.share, &self.handle.path()));
            }
            if !first.is_uncertain || !is_same_file {
                return Ok(true);
            }
            return Ok(self.run(caller, Cost::Long, move |handle| value_of(handle, aspect)).await? != first.value);
        }
        Ok(false)
    }
}

impl Service {
    /// Looks at the storage for the alteration of a lost node. Returns the answer for the table.
    pub(crate) async fn resolve_alteration(
        &self,
        share: &Share,
        number: u64,
        intent: &Intent,
        Alteration { aspect, value, .. }: Alteration,
    ) -> Result<IntentCommand> {
        let (volume, altered) = (share.volume.clone(), intent.clone());
        let (is_done, found) = if let Some(found) = share.run(Cost::Long, move || value_of_special(&volume, &altered)).await? {
            // A request without a key does not wait for this intent, and may have set a newer time.
            (aspect == Aspect::WriteTime && found != value, found)
        } else {
            let handle = match self.open_known(&share.volume, &intent.file, vec![Arc::clone(&intent.path)]).await {
                // A program on the host has removed the file. A repeat must not empty the one that has its name now.
                Err(storage::Error::NotFound) if matches!(aspect, Aspect::Size(_)) => {
                    return Ok(IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number, value }));
                }
                Err(storage::Error::NotFound) => return Ok(IntentCommand::Resolve { number, done: false }),
                opened => opened?,
            };
            let (size, found) = share.run(Cost::Long, move || Ok((handle.stat()?.size, value_of(&handle, aspect)?))).await?;
            (aspect == Aspect::Size(size), found)
        };
        if is_done || found == value {
            return Ok(IntentCommand::Resolve { number, done: is_done });
        }
        // A rival may have written since the truncation, and other aspects take several calls.
        Ok(IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number, value: found }))
    }
}
