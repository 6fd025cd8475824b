//! Lets a rename, a link or a removal happen once, although its client repeats the request
//! (docs/repeats.md).
//!
//! The front end gives the request a key, and the table keeps the outcome under that key. A repeat
//! looks the key up before it touches a name.

mod early;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use lease::{EarlierTry, Intent, IntentCommand, NameChange, NfsRequest, Rejection, RepeatCommand, RequestKey, State};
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
    /// Tells the table that an NFS client has got no reply to the request in this slot.
    #[boxed]
    pub async fn claim_request(&self, slot: u64) -> Result<()> {
        // Any machine can name a slot, so only a known one costs a log entry.
        if self.read_table(move |state| state.has_request_in(slot)).await? {
            self.ask_about_repeat(RepeatCommand::Claim { slot }).await?;
        }
        Ok(())
    }

    /// Tells the table, with the next request, that the client will not repeat the request in this
    /// slot. None if the request was answered early, and the table has not heard of it.
    pub fn forget_request(&self, slot: u64) -> Result<Option<PendingCall>> {
        if self.table.with_custodian(|custodian, _| custodian.take_unconfirmed(slot, |_| true)).flatten().is_some() {
            return Ok(None);
        }
        Ok(Some(self.table.defer_repeat_command(RepeatCommand::Forget { slot })?))
    }

    /// Gives the table the early changes whose replies may be lost. False if that has failed.
    pub(crate) async fn record_unconfirmed_changes(&self) -> bool {
        let changes = self.table.with_custodian(|custodian, _| custodian.take_all_unconfirmed()).unwrap_or_default();
        self.record_changes(changes).await
    }

    /// Gives the table the early changes that have freed a path, because a request gives that path
    /// to a file. If this node died with their records, a repeat would take the new file.
    pub(crate) async fn record_changes_at(&self, path: &(impl Display + Sync)) {
        let changes = self.table.with_custodian(|custodian, _| custodian.take_unconfirmed_at(|| path.to_string()));
        if let Some(changes) = changes.filter(|changes| !changes.is_empty()) {
            Box::pin(self.record_changes(changes)).await;
        }
    }

    async fn record_changes(&self, changes: Vec<Arc<Intent>>) -> bool {
        let records = changes.into_iter().map(|change| self.ask_about_repeat(RepeatCommand::NoteDone(change)));
        let recorded = futures::future::try_join_all(records).await;
        recorded.inspect_err(|error| tracing::warn!(%error, "cannot record early renames and removals; a client could repeat one after a failover")).is_ok()
    }

    /// Records a removal together with the next request, which marks or closes its file.
    pub(crate) fn note_deletion(&self, removal: Intent) -> std::result::Result<(), CallError> {
        let path = Arc::clone(&removal.path);
        let pending = self.table.defer_repeat_command(RepeatCommand::NoteDeletion(removal.into()))?;
        tokio::spawn(async move {
            match pending.finish().await {
                // The session has ended, so the table refuses the deletion too, and needs no
                // record.
                Ok(_) | Err(CallError::Rejected(Rejection::NoSuchSession)) => {}
                Err(error) => tracing::warn!(%path, %error, "cannot record a removal; its client could repeat it after a failover"),
            }
        });
        Ok(())
    }

    async fn ask_about_repeat(&self, command: RepeatCommand) -> std::result::Result<(), CallError> {
        self.table.begin_intent_command(&IntentCommand::Repeat(command))?.finish().await.map(drop)
    }
}

impl Caller<'_> {
    /// True if the table has the record of a request in this slot, from any of the client's
    /// sessions.
    #[boxed]
    pub async fn has_request_in(&self, slot: u64) -> Result<bool> {
        self.record_change_of_earlier_session(slot).await?;
        self.service.read_since_start(self.session, move |state| state.has_request_in(slot)).await
    }

    /// Gives the table the early change in this slot, if the client has made it through this node
    /// in an earlier session.
    async fn record_change_of_earlier_session(&self, slot: u64) -> Result<()> {
        let is_earlier = |key: RequestKey| key.session != Some(self.session);
        match self.service.table.with_custodian(|custodian, _| custodian.take_unconfirmed(slot, is_earlier)).flatten() {
            Some(change) => Ok(self.service.ask_about_repeat(RepeatCommand::NoteDone(change)).await?),
            None => Ok(()),
        }
    }

    /// Records the request before it marks its file for deletion. The table orders that deletion
    /// itself, so no intent carries the request's key.
    pub(crate) fn note_deletion(&mut self, share: &Share, handle: &Arc<Handle>) -> Result<()> {
        let Some(intent) = self.keyed_removal(share, handle) else { return Ok(()) };
        self.waiter.note_key_sent();
        Ok(self.service.note_deletion(intent)?)
    }

    /// The removal of a file, with the request's key. None if the request has no key.
    pub(crate) fn keyed_removal(&self, share: &Share, handle: &Arc<Handle>) -> Option<Intent> {
        let key = self.waiter.request_key()?;
        if handle.stream_name().is_some() {
            return None;
        }
        let entry = Entry::File(Arc::clone(handle));
        Some(share.intent(&entry, &entry.named().link(), NameChange::Remove).with_key(Some(key)))
    }

    /// Waits until the table knows the outcome of the request's first try, if it had one.
    async fn await_earlier_try(&mut self, key: RequestKey) -> Result<Option<EarlierTry>> {
        let look = move |state: &State| Some(state.earlier_try(key)).filter(|earlier| *earlier != Some(EarlierTry::Undecided));
        self.await_table(look).await
    }

    /// Waits while another node still carries out the first try of an NFS creation. The repeat
    /// would otherwise collide with that node's entry, or remove it as unfinished.
    #[boxed]
    pub async fn await_first_try(&mut self, request: NfsRequest) -> Result<()> {
        self.await_table(move |state| (!state.is_under_way(request)).then_some(())).await
    }

    /// Reads the table until `look` finds something, or the client cancels its request.
    async fn await_table<T: Send + 'static>(
        &mut self,
        look: impl Fn(&State) -> Option<T> + Clone + Send + Sync + 'static,
    ) -> Result<T> {
        let service = Arc::clone(&self.service);
        let session = self.session;
        let decided = async {
            loop {
                match service.read_since_start(session, look.clone()).await? {
                    Some(found) => return Ok(found),
                    None => tokio::time::sleep(LOOK_EVERY).await,
                }
            }
        };
        let cancel = self.waiter.cancellation();
        self.wait_for_storage(cancel.run_until_cancelled(decided)).await.ok_or(Error::Rejected(Rejection::Cancelled))?
    }
}

impl Share {
    /// True if an earlier try has made the change of the caller's request, which then has to
    /// succeed without an action.
    #[boxed]
    pub async fn was_done_before(&self, caller: &mut Caller<'_>) -> Result<bool> {
        let Some(key) = caller.waiter.request_key() else { return Ok(false) };
        caller.enter(self)?;
        caller.record_change_of_earlier_session(key.slot).await?;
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
