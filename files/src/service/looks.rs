//! Opens that only look at attributes. They cache nothing, delete nothing and take no part in share modes, so the lease table could only ever say yes: it
//! hears of one when it has lasted for a while, when more is done through it, or when it would keep a file from being deleted or a folder from being
//! renamed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lease::{Access, FileKey, Limit, OpenId, Rejection, SessionId, Share as ShareMode, VolumeId};
use parking_lot::{Mutex, MutexGuard};
use storage::Kind;
use tenure_sdk::CallError;

use super::Service;
use crate::budget::Growth;
use crate::open::Open;
use crate::share::Cost;

/// The table counts its opens from 1. Those that it does not know begin here.
const LOOKS_FROM: u64 = 1 << 63;
/// How long an open lasts before the table hears of it.
const LASTS: Duration = Duration::from_secs(1);
/// Everything is shared.
const SHARED: ShareMode = ShareMode(7);

/// All of them that the table does not know.
#[derive(Debug, Default)]
pub(super) struct Looks {
    last: AtomicU64,
    opens: Mutex<BTreeMap<(FileKey, OpenId), Look>>,
    /// Somebody looks after those that last.
    followed: AtomicBool,
}

#[derive(Debug, Clone)]
struct Look {
    open: Weak<Open>,
    session: SessionId,
    since: Instant,
}

impl Looks {
    fn opens(&self) -> MutexGuard<'_, BTreeMap<(FileKey, OpenId), Look>> {
        self.opens.lock()
    }

    /// Takes those that are meant.
    fn take(&self, meant: impl Fn(&FileKey, &Look) -> bool) -> Vec<(VolumeId, Look)> {
        let mut opens = self.opens();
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
    pub(crate) fn add_look(self: &Arc<Self>, session: SessionId, open: &Arc<Open>) {
        let look = Look { open: Arc::downgrade(open), session, since: Instant::now() };
        self.looks.opens().insert((open.key.clone(), open.id), look);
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
                tokio::spawn(async move { service.register(looks).await });
            }
            if self.looks.opens().is_empty() {
                self.looks.followed.store(false, Ordering::Relaxed);
                // One may have come at this moment, and have seen that somebody looks after it.
                if self.looks.opens().is_empty() || self.looks.followed.swap(true, Ordering::Relaxed) {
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
        self.register(self.looks.take(meant).into_iter().map(|(_, look)| look).collect()).await;
    }

    async fn register(&self, looks: Vec<Look>) {
        for Look { open, session, .. } in looks {
            let Some(open) = open.upgrade().filter(|open| !open.closed.is_cancelled()) else { continue };
            if let Err(error) = self.known(session, &open).await {
                tracing::debug!(open = %open.id, %error, "cannot register an attribute-only open in the lease table");
            }
        }
    }

    /// What the table calls an open. One that it does not know is opened there.
    pub(crate) async fn known(&self, session: SessionId, open: &Open) -> Result<OpenId, CallError> {
        let Some(look) = &open.look else { return Ok(open.id) };
        if !look.initialized() && self.check_file_limit(session, Growth::open(open.key.clone())).await.is_err() {
            return Err(CallError::Rejected(Rejection::LimitReached(Limit::OpensPerFile)));
        }
        let (handle, parent) = (Arc::clone(&open.handle), Some(open.handle.parent()));
        // The file may have moved into a lent folder. An open that names no folder has all of them recalled.
        let moved =
            !look.initialized() && open.share.run(Cost::Short, move || Ok(handle.stays_in(parent, false))).await != Ok(true);
        let wanted = lease::Open {
            session,
            file: open.key.clone(),
            name: open.handle.table_path(),
            directory: open.handle.kind() == Kind::Directory,
            access: Access(open.access.bits()),
            share: SHARED,
            share_id: open.share.config().share,
            parent: parent.filter(|_| !moved),
            options: open.options.bits(),
            ..lease::Open::default()
        };
        let known = look.get_or_try_init(|| async { self.table.open(wanted).await.map(|opened| opened.open) }).await?;
        if open.closed.is_cancelled() {
            // It was closed meanwhile, perhaps before the table knew what. If not, it is closed twice, which does no harm.
            self.table.close(session, *known).await.ok();
        }
        Ok(*known)
    }

    /// Forgets an open that is closed. What the table calls it, if it knows it.
    pub(crate) fn end_look(&self, open: &Open) -> Option<OpenId> {
        let Some(look) = &open.look else { return Some(open.id) };
        self.looks.opens().remove(&(open.key.clone(), open.id));
        look.get().copied()
    }

    /// Whether a file is being deleted, as the node says that this server is attached to and runs on; none if it is attached elsewhere.
    pub(crate) async fn deletes(&self, file: &FileKey) -> Option<bool> {
        if self.table.with_custodian(|custodian, _| custodian.deletes(file)) == Some(true) {
            return Some(true);
        }
        let node = self.attachment.borrow().as_ref()?.node;
        self.near.deletes(node, file).await
    }
}
