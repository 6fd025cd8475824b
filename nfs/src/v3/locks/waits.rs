//! The locks that a machine's processes wait for. Each waits in the table's queue, in turn with
//! those of SMB and NFS 4, and the node calls the client once the table has granted it.
//!
//! A failover ends the waits. Clients send a blocked request again from time to time, Linux every 30 s.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use files::budget::Kept;
use files::posix::Inode;
use files::{Caller, Origin, Waiter};
use lease::nfs3::Process;
use lease::{ByteRange, FileKey, NfsClient, NfsOwner, RangeLock};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Verdict;
use super::decode::{GRANTED, Request};
use crate::life::Life;
use crate::v3::callback::LockManager;
use crate::v3::machine::Machine;
use crate::v3::serving::Attempt;

/// How long a granted lock waits for a client that the node cannot call. Linux asks again sooner.
const CLAIMED_WITHIN: Duration = Duration::from_secs(75);

/// A lock that one process asks for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WaitKey {
    pub(super) file: FileKey,
    pub(super) host: NfsClient,
    pub(super) process: Process,
    pub(super) offset: u64,
    pub(super) length: u64,
    pub(super) exclusive: bool,
}

impl WaitKey {
    pub(super) fn lock(&self) -> RangeLock {
        RangeLock { range: ByteRange::new(self.offset, self.length), exclusive: self.exclusive }
    }

    fn is_of_same_process(&self, other: &WaitKey) -> bool {
        self.file == other.file && self.host == other.host && self.process == other.process
    }

    fn overlaps(&self, other: &WaitKey) -> bool {
        self.offset < other.offset + other.length && other.offset < self.offset + self.length
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Queued,
    /// The table has granted the lock, and the client may not know that yet.
    Granted,
    /// The table has not granted it.
    Ended,
}

#[derive(Debug)]
struct Wait {
    owner: NfsOwner,
    stage: watch::Sender<Stage>,
    /// Takes the request out of the table's queue.
    cancel: CancellationToken,
    /// The process has locked or unlocked these bytes since the grant. The node must not announce
    /// or free them.
    settled: CancellationToken,
}

#[derive(Debug, Default)]
pub(super) struct Waits(Mutex<BTreeMap<WaitKey, Arc<Wait>>>);

impl Wait {
    /// False if the table has granted the lock first.
    async fn end(&self) -> bool {
        self.cancel.cancel();
        let mut stage = self.stage.subscribe();
        stage.wait_for(|stage| *stage != Stage::Queued).await.is_ok_and(|stage| *stage == Stage::Ended)
    }
}

impl Waits {
    /// False if there is no such wait, or if the table has granted its lock first.
    pub(super) async fn cancel(&self, key: &WaitKey) -> bool {
        let wait = self.0.lock().get(key).cloned();
        match wait {
            Some(wait) => wait.end().await,
            None => false,
        }
    }

    /// Ends the waits of some owners. The caller frees the locks that these have got.
    pub(super) async fn cancel_all(&self, is_meant: impl Fn(&NfsOwner) -> bool) {
        let waits: Vec<Arc<Wait>> = self.0.lock().values().filter(|wait| is_meant(&wait.owner)).cloned().collect();
        for wait in waits {
            wait.settled.cancel();
            wait.end().await;
        }
    }

    /// Notes that a process locks or unlocks some bytes. The node must no longer offer or free a
    /// lock that it has got there by waiting.
    pub(super) fn settle(&self, key: &WaitKey) {
        let first = WaitKey { offset: 0, length: 0, exclusive: false, ..key.clone() };
        let waits = self.0.lock();
        let own = waits.range(first..).take_while(|(other, _)| other.is_of_same_process(key));
        for (_, wait) in own.filter(|(other, wait)| other.overlaps(key) && *wait.stage.borrow() == Stage::Granted) {
            wait.settled.cancel();
        }
    }
}

#[derive(Debug)]
struct Queued {
    origin: Origin,
    cancel: CancellationToken,
}

impl Waiter for Queued {
    fn origin(&self) -> Option<&Origin> {
        Some(&self.origin)
    }

