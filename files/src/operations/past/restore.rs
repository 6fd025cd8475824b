//! Copies a version back into its share.
//!
//! Each call is an operation of a client, so leases break and open files are respected. A copy gets
//! its name only once it is whole and on the disk. The version itself stays.

mod entry;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::ready;
use futures::{StreamExt as _, stream};
use lease::{Rejection, SessionId};
use policy::ShareSpec;
use rpc::proto::v1 as pb;
use storage::{Kind, Name, SmbPath, with_remark};

use self::entry::{Item, Present};
use super::search::for_operators;
use super::{StoredVersion, bins_in, node_token};
use crate::base::{Cost, Error};
use crate::operations::Caller;
use crate::operations::caller::Request;
use crate::share::Share;
use crate::table::Service;

const FILES_AT_ONCE: usize = 8;
const PROBLEMS_MAX: usize = 20;
/// The name of the bin that gets the files which a restore replaces.
const BIN: &str = "replaced-by-restore";

/// An operator's choices for a restore.
#[derive(Debug, Clone, Copy)]
pub struct RestoreOrder<'a> {
    /// The id of the version. Empty takes the newest.
    pub version: &'a str,
    /// Present files give way.
    pub replaces: bool,
    /// A version may give more rights than its place has today.
    pub allows_old_rights: bool,
    /// The operator's name, for the audit log.
    pub operator: &'a str,
    /// The operator's address.
    pub address: &'a str,
}

/// Why a file or folder is not restored.
#[derive(Debug, thiserror::Error)]
pub enum NotRestored {
    /// The path is that of the share.
    #[error("name a file or a folder in the share")]
    WholeShare,
    /// The search has not found the version.
    #[error("no recycle bin and no snapshot has that version; it may have expired")]
    NoVersion,
    /// No client may write either.
    #[error("the share is read-only")]
    ReadOnly,
    /// See [`RestoreOrder::allows_old_rights`].
    #[error("its old permissions give rights that today's do not; an administrator can allow old rights")]
    WiderRights,
    /// The version's own permissions may be open, because its folders have protected it.
    #[error("today's folders above it may admit users whom its former ones kept out; an administrator can allow old rights")]
    WiderFolder,
    /// A user could otherwise have a file put into a folder that the user may not write.
    #[error(
        "it lies in the bin by hand or without its folders, so its former place is unknown; an administrator can allow old rights"
    )]
    Planted,
    /// The present file cannot give way.
    #[error("a client has the present file open; close that, or restore beside it")]
    InUse,
    /// For a POSIX client that is another file.
    #[error("the present entry is spelled '{0}', and may be another one; restore beside it")]
    OtherSpelling(String),
    /// The operator counts on the share's bins.
    #[error("the present file cannot go to the recycle bin, because of a quota or a full disk; restore beside it")]
    NoRoomInBin,
    /// The wanted version may be in the part that the search has missed.
    #[error("{0}")]
    Unsearched(String),
    /// A call after the rename has failed.
    #[error("it has its name, but the storage or the cluster has not confirmed that: {0}")]
    Unconfirmed(Error),
    /// A file would have to replace a folder, or the other way round.
    #[error("an entry of another kind has the name '{0}' now")]
    OtherKind(String),
    /// The restore of a folder has stopped.
    #[error("{cause}. The files up to that point are in {path}")]
    Unfinished {
        /// The folder, as operators write it.
        path: String,
        /// The reason.
        cause: Box<NotRestored>,
    },
    /// Any other failure.
    #[error(transparent)]
    Failed(#[from] Error),
}

type Result<T> = std::result::Result<T, NotRestored>;

impl From<storage::Error> for NotRestored {
    fn from(error: storage::Error) -> NotRestored {
        Error::File(error).into()
    }
}

impl NotRestored {
    /// True if all further files would fail too.
    fn ends_restore(&self) -> bool {
        use storage::Error::{DiskFull, Unavailable, WriteProtected};
        let NotRestored::Failed(error) = self else { return false };
        matches!(
            error,
            Error::Unavailable | Error::Rejected(Rejection::NoSuchSession) | Error::File(DiskFull | Unavailable | WriteProtected)
        )
    }
}

/// One restore.
struct Restore<'a> {
    /// The share that the operator has named.
    named: &'a Arc<Share>,
    /// The volume as it is, and as it was, in the node's view.
    today: Arc<Share>,
    source: Arc<Share>,
    /// The settings of all shares on the volume.
    neighbours: Vec<Arc<ShareSpec>>,
    service: Arc<Service>,
    session: SessionId,
    version: &'a StoredVersion,
    order: RestoreOrder<'a>,
}

