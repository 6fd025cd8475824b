//! Files as an NFS client uses them: by their ids, with exact names, with symbolic links, and mostly without an open.
//!
//! | step | with |
//! | --- | --- |
//! | find a file | [`Share::top_inode`], [`Share::inode`], [`Inode::lookup`], [`Inode::list`] |
//! | read and set attributes | [`Inode::attributes`], [`Inode::set`] |
//! | make, delete and rename | [`Inode::make_folder`], [`Inode::remove_name`], [`Inode::rename_name`] |
//! | open and lock, in a way that outlives the node | [`Inode::open`], [`Service::take_over`](crate::Service::take_over), [`Inode::lock`] |

mod attributes;
mod delegations;
mod lasting;
mod listing;
mod lookup_metadata;
mod metadata;
mod names;
mod new;
mod nfs3;
mod nlm;
mod smb;
mod special;
mod versions;

use std::sync::Arc;
use std::time::Duration;

use identity::Token;
use lease::{FileId, FileKey, OpenId, Rejection};
use policy::{has_bins_in, may_be_parent_of_bins};
use storage::{FoundObject, Handle, Object};
use tenure_boxed::boxed;
use tokio::time::Instant;

pub use self::attributes::{InodeAttributes, NewAttributes, NewTime};
pub use self::lasting::{Holdings, OpenRequest};
use self::lookup_metadata::LookupMetadata;
pub use self::nfs3::TRANSIENT_OPEN_IDLE;
pub(crate) use self::special::value_of_special;
pub use self::versions::VersionId;
use self::versions::VersionPlace;
use super::create::NOT_OF_READONLY;
use super::names::Entry;
use super::{Caller, Open};
use crate::base::budget::Kept;
pub use crate::base::terms::FileType;
use crate::base::{AccessMask, Cost, CreateOptions, Error, FileError, Kind, Name, Result, SmbPath};
use crate::share::Share;
pub use crate::share::security::{Ace, PosixAcls};
use crate::table::Service;
pub use crate::table::{NfsListener, NfsNotice};

pub use storage::{Acl, AclTag, SpecialKind, Stamp, Window};

/// The pause before a search for a file that the last search has not found. A client that keeps asking then leaves the storage to others.
const AGAIN_AFTER: Duration = Duration::from_millis(20);

/// A file, folder or special file of a share, for the time of one request.
#[derive(Debug, Clone)]
pub struct Inode {
    /// The share through which the client has reached it.
    pub share: Arc<Share>,
    entry: Entry,
    /// The metadata that the lookup has read, for as long as it is valid.
    lookup_metadata: Option<LookupMetadata>,
    /// The open through which the client has made, renamed or written the file.
    writer: Option<OpenId>,
    /// The open of the client's delegation.
    delegation: Option<OpenId>,
    /// It has the handle of an earlier open, whose path may be a former one.
    is_of_open: bool,
    /// Set for a `.snapshot`, and for the files below one.
    version: Option<Arc<VersionPlace>>,
}

impl Share {
    /// The folder that clients see as the root.
    #[boxed]
    pub async fn top_inode(self: &Arc<Self>, caller: &mut Caller<'_>) -> Result<Inode> {
        self.find_inode(caller, |share| {
            share.volume.record_path(&share.top())?;
            share.volume.open_exact(&share.top())
        })
        .await
    }

    /// The file with this id. Fails with [`FileError::NotFound`] if it is gone, or lies outside the share.
    #[boxed]
    pub async fn inode(self: &Arc<Self>, caller: &mut Caller<'_>, id: FileId) -> Result<Inode> {
        if !caller.client().is_some_and(|client| client.searches.has_missed((self.volume.id(), id))) {
            match self.find_inode(caller, move |share| share.volume.open_recorded(id)).await {
                Err(Error::File(FileError::NotFound)) => {}
                found => return found,
            }
        }
        Box::pin(self.search_inode(caller, id)).await
    }

    /// Tells the volume which records it has to keep for NFS file handles.
    pub(crate) fn follow_exports(&self, service: &Service) {
        self.volume.keep_places(service.settings.is_exported(self.volume.id()));
    }

    async fn find_inode<F: Into<FoundObject>>(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        find: impl FnOnce(&Share) -> storage::Result<F> + Send + 'static,
    ) -> Result<Inode> {
        caller.enter_as_machine(self)?;
        self.follow_exports(&caller.service);
        let share = Arc::clone(self);
        let mark = caller.service.names_mark();
        // A search can take seconds, so it must not run on a thread of the runtime.
        let inode = caller.run_opening(self, Cost::Long, move || Ok(Inode::of(&share, find(&share)?)?)).await?.0;
        let inode = inode.keep_lookup_if_allowed(caller, mark);
        if self.is_top(&inode.path()) { Ok(inode) } else { caller.enter(self).map(|()| inode) }
    }