    fn cancellation(&self) -> CancellationToken {
        self.cancel.clone()
    }
}

/// The task of one wait.
struct Waiting {
    life: Arc<Life>,
    machine: Arc<Machine>,
    key: WaitKey,
    wait: Arc<Wait>,
    /// The arguments of the call that tells the client of its lock.
    granted: Vec<u8>,
}

impl Request {
    /// Begins to wait for a lock, unless the node does so already. A client without room in its
    /// budget gets the lock by asking again.
    pub(super) fn wait(&self, attempt: &Attempt<'_>, caller: &Caller<'_>, inode: Inode, key: WaitKey, owner: NfsOwner) {
        let machine = Arc::clone(attempt.machine);
        let mut waits = attempt.machine.locks.waits.0.lock();
        if waits.get(&key).is_some_and(|wait| *wait.stage.borrow() != Stage::Ended && !wait.settled.is_cancelled()) {
            return;
        }
        let charged = [Kept::Waiting, inode.as_kept()].map(|kept| machine.budget.charge_if_room(kept));
        if charged.iter().any(Option::is_none) {
            return;
        }
        let cancel = machine.has_left.child_token();
        let mut queued = Queued { origin: attempt.call.peer.origin.clone(), cancel: cancel.clone() };
        let wait = Arc::new(Wait { owner, stage: watch::Sender::new(Stage::Queued), cancel, settled: CancellationToken::new() });
        waits.insert(key.clone(), Arc::clone(&wait));
        let granted = self.granted_arguments(key.exclusive);
        let waiting = Waiting { life: Arc::clone(&attempt.call.life), machine, key, wait, granted };
        let session = caller.session;
        let token = Arc::clone(&caller.token);
        attempt.machine.tasks.spawn(attempt.call.life.ended.clone().run_until_cancelled_owned(async move {
            let caller = &mut Caller { service: Arc::clone(&waiting.life.service), session, token, waiter: &mut queued };
            if waiting.queue(caller, &inode).await {
                waiting.hand_over(caller, &inode).await;
            }
            drop(charged);
        }));
    }
}

impl Waiting {
    /// True once the table has granted the lock.
    async fn queue(&self, caller: &mut Caller<'_>, inode: &Inode) -> bool {
        let locked = inode.ask_for_lock(caller, (self.wait.owner, self.key.lock()), true).await;
        if let Err(error) = locked {
            tracing::debug!(client = %self.machine.address, %error, "the wait for an NLM lock has ended; the client may ask again");
        }
        self.wait.stage.send_replace(if locked.is_ok() { Stage::Granted } else { Stage::Ended });
        locked.is_ok()
    }

    /// Tells the client of its lock, and frees the lock if no process takes it.
    async fn hand_over(&self, caller: &mut Caller<'_>, inode: &Inode) {
        let client = self.machine.address;
        let turn = self.life.lock_order.enter(client, self.key.process.svid);
        turn.wait().await;
        if self.wait.settled.is_cancelled() || self.machine.has_left.is_cancelled() {
            return;
        }
        // An UNLOCK from another thread of the process may have reached the table right after the grant.
        if let Err(error) = inode.lock(caller, self.wait.owner, self.key.lock()).await {
            tracing::debug!(%client, %error, "a granted NLM lock is gone again; the client will ask again");
            return;
        }
        let manager = match LockManager::connect(self.machine.server, client).await {
            Ok(manager) => manager,
            Err(error) => {
                tracing::info!(%client, %error, "cannot tell an NFS 3 client of its lock, so it waits until it asks again");
                drop(turn);
                return self.await_claim().await;
            }
        };
        match self.announce(manager).await {
            Ok(true) => {}
            Ok(false) => self.free().await,
            // The process may have the lock now, and would never ask again.
            Err(error) => tracing::info!(%client, %error, "an NFS 3 client has not confirmed its lock, and keeps it"),
        }
    }

    /// True if a process has taken the lock.
    async fn announce(&self, manager: LockManager) -> std::io::Result<bool> {
        let mut results = manager.call(GRANTED, &self.granted).await?;
        let _cookie = results.bytes(usize::MAX)?;
        Ok(results.u32()? == Verdict::Granted as u32)
    }

    async fn await_claim(&self) {
        tokio::select! {
            () = self.wait.settled.cancelled() => return,
            // The client finds the lock at its next node.
            () = self.machine.has_left.cancelled() => return,
            () = tokio::time::sleep(CLAIMED_WITHIN) => {}
        }
        let turn = self.life.lock_order.enter(self.machine.address, self.key.process.svid);
        turn.wait().await;
        if !self.wait.settled.is_cancelled() {
            self.free().await;
        }
    }

    async fn free(&self) {
        if self.machine.has_left.is_cancelled() {
            return;
        }
        if let Err(error) = self.life.service.unlock_range(self.key.file.clone(), self.wait.owner, self.key.lock().range).await {
            tracing::warn!(file = %self.key.file, %error, "cannot free a lock that no NFS 3 client has taken; tenure file close ends it");
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.wait.stage.send_if_modified(|stage| {
            let is_open = *stage == Stage::Queued;
            *stage = if is_open { Stage::Ended } else { *stage };
            is_open
        });
        let mut waits = self.machine.locks.waits.0.lock();
        if waits.get(&self.key).is_some_and(|wait| Arc::ptr_eq(wait, &self.wait)) {
            waits.remove(&self.key);
        }
    }
}
