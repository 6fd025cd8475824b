//! The transient opens through which a machine reads and writes. With one, steady reads and writes
//! wait for no log entry, and a descriptor remains that reports a late error of a write.
//!
//! The open of a deny mode serves in the same way, but stays while it is idle.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use files::posix::{Inode, OpenRequest, TRANSIENT_OPEN_IDLE};
use files::{AccessMask, Caller, Error, Open, PosixOpen, Request, Share, ShareAccess};
use identity::Token;
use lease::nfs3::{LockId, deny_mode_names};
use lease::{CreateGuid, FileKey, NlmKey, OpenId, Rejection};
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::locks::Following;
use super::machine::Machine;
use super::own_writes::OwnWrites;
use super::serving::Attempt;
use crate::credential::Credential;
use crate::entries::stale;
use crate::life::Life;
use crate::status::{Result, Status};

/// How long the table keeps an open after its session. No node ever takes it over.
const KEPT_WITHOUT_SESSION: Duration = Duration::from_secs(1);
/// How often the node checks whether a request still uses an open that it wants to close.
const IN_USE_POLL: Duration = Duration::from_millis(20);
const RECENT_READS_MAX: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    Reading,
    Writing,
}

impl Use {
    fn rights(self) -> AccessMask {
        if self == Use::Writing { AccessMask::WRITE_DATA } else { AccessMask::READ_DATA }
    }

    /// The request for an open that denies nothing to others.
    pub(super) fn request(self) -> OpenRequest {
        let lasting = Some((CreateGuid::from_bytes(rand::random()), KEPT_WITHOUT_SESSION));
        let share_access = ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE;
        OpenRequest { access: self.rights(), share_access, posix: PosixOpen { lasting, ..PosixOpen::default() } }
    }
}

#[derive(Debug, Default)]
pub(super) struct Opens(Mutex<BTreeMap<FileKey, Vec<Arc<TransientOpen>>>>);

/// The files that a machine has last read without an open, with the times.
#[derive(Debug, Default)]
pub(super) struct RecentReads(Mutex<VecDeque<(FileKey, Instant)>>);

impl RecentReads {
    /// Notes a read. Returns false if the client has just read this file too. The node then opens
    /// the file, because further reads through an open need no message to the leader.
    pub(super) fn is_first(&self, file: FileKey) -> bool {
        let mut reads = self.0.lock();
        let is_first = !reads.iter().any(|(known, at)| *known == file && at.elapsed() < TRANSIENT_OPEN_IDLE);
        reads.truncate(RECENT_READS_MAX - 1);
        reads.push_front((file, Instant::now()));
        is_first
    }
}

/// One open. Requests that come together share it, also while the first one still makes it.
#[derive(Debug)]
struct TransientOpen {
    share: u64,
    rights: AccessMask,
    /// Set for the open of a deny mode. All users of the machine share it, because its share mode
    /// could refuse a second open.
    deny_mode: Option<NlmKey>,
    /// Each user has an open of its own, because the audit log has one line for an open's writes.
    user: Arc<Credential>,
    open: OnceCell<Arc<Open>>,
    last_use: Mutex<Instant>,
    has_unsynced_writes: AtomicBool,
    own_writes: Mutex<OwnWrites>,
    /// Held during a sync and the change of the verifier after its failure. Only one of two syncs
    /// would get the error, and a COMMIT could then return the old verifier.
    syncing: tokio::sync::Mutex<()>,
    /// No further request may use the open.
    retired: CancellationToken,
}

/// An open for the time of one request.
#[derive(Debug)]
pub(super) struct InUse {
    transient: Arc<TransientOpen>,
    open: Arc<Open>,
}

impl Deref for InUse {
    type Target = Open;

    fn deref(&self) -> &Open {
        &self.open
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        *self.transient.last_use.lock() = Instant::now();
    }
}

impl InUse {
    /// Call it after a write that was not synced, even if that has failed.
    pub(super) fn note_unsynced_write(&self) {
        self.transient.has_unsynced_writes.store(true, Ordering::SeqCst);
    }

