//! Gives the renames, links, removals and special files of Linux and macOS their keys, and ends the
//! records of earlier ones (docs/repeats.md).
//!
//! Both lock a folder while they change a name there. So a request is a repeat if it is the first
//! change in its folder after a reconnect, and equals the last one before.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use files::budget::{Charged, Kept};
use files::{RepeatedChange, Share, SmbPath, SpecialFile, Waiter as _};
use lease::RequestKey;
use tenure_sdk::PendingCall;
use tokio_util::sync::{CancellationToken, DropGuard};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::Context;
use crate::ntstatus::status;
use crate::open::Open;
use crate::wire::NtStatus;

/// The memory of the task that waits for the delivery of one reply.
const SLOT_BYTES: usize = 1024;

/// The records that the requests of one frame have begun and ended.
#[derive(Debug, Default)]
pub(super) struct Records {
    /// The memory for the frame's own record.
    memory: Option<Charged>,
    /// The slot of that record, once the table may have it.
    pub(super) recorded_slot: Option<u64>,
    /// The requests that end earlier records.
    pending_forgets: Vec<PendingCall>,
    /// The waits for the delivery of the responses begin when these are dropped.
    unsent: Vec<DropGuard>,
}

impl Context {
    /// True if the client repeats its requests after a failover, so its changes of names get keys.
    pub(crate) fn client_repeats_requests(&self) -> bool {
        self.repeating_client().is_some()
    }

    /// Begins the change that this compound asks for. True if an earlier try has made it.
    pub(crate) async fn begin_change(&mut self, share: &Arc<Share>, change: &RepeatedChange) -> Result<bool, NtStatus> {
        // The first path's folder gives the slot.
        let (operation, paths) = match change {
            RepeatedChange::Removal(path) => ("remove", vec![path]),
            RepeatedChange::Rename(old, new) => ("rename", vec![old, new]),
            RepeatedChange::Link(old, new) => ("link", vec![new, old]),
        };
        let slot = self.slot_of(share, paths[0])?;
        self.give_key(slot, paths.iter().map(ToString::to_string).chain([operation.to_owned()]))?;
        if self.is_of_returned_client() && share.counts_as_done(&mut self.caller()?, change).await.map_err(status)? {
            return Ok(true);
        }
        let mut slots: Vec<u64> = paths.iter().map(|path| self.slot_of(share, path)).collect::<Result<_, _>>()?;
        // A link changes only the folder of its new name.
        slots.truncate(if matches!(change, RepeatedChange::Link(..)) { 1 } else { 2 });
        slots.dedup();
        for slot in slots {
            if self.session()?.slots.take(slot) || self.has_inherited_record(slot).await? {
                self.end_record(slot)?;
            }
        }
        Ok(false)
    }

    /// Like [`begin_change`](Context::begin_change), for a new special file.
    pub(crate) async fn begin_special(&mut self, share: &Arc<Share>, path: &SmbPath, file: &SpecialFile) -> Result<bool, NtStatus> {
        let slot = self.slot_of(share, path)?;
        self.give_key(slot, [path.to_string(), file.target.escape_ascii().to_string(), "special".to_owned()])?;
        if self.is_of_returned_client() && share.was_done_before(&mut self.caller()?).await.map_err(status)? {
            return Ok(true);
        }
        self.forget_inherited_record(share, path).await.map(|()| false)
    }

    /// Sets the compound's key from the `words` of its operation and paths. A client without room
    /// for a record gets none.
    fn give_key(&mut self, slot: u64, words: impl IntoIterator<Item = String>) -> Result<(), NtStatus> {
        let session = self.session()?;
        let key = RequestKey { client: session.client, hash: hash_of(slot, words), slot, session: Some(session.id) };
        self.compound.records.memory = self.connection.origin.client.charge_if_room(Kept::Buffer(SLOT_BYTES));
        self.compound.related.key = self.compound.records.memory.is_some().then_some(key);
        Ok(())
    }

