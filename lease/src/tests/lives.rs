//! Which life of a server goes on.

use super::snapshot::records;
use super::world::World;
use crate::{Command, Incarnation, NodeId, ServerId, State};

/// Not one before or after it, not one that has ended, and none of a server that is not known.
#[test]
fn only_the_life_that_goes_on_is_current() {
    let mut world = World::new();
    let (server, life) = (ServerId::new(1), Incarnation::new(1));
    assert!(world.state.is_current(server, life));
    assert!(!world.state.is_current(server, Incarnation::new(0)));
    assert!(!world.state.is_current(server, Incarnation::new(2)));
    assert!(!world.state.is_current(ServerId::new(7), life));
    world.ask(1, Command::StopServer);
    assert!(!world.state.is_current(server, life));
}

#[test]
fn the_ended_server_of_a_removed_node_is_not_listed() {
    let listed = |state: &State| state.listed_servers().map(|server| server.id.get()).collect::<Vec<_>>();
    let mut world = World::under(7);
    world.state.set_member(NodeId::new(2), false);
    assert_eq!(listed(&world.state), [1, 2], "it still lives");
    world.ask(1, Command::StopServer);
    world.ask(2, Command::StopServer);
    assert_eq!(listed(&State::restore(records(&world.state)).expect("its own records")), [1]);
    world.state.set_member(NodeId::new(2), true);
    assert_eq!(listed(&world.state), [1, 2]);

    let mut older = World::under(6);
    let before = older.state.hash();
    older.state.set_member(NodeId::new(2), false);
    assert_eq!(older.state.hash(), before, "older versions do not note it");
}
