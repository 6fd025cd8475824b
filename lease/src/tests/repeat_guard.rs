//! The guard for renames and removals that a lost custodian may have answered early.

use std::sync::Arc;

use super::intents::{entry, rename};
use super::repeats::of_smb;
use super::world::{World, client, file};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::{
    Access, Action, Borrower, Command, EarlierTry, FailoverCommand, Folder, OPTION_MAY_BE_ABANDONED, Open, RepeatCommand, ServerId,
    SessionId, Settlement,
};

fn folder() -> Folder {
    file(100).into()
}

/// Linux opens file 1 in order to rename it.
fn for_rename(session: SessionId) -> Open {
    Open { access: Access(Access::DELETE), options: OPTION_MAY_BE_ABANDONED, ..entry(session, 1) }
}

/// A client makes file 7 under the name of file 1.
fn refill(session: SessionId) -> Open {
    Open { file: file(7), created: true, ..entry(session, 1) }
}

impl World {
    /// Server 1 has the folder, and may answer the renames of client 1 early.
    fn with_custodian() -> (World, SessionId) {
        let mut world = World::under(REQUEST_KEYS_SINCE);
        world.ask(1, Command::AcceptFreeUse);
        world.act(1, Action::Failover(FailoverCommand::Accept));
        let session = world.session(1, 1, 1);
        let borrow = world.state.borrow_request_for(&for_rename(session), &Borrower::new(ServerId::new(1))).unwrap();
        world.act(1, Action::Early(borrow));
        assert!(world.state.early_grant(&for_rename(session)).is_some());
        (world, session)
    }

    fn guards(&self, of: u128, asking: u64) -> bool {
        self.state.guarded_folders(client(of), folder().volume, ServerId::new(asking)) == [folder()]
    }

    fn is_new_at(&self, number: u128, path: &str) -> bool {
        self.state.was_given_by_other_server(folder(), file(number).file, path)
    }

    fn lose_custodian(&mut self) {
        self.ask(1, Command::ServerDied { removed: [].into() });
    }
}

#[test]
fn a_custodian_names_each_client_before_its_first_early_change() {
    let (mut world, _) = World::with_custodian();
    let second = world.session(1, 2, 2);
    assert!(world.state.early_grant(&for_rename(second)).is_none());
    assert!(world.state.early_grant(&Open { options: 0, ..for_rename(second) }).is_some());
    assert!(world.state.early_grant(&Open { options: crate::OPTION_MAY_BE_REPEATED, ..for_rename(second) }).is_none());
    assert!(world.guards(1, 2) && !world.guards(2, 2));
    // The custodian knows its own changes.
    assert!(!world.guards(1, 1));
}

#[test]
fn only_a_name_that_was_given_since_counts() {
    let (mut world, _) = World::with_custodian();
    let rival = world.session(2, 2, 1);
    world.lose_custodian();
    world.ask(2, Command::Open(entry(rival, 2)));
    world.ask(2, Command::Open(refill(rival)));
    let moved = rename(3, None);
    world.intend(2, moved.clone());
    world.check_snapshot();
    assert!(world.guards(1, 2) && world.guards(1, 1));
    assert!(world.is_new_at(7, &refill(rival).name.to_uppercase()));
    assert!(world.is_new_at(3, &moved.new_name().unwrap().path));
    assert!(!world.is_new_at(3, &moved.path));
    assert!(!world.is_new_at(2, &entry(rival, 2).name));
    assert!(!world.is_new_at(1, &entry(rival, 1).name));
}

#[test]
fn a_name_counts_as_removed_by_another_server_once_its_intent_is_done() {
    for settlement in [Settlement::Done, Settlement::NotDone] {
        let (mut world, _) = World::with_custodian();
        world.lose_custodian();
        let intent = world.standing(2, rename(1, None));
        assert_eq!(world.state.was_removed_by_other_server(folder(), "d\\1"), None);
        world.settle(2, intent, settlement);
        world.check_snapshot();
        assert_eq!(world.state.was_removed_by_other_server(folder(), "d\\1"), Some(settlement == Settlement::Done));
        assert_eq!(world.state.was_removed_by_other_server(folder(), "d\\2"), Some(false));
    }
}

#[test]
fn the_first_change_of_the_client_ends_its_guard() {
    let changes: [fn(&mut World, SessionId); 3] = [
        |world, session| drop(world.ask(2, Command::Open(refill(session)))),
        |world, session| drop(world.intend(2, rename(3, None).with_key(Some(of_smb(session))))),
        |world, session| drop(world.repeat(2, RepeatCommand::NoteDone(Arc::new(rename(3, None).with_key(Some(of_smb(session))))))),
    ];
    for change in changes {
        let (mut world, _) = World::with_custodian();
        world.lose_custodian();
        let session = world.session(2, 1, 1);
        world.ask(2, Command::Open(entry(session, 2)));
        assert!(world.guards(1, 2));
        change(&mut world, session);
        assert!(!world.guards(1, 2));
    }
}

#[test]
fn a_living_custodian_records_a_change_after_the_end_of_its_session() {
    let (mut world, first) = World::with_custodian();
    world.outcome(1, Command::EndSession { session: first }).unwrap();
    world.repeat(1, RepeatCommand::NoteDone(Arc::new(rename(1, None).with_key(Some(of_smb(first)))))).unwrap();
    let second = world.session(2, 1, 2);
    assert_eq!(world.state.earlier_try(of_smb(second)), Some(EarlierTry::Done));
}

#[test]
fn the_return_of_a_folder_ends_its_guard_although_orphans_keep_its_record() {
    let (mut world, _) = World::with_custodian();
    world.state.edit_firm(folder(), |firm| firm.has_orphans = true);
    world.ask(1, Command::Custody(crate::CustodyCommand::Return(folder())));
    assert!(world.state.may_have_orphans_in(folder()));
    assert!(!world.guards(1, 2));
}
