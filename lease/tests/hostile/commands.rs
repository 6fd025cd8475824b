//! Commands about files.

use std::sync::Arc;

use fuzz_input::Dice;
use lease::{
    Access, AppInstance, AppInstanceId, AppInstanceVersion, ByteRange, Caching, ClientGuid, Command, ConnectionId, CreateGuid,
    Delegation, Disposition, DurableRequest, Epoch, FileId, FileKey, ForeignAccess, Generation, LeaseKey, LeaseRequest,
    LeaseRequestV2, Lock, LockSequence, NfsLock, NfsOwner, NfsOwnerId, NfsUnlock, Open, OpenId, Operation, OplockLevel, RangeLock,
    Reconnect, SessionId, Share, ShareId, State, Unlock,
};

use super::{client, key, nfs_client, parent, time, volume};

/// Files; from the third on they are directories.
const FILES: u8 = 4;
const FIRST_DIRECTORY: u8 = 2;

/// A small number, or one at an edge.
pub(super) fn number(dice: &mut Dice<'_>) -> u64 {
    if dice.seldom() { dice.edge() } else { dice.below(8).into() }
}

fn file_id(dice: &mut Dice<'_>) -> u8 {
    // Three times out of four a file.
    if dice.below(4) == 0 { dice.below(FILES) } else { dice.below(FIRST_DIRECTORY) }
}

pub(super) fn file(dice: &mut Dice<'_>) -> FileKey {
    let stream = if dice.seldom() { Some(dice.one(&["a", "", "a:b", "\u{e4}"]).into()) } else { None };
    FileKey { volume: volume(dice), file: FileId::from_u128(file_id(dice).into()), stream }
}

fn name(dice: &mut Dice<'_>) -> Arc<str> {
    match dice.byte() {
        255 => "x".repeat(3000).into(),
        254 => "".into(),
        _ => "name".into(),
    }
}

fn lease_request(dice: &mut Dice<'_>) -> LeaseRequest {
    let v2 = (dice.below(4) > 0)
        .then(|| LeaseRequestV2 { epoch: Epoch::new(u16::from_le_bytes(dice.number())), parent: dice.flip().then(|| key(dice)) });
    LeaseRequest { key: key(dice), state: caching(dice), v2 }
}

fn caching(dice: &mut Dice<'_>) -> Caching {
    dice.one(&[Caching::RWH, Caching::RWH, Caching::RWH, Caching::RH, Caching::RH, Caching::RW, Caching::R, Caching::None])
}

fn durable(dice: &mut Dice<'_>) -> DurableRequest {
    if dice.below(4) == 0 {
        return DurableRequest::V1;
    }
    DurableRequest::V2 { create_guid: create_guid(dice), timeout: time(dice), persistent: dice.below(3) == 0 }
}

fn create_guid(dice: &mut Dice<'_>) -> CreateGuid {
    CreateGuid::from_u128(dice.below(3).into())
}

fn app(dice: &mut Dice<'_>) -> AppInstance {
    let version = dice.flip().then(|| AppInstanceVersion { high: dice.below(2).into(), low: number(dice) });
    AppInstance { id: AppInstanceId::from_u128(dice.below(2).into()), version }
}

/// CREATE. Who asks for two kinds of caching at once is a rare guest.
pub(super) fn open(session: SessionId, dice: &mut Dice<'_>) -> Command {
    let file = file(dice);
    let (asks, marks) = (dice.byte(), dice.byte());
    let directory = (u128::from_be_bytes(file.file.to_bytes()) >= FIRST_DIRECTORY.into()) != dice.seldom();
    let levels = [OplockLevel::LevelII, OplockLevel::Exclusive, OplockLevel::Batch];
    Command::Open(Open {
        session,
        file,
        name: name(dice),
        directory,
        access: Access(if dice.seldom() { dice.word() } else { dice.one(&[0x001F_01FF, 0x001F_01FF, 0x1, 0x3, 0x80, 0x1_0080]) }),
        share: Share(dice.one(&[7, 7, 7, 7, 7, 7, 1, 3, 0, 5, 0xFF])),
        disposition: dice.one(&[Disposition::Keep, Disposition::Keep, Disposition::Overwrite, Disposition::Supersede]),
        parent: parent(dice),
        created: marks & 0xE0 == 0xE0,
        delete_on_close: marks & 0x1F == 0x1F,
        lease: (asks & 3 > 0).then(|| lease_request(dice)),
        oplock: if matches!(asks & 0xF, 0 | 0xF) { dice.one(&levels) } else { OplockLevel::None },
        delegation: matches!(asks & 0x1F, 4 | 0x1F).then(|| if dice.flip() { Delegation::Read } else { Delegation::Write }),
        share_id: ShareId::new(dice.below(4).into()),
        options: if dice.seldom() { dice.word() } else { 0 },
        durable: (asks >> 5 < 3).then(|| durable(dice)),
        replay: asks >> 5 == 1,
        only_replay: asks >> 3 == 5,
        app: dice.seldom().then(|| app(dice)),
        reclaim: dice.seldom(),
    })
}

pub(super) fn reconnect(session: SessionId, open: OpenId, dice: &mut Dice<'_>) -> Command {
    Command::Reconnect(Reconnect {
        session,
        open: (!dice.seldom()).then_some(open),
        file: (!dice.seldom()).then(|| file(dice)),
        create_guid: (dice.below(4) > 0).then(|| create_guid(dice)),
        persistent: dice.below(4) == 0,
        lease: (dice.below(4) > 0).then(|| lease_request(dice)),
    })
}

