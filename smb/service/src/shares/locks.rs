//! Locks through the lease table, for file systems whose own locks do not reach all nodes.
//!
//! A lock is an open that shares nothing, of a file that does not exist. The table ends it with the life of its SMB server, so a node that dies or hangs
//! holds up the others for seconds at most. It needs no new rule, so it works during an upgrade too.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Access, ClientGuid, FileKey, Incarnation, OpenId, Rejection, SessionId, Share as ShareMode};
use rpc::NearTable;
use smb_files::{self as files, Cluster, ClusterLock};
use tenure_sdk::CallError;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};

use super::members::Members;
use crate::service::{EARLY_ANSWER_HOLDS, Service};
use crate::terms::AccessMask;

/// Nodes that take part in this level of the rules read stored ids and large access lists.
const STORED_IDS_SINCE: u32 = 4;
/// How long a thread asks for a lock. It is longer than the life of a dead holder, and shorter than the minute that clients wait.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);
/// The pause between two tries grows with the wait, from the first to the second.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// The user and the path under which operators see such locks.
const SHOWN_AS: (&str, &str) = ("tenure", ".tenure\\lock");

/// The lease table and the other members, for the volumes of one node.
#[derive(Debug, Clone)]
pub(super) struct ClusterLocks {
    near: NearTable,
    members: watch::Receiver<Members>,
    service: watch::Receiver<Option<Arc<Service>>>,
    runtime: Handle,
    /// The SMB server's own session, and the life that it is of.
    session: Arc<Mutex<Option<(Incarnation, SessionId)>>>,
}

struct TableLock {
    service: Arc<Service>,
    session: SessionId,
    open: OpenId,
    /// For a lock that was granted early: the time after which the server has to confirm it with the table.
    early_until: Option<Instant>,
    runtime: Handle,
}

impl ClusterLocks {
    pub(super) fn new(
        near: NearTable,
        members: watch::Receiver<Members>,
        service: watch::Receiver<Option<Arc<Service>>>,
    ) -> ClusterLocks {
        ClusterLocks { near, members, service, runtime: Handle::current(), session: Arc::default() }
    }

    fn service(&self) -> Option<Arc<Service>> {
        self.service.borrow().clone()
    }

    /// True once no node of an older version can come back.
    pub(super) fn is_upgraded_for_good(&self) -> bool {
        self.near.rule_level() >= STORED_IDS_SINCE
    }

    async fn session(&self, service: &Service) -> Result<SessionId, CallError> {
        let (mut known, incarnation) = (self.session.lock().await, service.table.incarnation());
        if let Some((_, session)) = known.filter(|(of, _)| *of == incarnation) {
            return Ok(session);
        }
        let client = ClientGuid::from_u128(rand::random());
        let session = service.table.start_session_as(client, service.next_connection(), SHOWN_AS.0, None, None).await?;
        *known = Some((incarnation, session));
        Ok(session)
    }

    async fn acquire(&self, file: FileKey, frequent: bool) -> Result<TableLock, CallError> {
        let (service, begun) = (self.service().ok_or(CallError::Fenced)?, Instant::now());
        let (name, access) = (Arc::from(SHOWN_AS.1), Access(AccessMask::DELETE.bits()));
        let early = frequent && service.shares.of_volume(file.volume).is_some_and(|slot| slot.config.early_answers);
        // The lock is its own folder, which the table can lend. Without a folder it would have all folders of the volume recalled.
        let alone = lease::Open { parent: Some(file.file), file, name, access, share: ShareMode(0), ..lease::Open::default() };
        loop {
            let session = self.session(&service).await?;
            let (open, runtime) = (lease::Open { session, ..alone.clone() }, self.runtime.clone());
            let early_until = Some(Instant::now() + EARLY_ANSWER_HOLDS);
            if early && let Some(opened) = service.open_early(&open).await {
                return Ok(TableLock { service, session, open: opened.open, early_until, runtime });
            }
            match service.table.open(open).await {
                Ok(opened) => return Ok(TableLock { service, session, open: opened.open, early_until: None, runtime }),
                Err(error) if begun.elapsed() > LOCK_WAIT_MAX => return Err(error),
                Err(CallError::Rejected(Rejection::SharingViolation)) => {}
                // An operator has evicted the session.
                Err(CallError::Rejected(Rejection::NoSuchSession)) => {
                    self.session.lock().await.take_if(|(_, known)| *known == session);
                }
                Err(error) => return Err(error),
            }
            tokio::time::sleep((begun.elapsed() / 16).clamp(PAUSE.0, PAUSE.1)).await;
        }
    }
}

impl Cluster for ClusterLocks {
    fn lock(&self, key: FileKey, frequent: bool) -> files::Result<Box<dyn ClusterLock>> {
        let locks = self.clone();
        match wait_for(&self.runtime, async move { locks.acquire(key, frequent).await }) {
            Some(Ok(lock)) => Ok(Box::new(lock)),
            Some(Err(error)) => {
                tracing::warn!(%error, "a client's change is refused, since the lease table has not granted the lock for it");
                Err(files::Error::Unavailable)
            }
            None => Err(files::Error::Unavailable),
        }
    }

    fn path_bytes_max(&self) -> usize {
        lease::limits::path_bytes_max(self.near.rule_level())
    }

    fn is_upgraded(&self) -> bool {
        // The leader of a new cluster raises the rules only after some seconds. A restored share has to keep its ids before that.
        let all_take_part = || {
            let members = self.members.borrow();
            let levels = members.as_ref()?.iter().map(|member| member.status.as_ref().map_or(0, |status| status.rule_level_max));
            Some(levels.fold(self.near.rule_level_max(), u32::min) >= STORED_IDS_SINCE)
        };
        self.is_upgraded_for_good() || all_take_part().unwrap_or_default()
    }
}

impl ClusterLock for TableLock {
    fn holds(&self) -> bool {
        let (service, session, open) = (Arc::clone(&self.service), self.session, self.open);
        let recorded = async move { service.confirm(session, open).await.is_ok() };
        (self.early_until.is_none_or(|until| Instant::now() < until) || wait_for(&self.runtime, recorded) == Some(true))
            && self.service.allows()
    }
}

impl Drop for TableLock {
    fn drop(&mut self) {
        let (service, session, open) = (Arc::clone(&self.service), self.session, self.open);
        // The thread waits for the answer, so that other nodes get a chance before the next thread of this one. If it fails, the lock ends with the life.
        wait_for(&self.runtime, async move { service.close(session, open).await });
    }
}

/// Blocks this thread until a task has done the work. None if the node stops first.
fn wait_for<T: Send + 'static>(runtime: &Handle, work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    tokio::task::block_in_place(|| runtime.block_on(runtime.spawn(work))).ok()
}
