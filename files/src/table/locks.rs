//! Locks through the lease table, for file systems whose own locks do not reach all nodes.
//!
//! A lock is an open that shares nothing, of a file that does not exist. The table ends it with the life of its SMB server, so a node that dies or hangs
//! holds up the others for seconds at most.
//!
//! A node keeps the lock of a folder's names or of a file's attributes for a moment after its use, under a lease with handle caching. Another node's open breaks that lease. The
//! lock never lapses without the node's word, because the table cannot know whether a call to the file system is under way.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use lease::{Access, Break, Caching, ClientGuid, Command, FileKey, LeaseKey, LeaseRequest, OpenId, Rejection, SessionId, Share};
use parking_lot::Mutex;
use tenure_sdk::CallError;

use super::Service;
use crate::base::AccessMask;

/// How long a thread asks for a lock. It is longer than the life of a dead holder, and shorter than the minute that clients wait.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);
/// How long a thread waits for a lock in quarantine. That can last for days, and the share's other
/// files need the thread.
const PARKED_MAX: Duration = Duration::from_secs(60);
/// The pause between two tries grows with the wait, from the first to the second.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// The user and the path under which operators see such locks.
const SHOWN_AS: (&str, &str) = ("tenure", ".tenure\\lock");
/// How long a node keeps a lock that it does not use. If the node hangs meanwhile, changes in that folder wait for the end of its life.
const KEPT_FOR: Duration = Duration::from_millis(200);
/// How long it does not keep a lock that another node has asked for.
const CONTENDED_FOR: Duration = Duration::from_secs(2);

/// The locks of one incarnation.
#[derive(Debug)]
pub(super) struct Locks {
    client: ClientGuid,
    session: tokio::sync::Mutex<Option<SessionId>>,
    leases: Mutex<BTreeMap<FileKey, Lease>>,
}

/// The lease on a lock, from before the node asks for it.
#[derive(Debug)]
struct Lease {
    key: LeaseKey,
    state: LeaseState,
}

#[derive(Debug)]
enum LeaseState {
    InUse,
    Idle(Lock, Instant),
    /// Another node has asked for the lock.
    Broken(Instant),
}

/// A lock that the table has granted.
#[derive(Debug, Clone)]
pub(crate) struct Lock {
    file: FileKey,
    session: SessionId,
    open: OpenId,
    lease: Option<LeaseKey>,
}

impl Default for Locks {
    fn default() -> Locks {
        Locks { client: ClientGuid::from_u128(rand::random()), session: tokio::sync::Mutex::default(), leases: Mutex::default() }
    }
}

impl Service {
    /// Takes a lock that the node has kept.
    pub(crate) fn take_kept_lock(&self, file: &FileKey) -> Option<Lock> {
        let mut leases = self.locks.leases.lock();
        let lease = leases.get_mut(file)?;
        let LeaseState::Idle(lock, _) = &lease.state else { return None };
        let lock = lock.clone();
        lease.state = LeaseState::InUse;
        Some(lock)
    }

    /// Waits for a lock. A `frequent` one is taken many times in a row.
    pub(crate) async fn lock(self: &Arc<Self>, file: FileKey, frequent: bool) -> Result<Lock, CallError> {
        let key = if frequent { self.begin_lease(&file) } else { None };
        self.lock_under(file, key).await
    }

