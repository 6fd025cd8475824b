//! The stateids of one client (RFC 8881, 8.2), and the opens in the table that they stand for.
//!
//! | stateid | its 12 bytes |
//! | --- | --- |
//! | of an open | 0, the client's boot (2), the hash of the owner (4), a random number (4), 0. The table keeps them in the open's name |
//! | of locks | 1, the hash of the owner (7), the hash of the file (4). The table keeps the first hash as the lock's owner |
//! | of a delegation | 2, the client's boot (2), a random number (8), 0. The table keeps all but the first in the name of its open |
//! | of a previous version | 3, a random number (11). The server keeps nothing |
//!
//! The table does not keep sequence numbers. After a failover the node takes the one that the client sends.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Instant;

use files::budget::{Charged, Client, Kept};
use files::{AccessMask, Open, index_number};
use lease::{Delegation, FileKey, LastingOpen, OpenId};
use xxhash_rust::xxh3::xxh3_64;

use crate::client::ClientId;
use crate::credential::Credential;
use crate::delegation::{Delegated, Delegations, Stage};
use crate::rights::OpenUser;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

pub(crate) type Other = [u8; 12];

/// The bits of an access and of a deny mode.
pub(crate) const READ: u32 = 1;
pub(crate) const WRITE: u32 = 2;
const OF_LOCKS: u8 = 1;
const OF_DELEGATION: u8 = 2;
/// The stateids for locks that a client can have.
const LOCK_STATES_MAX: usize = 1 << 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StateId {
    pub(crate) number: u32,
    pub(crate) other: Other,
}

impl StateId {
    /// Stands for the stateid that the last operation has returned.
    pub(crate) const CURRENT: StateId = StateId { number: 1, other: [0; 12] };
    pub(crate) const INVALID: StateId = StateId { number: u32::MAX, other: [0; 12] };

    pub(crate) fn decode(from: &mut Reader) -> Result<StateId> {
        Ok(StateId { number: from.u32()?, other: from.fixed()? })
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.u32(self.number).fixed(&self.other);
    }

    /// True for the two stateids with which a client reads and writes without an open.
    pub(crate) fn is_anonymous(self) -> bool {
        [(0, [0; 12]), (u32::MAX, [255; 12])].contains(&(self.number, self.other))
    }

    pub(crate) fn is_of_locks(self) -> bool {
        self.other[0] == OF_LOCKS
    }

    pub(crate) fn is_of_delegation(self) -> bool {
        self.other[0] == OF_DELEGATION
    }

    /// The bytes of a new stateid for a delegation.
    pub(crate) fn of_delegation(client: ClientId) -> Other {
        let mut other: Other = rand::random();
        (other[0], other[11]) = (OF_DELEGATION, 0);
        other[1..3].copy_from_slice(&client.boot());
        other
    }

    /// The hash of the owner in a stateid of locks.
    pub(crate) fn lock_owner(self) -> u64 {
        self.other[1..8].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
    }

    /// The stateid that an owner's locks on a file have, without a sequence number.
    pub(crate) fn of_locks(owner: &[u8], file: &FileKey) -> StateId {
        let mut other = [OF_LOCKS; 12];
        other[1..8].copy_from_slice(&xxh3_64(owner).to_be_bytes()[1..]);
        other[8..].copy_from_slice(&file_hash(file));
        StateId { number: 0, other }
    }
}

fn file_hash(file: &FileKey) -> [u8; 4] {
    let [hash @ .., _, _, _, _] = index_number(file.file).to_be_bytes();
    hash
}

/// A file, and the hash of an open owner.
pub(crate) type OpenKey = (FileKey, [u8; 4]);

pub(crate) fn open_key(file: FileKey, owner: &[u8]) -> OpenKey {
    (file, owner_hash(owner))
}

fn owner_hash(owner: &[u8]) -> [u8; 4] {
    let [hash @ .., _, _, _, _] = xxh3_64(owner).to_be_bytes();
    hash
}

/// One open in the table. An OPEN that asks for more than its owner has adds one.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) id: OpenId,
    /// The stateid in its name.
    pub(crate) other: Other,
    pub(crate) access: u32,
    pub(crate) deny: u32,
    pub(crate) share: u64,
    /// None until this node has used an open that it has taken over.
    pub(crate) open: Option<Arc<Open>>,
    /// The sender of the OPEN. None if another node has made the open.
    pub(crate) opener: Option<Arc<Credential>>,
    /// The opener, or after a failover the first sender that has used the open. None until then.
    pub(crate) user: Option<OpenUser>,
}

