//! A new table gets a seed once, and an older one never.

use super::snapshot::records;
use super::world::{TTL, World};
use crate::levels::SEED_SINCE;
use crate::{ActionEntry, Command, Incarnation, LogTime, NoticeNumber, Request, RequestId, Sequence, State};

fn start(state: &mut State, server: u64, incarnation: u64) {
    let id = RequestId { incarnation: Incarnation::new(incarnation), ..World::id(server, 1) };
    let request = Some(Request { id, floor: Sequence::new(0), notices_seen: NoticeNumber::new(0) });
    drop(state.apply_action(&ActionEntry::new(LogTime::ZERO, request, Command::StartServer { ttl: TTL }.into())));
}

fn started_at(incarnation: u64) -> State {
    let mut state = State::new();
    drop(state.apply_action(&ActionEntry::new(LogTime::ZERO, None, Command::RaiseRules { level: SEED_SINCE }.into())));
    assert!(!state.has_known_a_server());
    start(&mut state, 1, incarnation);
    state
}

#[test]
fn tables_whose_first_servers_start_at_different_times_differ() {
    assert_ne!(started_at(1000).seed(), started_at(1001).seed());
}

#[test]
fn the_seed_outlasts_servers_and_snapshots() {
    let mut state = started_at(1000);
    let seed = state.seed().expect("a seed");
    start(&mut state, 1, 2000);
    start(&mut state, 2, 3000);
    let mut restored = State::restore(records(&state)).expect("its own records");
    restored.begin_anew();
    start(&mut restored, 1, 4000);
    assert_eq!((state.seed(), restored.seed()), (Some(seed), Some(seed)));
}

#[test]
fn a_table_that_has_served_under_older_rules_gets_none() {
    let mut world = World::under(SEED_SINCE - 1);
    world.apply(None, Command::RaiseRules { level: SEED_SINCE });
    start(&mut world.state, 1, 2000);
    start(&mut world.state, 3, 2000);
    assert_eq!(world.state.seed(), None);
}