    /// Ends this session's record in the folder of an entry that the request may make. The end then
    /// shares a log entry with the request.
    pub(crate) fn begin_creation(&mut self, share: &Share, path: &SmbPath) -> Result<(), NtStatus> {
        let slot = self.slot_of(share, path)?;
        if self.session()?.slots.take(slot) { self.end_record(slot) } else { Ok(()) }
    }

    /// Ends an earlier session's record in the folder of a new entry. That has to wait until the
    /// entry is made, because Linux opens an existing file without the folder's lock.
    pub(crate) async fn forget_inherited_record(&mut self, share: &Share, path: &SmbPath) -> Result<(), NtStatus> {
        let slot = self.slot_of(share, path)?;
        // A new special file has just put its own record into this slot, and that must stay.
        if self.compound.records.recorded_slot != Some(slot) && self.has_inherited_record(slot).await? {
            self.end_record(slot)
        } else {
            Ok(())
        }
    }

    /// Runs before the frame's responses leave. It waits until the table has ended the earlier
    /// records, because the client's next request could otherwise count as their repeat.
    pub(crate) async fn finish_records(&mut self) {
        let Records { memory, recorded_slot, pending_forgets, unsent } = std::mem::take(&mut self.compound.records);
        self.compound.records.unsent = unsent;
        for pending in pending_forgets {
            if let Err(error) = pending.finish_now().await {
                tracing::debug!(%error, "the table has not confirmed the end of a change's record");
            }
        }
        if let (Some(slot), Some(memory), Some(session)) = (recorded_slot, memory, &self.session) {
            self.compound.records.unsent.push(session.slots.add(slot, &self.connection, &self.life.service, memory));
        }
    }

    /// Counts the open of an overwrite as unconfirmed until its client has the reply.
    pub(crate) fn confirm_on_delivery(&mut self, open: &Arc<Open>) {
        open.is_unconfirmed_overwrite.store(true, Ordering::Relaxed);
        let closed = open.closed.clone();
        // A strong reference would delay the close of the file's descriptor.
        let open = Arc::downgrade(open);
        self.after_delivery(closed, async move {
            if let Some(open) = open.upgrade() {
                open.is_unconfirmed_overwrite.store(false, Ordering::Relaxed);
            }
        });
    }

    /// Runs a task once TCP has delivered this frame's responses, unless it is `needless` by then.
    pub(crate) fn after_delivery(&mut self, needless: CancellationToken, task: impl Future<Output = ()> + Send + 'static) {
        let sent = CancellationToken::new();
        self.compound.records.unsent.push(sent.clone().drop_guard());
        let connection = Arc::clone(&self.connection);
        tokio::spawn(async move {
            sent.cancelled().await;
            if needless.run_until_cancelled(connection.await_delivery()).await == Some(true) {
                task.await;
            }
        });
    }

    pub(crate) fn has_records(&self) -> bool {
        self.compound.records.recorded_slot.is_some() || !self.compound.records.pending_forgets.is_empty()
    }

    async fn has_inherited_record(&mut self, slot: u64) -> Result<bool, NtStatus> {
        Ok(self.is_of_returned_client() && self.caller()?.has_request_in(slot).await.map_err(status)?)
    }

    fn end_record(&mut self, slot: u64) -> Result<(), NtStatus> {
        self.compound.records.pending_forgets.extend(self.life.service.forget_request(slot).map_err(status)?);
        Ok(())
    }

    /// The slot of the folder that contains this path.
    fn slot_of(&self, share: &Share, path: &SmbPath) -> Result<u64, NtStatus> {
        let session = self.session()?;
        let folder = lease::case::fold(&path.parent().unwrap_or_default().to_string());
        let seed = xxh3_64_with_seed(&session.client.to_bytes(), share.config().share.get());
        Ok(hash_of(seed, [session.user.to_string(), share.home().unwrap_or_default(), folder]))
    }
}

fn hash_of(seed: u64, words: impl IntoIterator<Item = String>) -> u64 {
    let mut hash = Xxh3::with_seed(seed);
    for word in words {
        hash.update(word.as_bytes());
        hash.update(&[0]);
    }
    hash.digest()
}
