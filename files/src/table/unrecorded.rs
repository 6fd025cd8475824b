//! The opens that a client has and the lease table does not have yet. [`Service::record`] is the
//! one way from that state into the table.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lease::{Access, FileKey, Limit, OpenId, Rejection, SessionId, Share as ShareMode, ShareId, VolumeId};
use parking_lot::Mutex;
use storage::{Handle, Kind};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::Service;
use crate::base::budget::Growth;
use crate::base::{AccessMask, Cost, CreateOptions, Error, Result, work};

/// The table counts its opens from 1. Those that it does not know begin here.
const LOOKS_FROM: u64 = 1 << 63;
/// How long an open lasts before the table hears of it.
const LASTS: Duration = Duration::from_secs(1);
/// Everything is shared.
const SHARED: ShareMode = ShareMode(7);

/// Why the table has not heard of an open before its client.
#[derive(Debug)]
pub(crate) enum Unrecorded {
    /// The node has custody of the file's folder, and has granted the open itself. It also answers
    /// the open's requests, and records the open within a moment.
    Early,
    /// The table could only have said yes: the open caches nothing, and takes no part in share
    /// modes. It looks at attributes, or its frame renames or deletes the file and closes it again.
    ///
    /// The service records it when it lasts, when more is done through it, or when it has to keep
    /// its file from a deletion or its folder from a rename.
    NeedsNoGrant(Arc<NeedsNoGrant>),
}

/// The facts with which the service can record an open that has needed no grant.
#[derive(Debug)]
pub(crate) struct NeedsNoGrant {
    pub(crate) handle: Arc<Handle>,
    pub(crate) access: AccessMask,
    pub(crate) options: CreateOptions,
    pub(crate) share_id: ShareId,
    pub(crate) closed: CancellationToken,
    /// The id that the table has given the open, once it is recorded.
    pub(crate) table_id: OnceCell<OpenId>,
}

/// The ungranted opens that the service records if they last.
#[derive(Debug, Default)]
pub(super) struct Looks {
    last: AtomicU64,
    opens: Mutex<BTreeMap<(FileKey, OpenId), Look>>,
    /// Somebody looks after those that last.
    followed: AtomicBool,
}

#[derive(Debug, Clone)]
struct Look {
    open: Weak<NeedsNoGrant>,
    session: SessionId,
    since: Instant,
}

impl Looks {
    /// Takes those that are meant.
    fn take(&self, meant: impl Fn(&FileKey, &Look) -> bool) -> Vec<(VolumeId, Look)> {
        let mut opens = self.opens.lock();
        let taken: Vec<_> = opens.iter().filter(|((file, _), look)| meant(file, look)).map(|(key, _)| key.clone()).collect();
        taken.iter().filter_map(|key| Some((key.0.volume, opens.remove(key)?))).collect()
    }
}

impl Service {
    /// An id for an open that the table does not know.
    pub(crate) fn next_look(&self) -> OpenId {
        OpenId::new(LOOKS_FROM + self.looks.last.fetch_add(1, Ordering::Relaxed))
    }

    /// Looks after an open that the table does not know.
    pub(crate) fn add_look(self: &Arc<Self>, session: SessionId, id: OpenId, open: &Arc<NeedsNoGrant>) {
        let look = Look { open: Arc::downgrade(open), session, since: Instant::now() };
        self.looks.opens.lock().insert((open.handle.key(), id), look);
        if !self.looks.followed.swap(true, Ordering::Relaxed) {
            tokio::spawn(Arc::clone(self).follow_looks());
        }
    }

