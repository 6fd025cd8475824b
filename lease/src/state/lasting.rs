//! The [lasting opens](crate::Open::lasting) of NFS clients, and the questions that an NFS server asks about them and about locks.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::delegation::delegated;
use super::{File, HoldId, Keyed, Locks, OpenRecord, Own, Parked, State, Waiting};
use crate::caching::Caching;
use crate::command::{Access, Delegation, NfsLock, NfsOwner, Operation, Share};
use crate::id::{ClientGuid, CreateGuid, FileKey, NfsClient, NfsOwnerId, OpenId, ServerId, SessionId, ShareId};
use crate::levels::{LASTING_SINCE, LOCKS_NEED_OPENS_SINCE, MACS_SINCE};
use crate::nfs3::{is_lock_host, is_machine_of};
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
    /// True if it is the open of a [delegation](crate::NfsCommand::Delegate).
    pub is_delegation: bool,
    /// The kind of that delegation. None once it is revoked.
    pub delegation: Option<Delegation>,
}

impl File {
    /// The first owner of a client from this one on that has a lock.
    pub(super) fn nfs_owner_from(&self, client: NfsClient, first: NfsOwnerId) -> Option<NfsOwner> {
        let LockOwner::Nfs(owner) = self.locks()?.owner_from(LockOwner::Nfs(NfsOwner { client, owner: first }))? else {
            return None;
        };
        (owner.client == client).then_some(owner)
    }

    pub(crate) fn is_lasting(&self, open: &OpenRecord) -> bool {
        open.nfs && self.handle(open.id).is_some_and(|handle| handle.features().lasting && handle.create_guid.is_some())
    }

    /// True for a delegation from [`NfsCommand::Delegate`](crate::NfsCommand::Delegate), even after its revocation.
    pub(crate) fn is_lasting_delegation(&self, hold: HoldId) -> bool {
        matches!(hold, HoldId::Delegation(open) if self.open(open).is_some_and(|open| self.is_lasting(open)))
    }

    /// The kind of the delegation that a lasting open stands for now.
    pub(crate) fn delegated_by(&self, open: &OpenRecord) -> Option<Delegation> {
        delegated(self.hold(open.hold().filter(|hold| self.is_lasting_delegation(*hold))?)?.current())
    }

    /// True for a request by which the holder of a delegation hands in an open or a lock that it has cached, or reads. Such a request waits for
    /// no break, because the holders of two read delegations would wait for each other.
    pub(super) fn is_covered_by_delegation(&self, parked: &Parked, own: Own) -> bool {
        let only_reads = match &parked.waiting {
            Waiting::Open(open) => {
                let shares_all = open.share.0 == Share::READ | Share::WRITE | Share::DELETE;
                open.is_nfs() && shares_all && !open.access.widened(open.disposition).writes_data()
            }
            Waiting::NfsLock(asked) => !asked.lock.exclusive,
            Waiting::Operation { operation, .. } => matches!(operation, Operation::Read { .. }),
            Waiting::Lock(_) | Waiting::Access(_) | Waiting::Intent(_) => false,
        };
        let is_held =
            |hold: HoldId| self.is_lasting_delegation(hold) && self.hold(hold).is_some_and(|hold| hold.current() != Caching::None);
        // A lock does wait for the delegation of an open that does not last.
        let all_last = || self.holds().iter().all(|hold| !hold.id.is_delegation() || self.is_lasting_delegation(hold.id));
        only_reads && own.hold.into_iter().chain(own.delegation).any(is_held) && all_last()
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
                is_delegation: open.hold().is_some(),
                delegation: file.delegated_by(open),
            })
        };
        named.filter_map(describe).collect()
    }

    /// Refuses a lock or an unlock from a server that the client has left, which could undo what the client has done since.
    pub(crate) fn check_nfs_server(&self, server: ServerId, file: &FileKey, owner: NfsOwner) -> Result<(), Rejection> {
        let Some(file) = self.file(file).filter(|_| self.rule_level() >= MACS_SINCE) else { return Ok(()) };
        let mut own = file.opens().iter().filter(|open| open.client == owner.client.guid() && self.lasts(file, open)).peekable();
        if own.peek().is_none() || own.any(|open| self.is_served_by(open, server)) { Ok(()) } else { Err(Rejection::NoSuchSession) }
    }

    /// Refuses a lock unless the asking node has the file open for the lock's client. Without that
    /// open the request may be late, and a client that has stopped waiting would never unlock.
    ///
    /// The clients of an external server need no open. Nor does a waiting lock of NLM, which the
    /// table checks against its record.
    pub(crate) fn check_open_for_lock(&self, server: ServerId, asked: &NfsLock) -> Result<(), Rejection> {
        if self.rule_level() < LOCKS_NEED_OPENS_SINCE {
            return Ok(());
        }
        let client = asked.owner.client;
        let opens = self.file(&asked.file).into_iter().flat_map(|file| file.opens().iter());
        let mut openers = opens.filter(|open| self.is_served_by(open, server)).map(|open| open.client);
        if client.is_of_nfs4() && !openers.any(|opener| opener == client.guid()) {
            // This refusal makes the node read the client's opens from the table again.
            return Err(Rejection::NoSuchSession);
        }
        if is_lock_host(client) && !asked.wait && !openers.any(|opener| is_machine_of(opener, client)) {
            return Err(Rejection::NoSuchOpen);
        }
        Ok(())
    }

    fn is_served_by(&self, open: &OpenRecord, server: ServerId) -> bool {
        open.session.and_then(|id| self.session(id)).is_some_and(|session| session.route.server == server)
    }

    /// True if the session has neither ended nor been evicted.
    pub fn has_session(&self, session: SessionId) -> bool {
        self.session(session).is_some_and(|session| !session.evicted)
    }

    /// A lock that would refuse this one, with its holder.
    pub fn lock_in_the_way(&self, file: &FileKey, owner: NfsOwner, asked: RangeLock) -> Option<(LockOwner, RangeLock)> {
        let found = self.file(file)?.locks()?.rivals_of(asked).find(|other| other.owner != LockOwner::Nfs(owner))?;
        Some((found.owner, found.lock))
    }

    /// True if this owner has locked any byte of the file.
    pub fn has_nfs_locks(&self, file: &FileKey, owner: NfsOwner) -> bool {
        self.has_nfs_locks_in(file, owner, ByteRange::new(0, u64::MAX))
    }

    /// The files and owners of a client's locks.
    #[doc(hidden)]
    pub fn nfs_lock_owners(&self, client: NfsClient) -> BTreeSet<(FileKey, NfsOwner)> {
        let hashes: BTreeSet<u64> = self.index().nfs_locks.get(&client).into_iter().flatten().map(|(hash, _)| *hash).collect();
        let mut owners = BTreeSet::new();
        for file in hashes.into_iter().flat_map(|hash| self.files().with_hash(hash)) {
            let of_client = |first: u128| file.nfs_owner_from(client, NfsOwnerId::from_u128(first));
            let next = |last: &NfsOwner| of_client(u128::from_be_bytes(last.owner.to_bytes()).checked_add(1)?);
            owners.extend(std::iter::successors(of_client(0), next).map(|owner| (file.key().clone(), owner)));
        }
        owners
    }

    /// True if this owner has locked any byte of the range.
    #[doc(hidden)]
    pub fn has_nfs_locks_in(&self, file: &FileKey, owner: NfsOwner, range: ByteRange) -> bool {
        let locks = self.file(file).and_then(File::locks);
        locks.is_some_and(|locks: &Locks| locks.own_in(LockOwner::Nfs(owner), range).next().is_some())
    }
}
