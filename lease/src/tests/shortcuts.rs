//! The checks by which a server answers a close, a rename or a deletion without waiting for one more entry.

use std::sync::Arc;
use std::time::Duration;

use super::intents::{entry, listing, rename};
use super::world::{World, file, leased};
use crate::{
    ByteRange, Caching, Command, CreateGuid, DurableRequest, Folder, IntentCommand, Lock, Open, OpenId, Outcome, RULE_LEVEL,
    RangeLock, SessionId,
};

fn opened(world: &mut World, server: u64, open: Open) -> OpenId {
    match world.outcome(server, Command::Open(open)) {
        Ok(Outcome::Opened { open, .. }) => open,
        other => panic!("{other:?}"),
    }
}

fn durable(session: SessionId, guid: u128) -> Open {
    let durable = DurableRequest::V2 { timeout: Duration::ZERO, persistent: false, create_guid: CreateGuid::from_u128(guid) };
    Open { durable: Some(durable), lease: leased(session, 1, Caching::RWH).lease, ..entry(session, 1) }
}

#[test]
fn a_durable_open_closes_quietly_unless_something_else_depends_on_it() {
    let mut world = World::under(RULE_LEVEL);
    let (own, other) = (world.session(1, 1, 1), world.session(2, 2, 1));
    let (open, folder) = (opened(&mut world, 1, durable(own, 1)), Some(Folder::from(file(100))));
    let is_quiet = |world: &World, written| world.state.closes_quietly(&file(1), open, written, folder);
    assert!(is_quiet(&world, true));
    assert!(!world.state.closes_quietly(&file(1), open, true, None), "the server does not know the folder's leases");

    let second = opened(&mut world, 1, durable(own, 2));
    assert!(!is_quiet(&world, false), "its lease would not break for the client's next open");
    world.outcome(1, Command::Close { session: own, open: second }).unwrap();

    opened(&mut world, 2, listing(other));
    assert_eq!([is_quiet(&world, false), is_quiet(&world, true)], [true, false], "a write breaks the folder's lease at the close");

    let locks = vec![RangeLock { range: ByteRange::new(0, 1), exclusive: true }];
    world
        .outcome(
            1,
            Command::Lock(Lock { session: own, open, locks, wait: false, sequence: None, allocation: 0, linux_process: None }),
        )
        .unwrap();
    assert!(!is_quiet(&world, false));
}

#[test]
fn an_open_that_outlives_its_lease_does_not_close_quietly() {
    let mut world = World::under(RULE_LEVEL);
    let session = world.session(1, 1, 1);
    let open = opened(&mut world, 1, durable(session, 1));
    world.outcome(1, Command::MakeResilient { session, open, timeout: Duration::ZERO }).unwrap();
    assert!(!world.state.closes_quietly(&file(1), open, false, None));
}

#[test]
fn an_intent_takes_the_place_of_an_open_only_if_nobody_has_the_file() {
    let mut world = World::under(RULE_LEVEL);
    let session = world.session(2, 2, 1);
    let reader = opened(&mut world, 2, entry(session, 1));
    assert_eq!([false, true].map(|closed| world.state.is_closed(&file(1), |open| closed && open == reader)), [false, true]);
    let mut holds = |from| {
        let (sequence, _) = world.act(1, IntentCommand::Intend(Arc::new(rename(from, None))));
        world.state.holds_unopened(World::id(1, sequence.get()))
    };
    assert_eq!([holds(1), holds(2), holds(2)], [false, true, false], "the third waits behind the second");
}
