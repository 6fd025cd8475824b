//! An open file or folder of a client (MS-FSA 2.1.1.6). Each module below has one kind of request on it.

mod alter;
mod apple;
mod attributes;
mod close;
mod copy;
mod disposition;
mod finder;
mod hidden;
mod list;
mod lock;
mod operate;
mod promises;
mod rate;
mod read;
mod rename;
pub(crate) mod rename_stream;
mod security;
mod size;
mod special;
mod stored;
mod unix;
mod write;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lease::{CreateGuid, FileKey, LeaseKey, OpenId, Operation, Seal};
use storage::{Handle, Kind, Listing, SmbPath, Special};
use tenure_boxed::boxed;
use tokio::sync::{Mutex, OnceCell};
use tokio_util::sync::CancellationToken;

pub(crate) use self::apple::AppleStream;
pub use self::attributes::Details;
pub use self::copy::{Copied, Extent};
pub(crate) use self::hidden::clear_vetoed;
pub use self::list::ListRequest;
pub(crate) use self::operate::ChangePlan;
pub(crate) use self::rename::NewName;
pub use self::write::{FILE_BYTES_MAX, WriteAt};
use super::Caller;
use crate::base::budget::{Charged, Client, Descriptors, Kept, Reader};
use crate::base::notify::Watch;
use crate::base::{AccessMask, Cost, CreateOptions, FileError, Result, Stat};
use crate::share::Share;
use crate::table::unstored::TrackedOpen;
use crate::table::{NeedsNoGrant, Unrecorded};

/// A special file as its open has last seen it.
#[derive(Debug)]
struct SeenSpecial {
    /// It lacks the descriptors of the folders above, which can be large and can change.
    special: Arc<Special>,
    stat: Stat,
    /// See [`Open::keep_placeholder`].
    placeholder: Option<Arc<Open>>,
    /// A reconnect has found the file by its name, so it may be another client's.
    is_found_by_name: bool,
}

/// A local disk reads or writes no more than this in a moment, if it has the file in memory. In bytes.
const SHORT_BYTES_MAX: usize = 64 << 10;

/// An open of a file, a folder or a named stream.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each says something else about the open")]
pub struct Open {
    /// Its id in the lease table. An open for attributes only has an id of this node.
    pub id: OpenId,
    /// The share that it was opened through.
    pub share: Arc<Share>,
    /// Which file it is.
    pub key: FileKey,
    /// What it may be used for.
    pub access: AccessMask,
    /// The options that it was opened with.
    pub options: CreateOptions,
    /// The lease that it is under.
    pub lease: Option<LeaseKey>,
    /// What its client calls it, if the request that opened it may be replayed.
    pub create_guid: Option<CreateGuid>,
    /// Cancelled once no request can name it any more.
    pub closed: CancellationToken,
    /// The checksum with which its client can reclaim it, if it was granted early.
    pub seal: Option<Seal>,
    pub(crate) handle: Arc<Handle>,
    /// Whether its file had other names too (hard links) when it was opened.
    pub(crate) linked: bool,
    /// Set if the client has got the open before the table.
    pub(crate) unrecorded: Option<Unrecorded>,
    /// The service has deleted its file already, since its close follows at once.
    pub(crate) has_removed: bool,
    /// False if it is known not to forbid a rename into a folder.
    pub(crate) guards_folder: bool,
    /// The symbolic link that the client has opened to delete it, and true if it is to go at the close.
    pub(crate) link: parking_lot::Mutex<Option<(SmbPath, bool)>>,
    /// Set for an open of a special file, whose `handle` can neither read nor change anything.
    special: Option<Box<parking_lot::Mutex<SeenSpecial>>>,
    /// Its client uses NFS: locks do not refuse its reads, and its files may have holes.
    pub(crate) is_posix: bool,
    /// The table does not know it, and hears of each operation as a `ForeignAccess`.
    pub(crate) is_foreign: bool,
    /// Of such an open: one in the table through which its client has written the file.
    pub(crate) writer: Option<OpenId>,
    /// Of such an open: that of its client's delegation.
    pub(crate) delegation: Option<OpenId>,
    pub(crate) has_locked: AtomicBool,
    /// The file had no other hard link when this open marked it for deletion.
    had_one_link_when_marked: AtomicBool,
    has_audited_write: AtomicBool,
    /// The close of this open may wait for the node's next request.
    defers_close: AtomicBool,
    /// The open may have made a change without a sync, also in an earlier session.
    has_skipped_sync: AtomicBool,
    kept: AtomicBool,
    /// Tracks unstored writes. Only a durable open with the right to write has a value here.
    writes: OnceLock<Arc<TrackedOpen>>,
    position: AtomicU64,
    deleting: AtomicBool,
    used: AtomicBool,
    /// The position in the directory listing, and the charge for the names that the listing keeps.
    listing: Mutex<Option<(Listing, Option<Charged>)>>,
    /// What it wants to hear of its directory.
    watch: OnceCell<Arc<Watch>>,
    /// One for the file, and one for a named stream.
    descriptors: Descriptors,
    /// The descriptor that it shares with other opens, in place of its own.
    reader: Option<Arc<Reader>>,
    /// The charge for the open's memory. None if the open ends with its request.
    charged: parking_lot::Mutex<Option<Charged>>,
}

