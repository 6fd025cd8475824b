//! Lets a change happen once, although its client repeats the request (docs/inside-failover.md).
//!
//! The front end gives the request a key, and the log has the change under that key before the
//! storage has it. A repeat looks the key up before it touches anything.

use std::sync::Arc;
use std::time::Duration;

use lease::{
    ALL_CHANGES_KEYED_SINCE, EarlierTry, Intent, IntentCommand, NameChange, Rejection, RepeatCommand, RequestId, RequestKey,
    Settlement, State,
};
use rustix::io::Errno;
use storage::Error::{Busy, DiskFull, Exhausted, Io};
use storage::{Handle, SmbPath};
use tenure_boxed::boxed;
use tenure_sdk::{CallError, PendingCall, StandingIntent};

use super::Caller;
use super::caller::{Backoff, is_line_full};
use super::names::Entry;
use crate::base::{Error, Result};
use crate::share::Share;
use crate::table::{Maker, Service};

/// How often a repeat checks whether the table knows the outcome of its first try.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The outcome of a change that has ended with this error, or with none.
pub(crate) fn settlement_of(error: Option<Error>) -> Settlement {
    match error {
        None => Settlement::Done,
        // A network file system may have made the change, or a part of it, before it failed.
        Some(Error::File(Io(_) | Busy | DiskFull | Exhausted) | Error::Unavailable) => Settlement::Unknown,
        Some(_) => Settlement::NotDone,
    }
}

/// The error for a repeat that has no right answer, because another client has come in between.
pub(crate) fn refuse_repeat(share: &Share, path: &SmbPath) -> Error {
    let share = &share.config().name;
    tracing::warn!(share, %path, "refused a repeated request: its first try may have worked, and another client has changed the file since");
    Error::File(Errno::IO.into())
}

/// True if the table offers a record under this key, but the client has given the request up. The
/// record is then for the client's repeat, which would make its change twice without it.
fn is_superseded(state: &State, key: RequestKey) -> bool {
    let Some(offered) = state.intent_of_earlier_try(key).and_then(|intent| intent.key) else { return false };
    match key.session {
        Some(session) => !state.knows_session(session),
        // An NFS 4 client repeats a request under a new sequence number, which changes `slot`. An
        // equal `slot` therefore shows that this very request has made the record.
        None => offered.slot == key.slot,
    }
}

impl Service {
    /// True if the table has a change of the request in this slot.
    #[boxed]
    pub async fn knows_request(&self, slot: u64) -> Result<bool> {
        self.read_table(move |state| state.has_request_in(slot)).await
    }

    /// Tells the table that an NFS client will send the request in this slot again.
    #[boxed]
    pub async fn claim_request(&self, slot: u64) -> Result<()> {
        // Any machine can name a slot, so only a known one costs a log entry.
        if self.knows_request(slot).await? {
            self.ask_about_repeat(RepeatCommand::Claim { slot }).await?;
        }
        Ok(())
    }

    /// Tells the table, with the next request, that the client will not repeat the request in this
    /// slot.
    pub fn forget_request(&self, slot: u64) -> Result<PendingCall> {
        Ok(self.table.defer_repeat_command(RepeatCommand::Forget { slot })?)
    }

    /// Like [`forget_request`](Service::forget_request), for a caller that need not wait.
    pub fn forget_request_later(&self, slot: u64) {
        if let Err(error) = self.forget_request(slot) {
            tracing::debug!(%error, "cannot end the record of a change; the table ends it within minutes");
        }
    }

    /// True if the table is over its budget, and its records of changes have a part in that. They
    /// end within minutes, so a further change waits and is not refused.
    async fn lacks_room_for_changes(&self) -> Result<bool> {
        let (used, budget) = self.table_budget.in_use();
        Ok(used > budget && self.read_own_table(State::intent_bytes).await? > budget / 8)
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
        self.service.read_since_start(self.session, move |state| state.has_request_in(slot)).await
    }

    /// The request's key, unless some nodes know keys only for renames, links and removals.
    pub(crate) async fn key_for_any_change(&self) -> Result<Option<RequestKey>> {
        let Some(key) = self.request.key else { return Ok(None) };
        let level = self.service.read_since_start(self.session, State::rule_level).await?;
        Ok((level >= ALL_CHANGES_KEYED_SINCE).then_some(key))
    }

