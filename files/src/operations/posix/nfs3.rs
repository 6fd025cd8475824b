//! The steps that only NFS 3 needs, because its clients open nothing.
//!
//! A node makes a *transient* open for a client's reads or writes, so that they wait for no log
//! entry, and closes it when it is idle. No program has that open, so an SMB request waits for its
//! end instead of failing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{FileKey, Folder, ForeignAccess, Intent, Operation, Rejection, State};
use tenure_boxed::boxed;

use super::{FileType, Inode, OpenRequest};
use crate::base::{AccessMask, Cost, Error, FileError, Result, ShareAccess};
use crate::operations::{Caller, Open};

/// A node closes a transient open that no request has used for so long.
pub const TRANSIENT_OPEN_IDLE: Duration = Duration::from_millis(500);
/// A transient open that lasts so long is in use, or its node still syncs the file.
const TRANSIENT_OPEN_AWAITED: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Inode {
    /// Fails unless the caller may read the file, or with `writes` change it.
    ///
    /// The owner always may, because the node cannot know which mode the file had when a program
    /// opened it (RFC 1813, 4.4). The owner could change that mode anyway.
    #[boxed]
    pub async fn require_data_access(&self, caller: &mut Caller<'_>, writes: bool) -> Result<()> {
        // The inode may be that of a transient open from before a change of the share's keys.
        if !self.share.reaches(&self.path()) {
            return Err(FileError::NotFound.into());
        }
        if !writes {
            return self.require(caller, AccessMask::READ_DATA | AccessMask::EXECUTE | AccessMask::WRITE_DAC).await;
        }
        self.check_writable(&caller.token)?;
        let rights = self.rights(caller).await?;
        if rights.contains(AccessMask::WRITE_DATA) {
            return Ok(());
        }
        let is_protected = |inode: &Inode, _: &identity::Token| Ok(inode.handle_for_checks()?.has_readonly_attribute()?);
        if !rights.contains(AccessMask::WRITE_DAC) || self.run(caller, Cost::Short, is_protected).await? {
            return Err(FileError::AccessDenied.into());
        }
        Ok(())
    }

    /// Opens the file for one read, without a log entry. Returns none if the file has over `bytes`
    /// bytes, or if a client uses it.
    #[boxed]
    pub async fn open_for_one_read(&self, caller: &mut Caller<'_>, bytes: u64) -> Result<Option<Open>> {
        let parent = Some(self.handle()?.parent());
        let read = ForeignAccess { file: self.key(), parent, operation: Operation::Read { range: None } };
        let is_unused = caller.service.read_own_table(move |state| state.allows_unrecorded_read(&read)).await?;
        if !is_unused || self.attributes(caller).await?.stat.size > bytes {
            return Ok(None);
        }
        self.require_data_access(caller, false).await?;
        self.foreign(caller, AccessMask::READ_DATA).map(Some)
    }

    /// Opens the file for a caller that has passed [`require_data_access`](Self::require_data_access).
    #[boxed]
    pub async fn open_transient(&self, caller: &mut Caller<'_>, request: OpenRequest) -> Result<Arc<Open>> {
        let denies = !request.share_access.contains(ShareAccess::READ | ShareAccess::WRITE);
        match self.open_despite_permission_bits(caller, request).await {
            Err(Error::Rejected(Rejection::SharingViolation)) if denies && caller.await_transient_opens(&self.key()).await => {
                self.open_despite_permission_bits(caller, request).await
            }
            opened => opened,
        }
    }

    async fn open_despite_permission_bits(&self, caller: &mut Caller<'_>, request: OpenRequest) -> Result<Arc<Open>> {
        match self.open(caller, request).await {
            Err(Error::File(FileError::AccessDenied)) => self.open_delegated(caller, request).await,
            opened => opened,
        }
    }

    /// Has other clients write what they cache of this file. True if its attributes may have changed.
    ///
    /// An NFS 3 client only asks for the attributes when a program opens a file. With an old size it
    /// would never read the new data, and would append in the wrong place.
    #[boxed]
    pub async fn recall_cached_writes(&self, caller: &mut Caller<'_>) -> Result<bool> {
        if self.file_type() != FileType::File || self.version.is_some() {
            return Ok(false);
        }
        let file = self.key();
        let folder = Folder::beside(&file, self.handle()?.parent());
        // A custodian records the leases that it grants only afterwards.
        let may_be_cached = move |state: &State| state.has_caching_writer(&file) || state.custodian_of(folder).is_some();
        if !caller.service.read_own_table(may_be_cached).await? {
            return Ok(false);
        }
        self.recall_cached_locks(caller).await?;
        Ok(true)
    }
}

impl Caller<'_> {
    /// Waits a moment for the end of the transient opens that would make the table refuse a rename
    /// or a link: those of the file that gives way, and those below a renamed folder.
    #[boxed]
    pub(crate) async fn await_transient_opens_in_way_of(&self, intent: &Intent) {
        let replaced = intent.new_name().and_then(|name| name.replaces).map(|file| FileKey { file, ..intent.file.clone() });
        if !self.service.settings.has_nfs3(intent.file.volume) || replaced.is_none() && !intent.is_folder {
            return;
        }
        // This node's copy of the table may lack an open that another node has just made.
        if self.service.read_table(|_| ()).await.is_ok() {
            let intent = intent.clone();
            let is_replaced_open = move |state: &State| replaced.as_ref().is_some_and(|file| state.has_transient_opens(file));
            self.await_end_of(move |state| is_replaced_open(state) || state.moves_transient_opens(&intent)).await;
        }
    }

    /// Waits a moment for the end of the transient opens of a file, or of those in a folder.
    /// False if the volume has no NFS 3 clients, or if they go on using the file.
    #[boxed]
    pub(crate) async fn await_transient_opens(&self, file: &FileKey) -> bool {
        let key = file.clone();
        self.service.settings.has_nfs3(file.volume) && self.await_end_of(move |state| state.has_transient_opens(&key)).await
    }

    /// False if the table still has the transient opens after that moment.
    async fn await_end_of(&self, has_opens: impl Fn(&State) -> bool + Clone + Send + 'static) -> bool {
        let begun = Instant::now();
        let cancel = self.request.cancellation.clone();
        while begun.elapsed() < TRANSIENT_OPEN_AWAITED && !cancel.is_cancelled() {
            match self.service.read_own_table(has_opens.clone()).await {
                Ok(true) => tokio::time::sleep(LOOK_EVERY).await,
                Ok(false) => return true,
                // The table decides the request without this wait.
                Err(_) => break,
            }
        }
        false
    }
}
