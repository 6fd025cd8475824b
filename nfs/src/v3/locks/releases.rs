//! UNLOCK, CANCEL, UNSHARE and the notice of a reboot.
//!
//! Each needs only the table. So it works while a share is not served, and after the share has
//! stopped admitting the client, whose locks would otherwise stay for ever.

use std::net::SocketAddr;
use std::sync::Arc;

use files::Caller;
use identity::Token;
use lease::nfs3::{self, Process};
use lease::{ByteRange, FileKey, NfsClient, NfsOwner, NlmKey, NlmStep, RangeLock, SessionId, State};

use super::Verdict;
use super::decode::{Reboot, Request};
use crate::life::Life;
use crate::status::{Result, Status};
use crate::v3::serving::Incoming;

/// The number of requests that the node sends to the log together.
const SENT_AT_ONCE: usize = 128;

impl Request {
    /// The table's key of the file. None if its share is removed, and the client has no lock there.
    async fn file_in_table(&self, call: &Incoming) -> Result<Option<FileKey>> {
        let (Some(share), Some(file)) = (self.file.share(), self.file.file()) else { return Ok(None) };
        if let Some(slot) = call.life.shares.with_id(share) {
            let share = slot.config();
            Status::ACCESS.when(!call.life.takes_releases_on(Some(&share), call.peer.client))?;
            return Ok(Some(FileKey { volume: share.volume, file, stream: None }));
        }
        Status::ACCESS.when(!call.life.takes_releases_on(None, call.peer.client))?;
        let locked = call.life.service.lock_owners(self.host(call)).await?;
        Ok(locked.into_iter().map(|(key, _)| key).find(|key| key.file == file))
    }

    pub(super) async fn unlock(&self, call: &Incoming, range: ByteRange) -> Result<Verdict> {
        let Some(file) = self.file_in_table(call).await? else { return Ok(Verdict::Granted) };
        let service = Arc::clone(&call.life.service);
        let owners = service.nlm_owners_in(file.clone(), self.host(call), self.owner(call), range).await?;
        let request = files::Request::new(call.peer.origin.clone(), call.peer.hurry.clone());
        let session = call.life.machines.session_at(&call.peer).unwrap_or(SessionId::new(0));
        let mut caller = Caller::silent(service, session, Arc::new(Token::anonymous()), request);
        for owner in owners {
            // A node that the client has left could undo what the client has done since.
            Status::DELAY.when(call.peer.hurry.is_cancelled())?;
            caller.unlock_range(file.clone(), owner, range).await?;
        }
        Ok(Verdict::Granted)
    }

    /// After DENIED, FreeBSD assumes that it has the lock, and Linux unlocks the whole range. So
    /// only a process that keeps the lock gets that answer.
    pub(super) async fn cancel(&self, call: &Incoming, lock: RangeLock) -> Result<Verdict> {
        let Some(file) = self.file_in_table(call).await? else { return Ok(Verdict::Granted) };
        let service = &call.life.service;
        let host = self.host(call);
        let process = self.owner(call);
        for key in service.nlm_keys(file.clone(), host, process, Some(lock)).await? {
            Status::DELAY.when(call.peer.hurry.is_cancelled())?;
            if service.change_nlm_record(key, NlmStep::Undo).await? {
                return Ok(Verdict::Granted);
            }
        }
        let has_lock = move |state: &State| {
            state
                .nlm_owners_in(&file, host, process, lock.range)
                .into_iter()
                .any(|owner| state.has_whole_nfs_lock(&file, owner, lock))
        };
        Ok(if service.read_table(has_lock).await? { Verdict::Denied } else { Verdict::Granted })
    }

    pub(super) async fn unshare(&self, call: &Incoming) -> Result<Verdict> {
        let Some(file) = self.file_in_table(call).await? else { return Ok(Verdict::Granted) };
        let key = self.key_of_deny_mode(call, &file);
        Status::DELAY.when(call.peer.hurry.is_cancelled())?;
        let machine = call.life.machine_at(call.peer.client.ip(), call.peer.server)?;
        // A node that was lost during the SHARE may have left the open without its record.
        call.life.close_deny_mode(&machine, key).await?;
        if call.life.service.keeps_nlm_records().await? {
            call.life.service.change_nlm_record(key, NlmStep::End).await?;
        }
        Ok(Verdict::Granted)
    }
}

impl Life {
    /// Frees the locks and the deny modes of a client that has restarted. Any node can do that.
    pub(in crate::v3) async fn note_reboot(&self, client: SocketAddr, reboot: &Reboot) -> Result<()> {
        let host = nfs3::lock_host(client.ip(), &reboot.host);
        self.end_records(client, move |key| key.owner().client == host && key.lock().is_none()).await?;
        self.free_locks(client, host, reboot.nsm_state).await
    }

    /// Frees the locks that a host has taken before it got this NSM state, or else all. A late
    /// notice therefore spares newer locks.
    pub(super) async fn free_locks(&self, client: SocketAddr, host: NfsClient, nsm_state: Option<u32>) -> Result<()> {
        let is_outdated =
            move |owner: NfsOwner| owner.client == host && nsm_state.is_none_or(|nsm_state| Process::of(owner.owner).1 < nsm_state);
        self.end_records(client, move |key| is_outdated(key.owner()) && key.lock().is_some()).await?;
        let owners = self.service.lock_owners(host).await?.into_iter();
        let outdated: Vec<(FileKey, NfsOwner)> =
            owners.filter(|(file, owner)| is_outdated(*owner) && self.takes_releases_in(file.volume, client)).collect();
        if !outdated.is_empty() {
            tracing::info!(%client, "an NFS 3 client has restarted, so its locks are freed");
        }
        for batch in outdated.chunks(SENT_AT_ONCE) {
            let unlock =
                |(file, owner): &(FileKey, NfsOwner)| self.service.unlock_range(file.clone(), *owner, ByteRange::new(0, u64::MAX));
            futures::future::try_join_all(batch.iter().map(unlock)).await?;
        }
        Ok(())
    }

    async fn end_records(&self, client: SocketAddr, is_meant: impl Fn(&NlmKey) -> bool + Send + 'static) -> Result<()> {
        let mut keys: Vec<NlmKey> =
            self.service.read_table(move |state| state.nlm_records().keys().copied().filter(is_meant).collect()).await?;
        keys.retain(|key| self.takes_releases_in(key.file().volume, client));
        for batch in keys.chunks(SENT_AT_ONCE) {
            futures::future::try_join_all(batch.iter().map(|key| self.service.change_nlm_record(*key, NlmStep::End))).await?;
        }
        Ok(())
    }
}