    /// Waits until the table has granted an intent.
    pub(crate) async fn intend(&mut self, intent: Intent) -> Result<(RequestId, StandingIntent)> {
        let intent = Arc::new(intent);
        self.note_key_sent();
        let mut backoff = Backoff::new();
        while intent.key.is_some() && self.service.lacks_room_for_changes().await? {
            backoff.wait(self).await?;
        }
        let request = loop {
            let pending = self.service.table.begin_intent(Arc::clone(&intent))?;
            let request = pending.request();
            match self.answer_to(pending).await {
                Err(error) if is_line_full(&error) => backoff.wait(self).await?,
                answer => break answer.and(Ok(request))?,
            }
        };
        let standing = self.service.table.standing_intent(request.sequence);
        // The table knows the intent now, so a client that moves after this check waits for it.
        self.check_client_stays()?;
        Ok((request, standing))
    }

    /// Records a removal together with the next request, which opens or marks its file. The table
    /// orders that deletion itself, so no intent carries the request's key.
    pub(crate) fn note_deletion(&mut self, share: &Share, handle: &Arc<Handle>) -> Result<()> {
        let Some(key) = self.request.key.filter(|_| handle.stream_name().is_none()) else { return Ok(()) };
        let entry = Entry::File(Arc::clone(handle));
        let removal = share.intent(&entry, &entry.named().link(), NameChange::Remove).with_key(Some(key));
        let path = Arc::clone(&removal.path);
        self.note_key_sent();
        let pending = self.service.table.defer_repeat_command(RepeatCommand::NoteDeletion(removal.into()))?;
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

    /// The change that an earlier try has made under this key. It waits until the table knows that.
    /// This function fails if the client has given the request up, to send it in a new session.
    #[boxed]
    pub async fn earlier_try(&mut self, key: RequestKey) -> Result<Option<Arc<Intent>>> {
        let service = Arc::clone(&self.service);
        let session = self.session;
        let look =
            move |state: &State| (state.earlier_try(key), state.intent_of_earlier_try(key).cloned(), is_superseded(state, key));
        let decided = async {
            loop {
                match service.read_since_start(session, look).await? {
                    (_, _, true) => return Err(Error::Rejected(Rejection::NoSuchSession)),
                    (Some(EarlierTry::Undecided), ..) => tokio::time::sleep(LOOK_EVERY).await,
                    (_, change, _) => return Ok(change),
                }
            }
        };
        let cancel = self.request.cancellation.clone();
        self.wait_for_storage(cancel.run_until_cancelled(decided)).await.ok_or(Error::Rejected(Rejection::Cancelled))?
    }

    /// Like [`earlier_try`](Caller::earlier_try). No other request gets that change afterwards.
    #[boxed]
    pub async fn take_earlier_try(&mut self, key: RequestKey) -> Result<Option<Arc<Intent>>> {
        let Some(change) = self.earlier_try(key).await? else { return Ok(None) };
        self.note_key_sent();
        match self.service.ask_about_repeat(RepeatCommand::Take(key)).await {
            // An equal request has taken the outcome first.
            Err(CallError::Rejected(Rejection::InvalidParameter)) => Ok(None),
            taken => Ok(taken.map(|()| Some(change))?),
        }
    }

    /// Takes the records of an earlier try that the finished repeat has not needed. The client's
    /// next equal request would find them otherwise.
    #[boxed]
    pub async fn take_remaining_tries(&mut self) -> Result<()> {
        match self.take_all_tries().await {
            // The client sends this request again in a new session. That second try needs the
            // records, to see that the change is already made.
            Err(Error::Rejected(Rejection::NoSuchSession)) => Ok(()),
            taken => taken,
        }
    }

    async fn take_all_tries(&mut self) -> Result<()> {
        for key in self.request.key.into_iter().flat_map(|key| [key, key.of_alterations()]) {
            while self.take_earlier_try(key).await?.is_some() {}
        }
        Ok(())
    }

    /// Like [`Maker::wait`]. It first puts the mark of the entry at this path into the log.
    pub(crate) async fn wait_to_make(&mut self, maker: &Maker, path: &SmbPath) -> Result<bool> {
        if let Some(intent) = maker.missing_intent(path) {
            let (_, standing) = self.intend(intent.with_key(self.request.key)).await?;
            maker.keep_intent(standing);
        }
        maker.wait().await
    }
}

impl Share {
    /// True if an earlier try has made the change of the caller's request, which then has to
    /// succeed without an action.
    #[boxed]
    pub async fn was_done_before(&self, caller: &mut Caller<'_>) -> Result<bool> {
        let Some(key) = caller.request.key else { return Ok(false) };
        caller.enter(self)?;
        Ok(caller.take_earlier_try(key).await?.is_some())
    }
}
