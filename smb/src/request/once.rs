//! Gives the changes that Linux and macOS ask for by path their keys, and ends the records of
//! earlier ones (docs/inside-failover.md).
//!
//! Both lock a folder while they change a name there, and a file while they change its attributes.
//! So a request is a repeat if it is the first change of its folder or file after a reconnect, and
//! equals the last one before.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use files::budget::{Charged, Kept};
use files::{Progress, Share, SmbPath, SpecialFile, Waiter as _};
use lease::{Alteration, NameChange, RequestKey};
use tenure_sdk::PendingCall;
use tokio_util::sync::{CancellationToken, DropGuard};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::Context;
use crate::ntstatus::status;
use crate::open::Open;
use crate::session::ClientKind;
use crate::wire::NtStatus;
use crate::wire::create::{AccessMask, CreateDisposition, CreateRequest};

/// The memory of the task that waits for the delivery of one reply.
const SLOT_BYTES: usize = 1024;

/// The change that a compound asks for. Its paths begin at the top of the share.
#[derive(Debug)]
pub(crate) enum Change {
    /// An exclusive creation.
    Creation(SmbPath),
    Removal(SmbPath),
    Rename(SmbPath, SmbPath),
    Link(SmbPath, SmbPath),
    /// Settings of the size or of attributes.
    Alteration(SmbPath, Vec<Vec<u8>>),
}