impl Open {
    pub(crate) fn new(id: OpenId, share: &Arc<Share>, handle: Arc<Handle>, access: AccessMask, options: CreateOptions) -> Open {
        let (share, key) = (Arc::clone(share), handle.key());
        let (lease, create_guid, closed, linked, unrecorded, kept, position, deleting, used, listing, watch) = Default::default();
        let descriptors = Descriptors::in_use(1 + u64::from(key.stream.is_some()));
        Open {
            id,
            share,
            key,
            access,
            options,
            lease,
            create_guid,
            closed,
            seal: None,
            handle,
            linked,
            unrecorded,
            has_removed: false,
            guards_folder: true,
            link: None.into(),
            special: None,
            is_posix: false,
            is_foreign: false,
            writer: None,
            delegation: None,
            has_locked: false.into(),
            had_one_link_when_marked: false.into(),
            has_audited_write: false.into(),
            defers_close: false.into(),
            has_skipped_sync: false.into(),
            kept,
            writes: OnceLock::new(),
            position,
            deleting,
            used,
            listing,
            watch,
            descriptors,
            reader: None,
            charged: None.into(),
        }
    }

    /// Notes that its handle has joined the readers of its file, if it has.
    pub(crate) fn with_reader(self, reader: Option<Arc<Reader>>) -> Open {
        if reader.is_some() { Open { reader, descriptors: Descriptors::in_use(0), ..self } } else { self }
    }

    /// Charges the open's descriptors and memory to `client`. Call again after the path changes.
    pub fn charge_to(&self, client: &Arc<Client>) {
        self.reader.as_ref().map_or(&self.descriptors, |reader| &reader.descriptors).assign(client);
        *self.charged.lock() = Some(client.charge_anyway(Kept::of_handle(&self.handle)));
    }

    /// File or folder. A named stream is a file.
    pub fn kind(&self) -> Kind {
        self.handle.kind()
    }

    /// True if it has needed no grant, so that its id is one of this node.
    pub fn has_local_id(&self) -> bool {
        self.ungranted().is_some()
    }

    /// The path in the share that the file had when this node last looked for it.
    pub fn path(&self) -> SmbPath {
        let (path, top) = (self.live_path(), &self.share.live().view.top);
        if top.is_empty() { path } else { path.seen_from(top).unwrap_or_default() }
    }

    /// The share and the path, as the lists of open files show them.
    pub fn listed_path(&self) -> String {
        format!("{}\\{}", self.share.listed_top(), self.path().for_operators())
    }

    fn live_path(&self) -> SmbPath {
        let path = self.special().map_or_else(|| self.handle.path(), |special| special.path.clone());
        match &self.share.view.version {
            Some(version) => version.live_path(path),
            None => path,
        }
    }

    /// True if it is of a previous version, which the table does not know.
    fn is_version(&self) -> bool {
        self.share.view.version.is_some()
    }

    /// The times of the snapshots that may have its file, in seconds since 1970 and newest first.
    #[boxed]
    pub async fn snapshot_times(&self, caller: &mut Caller<'_>) -> Result<Vec<i64>> {
        caller.enter(&self.share)?;
        let (volume, path, resolve) = (self.share.live().volume.clone(), self.live_path(), caller.service.settings.resolver());
        Ok(caller.run(&self.share, Cost::Long, move || volume.snapshot_times(&path, &resolve)).await?)
    }

    /// The room that the user has in its folder, and the attributes of the share's top folder.
    #[boxed]
    pub async fn space(&self, caller: &mut Caller<'_>) -> Result<(storage::Space, Stat)> {
        self.share.space_at(caller, self.special.is_none().then_some(&self.handle)).await
    }

    /// Fails unless the open has all of these rights.
    pub fn require(&self, access: AccessMask) -> Result<()> {
        if self.access.contains(access) { Ok(()) } else { Err(FileError::AccessDenied.into()) }
    }

    /// Fails unless the open has one of these rights.
    fn require_any(&self, access: AccessMask) -> Result<()> {
        if self.access.intersects(access) { Ok(()) } else { Err(FileError::AccessDenied.into()) }
    }

    /// Fails if the share's settings let this user change nothing now, whatever the open was granted.
    fn require_writable(&self, caller: &Caller<'_>) -> Result<()> {
        if self.is_version() {
            return Err(FileError::WriteProtected.into());
        }
        caller.enter(&self.share)?;
        if self.share.is_read_only_for(&caller.token) { Err(FileError::AccessDenied.into()) } else { Ok(()) }
    }