    /// Searches the volume for a file that a program on the host has moved or deleted.
    async fn search_inode(self: &Arc<Self>, caller: &mut Caller<'_>, id: FileId) -> Result<Inode> {
        let search = move |share: &Share| share.volume.open_by_id(id);
        let Some(client) = caller.client().cloned() else { return self.find_inode(caller, search).await };
        let (asked, file, cancel) = (Instant::now(), (self.volume.id(), id), caller.request.cancellation.clone());
        let turn = cancel.run_until_cancelled(client.searches.turn.lock()).await;
        let _turn = turn.ok_or(Error::Rejected(Rejection::Cancelled))?;
        // The requests that have waited for a search of their own file share its result.
        let missed = client.searches.missed.lock().get(&file).copied();
        match missed {
            Some(ended) if ended > asked => return Err(FileError::NotFound.into()),
            Some(ended) => tokio::time::sleep_until(ended + AGAIN_AFTER).await,
            None => {}
        }
        // The record of an open file may have expired, or have been lost with a machine.
        let key = FileKey { volume: file.0, file: id, stream: None };
        let found = match caller.service.open_known(&self.volume, &key, Vec::new()).await {
            Ok(handle) => {
                let record = move |share: &Share| match share.volume.record_path(&handle.path()) {
                    // Another client has just renamed it.
                    Ok(()) | Err(FileError::NotFound | FileError::PathNotFound) => search(share),
                    Err(error) => Err(error),
                };
                self.find_inode(caller, record).await
            }
            Err(FileError::NotFound) => self.find_inode(caller, search).await,
            Err(error) => return Err(error.into()),
        };
        client.searches.note(file, matches!(found, Err(Error::File(FileError::NotFound))));
        found
    }
}

impl Open {
    /// The open file, which may have been deleted. None if the client has opened it through another share, or through a former one.
    pub fn inode_in(&self, share: &Arc<Share>) -> Option<Inode> {
        let is_same = self.share.config().share == share.config().share && self.share.is_current();
        let writer = (self.handle.has_written() || self.handle.has_new_name()).then_some(self.id);
        let entry = Entry::File(Arc::clone(&self.handle));
        let share = share.view_at(|| self.handle.path(), false)?;
        is_same.then(|| Inode { writer, is_of_open: true, ..Inode::new(share, entry) })
    }
}

impl Inode {
    fn new(share: &Arc<Share>, entry: Entry) -> Inode {
        let share = Arc::clone(share);
        Inode { share, entry, lookup_metadata: None, writer: None, delegation: None, is_of_open: false, version: None }
    }

    pub(crate) fn of(share: &Arc<Share>, found: impl Into<FoundObject>) -> storage::Result<Inode> {
        let FoundObject { object, just_opened } = found.into();
        let lookup_metadata = just_opened.map(LookupMetadata::new);
        let entry = match object {
            Object::File(handle) => Entry::File(handle.into()),
            Object::Special(link) => Entry::Special(link.into()),
        };
        let inode = Inode { lookup_metadata, ..Inode::new(share, entry) };
        if !share.reaches(&inode.path()) {
            return Err(FileError::NotFound);
        }
        // All users of a client share its cache, so another user's file must not look deleted.
        let view = share.view_at(|| inode.path(), inode.file_type() == FileType::Folder).ok_or(FileError::AccessDenied)?;
        Ok(Inode { share: Arc::clone(view), ..inode })
    }

    /// Its id, which never changes.
    pub fn id(&self) -> FileId {
        if let Some(place) = &self.version {
            return place.hard_link_id.unwrap_or_else(|| place.id.file());
        }
        match &self.entry {
            Entry::File(handle) => handle.id(),
            Entry::Special(link) => link.id,
        }
    }

    /// Its key in the lease table.
    pub fn key(&self) -> FileKey {
        FileKey { volume: self.share.volume.id(), file: self.id(), stream: None }
    }

    /// File, folder or special file.
    pub fn file_type(&self) -> FileType {
        match &self.entry {
            Entry::File(handle) if handle.kind() == Kind::Directory => FileType::Folder,
            Entry::File(_) => FileType::File,
            Entry::Special(special) => FileType::Special(special.kind),
        }
    }

    /// The text of a symbolic link.
    pub fn target(&self) -> Option<&[u8]> {
        if let Entry::Special(link) = &self.entry
            && link.kind == SpecialKind::Symlink
        {
            Some(&link.target)
        } else {
            None
        }
    }

