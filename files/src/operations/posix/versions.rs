//! Previous versions for NFS clients. Each folder has an unlisted `.snapshot`, whose entries show
//! the folder as it was in each snapshot. The table never hears of these files, since none changes.

mod id;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use identity::Token;
use lease::FileId;
use storage::{NamedSnapshot, Object, Window};
use tenure_boxed::boxed;

pub use self::id::VersionId;
use self::id::name_hash;
use super::{FileType, Inode, InodeAttributes};
use crate::base::version_paths::VersionPath;
use crate::base::{AccessMask, Cost, FileError, Name, Result, SmbPath};
use crate::operations::Caller;
use crate::operations::names::Entry;
use crate::share::Share;
use crate::table::Service;

const LIST_NAME: &str = ".snapshot";
/// The folders that one search reads. A user can make many names with the same hint.
const FOLDERS_MAX: usize = 1024;
/// A search also remembers so many of the next files in the order of a listing. After a failover,
/// `cp -a` would otherwise have the node read the whole folder for each file.
const NEIGHBOURS_MAX: usize = 1024;

/// The `.snapshot` of one folder.
#[derive(Debug)]
struct SnapshotList {
    /// The live folder, in a view that checks whole paths.
    folder: Inode,
    name: Name,
    service: Arc<Service>,
}

/// The place of an inode that is a `.snapshot`, or lies below one.
#[derive(Debug)]
pub(super) struct VersionPlace {
    pub(super) id: VersionId,
    /// The id that clients see of a file with several names. Each name has its own handle.
    pub(super) hard_link_id: Option<FileId>,
    list: Arc<SnapshotList>,
    /// None for `.snapshot` itself, whose inode has the handle of the live folder.
    path: Option<VersionPath>,
}

/// None for an entry that is gone, or closed to the user.
fn if_shown<T>(found: storage::Result<T>) -> storage::Result<Option<T>> {
    match found {
        Err(FileError::NotFound | FileError::PathNotFound | FileError::AccessDenied) => Ok(None),
        found => found.map(Some),
    }
}

/// The methods block.
impl SnapshotList {
    fn of(folder: &Inode, token: &Token, service: Arc<Service>) -> storage::Result<Arc<SnapshotList>> {
        let share = &folder.share;
        let is_off = !share.config().nfs_snapshots || share.vetoes(LIST_NAME);
        if folder.file_type() != FileType::Folder || is_off || !share.volume.offers_versions()? {
            return Err(FileError::NotFound);
        }
        let (folder, name) = (Inode { share: share.checking_whole_paths(), ..folder.clone() }, Name::file(LIST_NAME)?);
        if share.is_above_homes() || !folder.may_look_up(token)? {
            return Err(FileError::AccessDenied);
        }
        Ok(Arc::new(SnapshotList { folder, name, service }))
    }

    fn inode(self: &Arc<Self>) -> Inode {
        let place =
            VersionPlace { id: VersionId::of_list(self.folder.id()), hard_link_id: None, list: Arc::clone(self), path: None };
        Inode { version: Some(Arc::new(place)), ..self.folder.clone() }
    }

    fn snapshots(&self) -> storage::Result<BTreeMap<Name, NamedSnapshot>> {
        self.folder.share.volume.named_snapshots(&self.folder.path(), &self.service.settings.resolver())
    }

    /// The top of the snapshot with this name. `all` keeps the list, if a name has needed it.
    fn top_named(
        &self,
        name: &Name,
        all: &OnceCell<storage::Result<BTreeMap<Name, NamedSnapshot>>>,
    ) -> storage::Result<VersionPath> {
        VersionPath::top_of(match self.folder.share.volume.find_snapshot_quickly(name, &self.service.settings.resolver()) {
            None => all.get_or_init(|| self.snapshots()).as_ref().map_err(Clone::clone)?.get(name).cloned(),
            found => found,
        })
    }

    fn id_of(&self, path: &VersionPath) -> storage::Result<VersionId> {
        VersionId::new(self.folder.id(), &self.folder.path(), &path.snapshot, &path.below)
    }

    fn remember(&self, path: VersionPath) -> storage::Result<VersionId> {
        self.id_of(&path).inspect(|id| self.service.version_paths.put(self.folder.share.volume.id(), id.file(), path))
    }

    fn live_path(&self, path: &VersionPath) -> SmbPath {
        path.below.clone().below(self.folder.path().names())
    }

    /// Gives a file of a snapshot its place below this list.
    fn placed(self: &Arc<Self>, share: &Arc<Share>, object: Object, path: VersionPath) -> storage::Result<Inode> {
        let hard_link_id = share.volume.hard_link_id(&object, path.snapshot.key())?;
        let file = Inode::of(share, object)?;
        // A file may have had the folder's name at that time.
        if path.below.is_root() && file.file_type() != FileType::Folder {
            return Err(FileError::NotFound);
        }
        let place = VersionPlace { id: self.remember(path.clone())?, hard_link_id, list: Arc::clone(self), path: Some(path) };
        Ok(Inode { version: Some(Arc::new(place)), ..file })
    }

