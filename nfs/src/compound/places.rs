//! The current file of a COMPOUND: sets it, looks names up from it, and reads its attributes. Above the shares lies a folder that lists them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use std::time::{SystemTime, UNIX_EPOCH};

use files::posix::{FileType, Inode, InodeAttributes, SpecialKind};
use files::{AccessMask, Attributes, Caller, Error, FileError, Kind, Name, Share, ShareSpec, Standing, Stat};
use identity::Token;
use lease::{FileId, FileKey};

use super::Compound;
use crate::attributes::{ACL, Fattr, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::credential::Credential;
use crate::decode::Place;
use crate::handle::FileHandle;
use crate::op::Op;
use crate::rights::OpenUser;
use crate::state::StateId;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The bits of ACCESS.
const READ: u32 = 1;
const LOOKUP: u32 = 2;
const MODIFY_AND_EXTEND: u32 = 4 | 8;
const DELETE: u32 = 0x10;
const EXECUTE: u32 = 0x20;
const READ_AND_LIST_XATTRS: u32 = 0x40 | 0x100;
const WRITE_XATTRS: u32 = 0x80;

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

pub(super) fn name_of(bytes: &[u8]) -> Result<Name> {
    Status::INVAL.when(bytes.is_empty())?;
    Ok(Name::exact(bytes)?)
}

/// A file that is gone has a stale handle.
pub(super) fn stale(error: Error) -> Status {
    if matches!(error, Error::File(FileError::NotFound | FileError::PathNotFound)) { Status::STALE } else { error.into() }
}

impl Compound {
    pub(super) async fn at_place(&mut self, caller: &mut Caller<'_>, operation: Place) -> Result<()> {
        match operation {
            Place::PutRoot => self.current = Some(ROOT),
            Place::Put(bytes) => {
                let handle = FileHandle::decode(&bytes)?;
                self.current = Some(Current { handle, ..ROOT });
                if let Some(share) = handle.share() {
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
        let slot = self.life.service.shares.with_id(id).ok_or(Status::STALE)?;
        Status::ACCESS.when(!self.is_exported(&slot.config()))?;
        let Some(served) = slot.served_now() else {
            // The client waits for storage that is away, as it would for the server.
            self.client()?.repeats.lock().note_unserved(Instant::now());
            return Err(Status::DELAY);
        };
        self.client()?.shares.lock().insert(id);
        self.life.view_for(&served, user).ok_or(Status::ACCESS)
    }

    /// Logs a refusal in the share's audit log.
    fn is_exported(&self, share: &ShareSpec) -> bool {
        let is_exported = share.exports_to(self.peer.client.ip());
        if !is_exported {
            self.log_refused_connect(share, Status::ACCESS);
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

    /// The keys of an exported share.
    pub(super) fn share_named(&self, name: &[u8]) -> Result<Arc<ShareSpec>> {
        let slot = self.life.service.shares.named(&name_of(name)?.host_text());
        slot.map(|slot| slot.config()).filter(|share| self.is_exported(share)).ok_or(Status::NOENT)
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
        let (current, share) = (self.current()?, inode.share.config().share.get());
        let handle = inode.version_id().map_or(FileHandle::File { share, id: inode.id() }, |id| FileHandle::Version { share, id });
        (current.handle, current.inode, current.state) = (handle, Some(inode), None);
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
        if self.current()?.handle != FileHandle::Root {
            let (folder, name) = (self.folder(caller).await?, name_of(name)?);
            let found = match folder.lookup(caller, name.clone()).await {
                Err(Error::File(FileError::NotFound)) => folder.snapshot_list(caller, &name).await?.ok_or(Status::NOENT)?,
                found => found?,
            };
            return self.enter(found);
        }
        let config = self.share_named(name)?;
        self.check_level(&config)?;
        let export = self.export(config.share.get(), Arc::clone(&self.credential)).await?;
        let top = export.share.top_inode(caller).await?;
        self.current()?.export = Some(export);
        self.enter(top)
    }

    pub(super) async fn lookup_parent(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        let export = self.current()?.export.clone().ok_or(Status::NOENT)?;
        match self.folder(caller).await?.parent_in(caller, &export.share).await? {
            Some(parent) => self.enter(parent)?,
            None => self.current = Some(ROOT),
        }
        Ok(())
    }

    async fn access(&mut self, caller: &mut Caller<'_>, asked: u32) -> Result<()> {
        let (rights, is_folder) = if self.current()?.handle == FileHandle::Root {
            (AccessMask::READ_DATA | AccessMask::EXECUTE, true)
        } else {
            let inode = self.inode(caller).await?;
            (inode.rights(caller).await.map_err(stale)?, inode.file_type() == FileType::Folder)
        };
        let needs = [
            (READ, AccessMask::READ_DATA),
            (MODIFY_AND_EXTEND, AccessMask::WRITE_DATA),
            (DELETE, AccessMask::DELETE_CHILD),
            (LOOKUP | EXECUTE, AccessMask::EXECUTE),
            (READ_AND_LIST_XATTRS, AccessMask::READ_EA),
            (WRITE_XATTRS, AccessMask::WRITE_EA),
        ];
        let has_xattrs = self.client()?.minor_version.load(Ordering::Relaxed) > 1;
        let of_xattrs = if has_xattrs { READ_AND_LIST_XATTRS | WRITE_XATTRS } else { 0 };
        let supported = asked & (READ | MODIFY_AND_EXTEND | of_xattrs | if is_folder { LOOKUP | DELETE } else { EXECUTE });
        let allowed: u32 = needs.into_iter().filter(|(_, need)| rights.contains(*need)).map(|(bits, _)| bits).sum();
        self.out.u32(supported).u32(supported & allowed);
        Ok(())
    }

    /// The attributes of the current file.
    pub(super) async fn source(&mut self, caller: &mut Caller<'_>, wanted: u128) -> Result<Source> {
        let (handle, lease_time) = (self.current()?.handle, self.life.announced_lease());
        Status::INVAL.when(wanted & WRITE_ONLY != 0)?;
        let Some(share) = handle.share() else { return Ok(Source::new(handle, of_root(), lease_time)) };
        let mut source = Source::new(handle, self.attributes(caller, share).await?, lease_time);
        if self.recall_writers(&[Some(source.file)], wanted).await? {
            // The inode may have kept the attributes from its lookup.
            self.current()?.inode = None;
            source = Source::new(handle, Box::pin(self.attributes(caller, share)).await?, lease_time);
        }
        source.offers_umask = self.minor_version > 1 && self.life.service.takes_umasks();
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

pub(super) fn regular(inode: Inode) -> Result<Inode> {
    match inode.file_type() {
        FileType::File => Ok(inode),
        FileType::Folder => Err(Status::ISDIR),
        FileType::Special(SpecialKind::Symlink) => Err(Status::SYMLINK),
        FileType::Special(_) => Err(Status::WRONG_TYPE),
    }
}

/// The folder of all shares always counts as changed, so that clients see a new share at once.
pub(super) fn of_root() -> InodeAttributes {
    let (created, accessed, written, changed) = (UNIX_EPOCH, UNIX_EPOCH, UNIX_EPOCH, SystemTime::now());
    let (kind, attributes) = (Kind::Directory, Attributes::DIRECTORY);
    let stat = Stat { kind, size: 0, allocated: 0, links: 1, created, accessed, written, changed, ea_bytes: 0, attributes };
    InodeAttributes { id: FileId::default(), file_type: FileType::Folder, uid: 0, gid: 0, mode: 0o555, stat }
}