    /// Asks for a lock that a thread is about to take, so that it shares a log entry with the caller's
    /// next request. The result ends when the node keeps the lock. It ends at once if the node has
    /// the lock already, or another node has wanted it lately.
    pub(crate) async fn reserve_lock(self: &Arc<Self>, file: FileKey) -> BoxFuture<'static, Result<(), CallError>> {
        let Some(key) = self.begin_lease(&file) else { return ready(Ok(())).boxed() };
        let service = Arc::clone(self);
        let mut reserving = Box::pin(async move {
            let lock = service.lock_under(file, Some(key)).await?;
            if let Some(unkept) = service.keep_lock(lock) {
                service.unlock(unkept).await;
            }
            Ok(())
        });
        // The first poll queues the request. A new task might do that only after the caller's has left.
        match futures::poll!(&mut reserving) {
            Poll::Ready(reserved) => ready(reserved).boxed(),
            Poll::Pending => tokio::spawn(reserving).map(|ended| ended.unwrap_or(Err(CallError::Fenced))).boxed(),
        }
    }

    async fn lock_under(&self, file: FileKey, key: Option<LeaseKey>) -> Result<Lock, CallError> {
        let lock = self.open_lock(file.clone(), key).await;
        if !lock.as_ref().is_ok_and(|lock| lock.lease.is_some()) {
            self.locks.leases.lock().retain(|_, lease| Some(lease.key) != key);
        }
        lock
    }

    /// Notes a new lease. None if another node has lately asked for the lock.
    fn begin_lease(self: &Arc<Self>, file: &FileKey) -> Option<LeaseKey> {
        let key = LeaseKey::from_u128(rand::random());
        let mut leases = self.locks.leases.lock();
        let Entry::Vacant(place) = leases.entry(file.clone()) else { return None };
        place.insert(Lease { key, state: LeaseState::InUse });
        tokio::spawn(Arc::clone(self).follow_lease(file.clone(), key));
        Some(key)
    }

    /// Gives a lock back once it has been idle for long enough, and forgets a lease once its break is old.
    async fn follow_lease(self: Arc<Self>, file: FileKey, key: LeaseKey) {
        let idle = loop {
            tokio::time::sleep(KEPT_FOR / 2).await;
            let mut leases = self.locks.leases.lock();
            let is_over = match leases.get(&file).filter(|lease| lease.key == key).map(|lease| &lease.state) {
                None => return,
                Some(LeaseState::InUse) => false,
                Some(LeaseState::Idle(_, since)) => since.elapsed() >= KEPT_FOR,
                Some(LeaseState::Broken(since)) => since.elapsed() >= CONTENDED_FOR,
            };
            if is_over && let Some(Lease { state, .. }) = leases.remove(&file) {
                // The close is sent before the node's next request for this lock, which would otherwise break this lease.
                let LeaseState::Idle(Lock { session, open, .. }, _) = state else { return };
                let close = Command::Close { session, open };
                break self.table.defer(&close, &[]).map_or_else(|| self.table.begin_call(&close), Ok);
            }
        };
        if let Ok(closing) = idle
            && let Err(error) = closing.finish().await
        {
            tracing::debug!(%error, "the table has not confirmed the release of a kept lock; it ends with this incarnation at the latest");
        }
    }

    async fn open_lock(&self, file: FileKey, key: Option<LeaseKey>) -> Result<Lock, CallError> {
        let (name, access, begun) = (Arc::from(SHOWN_AS.1), Access(AccessMask::DELETE.bits()), Instant::now());
        let lease = key.map(|key| LeaseRequest { key, state: Caching::RH, v2: None });
        // The lock is its own folder. An open without a folder would have all lent folders of the volume recalled.
        let alone = lease::Open { parent: Some(file.file), file, name, access, share: Share(0), lease, ..lease::Open::default() };
        loop {
            let session = self.own_session().await?;
            let answer = tokio::time::timeout(PARKED_MAX, self.table.open(lease::Open { session, ..alone.clone() })).await;
            match answer.map_err(|_| CallError::Rejected(Rejection::Cancelled))? {
                Ok(opened) => {
                    let lease = opened.lease.filter(|lease| lease.state.handles()).and(key);
                    return Ok(Lock { file: alone.file, session, open: opened.open, lease });
                }
                Err(error) if begun.elapsed() > LOCK_WAIT_MAX => return Err(error),
                Err(CallError::Rejected(Rejection::SharingViolation)) => {}
                // An operator has evicted the session.
                Err(CallError::Rejected(Rejection::NoSuchSession)) => {
                    self.locks.session.lock().await.take_if(|known| *known == session);
                }
                Err(error) => return Err(error),
            }
            tokio::time::sleep((begun.elapsed() / 16).clamp(PAUSE.0, PAUSE.1)).await;
        }
    }

    /// The node's own session, which lasts as long as the incarnation.
    pub(crate) async fn own_session(&self) -> Result<SessionId, CallError> {
        let mut known = self.locks.session.lock().await;
        if let Some(session) = *known {
            return Ok(session);
        }
        let session = self.table.start_session_as(self.locks.client, self.next_connection(), SHOWN_AS.0, None, None).await?;
        Ok(*known.insert(session))
    }

    /// True if the node's own session has begun, or is beginning.
    pub(crate) fn has_own_session(&self) -> bool {
        self.locks.session.try_lock().map_or(true, |session| session.is_some())
    }

    /// Keeps a lock after its use. Returns it if it has no lease, or if another node wants it.
    pub(crate) fn keep_lock(&self, lock: Lock) -> Option<Lock> {
        let mut leases = self.locks.leases.lock();
        let unbroken = |lease: &&mut Lease| Some(lease.key) == lock.lease && matches!(lease.state, LeaseState::InUse);
        let Some(lease) = leases.get_mut(&lock.file).filter(unbroken) else { return Some(lock) };
        lease.state = LeaseState::Idle(lock, Instant::now());
        None
    }

    /// Gives a lock back. If that fails, the lock ends with the life.
    pub(crate) async fn unlock(&self, lock: Lock) {
        if let Err(error) = self.table.close(lock.session, lock.open).await {
            tracing::debug!(%error, "the table has not confirmed the release of a folder's lock; it ends with this incarnation at the latest");
        }
    }

    /// Takes up the break of a lock's lease. False if the lease is a client's.
    pub(crate) fn recall_lock(self: &Arc<Self>, notice: &Break) -> bool {
        if notice.client != self.locks.client {
            return false;
        }
        let mut leases = self.locks.leases.lock();
        let Some(lease) = leases.get_mut(&notice.file).filter(|lease| lease.key == notice.key) else { return true };
        if let LeaseState::Idle(lock, _) = std::mem::replace(&mut lease.state, LeaseState::Broken(Instant::now())) {
            let service = Arc::clone(self);
            tokio::spawn(async move { service.unlock(lock).await });
        }
        true
    }

    /// Takes up the eviction of a client. If it is the node's own, the locks that the node keeps have ended.
    pub(crate) fn note_eviction(&self, client: ClientGuid) {
        if client == self.locks.client {
            self.locks.leases.lock().clear();
        }
    }
}
