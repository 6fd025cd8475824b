//! The lasting opens of NFS clients.

use std::sync::Arc;
use std::time::Duration;

use super::world::{World, client, file, open};
use crate::levels::{LASTING_SINCE, LOCKS_NEED_OPENS_SINCE};
use crate::{
    ByteRange, Command, ConnectionId, CreateGuid, ForeignAccess, LastingOpen, NfsClient, NfsLock, NfsOwner, NfsOwnerId, Open,
    Operation, Outcome, RangeLock, Reconnect, Rejection, SessionId,
};

const LEASE_TIME: Duration = Duration::from_secs(2);
pub(super) const LOCK: RangeLock = RangeLock { range: ByteRange::new(0, 4), exclusive: true };

pub(super) fn owner(number: u128) -> NfsOwner {
    NfsOwner { client: NfsClient::from_u128(1), owner: NfsOwnerId::from_u128(number) }
}

pub(super) fn lock() -> NfsLock {
    NfsLock { file: file(7), name: "a".into(), owner: owner(1), lock: LOCK, wait: false, reclaim: false, allocation: 0 }
}

pub(super) fn reconnect(session: SessionId, open: &LastingOpen) -> Command {
    let (open, create_guid) = (Some(open.id), Some(open.name));
    Command::Reconnect(Reconnect { session, open, file: None, create_guid, persistent: false, lease: None })
}

impl World {
    pub(super) fn nfs_session(&mut self, server: u64, previous: Option<SessionId>) -> SessionId {
        let (connection, user) = (ConnectionId::new(1), Some(Arc::from("nfs:10.0.0.9")));
        let started = self.outcome(server, Command::StartSession { client: client(1), connection, user, previous, id: None });
        let Ok(Outcome::SessionStarted { session }) = started else { panic!("{started:?}") };
        session
    }

    pub(super) fn lasting(&self) -> Vec<LastingOpen> {
        self.state.lasting_opens(client(1), CreateGuid::default(), CreateGuid::from_u128(u128::MAX))
    }

    fn is_locked(&self) -> bool {
        self.state.lock_in_the_way(&file(7), owner(2), LOCK).is_some()
    }
}

/// A client of server 1 with two opens of one file, and a lock.
fn locked(level: u32) -> (World, SessionId) {
    let mut world = World::under(level);
    let session = world.nfs_session(1, None);
    for name in [1, 2] {
        world.ask(1, Command::Open(Open { file: file(7), ..open(session) }.lasting(CreateGuid::from_u128(name), LEASE_TIME)));
    }
    assert_eq!(world.outcome(1, Command::NfsLock(lock())), Ok(Outcome::Locked));
    (world, session)
}

#[test]
fn another_server_takes_the_opens_over_and_the_lock_ends_with_the_last_one() {
    let (mut world, first) = locked(LASTING_SINCE);
    let session = world.nfs_session(2, Some(first));
    assert!(!world.state.has_session(first) && world.lasting().len() == 2);
    for open in world.lasting() {
        assert!(world.outcome(2, reconnect(session, &open)).is_ok() && world.is_locked());
        world.ask(2, Command::Close { session, open: open.id });
    }
    assert!(!world.is_locked());
}

#[test]
fn a_late_unlock_from_the_former_server_changes_nothing() {
    let unlock = Command::NfsUnlock(crate::NfsUnlock { file: file(7), owner: owner(1), range: LOCK.range });
    for (level, is_refused) in [(LASTING_SINCE, false), (crate::levels::MACS_SINCE, true)] {
        let (mut world, first) = locked(level);
        let session = world.nfs_session(2, Some(first));
        assert!(world.outcome(2, reconnect(session, &world.lasting()[0])).is_ok());
        assert_eq!((world.outcome(1, unlock.clone()).is_err(), world.is_locked()), (is_refused, is_refused));
        assert!(world.outcome(2, unlock.clone()).is_ok() && !world.is_locked());
    }
}

