//! NLM 4 and NSM (X/Open XNFS, chapters 9 to 11). The table holds the locks beside those of SMB and
//! NFS 4, and keeps them until their client unlocks them or reports a reboot.

mod decode;
mod order;
mod waits;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use files::budget::{Charged, Kept};
use files::{Audited, Caller};
use lease::nfs3::{self, Process};
use lease::{ByteRange, FileKey, LockOwner, NfsClient, NfsOwner, RangeLock};
use parking_lot::Mutex;

use self::decode::Action;
pub(super) use self::decode::{FREE_ALL, SM_NOTIFY};
pub(crate) use self::decode::{Reboot, Request};
pub(crate) use self::order::LockOrder;
pub(super) use self::order::Turn;
use self::waits::{WaitKey, Waits};
use super::callback::LockManager;
use super::opens::Use;
use super::serving::{Attempt, Incoming, Task};
use crate::entries::regular;
use crate::handle::FileHandle;
use crate::life::Life;
use crate::lock_wait::is_stand_in;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The number of unlocks that the node sends to the log together.
const UNLOCKED_AT_ONCE: usize = 128;

/// An nlm4_stats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Granted = 0,
    Denied = 1,
    NoLocks = 2,
    Blocked = 3,
    /// The client asks again after a pause. The nodes have no grace period, but NLM has no other
    /// status for a delay.
    GracePeriod = 4,
    ReadOnly = 6,
    StaleHandle = 7,
    Failed = 9,
}

#[derive(Debug)]
pub(super) struct Outcome {
    verdict: Verdict,
    /// The lock that a TEST has found in the way.
    in_the_way: Option<(LockOwner, RangeLock)>,
}

impl From<Verdict> for Outcome {
    fn from(verdict: Verdict) -> Outcome {
        Outcome { verdict, in_the_way: None }
    }
}

/// The state of one machine's locks at this node. A failover may lose all of it.
#[derive(Debug, Default)]
pub(super) struct Locks {
    waits: Waits,
    /// The NSM state number of each host whose older locks the node has freed.
    nsm_states: Mutex<BTreeMap<NfsClient, (u32, Charged)>>,
}

impl Request {
    /// The results. None if the client has to send the same request again.
    pub(super) async fn answer(&self, call: &Incoming, turn: Option<Turn>) -> Option<Vec<u8>> {
        if let Some(turn) = &turn {
            turn.wait().await;
        }
        let outcome = match call.serve(self).await {
            Ok(outcome) => outcome,
            Err(Status::DELAY) if call.peer.hurry.is_cancelled() => return None,
            Err(Status::DELAY) => Verdict::GracePeriod.into(),
            Err(Status::STALE | Status::BADHANDLE) => Verdict::StaleHandle.into(),
            Err(Status::ROFS) => Verdict::ReadOnly.into(),
            Err(_) => Verdict::Failed.into(),
        };
        drop(turn);
        let results = self.results(&outcome);
        let Some(procedure) = self.result_procedure else { return Some(results) };
        // A stranger must not make the node call anybody.
        let client = call.peer.client.ip();
        let send = async { LockManager::connect(call.peer.server, client).await?.call(procedure, &results).await };
        if call.life.offers_nfs3_to(client)
            && let Err(error) = send.await
        {
            tracing::debug!(%client, %error, "cannot send the result of a lock request; the client will ask again");
        }
        Some(Vec::new())
    }

    fn results(&self, outcome: &Outcome) -> Vec<u8> {
        let mut out = Vec::new();
        out.bytes(&self.cookie).u32(outcome.verdict as u32);
        if let Some((holder, lock)) = outcome.in_the_way {
            let svid = match holder {
                LockOwner::Nfs(owner) if nfs3::address_of(owner.client).is_some() => Process::of(owner.owner).0.svid,
                LockOwner::Nfs(_) | LockOwner::Open(_) => 0,
            };
            let ByteRange { offset, length } = lock.range;
            // A length of 0 reaches to the end of the file, but an SMB lock can have no bytes.
            let length = if offset.saturating_add(length) == u64::MAX { 0 } else { length.max(1) };
            out.flag(lock.exclusive).u32(svid).bytes(&[]).u64(offset).u64(length);
        }
        if matches!(self.action, Action::Share { .. }) {
            // The sequence number, which no client uses.
            out.u32(0);
        }
        out
    }