    /// Its path in the volume.
    pub fn path(&self) -> SmbPath {
        match &self.entry {
            Entry::File(handle) => handle.path(),
            Entry::Special(link) => link.path.clone(),
        }
    }

    /// The price of keeping this inode, with its path and the ACLs above it.
    pub fn as_kept(&self) -> Kept {
        self.handle().map_or(Kept::Open(0), |handle| Kept::of_handle(handle))
    }

    /// Its path in the share.
    pub fn path_in_share(&self) -> SmbPath {
        if let Some(place) = &self.version {
            return place.path_in_share();
        }
        self.path().seen_from(&self.share.view.top).unwrap_or_default()
    }

    fn handle(&self) -> storage::Result<&Arc<Handle>> {
        if let Entry::File(handle) = &self.entry { Ok(handle) } else { Err(FileError::InvalidParameter) }
    }

    /// The security descriptors of the folders above it. It blocks, because the handle of an open has forgotten them.
    fn above(&self) -> storage::Result<Vec<Vec<u8>>> {
        match &self.entry {
            Entry::File(handle) if handle.above().is_empty() => handle.above_now(),
            Entry::File(handle) => Ok(handle.above().to_vec()),
            Entry::Special(link) => Ok(link.above.clone()),
        }
    }

    /// Runs file work on it, as the caller's user.
    async fn run<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        cost: Cost,
        work: impl FnOnce(&Inode, &Token) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        caller.enter(&self.share)?;
        // A snapshot is seldom in memory, so no thread of the runtime should wait for one.
        let cost = if self.version.is_some() { Cost::Long } else { cost };
        let (inode, token) = (self.clone(), Arc::clone(&caller.token));
        caller.run(&self.share, cost, move || Ok(work(&inode, &token))).await?
    }

    /// All that a user may do with it. It blocks.
    pub(crate) fn allowed(&self, token: &Token) -> storage::Result<AccessMask> {
        let rights = self.share.rights(token, self.named_for_checks(), &self.above()?)?;
        let config = self.share.config();
        let of_view = match self.share.is_above_homes() {
            true if config.may_have_top(self.path().names()) => AccessMask::READ_ATTRIBUTES,
            false if self.version.is_none() => AccessMask::FILE_ALL,
            _ => AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_EXECUTE,
        };
        Ok(rights & of_view)
    }

    /// The room that the caller has in this folder, or beside this file.
    #[boxed]
    pub async fn space(&self, caller: &mut Caller<'_>) -> Result<storage::Space> {
        Ok(self.share.space_at(caller, self.handle().ok()).await?.0)
    }

    /// The inodes of its file system that users may still take, that are free, and all.
    #[boxed]
    pub async fn inode_counts(&self, caller: &mut Caller<'_>) -> Result<[u64; 3]> {
        caller.enter_as_machine(&self.share)?;
        let volume = self.share.volume.clone();
        Ok(caller.run(&self.share, Cost::Long, move || volume.inode_counts()).await?)
    }

    /// All that the caller may do with it. EXECUTE on a folder allows lookups.
    #[boxed]
    pub async fn rights(&self, caller: &mut Caller<'_>) -> Result<AccessMask> {
        if !self.share.config().lists_admit(&caller.token) {
            return Ok(AccessMask::empty());
        }
        self.run(caller, Cost::Short, |inode, token| {
            let mut allowed = inode.allowed(token)?;
            if inode.file_type() == FileType::Folder && !inode.share.volume.is_unix() {
                allowed.set(AccessMask::EXECUTE, inode.may_look_up(token)?);
                // A file's own ACL may allow its deletion.
                allowed.set(AccessMask::DELETE_CHILD, allowed.intersects(AccessMask::DELETE_CHILD | AccessMask::WRITE_DATA));
            }
            if inode.file_type() == FileType::File
                && allowed.intersects(NOT_OF_READONLY)
                && inode.handle_for_checks()?.has_readonly_attribute()?
            {
                allowed.remove(NOT_OF_READONLY);
            }
            // An NFS client may read what it may run, so a denial of reading has to deny both.
            let is_execute_only = allowed.contains(AccessMask::EXECUTE) && !allowed.contains(AccessMask::READ_DATA);
            if is_execute_only
                && inode.file_type() == FileType::File
                && inode.share.descriptor(token, inode.handle_for_checks()?)?.denies(token, AccessMask::READ_DATA)
            {
                allowed.remove(AccessMask::EXECUTE);
            }
            Ok(allowed)
        })
        .await
    }

    /// True if a user may look names up in this folder. It blocks.
    fn may_look_up(&self, token: &Token) -> storage::Result<bool> {
        if self.share.is_above_homes() && self.share.config().may_have_top(self.path().names()) {
            return Ok(false);
        }
        if self.share.volume.is_unix() {
            return Ok(self.allowed(token)?.contains(AccessMask::EXECUTE));
        }
        self.share.may_look_up(token, &self.handle()?.with_above()?)
    }

    /// True if it is another user's recycle bin, or lies in one. It blocks.
    fn is_hidden_in_bin(&self, token: &Token) -> storage::Result<bool> {
        if self.version.is_none() && !has_bins_in(&self.path_in_share()) {
            return Ok(false);
        }
        self.share.is_in_others_bin(token, &self.handle().map_or_else(|_| self.above(), |handle| handle.with_above())?)
    }

    /// True if the users of one client get different listings of this folder.
    pub fn is_listed_per_user(&self) -> bool {
        self.is_snapshot_list() || self.share.config().hide_unreadable || may_be_parent_of_bins(&self.path())
    }

    /// The entry of this folder with exactly this name. It blocks.
    fn child(&self, token: &Token, name: &Name) -> storage::Result<Inode> {
        if !self.may_look_up(token)? {
            return Err(FileError::AccessDenied);
        }
        let child = match &self.version {
            Some(place) => place.child(token, name)?,
            None => Inode::of(&self.share, self.handle()?.entry_for_request(name)?)?,
        };
        if child.is_hidden_in_bin(token)? { Err(FileError::AccessDenied) } else { Ok(child) }
    }

    /// Records its place, so that every node can find it by its id. It blocks.
    fn recorded(self) -> storage::Result<Inode> {
        match &self.entry {
            _ if self.version.is_some() => {}
            Entry::File(handle) => handle.record_place()?,
            Entry::Special(link) => self.share.volume.record_special(link)?,
        }
        Ok(self)
    }

    /// Records its place before a client gets its id, so that every node can find it.
    #[boxed]
    pub async fn record(self, caller: &mut Caller<'_>) -> Result<Inode> {
        self.run(caller, Cost::Short, |inode, _| Ok(inode.clone().recorded()?)).await
    }

    /// The entry of this folder with exactly this name.
    #[boxed]
    pub async fn lookup(&self, caller: &mut Caller<'_>, name: Name) -> Result<Inode> {
        let look_up = move |folder: &Inode, token: &Token| match folder.child(token, &name)?.recorded() {
            // Another client has replaced the entry just now, and the storage has forgotten it.
            Err(FileError::NotFound) => Ok(folder.child(token, &name)?.recorded()?),
            found => Ok(found?),
        };
        self.find_finished(caller, look_up).await
    }

    /// The folder above this one. None for the top of the share.
    #[boxed]
    pub async fn parent(&self, caller: &mut Caller<'_>) -> Result<Option<Inode>> {
        self.parent_in(caller, &self.share).await
    }

    /// The folder above this one in a view of the share, which may reach above the user's home.
    #[boxed]
    pub async fn parent_in(&self, caller: &mut Caller<'_>, view: &Arc<Share>) -> Result<Option<Inode>> {
        self.require(caller, AccessMask::EXECUTE).await?;
        if let Some(place) = &self.version {
            return Box::pin(place.parent(caller, view)).await.map(Some);
        }
        let Some(path) = self.path().parent().filter(|_| !view.is_top(&self.path())) else { return Ok(None) };
        view.find_inode(caller, move |share| share.volume.open_exact(&path)).await.map(Some)
    }

    /// Fails unless the caller has one of these rights.
    #[boxed]
    pub async fn require(&self, caller: &mut Caller<'_>, any: AccessMask) -> Result<()> {
        if self.rights(caller).await?.intersects(any) { Ok(()) } else { Err(FileError::AccessDenied.into()) }
    }

    /// An open that the table does not know, for one operation. The caller has to have one of these rights.
    #[boxed]
    pub async fn without_open(&self, caller: &mut Caller<'_>, any: AccessMask) -> Result<Open> {
        self.require(caller, any).await?;
        self.foreign(caller, any)
    }

    /// Such an open, with rights that have been checked.
    fn foreign(&self, caller: &Caller<'_>, access: AccessMask) -> Result<Open> {
        let mut open =
            Open::new(caller.service.next_look(), &self.share, Arc::clone(self.handle()?), access, CreateOptions::empty());
        (open.is_posix, open.is_foreign, open.writer, open.delegation) = (true, true, self.writer, self.delegation);
        // A snapshot has stored the id of the live file.
        if self.share.view.version.is_some() {
            open.key.file = self.id();
        }
        Ok(open)
    }
}