impl Part {
    pub(crate) fn of(open: Arc<Open>, other: Other, (access, deny): (u32, u32)) -> Part {
        Part {
            id: open.id,
            other,
            access,
            deny,
            share: open.share.config().share.get(),
            open: Some(open),
            opener: None,
            user: None,
        }
    }

    /// An open of which the node knows only the id.
    pub(crate) fn unused(id: OpenId) -> Part {
        Part { id, other: [0; 12], access: 0, deny: 0, share: 0, open: None, opener: None, user: None }
    }

    pub(crate) fn rights(access: u32) -> AccessMask {
        let mut rights = AccessMask::empty();
        rights.set(AccessMask::READ_DATA, access & READ != 0);
        rights.set(AccessMask::WRITE_DATA, access & WRITE != 0);
        rights
    }
}

/// The opens of one owner on one file.
#[derive(Debug, Clone)]
pub(crate) struct OpenState {
    pub(crate) other: Other,
    /// None after a failover, until the client has sent it.
    pub(crate) number: Option<u32>,
    pub(crate) parts: Vec<Part>,
    /// Another node has made it.
    is_adopted: bool,
}

impl OpenState {
    /// The access and the deny mode.
    pub(crate) fn modes(&self) -> (u32, u32) {
        self.parts.iter().fold((0, 0), |(access, deny), part| (access | part.access, deny | part.deny))
    }

    /// Its stateid after a change.
    pub(crate) fn advance(&mut self) -> StateId {
        StateId { number: advance(&mut self.number), other: self.other }
    }

    /// Its stateid after an OPEN that has added nothing. An unknown sequence number stays unknown, because the client may have a higher one.
    pub(crate) fn open_again(&mut self) -> StateId {
        if self.number.is_some() { self.advance() } else { StateId { number: 1, other: self.other } }
    }
}

/// The next sequence number is never 0, which stands for the present one.
fn advance(number: &mut Option<u32>) -> u32 {
    *number.insert(number.unwrap_or(0).wrapping_add(1).max(1))
}

fn check_number(known: &mut Option<u32>, sent: u32) -> Result<()> {
    if sent == 0 {
        return Ok(());
    }
    let ahead = sent.wrapping_sub(*known.get_or_insert(sent)).cast_signed();
    Status::OLD_STATEID.when(ahead < 0).and(Status::BAD_STATEID.when(ahead > 0))
}

/// The state behind a lock stateid.
#[derive(Debug)]
struct LockState {
    number: Option<u32>,
    /// The hash of the open-owner through whose open the client created this stateid.
    open_owner: [u8; 4],
    /// The lock-owner's name, for callbacks. None for locks taken over from another node.
    name: Option<(Vec<u8>, Charged)>,
    charged: Charged,
}

#[derive(Debug)]
pub(crate) struct States {
    machine: Arc<Client>,
    pub(crate) opens: BTreeMap<OpenKey, OpenState>,
    by_other: BTreeMap<Other, OpenKey>,
    locks: BTreeMap<(FileKey, Other), LockState>,
    part_last: u8,
    pub(crate) delegations: Delegations,
    /// The stateids that the node has closed without the client's request, and when. The client has yet to free them.
    pub(crate) lost: BTreeMap<Other, Instant>,
}

impl States {
    pub(crate) fn new(machine: &Arc<Client>) -> States {
        let (opens, by_other, locks, part_last, delegations, lost) = Default::default();
        States { machine: Arc::clone(machine), opens, by_other, locks, part_last, delegations, lost }
    }

    /// Takes over an open that another node has made.
    pub(crate) fn adopt(&mut self, open: &LastingOpen) {
        let (name, mut other) = (open.name.to_bytes(), [0; 12]);
        other[1..11].copy_from_slice(&name[5..15]);
        let rights = AccessMask::from_bits_retain(open.access.0);
        let access = u32::from(rights.intersects(AccessMask::READ_DATA | AccessMask::EXECUTE))
            | u32::from(rights.contains(AccessMask::WRITE_DATA)) << 1;
        let part = Part {
            other,
            access,
            deny: !u32::from(open.share.0) & (READ | WRITE),
            share: open.share_id.get(),
            ..Part::unused(open.id)
        };
        if open.is_delegation {
            other[0] = OF_DELEGATION;
            let (kind, stage) =
                open.delegation.map_or((Delegation::Read, Stage::Revoked(Instant::now())), |kind| (kind, Stage::Held));
            let part = Part { other, ..part };
            return self.delegations.add(Delegated {
                file: open.file.clone(),
                kind,
                stage,
                part,
                told_by: None,
                watch: Arc::default(),
            });
        }
        self.part_last = self.part_last.max(name[15]);
        self.add(open.file.clone(), part).is_adopted = true;
    }