    fn wait_key(&self, attempt: &Attempt<'_>, lock: RangeLock) -> Result<WaitKey> {
        let peer = &attempt.call.peer;
        Ok(WaitKey {
            file: attempt.key_of(self.file)?,
            host: nfs3::lock_host(peer.client.ip(), &self.host),
            process: Process::new(self.svid, &self.owner_handle, attempt.call.life.address_known_as(peer.server)),
            offset: lock.range.offset,
            length: lock.range.length,
            exclusive: lock.exclusive,
        })
    }

    async fn lock(
        &self,
        attempt: &mut Attempt<'_>,
        caller: &mut Caller<'_>,
        key: WaitKey,
        nsm_state: u32,
        blocks: bool,
    ) -> Result<Verdict> {
        let inode = regular(attempt.inode(caller, self.file).await?)?;
        // The open checks the user's rights and the share modes. A lock would bind even an SMB
        // client that has the file alone.
        let _open = match attempt.open_for(caller, &inode, if key.exclusive { Use::Writing } else { Use::Reading }).await {
            // The table has no queue for that, so a client that waits has to ask again.
            Err(Status::SHARE_DENIED) => return Ok(if blocks { Verdict::Blocked } else { Verdict::Denied }),
            opened => opened?,
        };
        note_nsm_state(attempt, key.host, nsm_state).await?;
        let owner = NfsOwner { client: key.host, owner: key.process.in_boot(nsm_state) };
        // A node that the client has left could undo what the client has done since.
        Status::DELAY.when(attempt.machine.has_left.is_cancelled())?;
        let waits = &attempt.machine.locks.waits;
        match inode.lock(caller, owner, key.lock()).await.map_err(Status::from) {
            Ok(()) => {
                waits.cancel(&key).await;
                waits.settle(&key);
                Ok(Verdict::Granted)
            }
            Err(Status::DENIED) if blocks => {
                self.wait(attempt, caller, inode, key, owner);
                Ok(Verdict::Blocked)
            }
            Err(Status::DENIED) => Ok(Verdict::Denied),
            Err(status) => Err(status),
        }
    }

    async fn test(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>, key: WaitKey) -> Result<Outcome> {
        let inode = regular(attempt.inode(caller, self.file).await?)?;
        inode.require_data_access(caller, false).await?;
        inode.recall_cached_locks(caller).await?;
        let own = owners_of(caller, &key).await?.pop();
        let owner = own.unwrap_or(NfsOwner { client: key.host, owner: key.process.in_boot(0) });
        let in_the_way = caller.service.lock_in_the_way(key.file.clone(), owner, key.lock()).await?;
        // No program has a reserved lock yet, and perhaps none will claim it.
        Status::DELAY.when(matches!(in_the_way, Some((LockOwner::Nfs(holder), _)) if is_stand_in(holder)))?;
        Ok(Outcome { verdict: if in_the_way.is_some() { Verdict::Denied } else { Verdict::Granted }, in_the_way })
    }
}

/// The owners under which a process has locked any of these bytes. Only LOCK names the NSM state, which
/// is a part of the owner.
async fn owners_of(caller: &Caller<'_>, key: &WaitKey) -> Result<Vec<NfsOwner>> {
    let owners = caller.service.lock_owners_in(key.file.clone(), key.host, key.lock().range).await?;
    Ok(owners.into_iter().filter(|owner| Process::of(owner.owner).0 == key.process).collect())
}

async fn unlock(attempt: &Attempt<'_>, caller: &mut Caller<'_>, key: &WaitKey) -> Result<Verdict> {
    attempt.machine.locks.waits.settle(key);
    for owner in owners_of(caller, key).await? {
        Status::DELAY.when(attempt.machine.has_left.is_cancelled())?;
        caller.unlock_range(key.file.clone(), owner, key.lock().range).await?;
    }
    Ok(Verdict::Granted)
}