    fn require_kind(&self, kind: Kind) -> Result<()> {
        if self.kind() == kind && self.special.is_none() { Ok(()) } else { Err(FileError::InvalidParameter.into()) }
    }

    /// [`Share::run`] on this open's file.
    pub(crate) fn run<'a, T: Send + 'static>(
        &'a self,
        caller: &'a mut Caller<'_>,
        cost: Cost,
        work: impl FnOnce(&Handle) -> storage::Result<T> + Send + 'static,
    ) -> impl Future<Output = storage::Result<T>> {
        let handle = Arc::clone(&self.handle);
        caller.run(&self.share, cost, move || work(&handle))
    }

    /// Has the table keep the open for this long without a connection, whatever it caches.
    #[boxed]
    pub async fn make_resilient(&self, caller: &mut Caller<'_>, timeout: Duration) -> Result<()> {
        if self.is_version() || self.special.is_some() {
            return Err(FileError::Unsupported.into());
        }
        let id = self.id_for_table(caller).await?;
        caller.service.table.make_resilient(caller.session, id, timeout).await?;
        self.keep();
        self.track_writes(caller, false);
        Ok(())
    }

    pub(crate) fn keep(&self) {
        self.kept.store(true, Ordering::Relaxed);
    }

    /// True if it outlives its connection: it is durable, resilient or persistent.
    pub fn is_kept(&self) -> bool {
        self.kept.load(Ordering::Relaxed)
    }

    /// Notes that its client uses it, and so has had the answer to the request that opened it.
    pub fn note_use(&self) {
        self.used.store(true, Ordering::Relaxed);
    }

    /// Marks the open as unused again, because its CREATE's truncation is no use by the client.
    pub(crate) fn forget_use(&self) {
        self.used.store(false, Ordering::Relaxed);
    }

    /// True if its client has used it. See [`Service::report_use`](crate::Service::report_use).
    pub fn is_used(&self) -> bool {
        self.used.load(Ordering::Relaxed)
    }

    /// Where the last read or write ended, or where the client has set it. In bytes.
    pub fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    /// Notes where a read or a write has ended.
    pub fn note_position(&self, bytes: u64) {
        self.position.store(bytes, Ordering::Relaxed);
    }

    /// Sets the position (MS-FSA 2.1.5.15.9).
    #[boxed]
    pub async fn set_position(&self, caller: &mut Caller<'_>, position: u64) -> Result<()> {
        i64::try_from(position).map_err(|_| FileError::InvalidParameter)?;
        self.note_position(position);
        if self.is_kept() {
            // Its client may go on with it through another node.
            self.ask(caller, &Operation::Use { position: Some(position) }).await?;
        }
        Ok(())
    }

    /// True if its file was marked for deletion through it.
    pub fn is_deleting(&self) -> bool {
        self.deleting.load(Ordering::Relaxed)
    }

    pub(crate) fn set_deleting(&self, deleting: bool) {
        self.deleting.store(deleting, Ordering::Relaxed);
    }

    /// Finds the file again after a rename through another node. This node's mount may not know the new name, but the table does.
    async fn follow_rename(&self, caller: &mut Caller<'_>) {
        if self.share.volume.mount().is_remote()
            && self.special.is_none()
            && self.run(caller, Cost::Long, |handle| Ok(handle.seems_lost())).await == Ok(true)
            && let Some(paths) = caller.service.paths_of(&self.key).await
        {
            let is_at = |handle: &Handle, path: &str| SmbPath::parse(path).and_then(|path| handle.is_at(&path)) == Ok(true);
            // If the file is not there either, the request that needs its name says so.
            self.run(caller, Cost::Long, move |handle| Ok(paths.iter().any(|path| is_at(handle, path)))).await.ok();
        }
    }

    /// Marks the open as one that needs no grant, so that the table does not have it yet.
    pub(crate) fn needing_no_grant(self) -> Open {
        let ungranted = NeedsNoGrant {
            handle: Arc::clone(&self.handle),
            access: self.access,
            options: self.options,
            share_id: self.share.config().share,
            closed: self.closed.clone(),
            table_id: OnceCell::new(),
        };
        Open { unrecorded: Some(Unrecorded::NeedsNoGrant(Arc::new(ungranted))), ..self }
    }

    pub(crate) fn ungranted(&self) -> Option<&Arc<NeedsNoGrant>> {
        match &self.unrecorded {
            Some(Unrecorded::NeedsNoGrant(ungranted)) => Some(ungranted),
            Some(Unrecorded::Early) | None => None,
        }
    }

    /// True if neither the table nor the node's custodian knows the open.
    fn is_unknown_to_table(&self) -> bool {
        self.ungranted().is_some_and(|ungranted| !ungranted.table_id.initialized())
    }
}