    /// True if the client has neither opens nor delegations.
    pub(crate) fn is_empty(&self) -> bool {
        self.opens.is_empty() && self.delegations.is_empty()
    }

    /// The flags of SEQUENCE that tell the client to find out what it has lost.
    ///
    /// At the flag for lost opens, Linux checks the files of all its users, and drops each lock
    /// that it caches under a delegation. So a client with a delegation does not get that flag.
    /// It learns of the loss when it uses the open.
    pub(crate) fn flags(&self) -> u32 {
        const ADMIN_STATE_REVOKED: u32 = 0x20;
        const RECALLABLE_STATE_REVOKED: u32 = 0x40;
        let tells_of_opens = self.has_lost_open() && !self.delegations.has_valid();
        let tells_of_delegations = self.has_lost(OF_DELEGATION) || self.delegations.revoked().next().is_some();
        (u32::from(tells_of_opens) * ADMIN_STATE_REVOKED) | (u32::from(tells_of_delegations) * RECALLABLE_STATE_REVOKED)
    }

    /// True if the node has closed an open, and the client has not freed its stateid yet.
    pub(crate) fn has_lost_open(&self) -> bool {
        self.has_lost(0)
    }

    /// `kind` is the first byte of a stateid.
    fn has_lost(&self, kind: u8) -> bool {
        self.lost.range([kind, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]..).next().is_some_and(|(other, _)| other[0] == kind)
    }

    /// Fails for a stateid that the node has closed without the client's request.
    pub(crate) fn check_lost(&self, id: StateId) -> Result<()> {
        if id.is_of_delegation() { Status::DELEG_REVOKED } else { Status::ADMIN_REVOKED }.when(self.lost.contains_key(&id.other))
    }

    /// True if an OPEN with these modes can use the opens that its owner has.
    ///
    /// After a failover an OPEN [gets a new stateid](Self::next_name), unless the owner's opens would refuse it. The client may be repeating
    /// an OPEN whose reply was lost. If that failed, the client would never learn of its open, and the open's deny mode would block the file.
    pub(crate) fn serves(&self, key: &OpenKey, (access, deny): (u32, u32)) -> bool {
        self.opens.get(key).is_some_and(|state| {
            let held = state.modes();
            held == (held.0 | access, held.1 | deny) && (state.number.is_some() || (held.0 & deny) | (held.1 & access) != 0)
        })
    }

    /// The stateid and the number for a further open of an owner in the table. `file` is none if the open makes it.
    ///
    /// The stateid is new if its sequence number is unknown, because Linux waits 5 s for a number that it has missed.
    pub(crate) fn next_name(&mut self, client: ClientId, owner: &[u8], file: Option<&FileKey>) -> (Other, u8) {
        let part = self.next_part();
        let known = file.and_then(|file| self.opens.get(&open_key(file.clone(), owner))).filter(|state| state.number.is_some());
        let mut other = [0; 12];
        other[1..3].copy_from_slice(&client.boot());
        other[3..7].copy_from_slice(&owner_hash(owner));
        while other[7..11] == [0; 4] || self.by_other.contains_key(&other) {
            other[7..11].copy_from_slice(&rand::random::<[u8; 4]>());
        }
        (known.map_or(other, |state| state.other), part)
    }

    pub(crate) fn next_part(&mut self) -> u8 {
        self.part_last = self.part_last.wrapping_add(1);
        self.part_last
    }

    /// Adds an open to the state of its owner.
    pub(crate) fn add(&mut self, file: FileKey, part: Part) -> &mut OpenState {
        let key = (file, [part.other[3], part.other[4], part.other[5], part.other[6]]);
        self.by_other.insert(part.other, key.clone());
        let state =
            self.opens.entry(key).or_insert(OpenState { other: part.other, number: None, parts: Vec::new(), is_adopted: false });
        if state.number.is_none() {
            state.other = part.other;
        }
        state.parts.push(part);
        state
    }

    /// Takes the opens out of a state that it no longer needs.
    pub(crate) fn take_parts(&mut self, key: &OpenKey, goes: impl Fn(&Part) -> bool) -> Vec<Part> {
        let Some(state) = self.opens.get_mut(key) else { return Vec::new() };
        let gone: Vec<Part> = state.parts.extract_if(.., |part| goes(part)).collect();
        for part in gone.iter().filter(|gone| state.parts.iter().all(|part| part.other != gone.other)) {
            self.by_other.remove(&part.other);
        }
        if state.parts.is_empty() {
            self.opens.remove(key);
            for id in self.locks_under(key) {
                self.free_locks(id, &key.0, true);
            }
        }
        gone
    }

