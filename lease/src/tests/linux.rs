//! The rules for Linux' SMB client: abandoned opens, and opens that follow POSIX.

use std::time::Duration;

use super::world::{World, file, leased, open};
use crate::levels::ABANDONED_OPENS_SINCE;
use crate::levels::UNIX_FILES_SINCE;
use crate::limits::RECONNECT_AWAITED;
use crate::{
    ByteRange, Caching, Command, ConnectionId, DurableRequest, Lock, OPTION_POSIX, Open, OpenId, Operation, Outcome, RangeLock,
    Rejection, SessionId,
};

fn opened(world: &mut World, open: Open) -> OpenId {
    let Ok(Outcome::Opened { open, .. }) = world.outcome(1, Command::Open(open)) else { panic!("no open") };
    open
}

/// Client 1 loses the connection of a durable open, and comes back with the returned session.
fn after_a_failover(level: u32) -> (World, OpenId, SessionId) {
    let mut world = World::under(level);
    let first = world.session(1, 1, 1);
    let kept = opened(&mut world, Open { durable: Some(DurableRequest::V1), ..leased(first, 1, Caching::RWH) });
    world.ask(1, Command::Disconnect { connection: ConnectionId::new(1) });
    let second = world.session(1, 1, 2);
    (world, kept, second)
}

fn is_open(world: &World, open: OpenId) -> bool {
    world.state.file(&file(1)).is_some_and(|file| file.open(open).is_some())
}

#[test]
fn a_kept_open_gives_way_unless_its_client_answers_the_break() {
    for (level, answer, stays) in [
        (ABANDONED_OPENS_SINCE, None, false),
        (ABANDONED_OPENS_SINCE, Some(Caching::RH), true),
        (ABANDONED_OPENS_SINCE, Some(Caching::R), false),
        (ABANDONED_OPENS_SINCE - 1, None, true),
    ] {
        let (mut world, kept, _) = after_a_failover(level);
        let rival = world.session(1, 2, 3);
        world.advance(RECONNECT_AWAITED);
        world.parks(1, Command::Open(open(rival)));
        world.advance(RECONNECT_AWAITED.saturating_sub(Duration::from_millis(1)));
        assert!(is_open(&world, kept));
        if let Some(state) = answer {
            world.acknowledge(1, 1, 1, state);
        }
        world.advance(Duration::from_millis(1));
        assert_eq!(is_open(&world, kept), stays, "{level} {answer:?}");
    }
}

#[test]
fn a_client_deletes_a_file_in_spite_of_its_own_kept_open() {
    let (mut world, kept, session) = after_a_failover(ABANDONED_OPENS_SINCE);
    opened(&mut world, Open { delete_on_close: true, ..open(session) });
    assert!(!is_open(&world, kept));
}

#[test]
fn only_among_posix_opens_are_locks_advisory_and_open_files_replaced() {
    for (level, of_holder, of_rival, is_allowed) in [
        (UNIX_FILES_SINCE, OPTION_POSIX, OPTION_POSIX, true),
        (UNIX_FILES_SINCE, 0, OPTION_POSIX, false),
        (UNIX_FILES_SINCE, OPTION_POSIX, 0, false),
        (UNIX_FILES_SINCE - 1, OPTION_POSIX, OPTION_POSIX, false),
    ] {
        let mut world = World::under(level);
        let (holder, session, range) = (world.session(1, 1, 1), world.session(1, 2, 2), ByteRange::new(0, 8));
        let held = opened(&mut world, Open { options: of_holder, ..open(holder) });
        let locks = vec![RangeLock { range, exclusive: true }];
        let lock = Lock { session: holder, open: held, locks, wait: false, sequence: None, allocation: 8, linux_process: None };
        world.outcome(1, Command::Lock(lock)).expect("nobody else has a lock");
        let replace = Operation::Rename { name: "new".into(), parent: None, replaces: Some(file(1).file) };
        let write = Operation::Write { range: Some(range) };
        for (number, operation, refusal) in [(1, write, Rejection::FileLockConflict), (2, replace, Rejection::AccessDenied)] {
            let open = opened(&mut world, Open { file: file(number), options: of_rival, ..open(session) });
            let expected = if is_allowed { Ok(Outcome::Clear) } else { Err(refusal) };
            assert_eq!(world.outcome(1, Command::Operate { session, open, operation }), expected);
        }
    }
}
