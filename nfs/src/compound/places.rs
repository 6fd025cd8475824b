//! The current file of a COMPOUND: sets it, looks names up from it, and reads its attributes. Above the shares lies a folder that lists them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use files::posix::{FileType, Inode, InodeAttributes, SpecialKind};
use files::{AccessMask, Attributes, Caller, Kind, Share, ShareSpec, Standing, Stat};
use identity::Token;
use lease::{FileId, FileKey};

use super::Compound;
use crate::access;
use crate::attributes::{ACL, Fattr, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::credential::Credential;
use crate::decode::Place;
use crate::entries::{self, name_of, regular, stale};
use crate::handle::FileHandle;
use crate::namespace::{self, Target};
use crate::op::Op;
use crate::rights::OpenUser;
use crate::state::StateId;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// A share, and the user as whom the request acts on it.
#[derive(Debug, Clone)]
pub(super) struct Export {
    pub(super) share: Arc<Share>,
    pub(super) token: Arc<Token>,
    pub(super) credential: Arc<Credential>,
    /// The user's standing when the request has entered the share.
    pub(super) standing: Standing,
    /// A machine gives up a user's state, and can do nothing else through this export.
    pub(super) is_for_cleanup: bool,
}

impl Export {
    pub(super) fn user(&self) -> OpenUser {
        OpenUser { credential: Arc::clone(&self.credential), standing: self.standing }
    }

    /// False if the share's `allow` and `deny` refuse the user this operation.
    pub(super) fn admits(&self, op: Op) -> bool {
        op.is_for_any_user() || self.share.config().lists_admit(&self.token)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Current {
    pub(super) handle: FileHandle,
    /// None for the folder of all shares.
    pub(super) export: Option<Export>,
    /// None until an operation needs it.
    pub(super) inode: Option<Inode>,
    /// The stateid that the last operation on it has returned.
    pub(super) state: Option<StateId>,
}

const ROOT: Current = Current { handle: FileHandle::Root, export: None, inode: None, state: None };

impl Compound {
    pub(super) async fn at_place(&mut self, caller: &mut Caller<'_>, operation: Place) -> Result<()> {
        match operation {
            Place::PutRoot => {
                self.current = Some(ROOT);
                let at_root = self.life.view_of(self.peer.client).share_at(&[]);
                if let Some(share) = at_root {
                    self.enter_top(caller, &share).await?;
                }
            }
            Place::Put(bytes) => {
                let handle = FileHandle::decode(&bytes)?;
                self.current = Some(Current { handle, ..ROOT });
                if let Some(share) = handle.share() {
                    if let Some(forgotten) = self.purpose.forgotten
                        && self.life.shares.with_id(share).is_none()
                    {
                        Box::pin(self.release_on_removed_share(caller, forgotten)).await?;
                    }
                    self.enter_share(share).await?;
                }
            }
            Place::Get => {
                let handle = self.current()?.handle.encode();
                self.out.bytes(&handle);
            }
            Place::Save => self.saved = Some(self.current()?.clone()),
            Place::Restore => self.current = Some(self.saved.clone().ok_or(Status::NOFILEHANDLE)?),
            Place::Lookup(name) => self.lookup(caller, &name).await?,
            Place::LookupParent => self.lookup_parent(caller).await?,
            Place::SecurityInfo(_) | Place::SecurityInfoNoName { .. } => Box::pin(self.tell_flavors(caller, &operation)).await?,
            Place::Access(asked) => self.access(caller, asked).await?,
            Place::GetAttributes(wanted) => self.source(caller, wanted).await?.encode(wanted, &mut self.out),
            Place::Verify { attributes, same } => self.verify(caller, &attributes, same).await?,
            Place::ReadDir { cookie, bytes_max, wanted } => self.read_dir(caller, cookie, bytes_max as usize, wanted).await?,
        }
        Ok(())
    }

    pub(super) fn current(&mut self) -> Result<&mut Current> {
        self.current.as_mut().ok_or(Status::NOFILEHANDLE)
    }

    /// A share, if it is exported to this client now.
    pub(super) fn exported(&self, id: u64, user: &Credential) -> Result<Arc<Share>> {
        let slot = self.life.shares.with_id(id).ok_or(Status::STALE)?;
        Status::ACCESS.when(!self.is_exported(&slot.config()))?;
        let Some(served) = slot.served_now() else {
            // The client waits for storage that is away, as it would for the server.
            return Err(Status::DELAY);
        };
        self.client()?.shares.lock().insert(id);
        self.life.view_for(&served, user).ok_or(Status::ACCESS)
    }

    /// Logs a refusal in the share's audit log.
    fn is_exported(&self, share: &ShareSpec) -> bool {
        let is_exported = self.life.admits(share, self.peer.client);
        if !is_exported {
            self.sender().log_refused_connect(share, Status::ACCESS);
        }
        is_exported
    }

    /// An exported share, with the user of a credential.
    pub(super) async fn export(&self, id: u64, credential: Arc<Credential>) -> Result<Export> {
        let share = self.exported(id, &credential)?;
        let token = credential.token_on(&share, self.peer.client.ip()).await?;
        if let Some(user) = credential.user().filter(|_| self.meets_level(share.config().nfs_security)) {
            share.prepare_home(&self.life.service, user, &token).await?;
        }
        let standing = share.config().standing(&token);
        Ok(Export { share, token, credential, standing, is_for_cleanup: false })
    }

    /// The meaning of a name in a folder above the shares.
    pub(super) fn target_in(&self, folder: FileHandle, name: &[u8]) -> Result<Target> {
        let view = self.life.view_of(self.peer.client);
        let mut path = view.path_of(folder).ok_or(Status::STALE)?;
        path.push(name_of(name)?.host_bytes().to_vec());
        view.target_at(&path).ok_or_else(|| {
            if let Some(share) = view.any_share_at(&path) {
                self.sender().log_refused_connect(&share, Status::ACCESS);
            }
            Status::NOENT
        })
    }

    /// The current file's key in the table.
    pub(super) fn key(&mut self) -> Result<FileKey> {
        let current = self.current()?;
        let (file, export) = current.handle.file().zip(current.export.as_ref()).ok_or(Status::ISDIR)?;
        Ok(FileKey { volume: export.share.config().volume, file, stream: None })
    }

    /// The current file. Nothing can be changed in the folder of all shares.
    pub(super) async fn inode(&mut self, caller: &mut Caller<'_>) -> Result<Inode> {
        let Current { handle, export, inode, .. } = self.current()?.clone();
        if let Some(inode) = inode {
            return self.delegated(inode);
        }
        let (share, key) = (export.ok_or(Status::ROFS)?.share, self.key()?);
        // An open spares the search, and keeps a file that has been deleted.
        let of_open = {
            let client = self.client()?;
            let states = client.states.lock();
            let delegated = states.delegations.of_file(&key).map(|held| &held.part);
            let mut parts = states.of_file(&key).flat_map(|(_, state)| &state.parts).chain(delegated);
            parts.find_map(|part| part.open.as_ref()?.inode_in(&share))
        };
        let inode = match (handle, of_open) {
            (FileHandle::Version { id, .. }, _) => share.version_inode(caller, id).await.map_err(stale)?,
            (_, Some(inode)) => inode,
            (_, None) => share.inode(caller, key.file).await.map_err(stale)?,
        };
        self.current()?.inode = Some(inode.clone());
        self.delegated(inode)
    }

    /// The current file, which has to be a folder.
    pub(super) async fn folder(&mut self, caller: &mut Caller<'_>) -> Result<Inode> {
        let inode = self.inode(caller).await?;
        match inode.file_type() {
            FileType::Folder => Ok(inode),
            FileType::Special(SpecialKind::Symlink) => Err(Status::SYMLINK),
            FileType::File | FileType::Special(_) => Err(Status::NOTDIR),
        }
    }

    /// The current file, which has to be a regular one.
    pub(super) async fn regular(&mut self, caller: &mut Caller<'_>) -> Result<Inode> {
        self.key()?;
        regular(self.inode(caller).await?)
    }

    /// Makes a file of the current share the current one.
    pub(super) fn enter(&mut self, inode: Inode) -> Result<()> {
        let current = self.current()?;
        (current.handle, current.inode, current.state) = (FileHandle::of(&inode), Some(inode), None);
        Ok(())
    }

    /// Makes the next operation look at a special file again, because its inode has the attributes from before a change.
    pub(super) fn note_changed(&mut self) {
        for place in self.current.iter_mut().chain(&mut self.saved) {
            place.inode.take_if(|inode| matches!(inode.file_type(), FileType::Special(_)));
        }
    }

    /// Makes the next operation read the metadata of the current and the saved file again. The node
    /// calls this after an open or a read too, because those can make another client flush its writes.
    pub(super) fn forget_lookups(&mut self) {
        let places = self.current.iter_mut().chain(&mut self.saved);
        places.filter_map(|place| place.inode.as_mut()).for_each(Inode::forget_lookup);
    }

    pub(super) async fn lookup(&mut self, caller: &mut Caller<'_>, name: &[u8]) -> Result<()> {
        let handle = self.current()?.handle;
        let target = if handle.is_above_shares() {
            self.target_in(handle, name)?
        } else {
            let folder = self.folder(caller).await?;
            let over = self.life.view_of(self.peer.client).share_over(&folder, name);
            match over {
                Some(share) => Target::Share(share),
                None => match entries::look_up(caller, &folder, &name_of(name)?).await {
                    Err(Status::NOENT) => self.life.view_of(self.peer.client).target_through(&folder, name).ok_or(Status::NOENT)?,
                    found => return self.enter(found?),
                },
            }
        };
        match target {
            Target::Share(share) => {
                self.check_level(&share)?;
                self.enter_top(caller, &share).await
            }
            Target::Folder(handle) => {
                self.current = Some(Current { handle, ..ROOT });
                Ok(())
            }
        }
    }

    /// Makes the top folder of a share the current file.
    async fn enter_top(&mut self, caller: &mut Caller<'_>, share: &ShareSpec) -> Result<()> {
        let export = self.export(share.share.get(), Arc::clone(&self.credential)).await?;
        let top = export.share.top_inode(caller).await?;
        self.current()?.export = Some(export);
        self.enter(top)
    }

    pub(super) async fn lookup_parent(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        let Current { handle, export, .. } = self.current()?.clone();
        let path = match export {
            Some(export) => {
                if let Some(parent) = self.folder(caller).await?.parent_in(caller, &export.share).await? {
                    return self.enter(parent);
                }
                let share = export.share.config();
                namespace::path_of(share.nfs_paths.first().unwrap_or(&share.name).as_bytes())
            }
            None => self.life.view_of(self.peer.client).path_of(handle).ok_or(Status::STALE)?,
        };
        let (_, parent) = path.split_last().ok_or(Status::NOENT)?;
        self.current = Some(Current { handle: namespace::handle_of(parent), ..ROOT });
        Ok(())
    }

    async fn access(&mut self, caller: &mut Caller<'_>, asked: u32) -> Result<()> {
        let (rights, is_folder) = if self.current()?.handle.is_above_shares() {
            (AccessMask::READ_DATA | AccessMask::EXECUTE, true)
        } else {
            let inode = self.inode(caller).await?;
            (inode.rights(caller).await.map_err(stale)?, inode.file_type() == FileType::Folder)
        };
        let has_xattrs = self.client()?.minor_version.load(Ordering::Relaxed) > 1;
        let of_xattrs = if has_xattrs { access::OF_XATTRS } else { 0 };
        let supported = asked & (access::meaningful(is_folder) | of_xattrs);
        self.out.u32(supported).u32(supported & access::allowed_by(rights));
        Ok(())
    }

    /// The attributes of the current file.
    pub(super) async fn source(&mut self, caller: &mut Caller<'_>, wanted: u128) -> Result<Source> {
        let (handle, lease_time) = (self.current()?.handle, self.life.announced_lease());
        Status::INVAL.when(wanted & WRITE_ONLY != 0)?;
        let Some(share) = handle.share() else { return Ok(Source::new(handle, of_pseudo_folder(handle), lease_time)) };
        let mut source = Source::new(handle, self.attributes(caller, share).await?, lease_time);
        if self.recall_writers(&[Some(source.file)], wanted).await? {
            // The inode may have kept the attributes from its lookup.
            self.current()?.inode = None;
            source = Source::new(handle, Box::pin(self.attributes(caller, share)).await?, lease_time);
        }
        source.offers_umask = self.minor_version > 1;
        if wanted & (SPACE | INODES | ACL) == 0 && source.file.file_type == FileType::File {
            return Ok(source);
        }
        let inode = self.inode(caller).await?;
        if wanted & SPACE != 0 {
            source.space = Some(inode.space(caller).await?);
        }
        if wanted & INODES != 0 {
            source.inodes = inode.inode_counts(caller).await?;
        }
        if wanted & ACL != 0 {
            source.acl = inode.acl(caller).await.map_err(stale)?;
        }
        // A client has one cache of a folder for all its users, and each of them gets another listing here.
        source.is_volatile = inode.file_type() == FileType::Folder
            && (inode.is_listed_per_user() || inode.has_lacked_snapshot_list(&self.life.service));
        Ok(source)
    }

    async fn verify(&mut self, caller: &mut Caller<'_>, sent: &Fattr, same: bool) -> Result<()> {
        let (source, mut own) = (self.source(caller, sent.mask).await?, Vec::new());
        sent.check_supported()?;
        Status::INVAL.when(sent.mask & READ_ERROR != 0)?;
        source.values(sent.mask, &mut own);
        if same { Status::NOT_SAME.when(own != sent.values) } else { Status::SAME.when(own == sent.values) }
    }
}

/// A folder above the shares always counts as changed, so that clients see a new share at once.
pub(super) fn of_pseudo_folder(folder: FileHandle) -> InodeAttributes {
    let id = if let FileHandle::Above(hash) = folder { FileId::from_u128(hash.into()) } else { FileId::default() };
    let (created, accessed, written, changed) = (UNIX_EPOCH, UNIX_EPOCH, UNIX_EPOCH, SystemTime::now());
    let (kind, attributes) = (Kind::Directory, Attributes::DIRECTORY);
    let stat = Stat { kind, size: 0, allocated: 0, links: 1, created, accessed, written, changed, ea_bytes: 0, attributes };
    InodeAttributes { id, file_type: FileType::Folder, uid: 0, gid: 0, mode: 0o555, stat }
}