/// The relation of a compound to the tries before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Turn {
    First,
    /// The compound has to run, and its requests find their first try by themselves.
    Repeat,
    /// An earlier try has done all its work.
    Done,
}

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
    /// The key of the compound's change, if its client may repeat that.
    pub(crate) fn request_key(&self) -> Option<RequestKey> {
        self.compound.related.key
    }

    /// True unless the session has shown that its client is not Linux' kernel.
    pub(crate) fn is_linux(&self) -> bool {
        !self.is_mac() && self.session.as_ref().is_some_and(|session| session.client_traits.kind() == ClientKind::Linux)
    }

    /// True if the client repeats its requests after a failover, so its changes get keys.
    pub(crate) fn client_repeats_requests(&self) -> bool {
        self.connection.has_negotiated_posix() || self.is_linux() || self.is_mac()
    }

    /// Begins the change that this compound asks for. True if an earlier try has done all its work.
    pub(crate) async fn begin_change(&mut self, share: &Arc<Share>, change: &Change) -> Result<bool, NtStatus> {
        let folder_of = |path: &SmbPath| path.parent().unwrap_or_default();
        // The first path gives the slot. A change of a name also ends the records of that entry.
        let (words, changed) = match change {
            Change::Creation(path) => (vec!["create".to_owned()], vec![path.clone(), folder_of(path)]),
            Change::Removal(path) => (vec![path.to_string(), "remove".to_owned()], vec![folder_of(path), path.clone()]),
            Change::Rename(old, new) => {
                let words = vec![old.to_string(), new.to_string(), "rename".to_owned()];
                (words, vec![folder_of(old), folder_of(new), old.clone(), new.clone()])
            }
            Change::Link(old, new) => {
                (vec![new.to_string(), old.to_string(), "link".to_owned()], vec![folder_of(new), new.clone()])
            }
            Change::Alteration(path, settings) => (vec![settings.concat().escape_ascii().to_string()], vec![path.clone()]),
        };
        let mut slots: Vec<u64> = changed.iter().map(|path| self.slot_of(share, path)).collect::<Result<_, _>>()?;
        slots.dedup();
        self.give_key(slots[0], words)?;
        let turn = if self.is_of_returned_client() { self.turn_of(share, change).await? } else { Turn::First };
        if turn != Turn::First {
            // The record has to end with this reply, even if the repeat fails before it gets there.
            self.note(Progress::KeySent);
            return Ok(turn == Turn::Done);
        }
        for slot in slots {
            self.end_any_record(slot).await?;
        }
        Ok(false)
    }

    async fn turn_of(&mut self, share: &Share, change: &Change) -> Result<Turn, NtStatus> {
        let Some(key) = self.request_key() else { return Ok(Turn::First) };
        let caller = &mut self.caller()?;
        let key = match change {
            Change::Creation(_) => key,
            Change::Alteration(..) => key.of_alterations(),
            Change::Removal(_) | Change::Rename(..) | Change::Link(..) => {
                return Ok(if share.was_done_before(caller).await.map_err(status)? { Turn::Done } else { Turn::First });
            }
        };
        let Some(first) = caller.earlier_try(key).await.map_err(status)? else { return Ok(Turn::First) };
        let has_one_step = matches!(change, Change::Alteration(_, settings) if settings.len() == 1);
        let is_whole = has_one_step && matches!(first.change, NameChange::Alter(Alteration { is_uncertain: false, .. }));
        let is_done = is_whole && caller.take_earlier_try(key).await.map_err(status)?.is_some();
        Ok(if is_done { Turn::Done } else { Turn::Repeat })
    }

    /// Ends the record that this session or an earlier one has left in a slot.
    async fn end_any_record(&mut self, slot: u64) -> Result<(), NtStatus> {
        if self.session()?.slots.take(slot) || self.has_inherited_record(slot).await? { self.end_record(slot) } else { Ok(()) }
    }

    /// Like [`begin_change`](Context::begin_change), for a new special file.
    pub(crate) async fn begin_special(&mut self, share: &Arc<Share>, path: &SmbPath, file: &SpecialFile) -> Result<bool, NtStatus> {
        let slot = self.slot_of(share, &path.parent().unwrap_or_default())?;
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

    /// Ends the records that an open without a key outdates: in the folder of an entry that it may
    /// make, and of a file that it may write. The end shares a log entry with the open.
    pub(crate) async fn begin_open(&mut self, share: &Share, path: &SmbPath, request: &CreateRequest<'_>) -> Result<(), NtStatus> {
        if !matches!(request.disposition, Some(CreateDisposition::Open | CreateDisposition::Overwrite)) {
            let slot = self.slot_of(share, &path.parent().unwrap_or_default())?;
            if self.session()?.slots.take(slot) {
                self.end_record(slot)?;
            }
        }
        let writing = AccessMask::WRITE_DATA | AccessMask::APPEND_DATA | AccessMask::GENERIC_WRITE | AccessMask::GENERIC_ALL;
        if request.desired_access.intersects(writing) {
            self.end_any_record(self.slot_of(share, path)?).await?;
        }
        Ok(())
    }

    /// Ends the record of a truncation through this open, because its client has gone on to
    /// another change. The next equal truncation is then a new one.
    pub(crate) async fn end_truncation(&mut self, open: &Open) -> Result<(), NtStatus> {
        if !open.may_have_record.swap(false, Ordering::Relaxed) {
            return Ok(());
        }
        let Some(share) = self.share() else { return Ok(()) };
        let slot = self.slot_of(&share, &open.path())?;
        Box::pin(self.end_any_record(slot)).await
    }

    /// Ends an earlier session's record in the folder of a new entry. That has to wait until the
    /// entry is made, because Linux opens an existing file without the folder's lock.
    pub(crate) async fn forget_inherited_record(&mut self, share: &Share, path: &SmbPath) -> Result<(), NtStatus> {
        let slot = self.slot_of(share, &path.parent().unwrap_or_default())?;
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
    fn after_delivery(&mut self, needless: CancellationToken, task: impl Future<Output = ()> + Send + 'static) {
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
        self.compound.records.pending_forgets.push(self.life.service.forget_request(slot).map_err(status)?);
        Ok(())
    }

    /// The slot of the file or folder with this path.
    fn slot_of(&self, share: &Share, path: &SmbPath) -> Result<u64, NtStatus> {
        let session = self.session()?;
        let path = lease::case::fold(&path.to_string());
        let seed = xxh3_64_with_seed(&session.client.to_bytes(), share.config().share.get());
        Ok(hash_of(seed, [session.user.to_string(), share.home().unwrap_or_default(), path]))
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
