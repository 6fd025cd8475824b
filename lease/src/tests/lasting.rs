//! The lasting opens of NFS clients.

use std::sync::Arc;
use std::time::Duration;

use super::world::{World, client, file, open};
use crate::{
    ByteRange, Command, CreateGuid, ForeignAccess, LASTING_SINCE, LastingOpen, NfsClient, NfsLock, NfsOwner, NfsOwnerId, Open,
    Operation, Outcome, RangeLock, Reconnect, Rejection, SessionId,
};

const LEASE_TIME: Duration = Duration::from_secs(2);
const LOCK: RangeLock = RangeLock { range: ByteRange::new(0, 4), exclusive: true };

fn owner(number: u128) -> NfsOwner {
    NfsOwner { client: NfsClient::from_u128(1), owner: NfsOwnerId::from_u128(number) }
}

impl World {
    fn nfs_session(&mut self, server: u64, previous: Option<SessionId>) -> SessionId {
        let (connection, user) = (crate::ConnectionId::new(1), Some(Arc::from("nfs:10.0.0.9")));
        let started = self.outcome(server, Command::StartSession { client: client(1), connection, user, previous, id: None });
        let Ok(Outcome::SessionStarted { session }) = started else { panic!("{started:?}") };
        session
    }

    fn lasting(&self) -> Vec<LastingOpen> {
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
    let lock = NfsLock { file: file(7), name: "a".into(), owner: owner(1), lock: LOCK, wait: false, reclaim: false, allocation: 0 };
    assert_eq!(world.outcome(1, Command::NfsLock(lock)), Ok(Outcome::Locked));
    (world, session)
}

#[test]
fn another_server_takes_the_opens_over_and_the_lock_ends_with_the_last_one() {
    let (mut world, first) = locked(LASTING_SINCE);
    let session = world.nfs_session(2, Some(first));
    assert!(!world.state.has_session(first) && world.lasting().len() == 2);
    for LastingOpen { id, name, .. } in world.lasting() {
        let back = Reconnect { session, open: Some(id), file: None, create_guid: Some(name), persistent: false, lease: None };
        assert!(world.outcome(2, Command::Reconnect(back)).is_ok() && world.is_locked());
        world.ask(2, Command::Close { session, open: id });
    }
    assert!(!world.is_locked());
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
