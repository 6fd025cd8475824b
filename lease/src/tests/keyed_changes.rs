//! Creations, alterations, deletions and replacing renames of clients that repeat their requests.

use std::sync::Arc;

use super::intents::{answers, entry, is_parked, rename};
use super::repeats::of_smb;
use super::world::{World, file};
use crate::{
    ALL_CHANGES_KEYED_SINCE, Access, Alteration, Aspect, Command, FileId, Intent, IntentCommand, NameChange, Open, Outcome,
    Rejection, RepeatCommand, SessionId, Settlement, Share,
};

const MODE: Alteration = Alteration { aspect: Aspect::Permissions, value: 5, is_uncertain: false };

fn of_first_file(change: NameChange, session: SessionId) -> Intent {
    Intent::new(file(1), "d\\1".into(), FileId::from_u128(100), change).with_key(Some(of_smb(session)))
}

fn creation(session: SessionId) -> Intent {
    Intent::make_marked(file(100).into(), "d\\1".into(), [9; 16]).with_key(Some(of_smb(session)))
}

/// The world has a session of client 1 at server 1, and one of its rival at server 2.
fn started(level: u32) -> (World, SessionId, SessionId) {
    let mut world = World::under(level);
    let own = world.session(1, 1, 1);
    let rival = world.session(2, 2, 1);
    (world, own, rival)
}

fn is_opened(answers: &[Result<Outcome, Rejection>]) -> bool {
    answers.iter().any(|answer| matches!(answer, Ok(Outcome::Opened { .. })))
}

#[test]
fn they_need_their_rule_level() {
    let (mut world, own, _) = started(ALL_CHANGES_KEYED_SINCE - 1);
    for intent in [creation(own), of_first_file(NameChange::Alter(MODE), own)] {
        assert_eq!(answers(&world.intend(1, intent).1), [Err(Rejection::InvalidParameter)]);
    }
}

#[test]
fn rivals_wait_until_a_change_in_doubt_is_decided() {
    let intents: [fn(SessionId) -> Intent; 2] = [creation, |own| of_first_file(NameChange::Alter(MODE), own)];
    for intent in intents {
        let (mut world, own, rival) = started(ALL_CHANGES_KEYED_SINCE);
        let standing = world.standing(1, intent(own));
        assert!(is_opened(&answers(&world.ask(1, Command::Open(entry(own, 1))))));
        assert!(is_opened(&answers(&world.ask(2, Command::Open(entry(rival, 2))))));
        assert!(is_parked(&world.ask(2, Command::Open(entry(rival, 1)))));
        assert!(!is_opened(&answers(&world.settle(1, standing, Settlement::Unknown))));
        assert!(is_parked(&world.intend(2, rename(1, None)).1));
        world.check_snapshot();
        let (number, _) = world.state.doubts().next().unwrap();
        assert!(is_opened(&answers(&world.act(2, IntentCommand::Resolve { number, done: true }).1)));
    }
}

#[test]
fn a_repeat_takes_the_steps_of_its_first_try_in_their_order() {
    let (mut world, own, _) = started(ALL_CHANGES_KEYED_SINCE);
    let size = Alteration { aspect: Aspect::Size(3), ..MODE };
    for (step, settlement) in [(size, Settlement::Done), (MODE, Settlement::Unknown)] {
        let standing = world.standing(1, of_first_file(NameChange::Alter(step), own));
        world.settle(1, standing, settlement);
    }
    let (number, _) = world.state.doubts().next().unwrap();
    for value in [6, 7] {
        world.repeat(2, RepeatCommand::ResolveAsUncertain { number, value }).unwrap();
    }
    world.check_snapshot();
    world.outcome(1, Command::EndSession { session: own }).unwrap();
    let key = of_smb(world.session(2, 1, 2));
    for step in [size, Alteration { value: 6, is_uncertain: true, ..MODE }] {
        assert_eq!(world.state.intent_of_earlier_try(key).unwrap().change, NameChange::Alter(step));
        world.repeat(2, RepeatCommand::Take(key)).unwrap();
    }
    assert_eq!(world.state.earlier_try(key), None);
}

#[test]
fn no_rename_overtakes_a_deletion_by_path() {
    let (mut world, own, _) = started(ALL_CHANGES_KEYED_SINCE);
    world.repeat(1, RepeatCommand::NoteDeletion(Arc::new(of_first_file(NameChange::Remove, own)))).unwrap();
    assert_eq!(answers(&world.intend(2, rename(1, None)).1), [Err(Rejection::BeingDeleted)]);
    world.outcome(1, Command::EndSession { session: own }).unwrap();
    world.standing(2, rename(1, None));
}

#[test]
fn a_rename_by_path_replaces_a_file_whose_opens_share_deletion() {
    let all = Share::READ | Share::WRITE | Share::DELETE;
    let cases = [(ALL_CHANGES_KEYED_SINCE, all, true), (ALL_CHANGES_KEYED_SINCE, Share::READ, false), (27, all, false)];
    for (level, shared, replaces) in cases {
        let (mut world, own, rival) = started(level);
        world.open_id(2, Open { share: Share(shared), ..entry(rival, 2) });
        let open = world.open_id(1, Open { access: Access(Access::DELETE), ..entry(own, 1) });
        let by_handle = rename(1, Some(2)).through(own, open);
        assert_eq!(answers(&world.intend(1, by_handle.clone()).1), [Err(Rejection::AccessDenied)]);
        let by_path = world.intend(1, by_handle.with_key(Some(of_smb(own)))).1;
        assert_eq!(answers(&by_path) == [Ok(Outcome::Clear)], replaces);
    }
}

#[test]
fn each_command_is_read_as_it_was_written() {
    let session = SessionId::new(1);
    let alteration = of_first_file(NameChange::Alter(Alteration { is_uncertain: true, ..MODE }), session);
    let resolution = IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number: 3, value: u64::MAX });
    for command in [IntentCommand::Intend(creation(session).into()), IntentCommand::Intend(alteration.into()), resolution] {
        assert_eq!(IntentCommand::from_bytes(&command.to_bytes()), Some(command));
    }
}