/// Frees a host's locks from before its reboot, in case its notice of the reboot was lost.
async fn note_nsm_state(attempt: &Attempt<'_>, host: NfsClient, nsm_state: u32) -> Result<()> {
    let nsm_states = &attempt.machine.locks.nsm_states;
    if nsm_states.lock().get(&host).is_some_and(|(known, _)| *known == nsm_state) {
        return Ok(());
    }
    let charged = attempt.machine.budget.charge(Kept::NfsRecord(0))?;
    let life = &attempt.call.life;
    life.service.note_owner(host.guid(), &attempt.call.peer.origin, false);
    life.free_locks(attempt.machine.address, host, Some(nsm_state)).await?;
    nsm_states.lock().insert(host, (nsm_state, charged));
    Ok(())
}

impl Task for Request {
    type Output = Outcome;

    fn share(&self) -> Result<u64> {
        self.file.share().ok_or(Status::BADHANDLE)
    }

    fn is_for_any_user(&self) -> bool {
        matches!(self.action, Action::Unlock(_) | Action::Cancel(_))
    }

    fn only_releases(&self) -> bool {
        self.is_for_any_user()
    }

    fn audited(&self, attempt: &Attempt<'_>) -> Audited {
        Audited { action: "lock", path: attempt.path_of(self.file, None), to: None }
    }

    async fn run(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>) -> Result<Outcome> {
        let verdict = match self.action {
            // NFS 3 has no open that could keep a deny mode.
            Action::Share { denies } => {
                if denies {
                    Verdict::NoLocks
                } else {
                    Verdict::Granted
                }
            }
            // Nothing changes in a `.snapshot`, so no lock there can be in another's way.
            Action::Lock { lock, .. } if lock.exclusive && is_version(self.file) => Verdict::ReadOnly,
            _ if is_version(self.file) => Verdict::Granted,
            Action::Test(lock) => return Box::pin(self.test(attempt, caller, self.wait_key(attempt, lock)?)).await,
            Action::Lock { lock, blocks, nsm_state } => {
                Box::pin(self.lock(attempt, caller, self.wait_key(attempt, lock)?, nsm_state, blocks)).await?
            }
            Action::Unlock(lock) => unlock(attempt, caller, &self.wait_key(attempt, lock)?).await?,
            Action::Cancel(lock) => {
                // After a refusal the client unlocks, because the lock may have been granted.
                let is_cancelled = attempt.machine.locks.waits.cancel(&self.wait_key(attempt, lock)?).await;
                if is_cancelled { Verdict::Granted } else { Verdict::Denied }
            }
        };
        Ok(verdict.into())
    }
}

fn is_version(file: FileHandle) -> bool {
    matches!(file, FileHandle::Version { .. })
}

impl Life {
    /// Frees the locks of a client that has restarted. Any node can do that.
    ///
    /// The notice needs a port that the client's requests may use. Otherwise any user of a machine
    /// could free the locks of all others.
    pub(super) async fn note_reboot(&self, client: SocketAddr, reboot: &Reboot) -> Result<()> {
        if let Some(why) = self.refusal_of(client) {
            tracing::debug!(%client, "ignoring the notice of a restart: {why}");
            return Ok(());
        }
        self.free_locks(client.ip(), nfs3::lock_host(client.ip(), &reboot.host), reboot.nsm_state).await
    }

    /// Frees the locks that a host has taken before it got this NSM state, or else all. A late
    /// notice therefore spares newer locks.
    async fn free_locks(&self, client: IpAddr, host: NfsClient, nsm_state: Option<u32>) -> Result<()> {
        let is_outdated =
            |owner: &NfsOwner| owner.client == host && nsm_state.is_none_or(|nsm_state| Process::of(owner.owner).1 < nsm_state);
        for machine in self.machines.all().iter().filter(|machine| machine.address == client) {
            machine.locks.waits.cancel_all(is_outdated).await;
        }
        let owners = self.service.lock_owners(host).await?;
        let outdated: Vec<(FileKey, NfsOwner)> = owners.into_iter().filter(|(_, owner)| is_outdated(owner)).collect();
        if !outdated.is_empty() {
            tracing::info!(%client, "an NFS 3 client has restarted, so its locks are freed");
        }
        for batch in outdated.chunks(UNLOCKED_AT_ONCE) {
            let unlock =
                |(file, owner): &(FileKey, NfsOwner)| self.service.unlock_range(file.clone(), *owner, ByteRange::new(0, u64::MAX));
            futures::future::try_join_all(batch.iter().map(unlock)).await?;
        }
        Ok(())
    }
}