    pub(super) fn own_writes(&self) -> &Mutex<OwnWrites> {
        &self.transient.own_writes
    }

    /// Retires the open after an error that it would repeat.
    pub(super) fn checked<T>(&self, result: files::Result<T>) -> Result<T> {
        let result = result.map_err(stale);
        if matches!(result, Err(Status::BAD_STATEID | Status::IO | Status::STALE | Status::NOSPC)) {
            self.transient.retired.cancel();
        }
        result
    }

    pub(super) async fn commit(&self, life: &Life, caller: &mut Caller<'_>) -> Result<()> {
        let _syncing = self.transient.syncing.lock().await;
        let had_writes = self.transient.has_unsynced_writes.swap(false, Ordering::SeqCst);
        let synced = life.note_sync(&self.share, self.open.sync(caller).await);
        self.transient.has_unsynced_writes.fetch_or(had_writes && synced.is_err(), Ordering::SeqCst);
        self.checked(synced)
    }
}

impl TransientOpen {
    fn is_usable(&self) -> bool {
        !self.retired.is_cancelled() && self.open.get().is_none_or(|open| open.share.is_current())
    }

    fn writes(&self) -> bool {
        self.rights.contains(AccessMask::WRITE_DATA)
    }

    fn in_use(self: &Arc<Self>) -> Option<InUse> {
        Some(InUse { open: Arc::clone(self.open.get()?), transient: Arc::clone(self) })
    }
}

impl Opens {
    pub(super) fn count(&self) -> usize {
        self.0.lock().values().map(Vec::len).sum()
    }

    /// The file of an open. A writer's comes first, because its attributes can change without a log entry.
    pub(super) fn inode_in(&self, share: &Arc<Share>, file: &FileKey) -> Option<Inode> {
        let opens = self.0.lock();
        let of_file = opens.get(file)?.iter().filter(|transient| transient.is_usable());
        let inodes = of_file.filter_map(|transient| Some((transient.writes(), transient.open.get()?.inode_in(share)?)));
        inodes.max_by_key(|(writes, _)| *writes).map(|(_, inode)| inode)
    }

    /// All opens through which the machine may have written a file, also the retired ones.
    pub(super) fn writers_of(&self, file: &FileKey) -> Vec<InUse> {
        let opens = self.0.lock();
        let writers = opens.get(file).into_iter().flatten().filter(|transient| transient.writes());
        writers.filter_map(TransientOpen::in_use).collect()
    }

    /// Closes the machine's transient opens of a file soon, because they are in the way of its own
    /// deny mode.
    pub(super) fn retire_transient(&self, file: &FileKey) {
        for transient in self.0.lock().get(file).into_iter().flatten().filter(|transient| transient.deny_mode.is_none()) {
            transient.retired.cancel();
        }
    }

    /// Removes an open, unless a request uses it or it has writes to sync.
    fn remove_if_unused(&self, file: &FileKey, transient: &Arc<TransientOpen>) -> bool {
        let mut opens = self.0.lock();
        // The list and the open's task have a reference each.
        if Arc::strong_count(transient) > 2 || transient.has_unsynced_writes.load(Ordering::SeqCst) {
            return false;
        }
        if let Some(of_file) = opens.get_mut(file) {
            of_file.retain(|other| !Arc::ptr_eq(other, transient));
            if of_file.is_empty() {
                opens.remove(file);
            }
        }
        true
    }

    fn with_id(&self, id: OpenId) -> Option<InUse> {
        self.0.lock().values().flatten().find(|transient| transient.open.get().is_some_and(|open| open.id == id))?.in_use()
    }
}