    /// The stateids of the locks that were made through an open.
    pub(crate) fn locks_under(&self, (file, owner): &OpenKey) -> Vec<StateId> {
        let of_file = self.locks.range((file.clone(), [0; 12])..=(file.clone(), [255; 12]));
        of_file
            .filter(|(_, state)| state.open_owner == *owner)
            .map(|((_, other), _)| StateId { number: 0, other: *other })
            .collect()
    }

    /// The states of all owners on a file.
    pub(crate) fn of_file(&self, file: &FileKey) -> impl Iterator<Item = (&OpenKey, &OpenState)> {
        self.opens.range((file.clone(), [0; 4])..=(file.clone(), [255; 4]))
    }

    /// Checks a stateid of either kind that a client has sent for a file. Returns the open that it rests on.
    pub(crate) fn check(&mut self, id: StateId, file: &FileKey) -> Result<OpenKey> {
        self.check_lost(id)?;
        if !id.is_of_locks() {
            let key = self.by_other.get(&id.other).filter(|(of, _)| of == file).ok_or(Status::BAD_STATEID)?;
            let state = self.opens.get_mut(key).ok_or(Status::BAD_STATEID)?;
            if state.number.is_none() && id.number != 0 {
                state.other = id.other;
            }
            return check_number(&mut state.number, if state.other == id.other { id.number } else { 0 }).map(|()| key.clone());
        }
        let key = (file.clone(), id.other);
        if !self.locks.contains_key(&key) {
            // Another node has given it. The table does not say through which open.
            let adopted = self.of_file(file).filter(|(_, state)| state.is_adopted && id.other[8..] == file_hash(file));
            let owner = adopted.max_by_key(|(_, state)| state.modes().0).ok_or(Status::BAD_STATEID)?.0.1;
            // A client without room for the record still has to be able to unlock.
            if self.add_locks(id, &(file.clone(), owner)).is_err() {
                return Ok((file.clone(), owner));
            }
        }
        let state = self.locks.get_mut(&key).ok_or(Status::BAD_STATEID)?;
        check_number(&mut state.number, id.number).map(|()| (file.clone(), state.open_owner))
    }

    /// The file of a stateid. For one of locks, the time grows with the number of the client's opens.
    pub(crate) fn file_of(&self, id: StateId) -> Result<FileKey> {
        let of_locks = || self.opens.keys().map(|(file, _)| file).find(|file| id.other[8..] == file_hash(file));
        if id.is_of_locks() { of_locks() } else { self.by_other.get(&id.other).map(|(file, _)| file) }
            .cloned()
            .ok_or(Status::BAD_STATEID)
    }

    /// Registers a stateid of locks, unless the client has it already.
    pub(crate) fn add_locks(&mut self, id: StateId, (file, owner): &OpenKey) -> Result<()> {
        Status::DELAY.when(self.locks.len() >= LOCK_STATES_MAX && !self.locks.contains_key(&(file.clone(), id.other)))?;
        if let Entry::Vacant(free) = self.locks.entry((file.clone(), id.other)) {
            free.insert(LockState {
                number: None,
                open_owner: *owner,
                name: None,
                charged: self.machine.charge(Kept::NfsRecord(0))?,
            });
        }
        Ok(())
    }

    /// Notes the name of a lock's owner if the client has sent it. Returns the name.
    pub(crate) fn lock_owner(&mut self, id: StateId, file: &FileKey, sent: Option<&[u8]>) -> Option<Vec<u8>> {
        let state = self.locks.get_mut(&(file.clone(), id.other))?;
        if let Some(name) = sent {
            state.name = state.charged.charge_if_room(Kept::Buffer(name.len())).map(|charged| (name.to_vec(), charged));
        }
        state.name.as_ref().map(|(name, _)| name.clone())
    }

    /// A stateid of locks after a change.
    pub(crate) fn advance_locks(&mut self, id: StateId, file: &FileKey) -> StateId {
        let mut sent = Some(id.number);
        let known = self.locks.get_mut(&(file.clone(), id.other)).map(|state| &mut state.number);
        StateId { number: advance(known.unwrap_or(&mut sent)), ..id }
    }

    /// Forgets a stateid of locks. Without `even_known`, it stays if the client has got it.
    pub(crate) fn free_locks(&mut self, id: StateId, file: &FileKey, even_known: bool) {
        let key = (file.clone(), id.other);
        if even_known || self.locks.get(&key).is_some_and(|state| state.number.is_none()) {
            self.locks.remove(&key);
        }
    }
}