    /// Tells the table of those that last, until there are none.
    async fn follow_looks(self: Arc<Self>) {
        loop {
            tokio::time::sleep(LASTS / 2).await;
            let mut lasting: BTreeMap<VolumeId, Vec<Look>> = BTreeMap::new();
            for (volume, look) in self.looks.take(|_, look| look.since.elapsed() >= LASTS) {
                lasting.entry(volume).or_default().push(look);
            }
            // Each volume by itself, so that one that hangs delays no other.
            for looks in lasting.into_values() {
                let service = Arc::clone(&self);
                tokio::spawn(async move { service.record_looks(looks).await });
            }
            if self.looks.opens.lock().is_empty() {
                self.looks.followed.store(false, Ordering::Relaxed);
                // One may have come at this moment, and have seen that somebody looks after it.
                if self.looks.opens.lock().is_empty() || self.looks.followed.swap(true, Ordering::Relaxed) {
                    return;
                }
            }
        }
    }

    /// Has the table know who looks at a file: it is about to be deleted, and stays as long as somebody has it open.
    pub(crate) async fn tell_looks_at(&self, file: &FileKey) {
        self.tell_looks(|known, _| known == file).await;
    }

    /// Has the table know who looks at any file of a volume: a folder with open files in it can not be renamed.
    pub(crate) async fn tell_looks_in(&self, volume: VolumeId) {
        self.tell_looks(|file, _| file.volume == volume).await;
    }

    async fn tell_looks(&self, meant: impl Fn(&FileKey, &Look) -> bool) {
        self.record_looks(self.looks.take(meant).into_iter().map(|(_, look)| look).collect()).await;
    }

    async fn record_looks(&self, looks: Vec<Look>) {
        for Look { open, session, .. } in looks {
            let Some(open) = open.upgrade().filter(|open| !open.closed.is_cancelled()) else { continue };
            if let Err(error) = self.record_ungranted(session, &open).await {
                tracing::debug!(file = %open.handle.key(), %error, "cannot register an attribute-only open in the lease table");
            }
        }
    }

    /// Waits until the table has the open that its client knows by `id`. Returns the table's id.
    pub(crate) async fn record(&self, session: SessionId, id: OpenId, open: &Unrecorded) -> Result<OpenId> {
        match open {
            Unrecorded::Early if self.table.record_now(id).await? => Ok(id),
            // The record may have failed, and only the table knows.
            Unrecorded::Early => self.confirm(session, id).await.map(|()| id),
            Unrecorded::NeedsNoGrant(open) => self.record_ungranted(session, open).await,
        }
    }

    async fn record_ungranted(&self, session: SessionId, open: &NeedsNoGrant) -> Result<OpenId> {
        let file = open.handle.key();
        let mut parent = Some(open.handle.parent());
        if !open.table_id.initialized() {
            if self.check_file_limit(session, Growth::open(file.clone())).await.is_err() {
                return Err(Error::Rejected(Rejection::LimitReached(Limit::OpensPerFile)));
            }
            let handle = Arc::clone(&open.handle);
            if work::run(open.handle.volume(), Cost::Short, move || Ok(handle.stays_in(parent, false))).await != Ok(true) {
                // The file may have moved into a lent folder. An open that names no folder has all
                // of them recalled.
                parent = None;
            }
        }
        let wanted = lease::Open {
            session,
            file,
            name: open.handle.table_path(),
            directory: open.handle.kind() == Kind::Directory,
            access: Access(open.access.bits()),
            share: SHARED,
            share_id: open.share_id,
            parent,
            options: open.options.bits(),
            ..lease::Open::default()
        };
        let id = *open.table_id.get_or_try_init(|| async { self.table.open(wanted).await.map(|opened| opened.open) }).await?;
        if open.closed.is_cancelled() {
            // Its close may have come before the table's id. Otherwise the table gets two closes,
            // which does no harm.
            self.table.close(session, id).await.ok();
        }
        Ok(id)
    }

    /// Forgets a closed open. Returns the table's id, if the table has the open.
    pub(crate) fn end_look(&self, id: OpenId, open: &NeedsNoGrant) -> Option<OpenId> {
        self.looks.opens.lock().remove(&(open.handle.key(), id));
        open.table_id.get().copied()
    }
}