impl Attempt<'_> {
    /// An open for one read or write. It checks the user's rights each time.
    pub(super) async fn open_for(&self, caller: &mut Caller<'_>, inode: &Inode, purpose: Use) -> Result<InUse> {
        inode.require_data_access(caller, purpose == Use::Writing).await.map_err(stale)?;
        let share = self.share.config().share.get();
        let fits = |transient: &&Arc<TransientOpen>| {
            let is_for_user = transient.deny_mode.is_some() || transient.user == self.call.credential;
            transient.share == share && transient.rights.contains(purpose.rights()) && is_for_user
        };
        let transient = {
            let mut opens = self.machine.opens.0.lock();
            let of_file = opens.entry(inode.key()).or_default();
            let known = of_file.iter().filter(fits).find(|transient| transient.is_usable()).cloned();
            known.unwrap_or_else(|| self.add_transient(of_file, inode.key(), purpose.rights(), None, None))
        };
        let open = transient.open.get_or_try_init(|| inode.open_transient(caller, purpose.request())).await;
        let open = match open.map_err(stale) {
            Err(Status::SHARE_DENIED) => {
                let is_awaited = self.awaits_own_deny_mode(&inode.key()).await?;
                // The node may have taken the deny mode over since this request has looked for it.
                let opens = self.machine.opens.0.lock();
                let mut usable = opens.get(&inode.key()).into_iter().flatten().filter(fits).filter(|own| own.is_usable());
                let has_come = usable.any(|own| own.deny_mode.is_some());
                return Err(if is_awaited || has_come { Status::DELAY } else { Status::SHARE_DENIED });
            }
            open => Arc::clone(open?),
        };
        Ok(InUse { transient, open })
    }

    /// True if the machine has a deny mode on the file that this node has yet to take over.
    async fn awaits_own_deny_mode(&self, file: &FileKey) -> Result<bool> {
        let in_table = self.call.life.service.holdings(self.machine.id.guid(), deny_mode_names(file), None).await?;
        let is_taken = |id| self.machine.opens.with_id(id).is_some_and(|open| open.transient.is_usable());
        Ok(in_table.opens.iter().any(|open| open.file == *file && !is_taken(open.id)))
    }

    /// Keeps the open of a deny mode, until its follower is stopped.
    pub(super) fn keep_deny_mode(&self, open: Arc<Open>, rights: AccessMask, following: Following) {
        let file = following.key.file();
        let mut opens = self.machine.opens.0.lock();
        let of_file = opens.entry(file.clone()).or_default();
        self.add_transient(of_file, file, rights, Some(open), Some(following));
        // A read or write has to find it before an open that is still to be made.
        of_file.rotate_right(1);
    }

    /// Keeps the open of a new file for the writes that follow.
    pub(super) fn keep_open(&self, file: &FileKey, open: Arc<Open>) -> InUse {
        let mut opens = self.machine.opens.0.lock();
        let transient = self.add_transient(
            opens.entry(file.clone()).or_default(),
            file.clone(),
            Use::Writing.rights(),
            Some(Arc::clone(&open)),
            None,
        );
        InUse { transient, open }
    }

    fn add_transient(
        &self,
        of_file: &mut Vec<Arc<TransientOpen>>,
        file: FileKey,
        rights: AccessMask,
        open: Option<Arc<Open>>,
        following: Option<Following>,
    ) -> Arc<TransientOpen> {
        let transient = Arc::new(TransientOpen {
            share: self.share.config().share.get(),
            rights,
            deny_mode: following.as_ref().map(|following| following.key),
            user: Arc::clone(&self.call.credential),
            open: OnceCell::new_with(open),
            last_use: Instant::now().into(),
            has_unsynced_writes: false.into(),
            own_writes: Mutex::default(),
            syncing: tokio::sync::Mutex::default(),
            retired: following.as_ref().map_or(&self.machine.has_left, |following| &following.own.stop).child_token(),
        });
        of_file.push(Arc::clone(&transient));
        let life = Arc::clone(&self.call.life);
        let machine = Arc::clone(self.machine);
        let own = Arc::clone(&transient);
        let close = async move { life.close_when_idle(&machine, file, own, following).await };
        self.machine.tasks.spawn(self.call.life.ended.clone().run_until_cancelled_owned(close));
        transient
    }
}

