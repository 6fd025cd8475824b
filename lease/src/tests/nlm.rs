//! The records of waiting locks of NLM.

use super::intents::answers;
use super::lasting::lock;
use super::snapshot::records;
use super::world::{World, file, open};
use crate::levels::NLM_RECORDS_SINCE;
use crate::nfs3::{lock_host, machine};
use crate::{
    ByteRange, Command, ConnectionId, NfsCommand, NfsLock, NfsOwner, NfsOwnerId, NfsUnlock, NlmKey, NlmStep, Open, Outcome,
    RangeLock, Rejection, State,
};

const WHOLE: RangeLock = RangeLock { range: ByteRange::new(0, 100), exclusive: true };
const PART: RangeLock = RangeLock { range: ByteRange::new(10, 10), exclusive: false };

fn process(number: u128) -> NfsOwner {
    NfsOwner { client: lock_host([10, 0, 0, 7].into(), b"web"), owner: NfsOwnerId::from_u128(number) }
}

fn locking(number: u128, asked: RangeLock, wait: bool) -> Command {
    Command::NfsLock(NfsLock { owner: process(number), lock: asked, wait, ..lock() })
}

impl World {
    /// Two processes share a lock, and the first waits through server 1 to have the file alone.
    fn with_waiter() -> World {
        let mut world = World::under(NLM_RECORDS_SINCE);
        world.open_for_machine(1, [10, 0, 0, 7]);
        world.ask(1, locking(1, PART, false));
        world.ask(1, locking(2, PART, false));
        world.step(NlmStep::Begin([1, 2].into())).unwrap();
        world.parks(1, locking(1, WHOLE, true));
        world
    }

    /// Opens the file as a node does before it asks for the lock of a machine at this `address`.
    fn open_for_machine(&mut self, server: u8, address: [u8; 4]) {
        let client = machine(address.into(), [10, 0, 1, server].into()).guid();
        let connection = ConnectionId::new(address[3].into());
        let start = Command::StartSession { client, connection, user: None, previous: None, id: None };
        let Ok(Outcome::SessionStarted { session }) = self.outcome(server.into(), start) else { panic!("no session") };
        self.outcome(server.into(), Command::Open(Open { file: file(7), ..open(session) })).unwrap();
    }

    /// A step for that wait, through server 2.
    fn step(&mut self, step: NlmStep) -> Result<Outcome, Rejection> {
        let command = NfsCommand::Nlm { key: NlmKey::new(&file(7), process(1), Some(WHOLE)), step };
        assert_eq!(NfsCommand::from_bytes(&command.to_bytes()).as_ref(), Some(&command));
        let answer = answers(&self.act(2, command).1).pop().unwrap();
        assert_eq!(State::restore(records(&self.state)).unwrap().hash(), self.state.hash());
        answer
    }

    fn let_waiter_in(&mut self) {
        self.ask(1, Command::NfsUnlock(NfsUnlock { file: file(7), owner: process(2), range: WHOLE.range }));
    }

    fn locks_of_waiter(&self) -> Vec<RangeLock> {
        self.state.nfs_locks_within(&file(7), process(1), WHOLE.range)
    }
}

#[test]
fn an_undo_leaves_the_locks_from_before_the_wait() {
    for is_granted in [false, true] {
        let mut world = World::with_waiter();
        if is_granted {
            world.let_waiter_in();
            assert_eq!(world.locks_of_waiter(), [WHOLE]);
        }
        assert_eq!(world.step(NlmStep::Offer).is_ok(), is_granted);
        assert_eq!(world.step(NlmStep::Undo), Ok(Outcome::Noted));
        world.let_waiter_in();
        assert_eq!(world.locks_of_waiter(), [PART]);
    }
}

#[test]
fn no_undo_takes_a_lock_that_its_process_has_asked_for_again() {
    let mut world = World::with_waiter();
    world.let_waiter_in();
    world.open_for_machine(2, [10, 0, 0, 7]);
    world.ask(2, locking(1, WHOLE, false));
    assert_eq!(world.step(NlmStep::Undo), Err(Rejection::LockNotGranted));
    assert_eq!(world.locks_of_waiter(), [WHOLE]);
}

#[test]
fn a_wait_that_comes_after_its_cancel_gets_no_lock() {
    let mut world = World::with_waiter();
    world.step(NlmStep::Undo).unwrap();
    world.let_waiter_in();
    assert_eq!(world.outcome(1, locking(1, WHOLE, true)), Err(Rejection::Cancelled));
}

#[test]
fn the_records_of_a_client_end_with_its_locks() {
    let mut world = World::with_waiter();
    world.ask(2, Command::ReleaseNfsClient { client: process(1).client });
    assert!(world.state.nlm_records().is_empty());
}

#[test]
fn a_lock_needs_an_open_of_its_machine_at_the_same_server() {
    let mut world = World::under(crate::levels::LOCKS_NEED_OPENS_SINCE);
    world.open_for_machine(1, [10, 0, 0, 8]);
    world.open_for_machine(2, [10, 0, 0, 7]);
    assert_eq!(world.outcome(1, locking(1, PART, false)), Err(Rejection::NoSuchOpen));
    assert_eq!(world.outcome(2, locking(1, PART, false)), Ok(Outcome::Locked));
}
