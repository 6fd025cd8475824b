//! The quarantine: which files wait for a server with remote mounts, and what ends it.

use std::sync::Arc;
use std::time::Duration;

use super::intents::{answers, entry, is_parked, listing, rename};
use super::snapshot::records;
use super::world::{TTL, World, file};
use crate::levels::FENCING_SINCE;
use crate::{
    Access, ClientGuid, Command, ConnectionId, Effect, FenceOrder, FencePhase, Fencing, Open, Order, Outcome, Quarantine, ServerId,
    SessionId, State,
};

pub(super) const LOST: ServerId = ServerId::new(1);

pub(super) fn declaration() -> FenceOrder {
    FenceOrder::Declare(vec![Arc::from(*b"mount")])
}

fn writer(session: SessionId, number: u128) -> Open {
    Open { access: Access(Access::WRITE_DATA), ..entry(session, number) }
}

fn opened(effects: &[Effect]) -> usize {
    answers(effects).iter().filter(|answer| matches!(answer, Ok(Outcome::Opened { .. }))).count()
}

/// Server 1 has a remote mount. Its client writes the files 1 and 2, and reads file 3. Server 2 has the second session.
fn started(level: u32) -> (World, SessionId, SessionId) {
    let mut world = World::under(level);
    let (one, two) = (world.session_of_user(1, None), world.session(2, 2, 1));
    world.fence(declaration());
    for open in [writer(one, 1), writer(one, 2), Open { access: Access(Access::READ_DATA), ..entry(one, 3) }] {
        world.open_id(1, open);
    }
    (world, one, two)
}

impl World {
    /// Carries out an order as the log stores it. The table has to survive a snapshot after each.
    pub(super) fn fence(&mut self, order: FenceOrder) -> Vec<Effect> {
        let effects = self.state.apply_order(&Order::from_bytes(&Order::Fence(LOST, order).into_bytes()).expect("it is readable"));
        let restored = State::restore(records(&self.state)).expect("it is readable");
        assert_eq!((restored.hash(), restored.fencings()), (self.state.hash(), self.state.fencings()));
        assert_eq!(self.state.check(), Ok(()));
        effects
    }

    pub(super) fn session_of_user(&mut self, server: u64, previous: Option<SessionId>) -> SessionId {
        self.session(server, 9, 9);
        let (client, connection, user) = (ClientGuid::from_u128(1), ConnectionId::new(7), Some("alice".into()));
        let started = self.outcome(server, Command::StartSession { client, connection, user, previous, id: None });
        let Ok(Outcome::SessionStarted { session }) = started else { panic!("{started:?}") };
        session
    }

    /// Only server 2 renews its incarnation.
    pub(super) fn lose_server(&mut self) {
        self.advance(TTL / 2);
        self.ask(2, Command::RenewServer);
        self.advance(TTL / 2 + Duration::from_secs(1));
    }

    fn fencing(&self) -> Fencing {
        self.state.fencings().remove(&LOST).unwrap_or_default()
    }

    pub(super) fn quarantine(&self) -> Quarantine {
        self.fencing().quarantine.expect("files are in quarantine")
    }
}

#[test]
fn only_the_files_that_a_silent_server_could_change_wait_for_its_fence() {
    let (mut world, _, two) = started(FENCING_SINCE);
    world.lose_server();
    assert!(is_parked(&world.ask(2, Command::Open(entry(two, 1)))));
    world.open_id(2, entry(two, 3));
    let Quarantine { lost, files, requests, .. } = world.quarantine();
    assert_eq!((lost.is_some(), files, requests), (true, 2, 1));
    assert_eq!(opened(&world.fence(FenceOrder::Fenced)), 0, "a fence counts only after its beginning is in the log");
    world.fence(FenceOrder::Begin);
    world.fence(FenceOrder::Declare(Vec::new()));
    assert_eq!(world.fencing().mounts.len(), 1, "the next leader needs the mounts");
    assert_eq!(opened(&world.fence(FenceOrder::Fenced)), 1);
    assert_eq!((world.fencing().phase, world.fencing().fences, world.fencing().quarantine), (FencePhase::Fenced, 1, None));
}

#[test]
fn nothing_waits_below_the_rule_level_or_after_a_reported_death_or_a_stop() {
    type End = fn(&mut World);
    let ends: [(u32, End); 3] = [
        (FENCING_SINCE - 1, World::lose_server),
        (FENCING_SINCE, |world| drop(world.ask(1, Command::ServerDied { removed: [].into() }))),
        (FENCING_SINCE, |world| drop(world.ask(1, Command::StopServer))),
    ];
    for (level, end) in ends {
        let (mut world, _, two) = started(level);
        end(&mut world);
        world.open_id(2, entry(two, 1));
        assert_eq!(world.fencing().quarantine, None);
    }
}

#[test]
fn a_machine_that_is_fenced_is_not_fenced_again_when_its_incarnation_ends() {
    let (mut world, ..) = started(FENCING_SINCE);
    world.fence(FenceOrder::Begin);
    world.fence(FenceOrder::Fenced);
    world.lose_server();
    assert_eq!(world.fencing().quarantine, None);
    world.fence(declaration());
    assert_eq!(world.fencing().phase, FencePhase::Armed);
}

#[test]
fn a_client_that_moves_waits_for_the_calls_of_its_old_server_file_by_file() {
    let (mut world, one, _) = started(FENCING_SINCE);
    let moved = world.session_of_user(2, Some(one));
    for number in [1, 2] {
        assert!(is_parked(&world.ask(2, Command::Open(writer(moved, number)))));
    }
    let Quarantine { oldest, newest: through, lost, .. } = world.quarantine();
    assert_eq!(lost, None);
    assert_eq!(opened(&world.fence(FenceOrder::Release { through: oldest - 1, except: Vec::new() })), 0, "an older answer");
    assert_eq!(opened(&world.fence(FenceOrder::Release { through, except: vec![file(2)] })), 1);
    assert_eq!(opened(&world.fence(FenceOrder::Release { through, except: Vec::new() })), 1);
}

#[test]
fn a_connection_that_ends_during_a_change_leaves_its_files_in_quarantine() {
    let (mut world, _, two) = started(FENCING_SINCE);
    world.fence(FenceOrder::Abandon(ConnectionId::new(7)));
    world.ask(1, Command::Disconnect { connection: ConnectionId::new(7) });
    assert!(is_parked(&world.ask(2, Command::Open(entry(two, 1)))));
}

#[test]
fn no_server_resolves_a_rename_or_lists_its_folder_while_it_can_still_land() {
    let (mut world, _, two) = started(FENCING_SINCE);
    world.standing(1, rename(7, None));
    world.lose_server();
    assert!(is_parked(&world.ask(2, Command::Open(listing(two)))));
    assert_eq!(world.state.doubts().count(), 0);
    assert_eq!([7, 8].map(|number| world.state.since_interrupted_rename(&file(number)).is_some()), [true, false]);
    let through = world.quarantine().newest;
    assert_eq!(opened(&world.fence(FenceOrder::Release { through, except: Vec::new() })), 1);
    assert_eq!(world.state.doubts().count(), 1);
}

#[test]
fn a_restored_cluster_fences_no_machine() {
    let (mut world, ..) = started(FENCING_SINCE);
    world.state.begin_anew();
    assert!(world.state.fencings().is_empty());
}