/// Few ranges, so that they meet, and those at the end of all.
fn range(dice: &mut Dice<'_>) -> ByteRange {
    if dice.seldom() {
        return ByteRange { offset: dice.edge(), length: dice.edge() };
    }
    ByteRange { offset: dice.below(3).into(), length: dice.below(4).into() }
}

fn range_lock(dice: &mut Dice<'_>) -> RangeLock {
    RangeLock { range: range(dice), exclusive: dice.flip() }
}

fn sequence(dice: &mut Dice<'_>) -> Option<LockSequence> {
    LockSequence::new(dice.below(3).into(), dice.below(3).into())
}

/// Mostly one.
fn some<T>(dice: &mut Dice<'_>, one: impl Fn(&mut Dice<'_>) -> T) -> Vec<T> {
    let count = if dice.seldom() { dice.below(200) } else { 1 };
    (0..count).map(|_| one(dice)).collect()
}

fn operation(dice: &mut Dice<'_>) -> Operation {
    match dice.below(16) {
        0..3 => Operation::Read { range: dice.flip().then(|| range(dice)) },
        3..6 => Operation::Write { range: dice.flip().then(|| range(dice)) },
        6 => Operation::Resize { allocation: dice.flip().then(|| number(dice)) },
        7..10 => {
            let replaces = dice.flip().then(|| FileId::from_u128(file_id(dice).into()));
            Operation::Rename { name: name(dice), parent: parent(dice), replaces }
        }
        10 => Operation::Link { parent: parent(dice) },
        11..13 => Operation::Dispose { delete: dice.below(4) > 0 },
        13 => Operation::SetSecurity,
        14 => Operation::SetAttributes,
        _ => Operation::Use { position: dice.flip().then(|| number(dice)) },
    }
}

pub(super) fn through_open((session, open): (SessionId, OpenId), dice: &mut Dice<'_>, state: &State) -> Command {
    match dice.below(32) {
        0..8 => Command::Close { session, open },
        8..16 => Command::Operate { session, open, operation: operation(dice) },
        16..22 => Command::Lock(Lock {
            session,
            open,
            locks: some(dice, range_lock),
            wait: dice.flip(),
            sequence: sequence(dice),
            allocation: number(dice),
            linux_process: None,
        }),
        22..25 => Command::Unlock(Unlock { session, open, ranges: some(dice, range), sequence: sequence(dice) }),
        25..29 => {
            let known = state.oplock(open);
            let level = known.and_then(|known| known.breaking).map_or(0, |(level, _)| level.to_byte());
            let generation = known.filter(|_| dice.flip()).map(|known| known.generation);
            Command::AcknowledgeOplock { session, open, level: if dice.seldom() { dice.byte() } else { level }, generation }
        }
        29 => Command::MakeResilient { session, open, timeout: time(dice) },
        _ => Command::ReturnDelegation { session, open },
    }
}

/// Some lease; mostly one that there is.
pub(super) fn lease(dice: &mut Dice<'_>, state: &State) -> (ClientGuid, LeaseKey) {
    let leases: Vec<_> = state.leases().map(|lease| (lease.client, lease.key)).collect();
    dice.any(&leases).filter(|_| !dice.seldom()).unwrap_or_else(|| (client(dice), key(dice)))
}

pub(super) fn about_lease(dice: &mut Dice<'_>, state: &State) -> Command {
    let breaking: Vec<_> = state.leases().filter(|lease| lease.breaking.is_some()).collect();
    let (which, how) = (dice.any(&breaking), dice.below(16));
    let (client, key) = which.as_ref().map_or_else(|| lease(dice, state), |lease| (lease.client, lease.key));
    let generation = which.as_ref().map_or(Generation::new(number(dice)), |lease| lease.generation);
    let asked = which.and_then(|lease| lease.breaking).map_or(0, |breaking| breaking.into.bits());
    match how {
        0 => Command::Release { client, key },
        1 | 2 => {
            let connection = ConnectionId::new(u64::from(dice.below(4)));
            Command::Undeliverable { connection, client, key, generation }
        }
        3 | 4 => Command::Acknowledge { client, key, state: dice.byte().into(), generation: Some(Generation::new(number(dice))) },
        5 | 6 => Command::Acknowledge { client, key, state: 0, generation: None },
        _ => Command::Acknowledge { client, key, state: asked, generation: Some(generation) },
    }
}

fn owner(dice: &mut Dice<'_>) -> NfsOwner {
    NfsOwner { client: nfs_client(dice), owner: NfsOwnerId::from_u128(dice.below(2).into()) }
}

pub(super) fn foreign(dice: &mut Dice<'_>) -> Command {
    match dice.below(32) {
        0..12 => Command::ForeignAccess(ForeignAccess { file: file(dice), parent: parent(dice), operation: operation(dice) }),
        12..22 => Command::NfsLock(NfsLock {
            file: file(dice),
            name: name(dice),
            owner: owner(dice),
            lock: range_lock(dice),
            wait: dice.flip(),
            reclaim: dice.seldom(),
            allocation: number(dice),
        }),
        22..27 => Command::NfsUnlock(NfsUnlock { file: file(dice), owner: owner(dice), range: range(dice) }),
        27 => Command::ReleaseNfsClient { client: nfs_client(dice) },
        28 => Command::DeclareGrace { volume: volume(dice), duration: time(dice) },
        _ => Command::EndGrace { volume: volume(dice) },
    }
}