    /// True if no snapshot has the folder.
    fn is_empty(self: &Arc<Self>) -> storage::Result<bool> {
        // Most names sort by time, and a young snapshot is the most likely to have the folder.
        for snapshot in self.snapshots()?.into_values().rev() {
            if if_shown(self.open(VersionPath::top_of(Some(snapshot))?))?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Opens a version, and checks no right.
    fn open(self: &Arc<Self>, path: VersionPath) -> storage::Result<Inode> {
        let (share, inside) =
            self.folder.share.in_snapshot(&path.snapshot, &self.live_path(&path), &self.service.settings.resolver())?;
        let object = share.volume.open_exact(&inside)?;
        self.placed(&Arc::new(share), object, path)
    }

    /// Opens a version whose attributes an SMB client of this user could see too: by an open, or
    /// in the listing of its folder.
    fn open_for(self: &Arc<Self>, token: &Token, path: VersionPath) -> storage::Result<Inode> {
        self.folder.share.check_passing(token, &self.live_path(&path))?;
        let (parent, file) = (path.parent(), self.open(path)?);
        file.share.check_passing(token, &file.path())?;
        let may_open = matches!(file.entry, Entry::File(_)) && !file.allowed(token)?.is_empty();
        if may_open {
            return Ok(file);
        }
        let folder = parent.map_or_else(|| Ok(self.inode()), |parent| self.open(parent))?;
        if folder.allowed(token)?.contains(AccessMask::READ_DATA) { Ok(file) } else { Err(FileError::AccessDenied) }
    }

    /// Opens a folder in which a user may look names up. The call blocks.
    fn enter(self: &Arc<Self>, token: &Token, path: &VersionPath) -> storage::Result<Inode> {
        let folder = self.open(path.clone())?;
        if folder.file_type() != FileType::Folder {
            return Err(FileError::NotFound);
        }
        // The check covers the folders on the way to a name, so any name serves.
        self.folder.share.check_passing(token, &self.live_path(path).join(&self.name))?;
        folder.share.check_passing(token, &folder.path().join(&self.name)).map(|()| folder)
    }

    /// Reads the folders that the hints of an id lead to. The call blocks.
    ///
    /// A client can make an id up, so the result must not tell which names a closed folder has.
    fn search(self: &Arc<Self>, token: &Token, id: &VersionId) -> storage::Result<VersionPath> {
        let is_meant = |snapshot: &NamedSnapshot| snapshot.key() == id.snapshot;
        let top = VersionPath::top_of(self.snapshots()?.into_values().find(is_meant))?;
        if id.depth() == 0 {
            return Ok(top);
        }
        let (mut folders, mut failure) = (vec![top], FileError::NotFound);
        for _ in 0..FOLDERS_MAX {
            let Some(path) = folders.pop() else { break };
            let level = path.below.names().len();
            let folder = match self.enter(token, &path) {
                Err(FileError::NotFound | FileError::PathNotFound) => continue,
                Err(FileError::AccessDenied) => {
                    failure = FileError::AccessDenied;
                    continue;
                }
                folder => folder?,
            };
            let hint = id.hint(level);
            let window =
                folder.handle()?.window(|name| Some((name_hash(name), name.clone())).filter(|(hash, _)| hash[..] >= *hint))?;
            let fitting = window.entries.iter().take_while(|(hash, _)| hash.starts_with(hint));
            let mut fitting = fitting.map(|(_, name)| path.join(name));
            if level + 1 < id.depth() {
                folders.extend(fitting.take(FOLDERS_MAX - folders.len()));
            } else if let Some(found) = fitting.find(|path| self.id_of(path).as_ref() == Ok(id)) {
                for (_, name) in window.entries.iter().take(NEIGHBOURS_MAX) {
                    self.remember(path.join(name))?;
                }
                return Ok(found);
            }
        }
        Err(failure)
    }
}

impl VersionPlace {
    pub(super) fn is_list(&self) -> bool {
        self.path.is_none()
    }

    pub(super) fn path_in_share(&self) -> SmbPath {
        let list = self.list.folder.path_in_share().join(&self.list.name);
        self.path.iter().fold(list, |list, path| path.below.clone().below(list.join(&path.snapshot.name).names()))
    }

    /// The entry of this folder with exactly this name. The call blocks.
    pub(super) fn child(&self, token: &Token, name: &Name) -> storage::Result<Inode> {
        let path = match &self.path {
            Some(path) => path.join(name),
            None => self.list.top_named(name, &OnceCell::new())?,
        };
        self.list.open_for(token, path)
    }

    /// The entries that `select` makes of the names of the snapshots. The call blocks.
    pub(super) fn snapshot_window<T: Ord>(&self, select: impl Fn(&Name) -> Option<T>) -> storage::Result<Window<T>> {
        Ok(Window::of_names(self.list.snapshots()?.keys(), select))
    }

    /// The folder above this place, in a client's view of the share.
    pub(super) async fn parent(&self, caller: &mut Caller<'_>, view: &Arc<Share>) -> Result<Inode> {
        let Some(path) = &self.path else { return view.inode(caller, self.id.folder).await };
        let id = path.parent().map_or(Ok(VersionId::of_list(self.id.folder)), |parent| self.list.remember(parent))?;
        view.version_inode(caller, id).await
    }
}

impl Share {
    /// The previous version with this id. [`FileError::NotFound`] if the snapshot is gone.
    #[boxed]
    pub async fn version_inode(self: &Arc<Self>, caller: &mut Caller<'_>, id: VersionId) -> Result<Inode> {
        caller.enter(self)?;
        let folder = self.inode(caller, id.folder).await?;
        let known = caller.service.version_paths.get(self.volume.id(), id.file());
        let needs_search = known.is_none() && id.snapshot != 0;
        let (service, token) = (Arc::clone(&caller.service), Arc::clone(&caller.token));
        let find = move || {
            let list = SnapshotList::of(&folder, &token, service)?;
            if id.snapshot == 0 {
                return Ok(list.inode());
            }
            let path = known.map_or_else(|| list.search(&token, &id), Ok)?;
            // After a rename of the live folder, the same names lead to another file's version.
            if list.id_of(&path)? != id {
                return Err(FileError::NotFound.into());
            }
            Ok(list.open_for(&token, path)?)
        };
        let turn = if needs_search { Some(caller.listing_turn(self).await?) } else { None };
        Ok(turn.unwrap_or_default().run(caller.run_opening(self, Cost::Long, find)).await?.0)
    }
}

impl Inode {
    /// None for a live file.
    pub fn version_id(&self) -> Option<VersionId> {
        self.version.as_ref().map(|place| place.id)
    }

    pub(super) fn is_snapshot_list(&self) -> bool {
        self.version.as_ref().is_some_and(|place| place.is_list())
    }

    /// This folder's `.snapshot`, if `name` asks for that. A real entry wins, so the caller looks
    /// for one first.
    ///
    /// A folder that is in no snapshot has none, so a copied tree can bring its own `.snapshot`.
    #[boxed]
    pub async fn snapshot_list(&self, caller: &mut Caller<'_>, name: &Name) -> Result<Option<Inode>> {
        if name.host_bytes() != LIST_NAME.as_bytes() || self.version.is_some() || self.share.is_above_homes() {
            return Ok(None);
        }
        let service = Arc::clone(&caller.service);
        let find = move |folder: &Inode, token: &Token| match SnapshotList::of(folder, token, service) {
            Err(FileError::NotFound) => Ok(None),
            Ok(list) if list.is_empty()? => {
                list.service.version_paths.awaiting.note(folder.key());
                Ok(None)
            }
            Ok(list) => {
                list.service.version_paths.awaiting.forget(&folder.key());
                Ok(Some(list.inode()))
            }
            Err(error) => Err(error.into()),
        };
        Box::pin(self.run(caller, Cost::Long, find)).await
    }

    /// True if a client may have cached that this folder has no `.snapshot`.
    pub fn has_lacked_snapshot_list(&self, service: &Service) -> bool {
        service.version_paths.awaiting.has(&self.key())
    }

    /// Like [`list`](Inode::list), for a `.snapshot` or a folder below one.
    #[boxed]
    pub async fn list_versions(
        &self,
        caller: &mut Caller<'_>,
        names: Vec<Name>,
    ) -> Result<Vec<Option<(VersionId, InodeAttributes)>>> {
        let place = self.version.clone().ok_or(FileError::InvalidParameter)?;
        self.require(caller, AccessMask::READ_DATA).await?;
        let turn = caller.listing_turn(&self.share).await?;
        let listed = self.run(caller, Cost::Long, move |folder, token| {
            let snapshots = OnceCell::new();
            let look = |name: &Name| {
                let entry = match &place.path {
                    Some(path) => place.list.placed(&folder.share, folder.handle()?.entry(name)?, path.join(name))?,
                    None => place.list.open_for(token, place.list.top_named(name, &snapshots)?)?,
                };
                let id = if entry.is_unlisted_for(token)? { None } else { entry.version_id() };
                Ok((id.ok_or(FileError::NotFound)?, entry.attributes_now()?))
            };
            names.iter().map(|name| Ok(if_shown(look(name))?)).collect()
        });
        turn.run(listed).await
    }
}
