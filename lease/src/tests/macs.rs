//! The rules for Macs, and the list of cached writes that a snapshot needs.

use std::time::Duration;

use super::world::{World, client, file, leased, open};
use crate::levels::MACS_SINCE;
use crate::{Caching, Command, CreateGuid, DurableRequest, Open, OpenId, Operation, Outcome, Rejection, SessionId};

fn opened(world: &mut World, open: Open) -> (OpenId, Option<Duration>) {
    let Ok(Outcome::Opened { open, durable, .. }) = world.outcome(1, Command::Open(open)) else { panic!("no open") };
    (open, durable.map(|durable| durable.timeout))
}

fn durable(session: SessionId, seconds: u64) -> Open {
    let (create_guid, timeout) = (CreateGuid::from_u128(1), Duration::from_secs(seconds));
    Open { durable: Some(DurableRequest::V2 { create_guid, timeout, persistent: false }), ..leased(session, 1, Caching::RWH) }
}

#[test]
fn only_an_open_that_asks_gets_a_long_timeout() {
    for (level, is_long, asked, granted) in [
        (MACS_SINCE, true, 960, 960),
        (MACS_SINCE, true, 961, 960),
        (MACS_SINCE, false, 960, 300),
        (MACS_SINCE - 1, true, 960, 300),
    ] {
        let mut world = World::under(level);
        let open = durable(world.session(1, 1, 1), asked);
        assert_eq!(opened(&mut world, if is_long { open.with_long_timeout() } else { open }).1, Some(Duration::from_secs(granted)));
    }
}

#[test]
fn a_mac_renames_a_directory_over_its_own_opens_only() {
    for (level, holder, is_renamed) in [(MACS_SINCE, 1, true), (MACS_SINCE, 2, false), (MACS_SINCE - 1, 1, false)] {
        let mut world = World::under(level);
        let (session, of_holder) = (world.session(1, 1, 1), world.session(1, holder, 2));
        opened(&mut world, Open { name: r"old\a".into(), parent: Some(file(9).file), ..open(of_holder) });
        let folder = Open { file: file(9), name: "old".into(), directory: true, ..open(session) }.renaming_as_posix();
        let (open, operation) =
            (opened(&mut world, folder).0, Operation::Rename { name: "new".into(), parent: None, replaces: None });
        let expected = if is_renamed { (Ok(Outcome::Clear), r"new\a") } else { (Err(Rejection::AccessDenied), r"old\a") };
        let outcome = world.outcome(1, Command::Operate { session, open, operation });
        assert_eq!((outcome, &**world.state.name_of(&file(1)).expect("it is open")), expected);
    }
}

#[test]
fn cached_writes_are_those_under_write_caching() {
    let mut world = World::under(MACS_SINCE);
    let session = world.session(1, 1, 1);
    opened(&mut world, durable(session, 60));
    opened(&mut world, Open { file: file(2), ..leased(session, 2, Caching::RH) });
    let listed = |world: &World| -> Vec<_> {
        world
            .state
            .cached_writes(file(1).volume)
            .into_iter()
            .map(|cached| (cached.file, cached.client, cached.is_connected))
            .collect()
    };
    assert_eq!(listed(&world), [(file(1), client(1), true)]);
    world.ask(1, Command::StopServer);
    assert_eq!(listed(&world), [(file(1), client(1), false)]);
}
