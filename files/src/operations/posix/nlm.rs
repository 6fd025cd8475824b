//! Asks the table about the locks, waits and deny modes of NLM.

use lease::nfs3::{self, LockId, Process};
use lease::{ByteRange, FileKey, NLM_RECORDS_SINCE, NfsClient, NfsCommand, NfsOwner, NlmKey, NlmStep, RangeLock, Rejection, State};
use tenure_boxed::boxed;

use crate::base::{Error, Result};
use crate::operations::Caller;
use crate::table::Service;

/// The room to reserve in the table for a record of NLM, without its call.
const RECORD_BYTES: u64 = 512;
/// Once the table has so many records, the rest of its room is for the machines that have few.
const CROWDED_FROM: usize = 32_768;
const FEW: usize = 256;

/// True if the table is crowded, and the address of this key has its part of it.
fn has_used_its_room(state: &State, key: NlmKey) -> bool {
    let records = state.nlm_records();
    let is_of_address = |other: &&NlmKey| nfs3::have_same_address(other.owner().client, key.owner().client);
    records.len() >= CROWDED_FROM && !records.contains_key(&key) && records.keys().filter(is_of_address).nth(FEW).is_some()
}

impl Caller<'_> {
    /// Has the table keep a client's call through a failover. False during an upgrade, and if the
    /// client or the table has no room for it.
    #[boxed]
    pub async fn begin_nlm_record(&mut self, key: NlmKey, call: &[u8]) -> Result<bool> {
        if !self.service.keeps_nlm_records().await?
            || self.service.read_own_table(move |state| has_used_its_room(state, key)).await?
        {
            return Ok(false);
        }
        let is_new = move |state: &State| state.nlm_record(key).is_none();
        let Ok(_room) = self.reserve_in_table(RECORD_BYTES + call.len() as u64, is_new).await else { return Ok(false) };
        match self.service.change_nlm_record(key, NlmStep::Begin(call.into())).await {
            Err(Error::Rejected(Rejection::LimitReached(_))) => Ok(false),
            begun => begun,
        }
    }
}

impl Service {
    /// False until the last node of the former release is upgraded.
    #[boxed]
    pub async fn keeps_nlm_records(&self) -> Result<bool> {
        Ok(self.read_own_table(State::rule_level).await? >= NLM_RECORDS_SINCE)
    }

    /// False if the table has no such record.
    #[boxed]
    pub async fn change_nlm_record(&self, key: NlmKey, step: NlmStep) -> Result<bool> {
        match self.table.begin_nfs_command(&NfsCommand::Nlm { key, step })?.finish().await.map_err(Error::from) {
            Err(Error::Rejected(Rejection::LockNotGranted)) => Ok(false),
            changed => changed.map(|_| true),
        }
    }

    /// The keys of the records of one process on a file, whichever boot they are of. Without a
    /// `lock` they are those of its deny modes.
    #[boxed]
    pub async fn nlm_keys(&self, file: FileKey, host: NfsClient, process: Process, lock: Option<RangeLock>) -> Result<Vec<NlmKey>> {
        let is_meant =
            move |key: &NlmKey| key.owner().client == host && Process::of(key.owner().owner).0 == process && key.lock() == lock;
        self.read_table(move |state| state.nlm_keys_on(&file).filter(is_meant).collect()).await
    }

    /// The owners under which a process has locked any byte of a range.
    #[boxed]
    pub async fn nlm_owners_in(&self, file: FileKey, host: NfsClient, process: Process, range: ByteRange) -> Result<Vec<NfsOwner>> {
        self.read_table(move |state| state.nlm_owners_in(&file, host, process, range)).await
    }

    /// Frees NLM locks for an operator. Returns their file's path, or none if there are no such locks.
    #[boxed]
    pub async fn end_nlm_locks(&self, id: LockId) -> Result<Option<String>> {
        let find = move |state: &State| {
            let (file, owner) = state.nlm_locks(id)?;
            Some((state.name_of(&file)?.to_string(), file, owner))
        };
        let Some((path, file, owner)) = self.read_table(find).await? else { return Ok(None) };
        self.unlock_range(file, owner, ByteRange::new(0, u64::MAX)).await?;
        Ok(Some(path))
    }
}