/// Copies a version back.
pub(crate) async fn restore(
    share: &Arc<Share>,
    service: Arc<Service>,
    version: &StoredVersion,
    order: RestoreOrder<'_>,
) -> Result<pb::RestoreFileResponse> {
    if share.is_read_only() {
        return Err(NotRestored::ReadOnly);
    }
    let today = share.for_node(Vec::new());
    let source = match version.snapshot {
        Some(seconds) => {
            let live = Arc::clone(&today);
            let path = version.stored.clone();
            let resolve = service.settings.resolver();
            Arc::new(share.run(Cost::Long, move || live.as_of(seconds, &path, &resolve)).await?.0)
        }
        None => Arc::clone(&today),
    };
    let neighbours = service.settings.on_volume(share.volume.id(), |_| true);
    let session = service.own_session().await.map_err(Error::from)?;
    let restore = Restore { named: share, today, source, neighbours, service, session, version, order };
    let mut report = pb::RestoreFileResponse { version: Some(version.describe(&share.config())), ..Default::default() };
    let path = restore.run(&mut report).await?;
    Ok(pb::RestoreFileResponse { path: restore.shown(&path), ..report })
}

impl Restore<'_> {
    fn caller(&self) -> Caller<'static> {
        let request = Request { user: Some(BIN.to_owned()), ..Request::of_node() };
        Caller::silent(Arc::clone(&self.service), self.session, Arc::new(node_token()), request)
    }

    fn shown(&self, path: &SmbPath) -> String {
        for_operators(&self.named.config(), path)
    }

    /// Returns the path that the version has got.
    async fn run(&self, report: &mut pb::RestoreFileResponse) -> Result<SmbPath> {
        let StoredVersion { stored, original, kind, .. } = self.version;
        let mut item = Item {
            stored: stored.clone(),
            original: original.clone(),
            folder: SmbPath::default(),
            is_exact: false,
            is_audited: true,
        };
        // The version is checked before its parents are made, so that a refusal leaves no folder.
        self.read_version(&item).await?;
        item.folder = self.provide_parents().await?;
        let present = self.present_entry(&item).await?;
        if *kind != Some(Kind::Directory) {
            let (path, bytes) = self.restore_entry(&item).await?;
            (report.files, report.bytes) = (1, bytes);
            return Ok(path);
        }

        let name = &item.name()?.clone();
        let target = match present {
            Some(Present { path, kind: Some(Kind::Directory), .. }) if self.order.replaces => item.if_spelled_alike(path)?,
            Some(_) if self.order.replaces => return Err(NotRestored::OtherKind(name.to_string())),
            Some(_) | None => {
                // No client could reach a copy beside a user's home, so the copy of a home goes
                // into that home.
                if let Some(home) = present
                    && self.named.config().may_have_top(home.path.names())
                {
                    item.folder = home.path;
                }
                let unfinished = item.folder.join(&with_remark(name, &format!("unfinished restore {}", rand::random::<u16>()))?);
                self.make_folder(&item, &unfinished).await?;
                let filled = async {
                    self.fill(&Item { is_audited: false, ..item.clone() }, &unfinished, true, report).await?;
                    self.name_folder(&item, &unfinished).await
                };
                return filled.await.map_err(|cause| self.unfinished(&unfinished, cause));
            }
        };
        self.fill(&item, &target, false, report).await.map_err(|cause| self.unfinished(&target, cause))?;
        Ok(target)
    }

    fn unfinished(&self, path: &SmbPath, cause: NotRestored) -> NotRestored {
        NotRestored::Unfinished { path: self.shown(path), cause: Box::new(cause) }
    }

    /// Makes the missing folders above the version as they were. Returns today's path of the last.
    async fn provide_parents(&self) -> Result<SmbPath> {
        let stored = self.version.stored.names();
        let original = self.version.original.names();
        let mut folder = SmbPath::default();
        for depth in 1..original.len() {
            // A path in a bin has two more names than the original, `.recycle` and the user's. So
            // each folder below the share's top lies two levels deeper in the stored path.
            let is_in_bin = bins_in(stored, &self.neighbours).is_some_and(|bins| depth > bins);
            let stored = SmbPath::default().below(&stored[..if is_in_bin { depth + 2 } else { depth }]);
            let item =
                Item { stored, original: SmbPath::default().below(&original[..depth]), folder, is_exact: false, is_audited: true };
            let (path, is_new) = self.provide_folder(&item).await?;
            if is_new {
                self.copy_metadata_of_folder(&item, &path).await?;
            }
            folder = path;
        }
        Ok(folder)
    }

    /// Returns the folder's path, and true if this call has made it.
    async fn provide_folder(&self, item: &Item) -> Result<(SmbPath, bool)> {
        match self.present_entry(item).await? {
            Some(Present { path, kind: Some(Kind::Directory), .. }) if self.order.replaces => {
                Ok((item.if_spelled_alike(path)?, false))
            }
            Some(Present { path, kind: Some(Kind::Directory), .. }) => Ok((path, false)),
            Some(_) => Err(NotRestored::OtherKind(item.name()?.to_string())),
            None => {
                let path = item.folder.join(item.name()?);
                self.make_folder(item, &path).await.map(|()| (path, true))
            }
        }
    }

    /// Restores all that is in a folder. It goes on after the failure of a single entry.
    async fn fill(&self, top: &Item, target: &SmbPath, is_new: bool, report: &mut pb::RestoreFileResponse) -> Result<()> {
        // Users can nest folders deeply, so the walk does not recurse.
        let mut pending = vec![(top.clone(), target.clone(), is_new)];
        while let Some((folder, path, is_new)) = pending.pop() {
            let items = match self.items_in(&folder, &path).await {
                Ok(items) => items,
                Err(cause) => {
                    self.leave_out(&folder, cause, report)?;
                    continue;
                }
            };
            let (subfolders, others): (Vec<_>, Vec<_>) = items.into_iter().partition(|(_, is_folder)| *is_folder);
            let restore = async |(item, _): (Item, bool)| (self.restore_entry(&item).await, item);
            let has_ended = AtomicBool::new(false);
            let mut restored = stream::iter(others)
                .take_while(|_| ready(!has_ended.load(Ordering::Relaxed)))
                .map(restore)
                .buffer_unordered(FILES_AT_ONCE);
            let mut end = Ok(());
            // A copy that is dropped would leave its open behind, so those under way finish.
            while let Some((result, item)) = restored.next().await {
                match result {
                    Ok((_, bytes)) => (report.files, report.bytes) = (report.files + 1, report.bytes + bytes),
                    Err(cause) => end = end.and(self.leave_out(&item, cause, report)),
                }
                if end.is_err() {
                    has_ended.store(true, Ordering::Relaxed);
                }
            }
            end?;
            for (item, _) in subfolders {
                match self.provide_folder(&item).await {
                    Ok((path, is_new)) => pending.push((item, path, is_new)),
                    Err(cause) => self.leave_out(&item, cause, report)?,
                }
            }
            // Each new entry has changed the folder's time.
            if is_new && let Err(cause) = self.copy_metadata_of_folder(&folder, &path).await {
                self.leave_out(&folder, cause, report)?;
            }
        }
        Ok(())
    }

    /// Notes the failure of one entry. Fails if the restore cannot go on.
    fn leave_out(&self, item: &Item, cause: NotRestored, report: &mut pb::RestoreFileResponse) -> Result<()> {
        if cause.ends_restore() {
            return Err(cause);
        }
        report.left_out += 1;
        if report.problems.len() < PROBLEMS_MAX {
            report.problems.push(format!("{}: {cause}", self.shown(&item.original)));
        }
        Ok(())
    }

    /// The items for the entries of a version's folder, each with true for a subfolder. Of several
    /// files in a bin that had one name, the last deleted one counts.
    async fn items_in(&self, folder: &Item, target: &SmbPath) -> Result<Vec<(Item, bool)>> {
        let source = Arc::clone(&self.source);
        let path = self.in_source(&folder.stored)?;
        let is_of_bin = self.version.bin.is_some();
        let list = move || {
            let folder = source.volume.tree_folder(&path)?.ok_or(storage::Error::NotFound)?;
            let mut by_former_name = BTreeMap::<Name, storage::TreeEntry>::new();
            for entry in folder.entries()? {
                let former = if is_of_bin { folder.name_before_bin(&entry.name)? } else { entry.name.clone() };
                let deleted = |name| storage::Result::Ok(folder.stat(name)?.map(|stat| stat.changed));
                if let Some(other) = by_former_name.get(&former)
                    && deleted(&other.name)? > deleted(&entry.name)?
                {
                    continue;
                }
                by_former_name.insert(former, entry);
            }
            Ok(by_former_name)
        };
        let entries = self.today.run(Cost::Long, list).await?;
        let mut spellings = BTreeMap::<String, usize>::new();
        for name in entries.keys() {
            *spellings.entry(name.folded()).or_default() += 1;
        }
        let item = |(former, entry): (Name, storage::TreeEntry)| {
            let is_exact = spellings[&former.folded()] > 1;
            let stored = folder.stored.join(&entry.name);
            let original = folder.original.join(&former);
            (
                Item { stored, original, folder: target.clone(), is_exact, is_audited: folder.is_audited },
                entry.kind == Some(Kind::Directory),
            )
        };
        Ok(entries.into_iter().map(item).filter(|(item, _)| bins_in(item.original.names(), &self.neighbours).is_none()).collect())
    }

    fn in_source(&self, stored: &SmbPath) -> storage::Result<SmbPath> {
        let version = self.source.view.version.as_ref();
        version.map_or(Some(stored.clone()), |version| version.path_in_snapshot(stored)).ok_or(storage::Error::NotFound)
    }
}
