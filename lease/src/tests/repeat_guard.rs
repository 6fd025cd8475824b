//! The names that a custody of rule level 27 notes. A log of that level has to give the same table.

use std::sync::Arc;

use super::intents::{entry, rename};
use super::repeats::of_smb;
use super::world::{World, client, file};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::state::RepeatGuard;
use crate::{Action, Command, EarlierTry, EarlyCommand, FailoverCommand, Folder, Open, RepeatCommand, SessionId, Settlement};

fn folder() -> Folder {
    file(100).into()
}

impl World {
    /// Server 1 has the folder, and may answer the renames of client 1 early.
    fn with_custodian() -> (World, SessionId) {
        let mut world = World::under(REQUEST_KEYS_SINCE);
        world.ask(1, Command::AcceptFreeUse);
        world.act(1, Action::Failover(FailoverCommand::Accept));
        let session = world.session(1, 1, 1);
        let (folder, path, client) = (folder(), "d".into(), client(1));
        let borrow =
            EarlyCommand::BorrowForClient { folder, path, for_changes: true, client, may_reclaim: false, may_repeat: true };
        world.act(1, Action::Early(borrow));
        (world, session)
    }

    fn guard(&self) -> &RepeatGuard {
        &self.state.custody_record(folder()).unwrap().firm.as_ref().unwrap().repeat_guard
    }
}

#[test]
fn a_lost_custody_notes_the_names_of_other_servers_until_its_client_changes_one() {
    let (mut world, _) = World::with_custodian();
    world.ask(1, Command::ServerDied { removed: [].into() });
    let intent = world.standing(2, rename(1, None));
    world.settle(2, intent, Settlement::Done);
    world.check_snapshot();
    assert_eq!((world.guard().given_names.len(), world.guard().removed_names.len()), (1, 1));
    assert_eq!(world.guard().clients, [client(1)]);
    let session = world.session(2, 1, 1);
    world.ask(2, Command::Open(Open { file: file(7), created: true, ..entry(session, 1) }));
    assert_eq!(world.guard().clients, []);
}

#[test]
fn a_living_custodian_records_a_change_after_the_end_of_its_session() {
    let (mut world, first) = World::with_custodian();
    world.outcome(1, Command::EndSession { session: first }).unwrap();
    world.repeat(1, RepeatCommand::NoteDone(Arc::new(rename(1, None).with_key(Some(of_smb(first)))))).unwrap();
    let second = world.session(2, 1, 2);
    assert_eq!(world.state.earlier_try(of_smb(second)), Some(EarlierTry::Done));
}