impl Life {
    /// Closes an open once it is idle. The node first syncs its writes, because no descriptor would
    /// remain that reports their loss.
    async fn close_when_idle(
        &self,
        machine: &Arc<Machine>,
        file: FileKey,
        transient: Arc<TransientOpen>,
        following: Option<Following>,
    ) {
        let Some(session) = machine.session() else { return };
        let caller = &mut Caller::silent(Arc::clone(&self.service), session, Arc::new(Token::anonymous()), Request::of_node());
        loop {
            let stays = following.is_some() && !transient.has_unsynced_writes.load(Ordering::SeqCst) && transient.is_usable();
            let idle = if stays { Duration::ZERO } else { transient.last_use.lock().elapsed() };
            let rest = TRANSIENT_OPEN_IDLE.saturating_sub(idle);
            if !rest.is_zero() && !transient.retired.is_cancelled() {
                transient.retired.run_until_cancelled(tokio::time::sleep(rest)).await;
                continue;
            }
            if let Some(open) = transient.open.get()
                && transient.has_unsynced_writes.swap(false, Ordering::SeqCst)
            {
                let _syncing = transient.syncing.lock().await;
                if let Err(error) = open.sync(caller).await {
                    tracing::warn!(%file, %error, "cannot sync the writes of an NFS 3 client; clients will send their writes again");
                    self.change_verifier(&open.share);
                    transient.retired.cancel();
                }
                continue;
            }
            if machine.opens.remove_if_unused(&file, &transient) {
                break;
            }
            tokio::time::sleep(IN_USE_POLL).await;
        }
        // A deny mode that its client has not ended stays in the table, and a node resumes it.
        if following.as_ref().is_some_and(|following| !following.own.stop.is_cancelled() || machine.has_left.is_cancelled()) {
            return;
        }
        let is_idle = !transient.retired.is_cancelled();
        let Some(open) = Arc::into_inner(transient).and_then(|transient| transient.open.into_inner()) else { return };
        let share = Arc::clone(&open.share);
        let closed = if is_idle { open.close_idle(caller).await } else { open.close(caller).await };
        match closed {
            Ok(()) | Err(Error::Rejected(Rejection::NoSuchSession | Rejection::NoSuchOpen)) => {}
            Err(error) => {
                tracing::warn!(%file, %error, "cannot close a file of an NFS 3 client; clients will send their writes again");
                self.change_verifier(&share);
                // The table may still have the open. It ends with the session.
                self.detach_machine(machine).await;
            }
        }
    }

    /// The entries of `tenure file list` with an id above `after`.
    pub(crate) fn transient_opens(&self, after: u64) -> Vec<pb::OpenFileEntry> {
        let mut entries = Vec::new();
        for machine in self.machines.all() {
            let opens = machine.opens.0.lock();
            let of_file = opens.values().flatten().filter_map(|transient| Some((transient, transient.open.get()?)));
            entries.extend(of_file.filter(|(_, open)| open.id.get() > after).map(|(transient, open)| pb::OpenFileEntry {
                id: open.id.get(),
                user: self.name_of(&transient.user),
                path: open.listed_path(),
                access: transient.rights.bits(),
                address: machine.address.to_string(),
                node: 0,
                is_nfs: true,
            }));
        }
        entries
    }

    /// Ends NLM locks or a transient open for an operator. Returns the file, if the id is of either.
    pub(crate) async fn close_of_nfs3(&self, id: OpenId) -> Option<String> {
        if let Some(locks) = LockId::in_open(id) {
            let ended = self.service.end_nlm_locks(locks).await;
            return ended.inspect_err(|error| tracing::warn!(%locks, %error, "cannot free the locks of an NFS 3 client")).ok()?;
        }
        let open = self.machines.all().iter().find_map(|machine| machine.opens.with_id(id))?;
        match open.transient.deny_mode {
            Some(key) => self.end_deny_mode(key).await?,
            None => open.transient.retired.cancel(),
        }
        Some(open.path().to_string())
    }
}
