//! The [lasting opens](crate::Open::lasting) of NFS clients, and the questions that an NFS server asks about them and about locks.

use std::sync::Arc;

use super::{File, Keyed, Locks, OpenRecord, State};
use crate::command::{Access, NfsOwner, Share};
use crate::id::{ClientGuid, CreateGuid, FileKey, OpenId, ServerId, SessionId, ShareId};
use crate::levels::{LASTING_SINCE, MACS_SINCE};
use crate::outcome::Rejection;
use crate::range::{ByteRange, LockOwner, RangeLock};

/// A lasting open, with all that a server needs to take it over.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LastingOpen {
    /// Its id.
    pub id: OpenId,
    /// The name that its server has given it.
    pub name: CreateGuid,
    /// Its session. None while it waits for its client.
    pub session: Option<SessionId>,
    /// Its file.
    pub file: FileKey,
    /// The path of that file.
    pub path: Arc<str>,
    /// The share that it was opened through.
    pub share_id: ShareId,
    /// Its rights.
    pub access: Access,
    /// Its share mode.
    pub share: Share,
}

impl File {
    pub(crate) fn is_lasting(&self, open: &OpenRecord) -> bool {
        open.nfs && self.handle(open.id).is_some_and(|handle| handle.features().lasting && handle.create_guid.is_some())
    }
}

impl State {
    /// True if the rules for lasting opens apply to this open.
    pub(crate) fn lasts(&self, file: &File, open: &OpenRecord) -> bool {
        self.rule_level() >= LASTING_SINCE && file.is_lasting(open)
    }

    /// The lasting opens of a client whose names lie in this range. The time grows with the number of opens in the range.
    pub fn lasting_opens(&self, client: ClientGuid, first: CreateGuid, last: CreateGuid) -> Vec<LastingOpen> {
        let named = self.index().create_guids.range((first, OpenId::new(0))..).take_while(|((name, _), _)| *name <= last);
        let describe = |(&(name, id), hash): (&(CreateGuid, OpenId), &u64)| {
            let file = self.file_of_open(id, *hash)?;
            let open = file.open(id).filter(|open| open.client == client && self.lasts(file, open))?;
            let OpenRecord { session, share_id, access, share, .. } = *open;
            Some(LastingOpen {
                id,
                name,
                session,
                file: file.key().clone(),
                path: Arc::clone(file.name()),
                share_id,
                access,
                share,
            })
        };
        named.filter_map(describe).collect()
    }

    /// Refuses a lock or an unlock from a server that the client has left, which could undo what the client has done since.
    pub(crate) fn check_nfs_server(&self, server: ServerId, file: &FileKey, owner: NfsOwner) -> Result<(), Rejection> {
        let Some(file) = self.file(file).filter(|_| self.rule_level() >= MACS_SINCE) else { return Ok(()) };
        let mut own = file.opens().iter().filter(|open| open.client == owner.client.guid() && self.lasts(file, open)).peekable();
        let is_here =
            |open: &OpenRecord| open.session.and_then(|id| self.session(id)).is_some_and(|session| session.route.server == server);
        if own.peek().is_none() || own.any(is_here) { Ok(()) } else { Err(Rejection::NoSuchSession) }
    }

    /// True if the session has neither ended nor been evicted.
    pub fn has_session(&self, session: SessionId) -> bool {
        self.session(session).is_some_and(|session| !session.evicted)
    }

    /// A lock that would refuse this one, with its holder.
    pub fn lock_in_the_way(&self, file: &FileKey, owner: NfsOwner, asked: RangeLock) -> Option<(LockOwner, RangeLock)> {
        let mut others = self.file(file)?.locks()?.overlapping(asked.range);
        let found = others.find(|other| other.owner != LockOwner::Nfs(owner) && (asked.exclusive || other.lock.exclusive))?;
        Some((found.owner, found.lock))
    }

    /// True if this owner has locked any byte of the file.
    pub fn has_nfs_locks(&self, file: &FileKey, owner: NfsOwner) -> bool {
        let all = ByteRange::new(0, u64::MAX);
        let locks = self.file(file).and_then(File::locks);
        locks.is_some_and(|locks: &Locks| locks.overlapping(all).any(|lock| lock.owner == LockOwner::Nfs(owner)))
    }
}
