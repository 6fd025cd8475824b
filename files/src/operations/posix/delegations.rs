//! The delegations of NFS clients: their grants and recalls, the stamps that reveal a change by the
//! host meanwhile, and the locks that their clients wait for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use lease::{
    Access, ByteRange, Command, Delegation, FileKey, ForeignAccess, NfsClient, NfsCommand, NfsOwner, NfsOwnerId, OpenId, Operation,
    Outcome, SessionId,
};
use storage::{SmbPath, Stamp};
use tenure_boxed::boxed;

use super::{Inode, OpenRequest};
use crate::base::budget::Growth;
use crate::base::{Cost, Error, FileError, Result};
use crate::operations::{Caller, Open};
use crate::share::Share;
use crate::table::Service;

/// How long a request for attributes waits for the holders of write delegations. A holder that is
/// switched off would otherwise stall `ls -l` on other clients for its whole lease.
const WRITERS_RETURN_WITHIN: Duration = Duration::from_secs(1);

impl Service {
    /// Closes an open that this node has not used, together with its next request. False if too many requests wait.
    pub fn close_unused_later(self: &Arc<Self>, session: SessionId, open: OpenId) -> bool {
        let Some(closing) = self.table.defer(&Command::Close { session, open }, &[]) else { return false };
        let service = Arc::clone(self);
        tokio::spawn(async move {
            // After a failure the table recalls the delegation when it is in the way.
            if let Ok((_, Outcome::Closed { delete: true })) = closing.finish().await {
                service.table.fetch_owed();
            }
        });
        true
    }

    /// Recalls the write delegations that other clients have of these files, because only a holder
    /// knows its file's size (RFC 8881, 10.4.3). Returns false if there are none.
    #[boxed]
    pub async fn recall_writers(&self, asker: NfsClient, mut files: Vec<FileKey>) -> Result<bool> {
        if files.is_empty() {
            return Ok(false);
        }
        // A holder without a session is between two nodes, and cannot hear of a recall.
        let is_writer = move |open: &lease::OpenInfo| {
            open.delegation == Some(Delegation::Write) && open.client != asker.guid() && open.session.is_some()
        };
        let delegated = move |state: &lease::State| {
            files.retain(|file| state.file_info(file).is_some_and(|info| info.opens.iter().any(is_writer)));
            files
        };
        let (_, files) = self.near.read(delegated).await.ok_or(Error::Unavailable)?;
        if files.is_empty() {
            return Ok(false);
        }
        let recall = |file| async move {
            let read = ForeignAccess { file, parent: None, operation: Operation::Read { range: None } };
            self.table.begin_foreign_access(&read).answer().await
        };
        // After the time limit the recalls go on, and the asker gets what the storage has.
        if let Ok(returned) = tokio::time::timeout(WRITERS_RETURN_WITHIN, try_join_all(files.into_iter().map(recall))).await {
            returned?;
        }
        Ok(true)
    }

    /// Gives the locks of one owner to another owner of the same client.
    #[boxed]
    pub async fn pass_locks(&self, file: FileKey, from: NfsOwner, to: NfsOwnerId) -> Result<()> {
        Ok(self.table.begin_nfs_command(&NfsCommand::PassLocks { file, from, to })?.finish().await.map(drop)?)
    }

    /// True if this owner has locked any byte of the range.
    #[boxed]
    pub async fn has_locks_in(&self, file: FileKey, owner: NfsOwner, range: ByteRange) -> Result<bool> {
        self.read_table(move |state| state.has_nfs_locks_in(&file, owner, range)).await
    }

    /// The files and owners of a client's locks.
    #[boxed]
    pub async fn lock_owners(&self, client: NfsClient) -> Result<BTreeSet<(FileKey, NfsOwner)>> {
        self.read_table(move |state| state.nfs_lock_owners(client)).await
    }
}

impl Share {
    /// The stamps of the files at these paths of the volume. The list ends after the time `within`.
    #[boxed]
    pub async fn stamps_at(&self, paths: Vec<Arc<SmbPath>>, within: Duration) -> Result<Vec<storage::Result<Stamp>>> {
        let volume = self.volume.clone();
        let read = move || {
            let begun = Instant::now();
            Ok(paths.iter().take_while(|_| begun.elapsed() < within).map(|path| volume.stamp_at(path)).collect())
        };
        Ok(self.run(Cost::Long, read).await?)
    }
}

impl Inode {
    /// Its stamp, with all changes that the mount shows.
    #[boxed]
    pub async fn stamp(&self, caller: &mut Caller<'_>) -> Result<Stamp> {
        self.run(caller, Cost::Short, |inode, _| Ok(inode.handle()?.stamp()?)).await
    }

    /// Notes the open of the client's delegation, so that the client's own change of attributes does not recall that.
    #[must_use]
    pub fn under_delegation(self, delegation: Option<OpenId>) -> Inode {
        Inode { delegation, ..self }
    }

    /// Records an open that the client has made by itself under a delegation. The caller has checked the rights: the file's mode may refuse them by now.
    #[boxed]
    pub async fn open_delegated(&self, caller: &mut Caller<'_>, request: OpenRequest) -> Result<Arc<Open>> {
        caller.enter(&self.share)?;
        let ((name, lease_time), handle) = (request.posix.lasting.ok_or(FileError::InvalidParameter)?, self.handle()?);
        let _room = caller.reserve_for_open(&handle.path()).await?;
        let open = lease::Open {
            session: caller.session,
            file: self.key(),
            name: handle.table_path(),
            access: Access(request.access.bits()),
            share: lease::Share(request.share_access.bits().to_le_bytes()[0]),
            parent: Some(handle.parent()),
            share_id: self.share.config().share,
            ..lease::Open::default()
        };
        let underway = caller.reserve_in_file(Growth::open(self.key()), |_| true).await?;
        let opened =
            caller.answer_releasing_permit(caller.service.table.begin_open(open.lasting(name, lease_time)), underway).await?;
        self.resume(opened.open, request.access).inspect(|open| caller.hold(open))
    }
}

impl Open {
    /// Ends a period of use of a delegation's open, which stays in the table. It does for the writes what a close would: it reports their
    /// errors, and breaks the leases on the folder.
    #[boxed]
    pub async fn rest(&self, caller: &mut Caller<'_>) -> Result<()> {
        if self.handle.has_written() {
            self.sync(caller).await?;
            caller.service.table.operate(caller.session, self.id, &Operation::SetAttributes).await?;
        }
        Ok(())
    }
}
