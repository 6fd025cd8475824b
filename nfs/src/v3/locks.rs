//! NLM 4 and NSM (X/Open XNFS, chapters 9 to 11). The table holds the locks beside those of SMB and
//! NFS 4, and keeps them until their client unlocks them or reports a reboot.

mod decode;
mod deny_modes;
mod order;
mod records;
mod releases;
mod waits;

use std::collections::BTreeMap;

use files::budget::{Charged, Kept};
use files::{Audited, Caller};
use lease::nfs3::{self, Process};
use lease::{ByteRange, LockOwner, NfsClient, NfsOwner, NlmKey, RangeLock};
use parking_lot::Mutex;

use self::decode::Action;
pub(super) use self::decode::{FREE_ALL, SM_NOTIFY, is_release};
pub(crate) use self::decode::{Reboot, Request};
pub(crate) use self::order::LockOrder;
pub(super) use self::order::Turn;
pub(crate) use self::records::Followers;
pub(super) use self::records::Following;
use super::callback::send_results;
use super::opens::Use;
use super::serving::{Attempt, Incoming, Task};
use crate::entries::regular;
use crate::handle::FileHandle;
use crate::lock_wait::is_stand_in;
use crate::status::{Result, Status};
use crate::xdr::Writer;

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
    /// The NSM state number of each host whose older locks the node has freed.
    nsm_states: Mutex<BTreeMap<NfsClient, (u32, Charged)>>,
}

impl Request {
    /// The results. None if the client has to send the same request again.
    pub(super) async fn answer(&self, call: &Incoming, turn: Option<Turn>) -> Option<Vec<u8>> {
        if let Some(turn) = &turn {
            turn.wait().await;
        }
        let done = match self.action {
            Action::Unlock(lock) => self.unlock(call, lock.range).await.map(Outcome::from),
            Action::Cancel(lock) => self.cancel(call, lock).await.map(Outcome::from),
            Action::Unshare => self.unshare(call).await.map(Outcome::from),
            Action::Test(_) | Action::Lock { .. } | Action::Share(_) => call.serve(self).await,
        };
        let outcome = match done {
            Ok(outcome) => outcome,
            // Linux and FreeBSD take a grace period for the success of a CANCEL.
            Err(Status::DELAY | Status::BADSESSION) if call.peer.hurry.is_cancelled() || is_release(self.procedure) => return None,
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
        if call.life.offers_nfs3_to(client)
            && let Err(error) = send_results(&call.peer, procedure, &results).await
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
        if matches!(self.action, Action::Share(_) | Action::Unshare) {
            // The sequence number, which no client uses.
            out.u32(0);
        }
        out
    }

    fn host(&self, call: &Incoming) -> NfsClient {
        nfs3::lock_host(call.peer.client.ip(), &self.host)
    }

    fn owner(&self, call: &Incoming) -> Process {
        Process::new(self.svid, &self.owner_handle, call.life.address_known_as(call.peer.server))
    }

    async fn lock(
        &self,
        attempt: &mut Attempt<'_>,
        caller: &mut Caller<'_>,
        lock: RangeLock,
        nsm_state: u32,
        blocks: bool,
    ) -> Result<Verdict> {
        let inode = regular(attempt.inode(caller, self.file).await?)?;
        // The open checks the user's rights and the share modes. A lock would bind even an SMB
        // client that has the file alone.
        let open = match attempt.open_for(caller, &inode, if lock.exclusive { Use::Writing } else { Use::Reading }).await {
            Err(Status::SHARE_DENIED) => None,
            opened => Some(opened?),
        };
        let owner = NfsOwner { client: self.host(attempt.call), owner: self.owner(attempt.call).in_boot(nsm_state) };
        let key = NlmKey::new(&inode.key(), owner, Some(lock));
        note_nsm_state(attempt, owner.client, nsm_state).await?;
        // A node that the client has left could undo what the client has done since.
        Status::DELAY.when(attempt.machine.has_left.is_cancelled())?;
        if let Some(open) = &open
            && !self.is_resumed
        {
            // The table refuses the lock if this open has ended there. `checked` then drops the
            // open, so that the node opens the file again for its next try.
            match open.checked(inode.lock(caller, owner, lock).await) {
                Err(Status::DENIED) => {}
                locked => return locked.map(|()| Verdict::Granted),
            }
        }
        if !blocks {
            return Ok(Verdict::Denied);
        }
        // A client whose wait has no record gets the lock by asking again. The table has no queue
        // behind a share mode, so the node resumes such a wait from its record.
        let has_record = self.is_resumed || caller.begin_nlm_record(key, &self.recorded(attempt.call)).await?;
        if has_record && open.is_some() {
            self.wait(attempt, caller, inode, key, lock);
        }
        Ok(Verdict::Blocked)
    }

    async fn test(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>, lock: RangeLock) -> Result<Outcome> {
        let inode = regular(attempt.inode(caller, self.file).await?)?;
        inode.require_data_access(caller, false).await?;
        inode.recall_cached_locks(caller).await?;
        let host = self.host(attempt.call);
        let process = self.owner(attempt.call);
        let own = caller.service.nlm_owners_in(inode.key(), host, process, lock.range).await?.pop();
        let owner = own.unwrap_or(NfsOwner { client: host, owner: process.in_boot(0) });
        let in_the_way = caller.service.lock_in_the_way(inode.key(), owner, lock).await?;
        // No program has a reserved lock yet, and perhaps none will claim it.
        Status::DELAY.when(matches!(in_the_way, Some((LockOwner::Nfs(holder), _)) if is_stand_in(holder)))?;
        Ok(Outcome { verdict: if in_the_way.is_some() { Verdict::Denied } else { Verdict::Granted }, in_the_way })
    }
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
    life.free_locks(attempt.call.peer.client, host, Some(nsm_state)).await?;
    nsm_states.lock().insert(host, (nsm_state, charged));
    Ok(())
}

impl Task for Request {
    type Output = Outcome;

    fn share(&self) -> Result<u64> {
        self.file.share().ok_or(Status::BADHANDLE)
    }

    fn client_retries_on_delay(&self) -> bool {
        true
    }

    fn audited(&self, attempt: &Attempt<'_>) -> Audited {
        Audited { action: "lock", path: attempt.path_of(self.file, None), to: None }
    }

    async fn run(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>) -> Result<Outcome> {
        let verdict = match self.action {
            // Nothing changes in a `.snapshot`, so no lock there can be in another's way.
            Action::Lock { lock, .. } if lock.exclusive && is_version(self.file) => Verdict::ReadOnly,
            _ if is_version(self.file) => Verdict::Granted,
            Action::Test(lock) => return Box::pin(self.test(attempt, caller, lock)).await,
            Action::Lock { lock, blocks, nsm_state } => Box::pin(self.lock(attempt, caller, lock, nsm_state, blocks)).await?,
            Action::Share(mode) => Box::pin(self.deny(attempt, caller, mode)).await?,
            // A release needs no share, so it does not come here.
            Action::Unlock(_) | Action::Cancel(_) | Action::Unshare => Verdict::Failed,
        };
        Ok(verdict.into())
    }
}

fn is_version(file: FileHandle) -> bool {
    matches!(file, FileHandle::Version { .. })
}
