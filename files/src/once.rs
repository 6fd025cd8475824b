//! Lets a rename, a link or a removal happen once, although its client repeats the request
//! (docs/repeats.md).
//!
//! The front end gives the request a key, and the table keeps the outcome under that key. A repeat
//! looks the key up before it touches a name.

use std::sync::Arc;
use std::time::Duration;

use lease::{EarlierTry, IntentCommand, NameChange, REQUEST_KEYS_SINCE, Rejection, RepeatCommand, RequestKey};
use storage::Handle;
use tenure_boxed::boxed;
use tenure_sdk::{CallError, PendingCall};

use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::names::Entry;
use crate::service::Service;
use crate::share::Share;

/// How often a repeat checks whether the table knows the outcome of its first try.
const LOOK_EVERY: Duration = Duration::from_millis(10);

impl Service {
    /// True once every node knows the keys of requests.
    #[doc(hidden)]
    pub fn has_request_keys(&self) -> bool {
        self.near.as_ref().is_some_and(|near| near.rule_level() >= REQUEST_KEYS_SINCE)
    }

    /// Tells the table that an NFS client has got no reply to the request in this slot.
    #[doc(hidden)]
    #[boxed]
    pub async fn claim_request(&self, slot: u64) -> Result<()> {
        // Any machine can name a slot, so only a known one costs a log entry.
        if self.has_request_keys() && self.read_table(move |state| state.has_request_in(slot)).await? {
            self.ask_about_repeat(RepeatCommand::Claim { slot }).await?;
        }
        Ok(())
    }

    /// Tells the table, with the next request, that the client will not repeat the request in this
    /// slot.
    #[doc(hidden)]
    pub fn forget_request(&self, slot: u64) -> Result<PendingCall> {
        Ok(self.table.defer_repeat_command(RepeatCommand::Forget { slot })?)
    }

    async fn ask_about_repeat(&self, command: RepeatCommand) -> std::result::Result<(), CallError> {
        self.table.begin_intent_command(&IntentCommand::Repeat(command))?.finish().await.map(drop)
    }
}

impl Caller<'_> {
    /// True if the table has the record of a request in this slot, from any of the client's
    /// sessions.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_request_in(&self, slot: u64) -> Result<bool> {
        self.service.read_since_start(self.session, move |state| state.has_request_in(slot)).await
    }

    /// Records the request before it marks its file for deletion. The table orders that deletion
    /// itself, so no intent carries the request's key.
    pub(crate) fn note_deletion(&mut self, share: &Share, handle: &Arc<Handle>) -> Result<()> {
        let Some(key) = self.waiter.request_key().filter(|_| handle.stream_name().is_none()) else { return Ok(()) };
        let entry = Entry::File(Arc::clone(handle));
        let intent = share.intent(&entry, &entry.named().link(), NameChange::Remove).with_key(Some(key));
        self.waiter.note_key_sent();
        drop(self.service.table.defer_repeat_command(RepeatCommand::NoteDeletion(intent.into()))?);
        Ok(())
    }

    /// Waits until the table knows the outcome of the request's first try, if it had one.
    async fn await_earlier_try(&mut self, key: RequestKey) -> Result<Option<EarlierTry>> {
        let service = Arc::clone(&self.service);
        let session = self.session;
        let decided = async {
            loop {
                match service.read_since_start(session, move |state| state.earlier_try(key)).await? {
                    Some(EarlierTry::Undecided) => tokio::time::sleep(LOOK_EVERY).await,
                    earlier => return Ok(earlier),
                }
            }
        };
        let cancel = self.waiter.cancellation();
        self.wait_for_storage(cancel.run_until_cancelled(decided)).await.ok_or(Error::Rejected(Rejection::Cancelled))?
    }
}

impl Share {
    /// True if an earlier try has made the change of the caller's request, which then has to succeed
    /// without an action.
    #[doc(hidden)]
    #[boxed]
    pub async fn was_done_before(&self, caller: &mut Caller<'_>) -> Result<bool> {
        let Some(key) = caller.waiter.request_key() else { return Ok(false) };
        caller.enter(self)?;
        if caller.await_earlier_try(key).await?.is_none() {
            return Ok(false);
        }
        caller.waiter.note_key_sent();
        match caller.service.ask_about_repeat(RepeatCommand::Take(key)).await {
            // An equal request has taken the outcome first.
            Err(CallError::Rejected(Rejection::InvalidParameter)) => Ok(false),
            taken => Ok(taken.map(|()| true)?),
        }
    }
}