#[test]
fn a_late_lock_after_the_last_close_is_refused() {
    let client = NfsClient::of_nfs4(1);
    let lock = Command::NfsLock(NfsLock { owner: NfsOwner { client, ..owner(1) }, ..lock() });
    let start =
        Command::StartSession { client: client.guid(), connection: ConnectionId::new(1), user: None, previous: None, id: None };
    for (level, late) in
        [(LOCKS_NEED_OPENS_SINCE - 1, Ok(Outcome::Locked)), (LOCKS_NEED_OPENS_SINCE, Err(Rejection::NoSuchSession))]
    {
        let mut world = World::under(level);
        let Ok(Outcome::SessionStarted { session }) = world.outcome(2, start.clone()) else { panic!("no session") };
        let asked = Open { file: file(7), ..open(session) }.lasting(CreateGuid::from_u128(1), LEASE_TIME);
        let Ok(Outcome::Opened { open, .. }) = world.outcome(2, Command::Open(asked)) else { panic!("no open") };
        assert_eq!(world.outcome(2, lock.clone()), Ok(Outcome::Locked));
        world.ask(2, Command::Close { session, open });
        for server in [1, 2] {
            assert_eq!(world.outcome(server, lock.clone()), late);
        }
        assert_eq!(world.is_locked(), late.is_ok());
    }
}

#[test]
fn the_lock_of_an_absent_client_ends_after_its_lease_time() {
    let (mut world, _) = locked(LASTING_SINCE);
    world.ask(1, Command::StopServer);
    world.advance(LEASE_TIME / 2);
    assert!(world.is_locked() && world.state.has_nfs_locks(&file(7), owner(1)));
    world.advance(LEASE_TIME);
    assert!(!world.is_locked() && world.lasting().is_empty());
}

#[test]
fn an_nfs_client_may_replace_the_open_file_and_an_smb_client_may_not() {
    let (mut world, _) = locked(LASTING_SINCE);
    let operation = Operation::Rename { name: "a".into(), parent: None, replaces: Some(file(7).file) };
    let session = world.session(2, 2, 2);
    let Ok(Outcome::Opened { open, .. }) = world.outcome(2, Command::Open(Open { file: file(8), ..open(session) })) else {
        panic!()
    };
    assert_eq!(world.outcome(2, Command::Operate { session, open, operation: operation.clone() }), Err(Rejection::AccessDenied));
    assert_eq!(
        world.outcome(2, Command::ForeignAccess(ForeignAccess { file: file(9), parent: None, operation })),
        Ok(Outcome::Clear)
    );
}

#[test]
fn older_rules_keep_the_lock_and_no_open() {
    let (mut world, _) = locked(LASTING_SINCE - 1);
    world.ask(1, Command::StopServer);
    assert!(world.is_locked() && world.state.counts().opens == 0);
}

/// The client opens, locks, closes, moves between two servers and stays away, in an order that the step's hash picks.
#[test]
fn a_lock_lasts_exactly_as_long_as_an_open_of_its_file() {
    let (mut world, mut session) = locked(LASTING_SINCE);
    let (mut server, mut is_locked, mut endings) = (1, true, 0);
    for step in 10..3000_u64 {
        let dice = xxhash_rust::xxh3::xxh3_64(&step.to_le_bytes()).to_le_bytes();
        let own = world.lasting().into_iter().find(|open| open.session == Some(session));
        match (dice[0] % 8, own) {
            (0 | 1, _) => {
                let name = CreateGuid::from_u128(step.into());
                world.ask(server, Command::Open(Open { file: file(7), ..open(session) }.lasting(name, LEASE_TIME)));
            }
            (2, Some(_)) => is_locked = world.outcome(server, Command::NfsLock(lock())) == Ok(Outcome::Locked),
            (3..=5, Some(own)) => drop(world.ask(server, Command::Close { session, open: own.id })),
            (6, _) => {
                server = 3 - server;
                session = world.nfs_session(server, Some(session));
                for open in world.lasting().iter().filter(|_| dice[1] >= 64) {
                    assert!(world.outcome(server, reconnect(session, open)).is_ok(), "step {step}");
                }
            }
            _ => {
                world.advance(LEASE_TIME / 3);
                world.ask(1, Command::RenewServer);
                world.ask(2, Command::RenewServer);
            }
        }
        if is_locked && world.lasting().is_empty() {
            (is_locked, endings) = (false, endings + 1);
        }
        assert_eq!(world.is_locked(), is_locked, "step {step}");
    }
    assert!(endings > 20, "{endings}");
}
