//! LOCK, LOCKT and LOCKU (RFC 8881, 18.10 to 18.12). The table holds the locks beside those of SMB.

use std::sync::Arc;

use bytes::Bytes;
use files::Caller;
use files::posix::Inode;
use lease::{ByteRange, FileKey, LockOwner, NfsOwner, RangeLock};

use super::Compound;
use crate::decode::Range;
use crate::lock_wait::{Refused, is_stand_in, wait_key};
use crate::state::{READ, StateId, WRITE};
use crate::status::{Result, Status};
use crate::xdr::Writer;

const LOCK_TRIES_MAX: usize = 3;

pub(super) fn lock_of(Range { exclusive, offset, length }: Range) -> Result<RangeLock> {
    let length = if length == u64::MAX { u64::MAX - offset } else { length };
    Status::INVAL.when(length == 0 || offset.checked_add(length).is_none())?;
    Ok(RangeLock { range: ByteRange::new(offset, length), exclusive })
}

impl Compound {
    pub(super) async fn lock(
        &mut self,
        caller: &mut Caller<'_>,
        (range, reclaims, waits): (Range, bool, bool),
        id: StateId,
        new_owner: Option<Bytes>,
    ) -> Result<()> {
        let (client, inode, lock, id) = (self.client()?, self.regular(caller).await?, lock_of(range)?, self.meant(id, false)?);
        Status::BAD_STATEID.when(id.is_of_locks() == new_owner.is_some())?;
        let (file, own) = (inode.key(), new_owner.as_ref().map_or(id, |owner| StateId::of_locks(owner, &inode.key())));
        if reclaims {
            // The table has kept the owner's locks, so the request below changes nothing. Another client may have used a lock that it lacks.
            Status::NO_GRACE.when(!self.life.service.has_locks(file.clone(), client.owner(own.lock_owner())).await?)?;
        }
        let (key, needed) = (client.states.lock().check(id, &file)?, if range.exclusive { WRITE } else { READ });
        self.check_opener_or_rights(caller, &inode, &key, needed).await?;
        let (open, name) = {
            let mut states = client.states.lock();
            let access = states.opens.get(&key).map_or(0, |state| state.modes().0);
            Status::OPENMODE.when(access & needed == 0)?;
            states.add_locks(own, &key)?;
            (key, states.lock_owner(own, &file, new_owner.as_deref()))
        };
        if let Err(status) = self.take_lock(caller, &inode, own.lock_owner(), (lock, waits)).await {
            client.states.lock().free_locks(own, &file, false);
            if let Some(name) = name.filter(|_| status == Status::DENIED && waits && self.calls_back_for_locks()) {
                self.life.wait_for_lock(
                    &client,
                    Refused { inode, user: Arc::clone(&caller.token), lock, owner: (own.lock_owner(), name), open },
                );
            }
            return Err(status);
        }
        let id = {
            // A concurrent FREE_STATEID may have removed the record, so it is added again.
            let mut states = client.states.lock();
            states.add_locks(own, &open)?;
            states.lock_owner(own, &file, name.as_deref());
            states.advance_locks(own, &file)
        };
        self.tell_state(id)
    }

    /// True if the server tells this client when a lock is free.
    pub(super) fn calls_back_for_locks(&self) -> bool {
        self.session.as_ref().is_some_and(|(session, _)| session.back.was_bound())
    }

    /// Gives an owner the lock that the node has reserved for it, or else one that is free.
    async fn take_lock(
        &mut self,
        caller: &mut Caller<'_>,
        inode: &Inode,
        owner: u64,
        (lock, waits): (RangeLock, bool),
    ) -> Result<()> {
        let (client, file) = (self.client()?, inode.key());
        let (key, owner) = (wait_key(file.clone(), owner, lock), client.owner(owner));
        // The holder may unlock between the refusal and the search for it.
        for _ in 0..LOCK_TRIES_MAX {
            let reserved = client.waits.lock().claim(&key);
            if let Some(stand_in) = reserved {
                if self.life.service.pass_locks(file.clone(), stand_in, owner.owner).await.is_ok() {
                    return Ok(());
                }
                self.life.release_stand_in(file.clone(), stand_in).await;
            }
            match inode.lock(caller, owner, lock).await.map_err(Status::from) {
                Err(Status::DENIED) => self.refuse_if_taken(file.clone(), owner, (lock, waits)).await?,
                locked => return locked.inspect(|()| client.waits.lock().cancel(&key)),
            }
        }
        Err(Status::DELAY)
    }

    pub(super) async fn test_lock(&mut self, caller: &mut Caller<'_>, range: Range, owner: &[u8]) -> Result<()> {
        let (client, inode, lock) = (self.client()?, self.regular(caller).await?, lock_of(range)?);
        // Beside an open, no SMB client caches locks.
        if client.states.lock().of_file(&inode.key()).next().is_none() {
            inode.recall_cached_locks(caller).await?;
        }
        self.refuse_if_taken(inode.key(), client.owner(StateId::of_locks(owner, &inode.key()).lock_owner()), (lock, false)).await
    }

    /// Fails with DENIED, and appends the lock that is in the way, if there is one.
    async fn refuse_if_taken(&mut self, file: FileKey, owner: NfsOwner, (lock, waits): (RangeLock, bool)) -> Result<()> {
        let Some((holder, RangeLock { range, exclusive })) = self.life.service.lock_in_the_way(file, owner, lock).await? else {
            return Ok(());
        };
        // No program has a reserved lock yet, and perhaps none will claim it.
        Status::DELAY.when(!waits && matches!(holder, LockOwner::Nfs(holder) if is_stand_in(holder)))?;
        let length = if range.offset.saturating_add(range.length) == u64::MAX { u64::MAX } else { range.length };
        // An SMB lock can have no bytes. Linux would show that as a lock up to the end of the file.
        let length = length.max(1);
        self.out.u64(range.offset).u64(length).u32(if exclusive { 2 } else { 1 });
        // The holder's name stays empty. The table has only its hash, and that is too long: Linux 6.12
        // reserves 20 bytes for the name, and reports an I/O error if the reply does not fit.
        self.out.u64(0).bytes(&[]);
        Err(Status::DENIED)
    }

    pub(super) async fn unlock(&mut self, caller: &mut Caller<'_>, range: Range, id: StateId) -> Result<()> {
        let (client, file, lock, id) = (self.client()?, self.key()?, lock_of(range)?, self.meant(id, false)?);
        Status::BAD_STATEID.when(!id.is_of_locks())?;
        client.states.lock().check(id, &file)?;
        caller.unlock_range(file.clone(), client.owner(id.lock_owner()), lock.range).await?;
        let id = client.states.lock().advance_locks(id, &file);
        self.tell_state(id)
    }
}
