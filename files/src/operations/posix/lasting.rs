//! The opens and locks of NFS clients. The table keeps them when a node is lost, and the next node takes them over.

use std::sync::Arc;

use lease::{
    ByteRange, ClientGuid, CreateGuid, FileKey, LOCK_BYTES, LastingOpen, LockOwner, NfsLock, NfsOwner, NfsUnlock, OpenId,
    Operation, RangeLock, Reconnect, Rejection, SessionId,
};
use tenure_boxed::boxed;

use super::Inode;
use crate::base::budget::Growth;
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Error, FileError, Name, Result, ShareAccess, SmbPath};
use crate::operations::create::{Created, PosixOpen, Wanted};
use crate::operations::names::Entry;
use crate::operations::{Caller, Open};
use crate::share::Share;
use crate::table::{Maker, Service};

/// An NFS client's request to open a file.
#[derive(Debug, Clone, Copy)]
pub struct OpenRequest {
    /// The rights.
    pub access: AccessMask,
    /// The access that this open allows other opens to have.
    pub share_access: ShareAccess,
    /// The mode and verifier of a new file, and the name of the open.
    pub posix: PosixOpen,
}

/// The state of one NFS client in the table, which a node reads before it takes the client over.
#[derive(Debug, Clone, Default)]
pub struct Holdings {
    /// Its opens, through any node.
    pub opens: Vec<LastingOpen>,
    /// The session that the caller has named still exists.
    pub has_session: bool,
}

impl OpenRequest {
    fn wanted(self, path: SmbPath, disposition: CreateDisposition) -> Wanted {
        let (share_access, options, posix) = (self.share_access, CreateOptions::NON_DIRECTORY_FILE, Some(self.posix));
        Wanted { share_access, options, posix, ..Wanted::new(path, self.access, disposition) }
    }
}

impl Inode {
    /// Opens this file. Fails with [`Error::Unavailable`] if it has just been renamed, so that the client tries again.
    #[boxed]
    pub async fn open(&self, caller: &mut Caller<'_>, request: OpenRequest) -> Result<Arc<Open>> {
        let path = if self.is_of_open { self.share.inode(caller, self.id()).await?.path_in_share() } else { self.path_in_share() };
        let wanted = request.wanted(path, CreateDisposition::Open);
        let maker = Maker::new(&caller.service, self.share.volume.id(), caller.request.departure.as_ref(), None);
        if !wanted.may_write_data() {
            *maker.earlier_lookup.lock() = self.earlier_lookup();
        }
        let open = match Box::pin(self.share.open_with(caller, wanted, Some(maker))).await {
            Err(Error::File(FileError::NotFound | FileError::PathNotFound | FileError::Exists)) => return Err(Error::Unavailable),
            opened => opened?.open,
        };
        if open.key.file == self.id() { Ok(open) } else { open.release(caller).await.and(Err(Error::Unavailable)) }
    }

    /// Makes a file in this folder, and opens it. Unless the creation is `guarded`, it opens a file that has the name.
    #[boxed]
    pub async fn create(&self, caller: &mut Caller<'_>, name: &Name, guarded: bool, request: OpenRequest) -> Result<Created> {
        self.check_writable(&caller.token)?;
        let disposition = if guarded { CreateDisposition::Create } else { CreateDisposition::OpenIf };
        let created = self.open_entry(caller, name, request.wanted(SmbPath::default(), disposition)).await?;
        let made = Inode {
            entry: Entry::File(Arc::clone(&created.open.handle)),
            lookup_metadata: None,
            writer: None,
            delegation: None,
            ..self.clone()
        };
        match made.record(caller).await {
            Ok(_) => Ok(created),
            Err(error) => created.open.release(caller).await.and(Err(error)),
        }
    }

    /// The open of this file that the caller's session has in the table. Its rights stay, as far as the share still allows them.
    pub fn resume(&self, id: OpenId, access: AccessMask) -> Result<Arc<Open>> {
        let mut open = Open::new(id, &self.share, Arc::clone(self.handle()?), access, CreateOptions::empty());
        (open.is_posix, open.guards_folder) = (true, false);
        open.keep();
        Ok(Arc::new(open))
    }

    /// Locks a range, or fails at once if another owner has locked it. It waits for the breaks of SMB leases.
    #[boxed]
    pub async fn lock(&self, caller: &mut Caller<'_>, owner: NfsOwner, lock: RangeLock) -> Result<()> {
        self.ask_for_lock(caller, (owner, lock), false).await
    }

    /// Locks a range. With `wait`, it waits behind the locks and the earlier waiters of both protocols, until the caller cancels.
    #[boxed]
    pub async fn ask_for_lock(&self, caller: &mut Caller<'_>, (owner, lock): (NfsOwner, RangeLock), wait: bool) -> Result<()> {
        if self.handle()?.is_used_in_other_share() {
            return Err(Error::Rejected(Rejection::SharingViolation));
        }
        // A lock inside an existing lock splits that lock, so the table may gain two records.
        let file = self.key();
        let adds = move |state: &lease::State| wait || state.adds_nfs_locks(&file, owner, lock.range, Some(lock.exclusive));
        let name = self.handle()?.table_path();
        let _room = caller.reserve_in_table(2 * LOCK_BYTES + name.len() as u64, adds.clone()).await?;
        let stat = self.run(caller, Cost::Short, |inode, _| Ok(inode.handle()?.stat()?)).await?;
        let allocation = stat.allocated.max(stat.size);
        let lock = NfsLock { file: self.key(), name, owner, lock, wait, reclaim: false, allocation };
        let underway = caller.reserve_in_file(Growth::locks(self.key(), 2), adds).await?;
        caller.answer_releasing_permit(caller.service.table.begin_nfs_lock(&lock), underway).await
    }

