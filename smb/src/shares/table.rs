//! Locks through the lease table, for file systems whose own locks do not reach all nodes.
//!
//! A lock is an open that shares nothing, of a file that does not exist. The table ends it with the life of its SMB server, so a node that dies or hangs
//! holds up the others for seconds at most. It needs no new rule, so it works during an upgrade too.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Access, ClientGuid, FileKey, Incarnation, OpenId, Rejection, SessionId, Share as ShareMode};
use rpc::NearTable;
use rpc::client::CallError;
use smb_files::{self as files, Cluster, ClusterLock};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};

use super::members::Members;
use crate::life::{EARLY_ANSWER_HOLDS, Life};
use crate::wire::create::AccessMask;

/// Nodes that take part in this level of the rules read stored ids and large access lists.
const STORED_IDS_SINCE: u32 = 4;
/// How long a thread asks for a lock. It is longer than the life of a dead holder, and shorter than the minute that clients wait.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);
/// The pause between two tries grows with the wait, from the first to the second.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// The user and the path under which operators see such locks.
const SHOWN_AS: (&str, &str) = ("tenure", ".tenure\\lock");

/// The lease table and the other members, for the volumes of one node.
#[derive(Debug)]
pub(super) struct Table {
    near: NearTable,
    members: watch::Receiver<Members>,
    life: watch::Receiver<Option<Arc<Life>>>,
    runtime: Handle,
    /// The SMB server's own session, and the life that it is of.
    session: Mutex<Option<(Incarnation, SessionId)>>,
}

struct Held {
    life: Arc<Life>,
    session: SessionId,
    open: OpenId,
    /// For a lock that was granted early: the time after which the server has to confirm it with the table.
    early_until: Option<Instant>,
    runtime: Handle,
}

impl Table {
    pub(super) fn new(near: NearTable, members: watch::Receiver<Members>, life: watch::Receiver<Option<Arc<Life>>>) -> Table {
        Table { near, members, life, runtime: Handle::current(), session: Mutex::default() }
    }

    pub(super) fn life(&self) -> Option<Arc<Life>> {
        self.life.borrow().clone()
    }

    /// True once no node of an older version can come back.
    pub(super) fn is_upgraded_for_good(&self) -> bool {
        self.near.rule_level() >= STORED_IDS_SINCE
    }

    async fn session(&self, life: &Life) -> Result<SessionId, CallError> {
        let (mut known, incarnation) = (self.session.lock().await, life.table.incarnation());
        if let Some((_, session)) = known.filter(|(of, _)| *of == incarnation) {
            return Ok(session);
        }
        let client = ClientGuid::from_u128(rand::random());
        let session = life.table.start_session_as(client, life.next_connection(), SHOWN_AS.0, None, None).await?;
        *known = Some((incarnation, session));
        Ok(session)
    }

    async fn acquire(&self, file: FileKey, frequent: bool) -> Result<Held, CallError> {
        let (life, begun) = (self.life().ok_or(CallError::Fenced)?, Instant::now());
        let (name, access) = (Arc::from(SHOWN_AS.1), Access(AccessMask::DELETE.bits()));
        let early = frequent && life.config.shares.iter().any(|share| share.volume == file.volume && share.early_answers);
        // The lock is its own folder, which the table can lend. Without a folder it would have all folders of the volume recalled.
        let alone = lease::Open { parent: Some(file.file), file, name, access, share: ShareMode(0), ..lease::Open::default() };
        loop {
            let session = self.session(&life).await?;
            let (open, runtime) = (lease::Open { session, ..alone.clone() }, self.runtime.clone());
            let early_until = Some(Instant::now() + EARLY_ANSWER_HOLDS);
            if early && let Some(opened) = life.open_early(&open).await {
                return Ok(Held { life, session, open: opened.open, early_until, runtime });
            }
            match life.table.open(open).await {
                Ok(opened) => return Ok(Held { life, session, open: opened.open, early_until: None, runtime }),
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

#[derive(Debug)]
pub(super) struct Locks(pub(super) Arc<Table>);

impl std::ops::Deref for Locks {
    type Target = Arc<Table>;

    fn deref(&self) -> &Arc<Table> {
        &self.0
    }
}

impl Cluster for Locks {
    fn lock(&self, key: FileKey, frequent: bool) -> files::Result<Box<dyn ClusterLock>> {
        let table = Arc::clone(self);
        match wait_for(&self.runtime, async move { table.acquire(key, frequent).await }) {
            Some(Ok(held)) => Ok(Box::new(held)),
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

impl ClusterLock for Held {
    fn holds(&self) -> bool {
        let (life, session, open) = (Arc::clone(&self.life), self.session, self.open);
        let recorded = async move { life.confirm(session, open).await.is_ok() };
        (self.early_until.is_none_or(|until| Instant::now() < until) || wait_for(&self.runtime, recorded) == Some(true))
            && self.life.allows()
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let (life, session, open) = (Arc::clone(&self.life), self.session, self.open);
        // The thread waits for the answer, so that other nodes get a chance before the next thread of this one. If it fails, the lock ends with the life.
        wait_for(&self.runtime, async move { life.close(session, open).await });
    }
}

/// Blocks this thread until a task has done the work. None if the node stops first.
fn wait_for<T: Send + 'static>(runtime: &Handle, work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    tokio::task::block_in_place(|| runtime.block_on(runtime.spawn(work))).ok()
}
