//! Keeps other clients from the data of a stream while a rename copies or replaces it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::{Access, ByteRange, Lock, OpenId, OpenInfo, Operation, RangeLock, Rejection, Share as ShareMode};
use storage::Handle;

use crate::base::{AccessMask, CreateOptions, Error, Result};
use crate::operations::{Caller, Open};

pub(super) const SHARE_ALL: ShareMode = ShareMode(ShareMode::READ | ShareMode::WRITE | ShareMode::DELETE);
pub(super) const IN_USE: Error = Error::Rejected(Rejection::SharingViolation);

impl Open {
    /// Opens another stream of this open's file in the table, without a lease.
    pub(super) async fn open_in_table(
        &self,
        caller: &mut Caller<'_>,
        handle: Handle,
        (access, share): (AccessMask, ShareMode),
    ) -> Result<Open> {
        let asked = lease::Open {
            session: caller.session,
            file: handle.key(),
            name: handle.table_path(),
            access: Access(access.bits()),
            share,
            share_id: self.share.config().share,
            parent: Some(handle.parent()),
            ..lease::Open::default()
        };
        let opened = caller.answer_to(caller.service.table.begin_open(asked)).await?;
        Ok(Open::new(opened.open, &self.share, Arc::new(handle), access, CreateOptions::empty()))
    }

    /// Returns an open that has locked all data of a stream. The caller has to release it.
    ///
    /// Fails with [`IN_USE`] if an open other than this one uses the stream. A share mode could not exempt this one.
    pub(super) async fn claim(&self, caller: &mut Caller<'_>, stream: Handle) -> Result<Arc<Open>> {
        let claim = Arc::new(self.open_in_table(caller, stream, (AccessMask::READ_ATTRIBUTES, SHARE_ALL)).await?);
        match claim.lock_all(caller, self.id).await {
            Ok(()) => Ok(claim),
            // The first error says more. If the close fails too, the end of the session closes the open.
            Err(error) => Err(claim.release(caller).await.map_or(error, |()| error)),
        }
    }

    async fn lock_all(&self, caller: &mut Caller<'_>, renamer: OpenId) -> Result<()> {
        // This breaks H, so clients close the handles that they only cache.
        self.ask(caller, &Operation::SetSecurity).await?;
        self.check_unused(caller, renamer).await?;
        // This breaks the rest. Clients have to write their caches back before the lock would refuse that.
        self.ask(caller, &Operation::Write { range: None }).await?;
        self.has_locked.store(true, Ordering::Relaxed);
        let locks = vec![RangeLock { range: ByteRange::new(0, u64::MAX), exclusive: true }];
        let lock = Lock {
            session: caller.session,
            open: self.id,
            locks,
            wait: false,
            sequence: None,
            allocation: u64::MAX,
            linux_process: None,
        };
        match caller.answer_to(caller.service.table.begin_lock(&lock)).await {
            Err(Error::Rejected(Rejection::LockNotGranted)) => Err(IN_USE),
            // A client that has opened the stream since may have a write under way, which the lock no longer stops.
            locked => locked.and(self.check_unused(caller, renamer).await),
        }
    }

    async fn check_unused(&self, caller: &Caller<'_>, renamer: OpenId) -> Result<()> {
        let uses = |open: &OpenInfo| open.id != renamer && !open.access.is_stat_beside_oplocks();
        if self.opens_of_stream(caller).await?.iter().any(uses) { Err(IN_USE) } else { Ok(()) }
    }

    /// The opens of this stream in the table.
    pub(super) async fn opens_of_stream(&self, caller: &Caller<'_>) -> Result<Vec<OpenInfo>> {
        let key = self.key.clone();
        caller.service.read_table(move |state| state.file_info(&key).map(|file| file.opens).unwrap_or_default()).await
    }
}
