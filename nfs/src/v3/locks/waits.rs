//! The locks that a machine's processes wait for. Each waits in the table's queue, in turn with
//! those of SMB and NFS 4, and the node calls the client once the table has granted it.
//!
//! The table also has a [record](super::records) of each wait. So any node can cancel or resume it.

use std::sync::Arc;
use std::time::Duration;

use files::Caller;
use files::budget::Kept;
use files::posix::Inode;
use lease::nfs3::Process;
use lease::{NlmKey, NlmStep, RangeLock, State};

use super::Verdict;
use super::decode::{GRANTED, Request};
use super::records::{CallAddresses, Following};
use crate::life::Life;
use crate::v3::callback::LockManager;
use crate::v3::machine::Machine;
use crate::v3::serving::Attempt;

/// How long a granted lock waits for a client that the node cannot call. Linux asks again sooner.
const CLAIMED_WITHIN: Duration = Duration::from_secs(75);

/// The task of one wait.
struct Waiting {
    life: Arc<Life>,
    machine: Arc<Machine>,
    following: Following,
    /// The arguments of the call that tells the client of its lock.
    granted: Vec<u8>,
    /// The client's process in the order of requests.
    process: u64,
}

impl Request {
    /// Queues a lock whose wait has a record, unless the node has done so already. Without room in
    /// the client's budget, the node tries again later.
    pub(super) fn wait(&self, attempt: &Attempt<'_>, caller: &Caller<'_>, inode: Inode, key: NlmKey, lock: RangeLock) {
        let life = Arc::clone(&attempt.call.life);
        let machine = Arc::clone(attempt.machine);
        if life.nlm_followers.get(key).is_some_and(|known| !known.answered.is_cancelled()) {
            return;
        }
        let charged = [Kept::Waiting, inode.as_kept()].map(|kept| machine.budget.charge_if_room(kept));
        if charged.iter().any(Option::is_none) {
            return;
        }
        let following = life.nlm_followers.follow(key, &machine.has_left);
        let request = files::Request::new(attempt.call.peer.origin.clone(), following.own.stop.clone());
        let waiting =
            Waiting { life, machine, following, granted: self.granted_arguments(lock.exclusive), process: self.process() };
        let session = caller.session;
        let token = Arc::clone(&caller.token);
        attempt.machine.tasks.spawn(attempt.call.life.ended.clone().run_until_cancelled_owned(async move {
            let caller = &mut Caller::silent(Arc::clone(&waiting.life.service), session, token, request);
            let locked = inode.ask_for_lock(caller, (key.owner(), lock), true).await;
            waiting.following.own.answered.cancel();
            if let Err(error) = async {
                locked?;
                waiting.hand_over().await
            }
            .await
            {
                tracing::debug!(%key, %error, "a wait for an NLM lock has ended; the node resumes it if the table still has it");
            }
            drop(charged);
        }));
    }
}

/// True if another machine at the same address waits under the same number for the same bytes.
///
/// A client does not compare the host name in a callback, so either machine could take the lock.
fn has_lookalike_waiter(state: &State, key: NlmKey) -> bool {
    let callback_identity = |key: NlmKey| {
        let CallAddresses { client, server } = CallAddresses::of(state.nlm_record(key)?)?;
        Some((client.ip(), server, Process::of(key.owner().owner).0.svid, key.lock()?.range))
    };
    state.nlm_keys_on(&key.file()).any(|other| other != key && callback_identity(other) == callback_identity(key))
}

impl Waiting {
    /// Tells the client of its lock, and takes the lock back if no process accepts it.
    async fn hand_over(&self) -> files::Result<()> {
        let key = self.following.key;
        let client = self.machine.address;
        if self.life.service.read_table(move |state| has_lookalike_waiter(state, key)).await? {
            return self.await_claim().await;
        }
        let manager = match LockManager::connect(self.machine.server, client).await {
            Ok(manager) => manager,
            Err(error) => {
                tracing::info!(%client, %error, "cannot tell an NFS 3 client of its lock, so it waits until it asks again");
                return self.await_claim().await;
            }
        };
        let turn = self.life.lock_order.enter(client, self.process);
        turn.wait().await;
        if !self.change(NlmStep::Offer).await? {
            return Ok(());
        }
        let step = match self.announce(manager).await {
            Ok(true) => NlmStep::End,
            Ok(false) => NlmStep::Undo,
            Err(error) => {
                // The process may have the lock now, and would never ask again.
                tracing::info!(%client, %error, "an NFS 3 client has not confirmed its lock, and keeps it");
                NlmStep::End
            }
        };
        self.change(step).await.map(drop)
    }

    /// False if the record has ended, or has passed to another task or node.
    async fn change(&self, step: NlmStep) -> files::Result<bool> {
        Ok(!self.following.own.stop.is_cancelled() && self.life.service.change_nlm_record(self.following.key, step).await?)
    }

    /// True if a process has taken the lock.
    async fn announce(&self, manager: LockManager) -> std::io::Result<bool> {
        let mut results = manager.call(GRANTED, &self.granted).await?;
        let _cookie = results.bytes(usize::MAX)?;
        Ok(results.u32()? == Verdict::Granted as u32)
    }

    /// The client claims its lock by asking again, which ends the record.
    async fn await_claim(&self) -> files::Result<()> {
        self.following.own.stop.run_until_cancelled(tokio::time::sleep(CLAIMED_WITHIN)).await;
        let turn = self.life.lock_order.enter(self.machine.address, self.process);
        turn.wait().await;
        self.change(NlmStep::Undo).await.map(drop)
    }
}