    /// Has SMB clients send the locks that they cache of this file.
    #[boxed]
    pub async fn recall_cached_locks(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.foreign(caller, AccessMask::empty())?.ask(caller, &Operation::Read { range: None }).await.map(drop)
    }
}

impl Caller<'_> {
    /// Unlocks a range for a client. A client without room in the table may still unlock, but not
    /// cut a lock in two.
    #[boxed]
    pub async fn unlock_range(&mut self, file: FileKey, owner: NfsOwner, range: ByteRange) -> Result<()> {
        let asked = file.clone();
        let adds = move |state: &lease::State| state.adds_nfs_locks(&asked, owner, range, None);
        let _room = self.reserve_in_table(LOCK_BYTES, adds.clone()).await?;
        let _underway = self.reserve_in_file(Growth::locks(file.clone(), 1), adds).await?;
        self.service.unlock_range(file, owner, range).await
    }
}

impl Share {
    /// True if opens through it can go on. Otherwise they have to be [resumed](Inode::resume) on the share that has taken its place.
    pub fn is_current(&self) -> bool {
        !self.is_removed() && !self.is_withdrawn()
    }
}

impl Service {
    /// The opens of a client whose names lie between these two.
    #[boxed]
    pub async fn holdings(
        &self,
        client: ClientGuid,
        (first, last): (CreateGuid, CreateGuid),
        session: Option<SessionId>,
    ) -> Result<Holdings> {
        self.read_table(move |state| Holdings {
            opens: state.lasting_opens(client, first, last),
            has_session: session.is_some_and(|session| state.has_session(session)),
        })
        .await
    }

    /// The user name under which the table has an open. None if the open has ended.
    #[boxed]
    pub async fn user_of(&self, open: &LastingOpen) -> Result<Option<String>> {
        let (file, id) = (open.file.clone(), open.id);
        self.read_table(move |state| Some(state.file_info(&file)?.opens.into_iter().find(|open| open.id == id)?.user?.to_string()))
            .await
    }

    /// Ends this client's sessions with this user name on all nodes, except the `spared` one.
    ///
    /// An OPEN may still be under way in a session that its client has left. If the table granted
    /// it later, the client would never close it.
    #[boxed]
    pub async fn end_former_sessions(&self, client: ClientGuid, user: &str, spared: Option<SessionId>) -> Result<()> {
        let owned_user = user.to_owned();
        let sessions = self.read_table(move |state| state.sessions_of_client_as(client, &owned_user)).await?;
        for former in sessions.into_iter().filter(|session| Some(*session) != spared) {
            // A node can end another node's session only by starting a replacement. Nobody needs
            // that replacement, so it ends at once.
            let connection = self.next_connection();
            let replacement = self.start_session((client, connection), user, Some(former), None).await;
            self.disconnect(connection).await;
            replacement?;
        }
        Ok(())
    }

    /// Gives a session an open that waits for its client. It touches no file, so it works while a share is not served.
    #[boxed]
    pub async fn take_over(&self, session: SessionId, open: &LastingOpen) -> Result<()> {
        let request =
            Reconnect { session, open: Some(open.id), file: None, create_guid: Some(open.name), persistent: false, lease: None };
        Ok(self.table.reconnect(request).await.map(drop)?)
    }

    /// Closes an open that was taken over, and whose file this node has not opened.
    #[boxed]
    pub async fn close_unused(&self, session: SessionId, open: OpenId) -> Result<()> {
        if self.table.close(session, open).await? {
            // An SMB client has marked the file for deletion. The table then orders that by a notice.
            self.table.fetch_owed();
        }
        Ok(())
    }

    /// Unlocks whatever an owner has locked in a range.
    #[boxed]
    pub async fn unlock_range(&self, file: FileKey, owner: NfsOwner, range: ByteRange) -> Result<()> {
        Ok(self.table.nfs_unlock(NfsUnlock { file, owner, range }).await?)
    }

    /// A lock of either protocol that would refuse this one, with its holder.
    #[boxed]
    pub async fn lock_in_the_way(&self, file: FileKey, owner: NfsOwner, lock: RangeLock) -> Result<Option<(LockOwner, RangeLock)>> {
        self.read_table(move |state| state.lock_in_the_way(&file, owner, lock)).await
    }

    /// True if this owner has locked any byte of the file.
    #[boxed]
    pub async fn has_locks(&self, file: FileKey, owner: NfsOwner) -> Result<bool> {
        self.read_table(move |state| state.has_nfs_locks(&file, owner)).await
    }
}
