//! The current file of a COMPOUND: sets it, looks names up from it, and reads its attributes. Above the shares lies a folder that lists them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use std::time::{SystemTime, UNIX_EPOCH};

use files::posix::{FileType, Inode, InodeAttributes, SpecialKind};
use files::{AccessMask, Attributes, Audited, Caller, Error, FileError, Kind, Name, Share, ShareSpec, Stat};
use identity::Token;
use lease::{FileId, FileKey};

use super::Compound;
use crate::attributes::{ACL, Fattr, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::decode::Place;
use crate::handle::FileHandle;
use crate::onc::AUTH_SYS;
use crate::op::Op;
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
}

impl Export {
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
                let export = if let FileHandle::File { share, .. } = handle { Some(self.export(share).await?) } else { None };
                self.current = Some(Current { handle, export, ..ROOT });
            }
            Place::Get => {
                let handle = self.current()?.handle.encode();
                self.out.bytes(&handle);
            }
            Place::Save => self.saved = Some(self.current()?.clone()),
            Place::Restore => self.current = Some(self.saved.clone().ok_or(Status::NOFILEHANDLE)?),
            Place::Lookup(name) => self.lookup(caller, &name).await?,
            Place::LookupParent => self.lookup_parent(caller).await?,
            Place::SecurityInfo(name) => {
                self.lookup(caller, &name).await?;
                self.tell_flavors()?;
            }
            Place::SecurityInfoNoName { parent } => {
                if parent {
                    self.lookup_parent(caller).await?;
                }
                self.tell_flavors()?;
            }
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
    pub(super) fn exported(&self, id: u64) -> Result<Arc<Share>> {
        let slot = self.life.service.shares.with_id(id).ok_or(Status::STALE)?;
        Status::ACCESS.when(!self.is_exported(&slot.config()))?;
        let Some(served) = slot.served_now() else {
            // The client waits for storage that is away, as it would for the server.
            self.client()?.repeats.lock().note_unserved(Instant::now());
            return Err(Status::DELAY);
        };
        self.client()?.shares.lock().insert(id);
        served.for_posix(self.life.accounts()).ok_or(Status::ACCESS)
    }

    /// Logs a refusal in the share's audit log.
    fn is_exported(&self, share: &ShareSpec) -> bool {
        let is_exported = share.exports_to(self.peer.client.ip());
        if !is_exported && share.audit {
            self.log(&share.name, &Audited { action: "connect", path: String::new(), to: None }, Status::ACCESS);
        }
        is_exported
    }

    /// An exported share, with the user whose uid and gids the client claims.
    async fn export(&self, id: u64) -> Result<Export> {
        let share = self.exported(id)?;
        let token = Arc::new(share.nfs_user_at(Some(self.peer.client.ip()), self.credential.uid, &self.credential.gids).await?);
        Ok(Export { share, token })
    }

    /// The current file's key in the table.
    pub(super) fn key(&mut self) -> Result<FileKey> {
        let Current { handle: FileHandle::File { id, .. }, export: Some(export), .. } = self.current()? else {
            return Err(Status::ISDIR);
        };
        Ok(FileKey { volume: export.share.config().volume, file: *id, stream: None })
    }

    /// The current file. Nothing can be changed in the folder of all shares.
    pub(super) async fn inode(&mut self, caller: &mut Caller<'_>) -> Result<Inode> {
        let Current { export, inode, .. } = self.current()?.clone();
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
        let inode = match of_open {
            Some(inode) => inode,
            None => share.inode(caller, key.file).await.map_err(stale)?,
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
        let (current, handle) = (self.current()?, FileHandle::File { share: inode.share.config().share.get(), id: inode.id() });
        (current.handle, current.inode, current.state) = (handle, Some(inode), None);
        Ok(())
    }

    /// Makes the next operation look at a special file again, because its inode has the attributes from before a change.
    pub(super) fn note_changed(&mut self) {
        for place in self.current.iter_mut().chain(&mut self.saved) {
            place.inode.take_if(|inode| matches!(inode.file_type(), FileType::Special(_)));
        }
    }

    async fn lookup(&mut self, caller: &mut Caller<'_>, name: &[u8]) -> Result<()> {
        if self.current()?.handle != FileHandle::Root {
            let found = self.folder(caller).await?.lookup(caller, name_of(name)?).await?;
            return self.enter(found);
        }
        let slot = self.life.service.shares.named(&name_of(name)?.host_text());
        let slot = slot.filter(|slot| self.is_exported(&slot.config())).ok_or(Status::NOENT)?;
        let export = self.export(slot.config().share.get()).await?;
        let top = export.share.top_inode(caller).await?;
        self.current()?.export = Some(export);
        self.enter(top)
    }

    async fn lookup_parent(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        Status::NOENT.when(self.current()?.handle == FileHandle::Root)?;
        match self.folder(caller).await?.parent(caller).await? {
            Some(parent) => self.enter(parent)?,
            None => self.current = Some(ROOT),
        }
        Ok(())
    }

    /// The answer to SECINFO, which uses up the current handle.
    fn tell_flavors(&mut self) -> Result<()> {
        self.current.take().ok_or(Status::NOFILEHANDLE)?;
        self.out.count(1).u32(AUTH_SYS);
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
        let FileHandle::File { share, .. } = handle else { return Ok(Source::new(handle, of_root(), lease_time)) };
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
            source.acl = Box::pin(inode.acl(caller)).await.map_err(stale)?;
        }
        // A client has one cache of a folder for all its users, and each of them gets another listing here.
        source.is_volatile = inode.file_type() == FileType::Folder && inode.is_listed_per_user();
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
fn of_root() -> InodeAttributes {
    let (created, accessed, written, changed) = (UNIX_EPOCH, UNIX_EPOCH, UNIX_EPOCH, SystemTime::now());
    let (kind, attributes) = (Kind::Directory, Attributes::DIRECTORY);
    let stat = Stat { kind, size: 0, allocated: 0, links: 1, created, accessed, written, changed, ea_bytes: 0, attributes };
    InodeAttributes { id: FileId::default(), file_type: FileType::Folder, uid: 0, gid: 0, mode: 0o555, stat }
}
