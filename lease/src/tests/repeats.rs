//! The records by which a repeated change of names finds its first try.

use std::sync::Arc;

use super::intents::{answers, entry, is_parked, rename};
use super::snapshot::records;
use super::world::{World, client, file};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::{
    Access, Command, EarlierTry, FileId, Intent, IntentCommand, NameChange, Open, Outcome, PlannedSpecial, Rejection,
    RepeatCommand, RequestKey, SessionId, Settlement, State,
};

const OF_NFS: RequestKey = RequestKey { client: crate::ClientGuid::from_u128(1), hash: 7, slot: 1, session: None };

pub(super) fn of_smb(session: SessionId) -> RequestKey {
    RequestKey { client: client(1), session: Some(session), ..OF_NFS }
}

impl World {
    pub(super) fn repeat(&mut self, server: u64, command: RepeatCommand) -> Result<Outcome, Rejection> {
        answers(&self.act(server, IntentCommand::Repeat(command)).1).remove(0)
    }

    fn rename_with(&mut self, key: RequestKey, settlement: Settlement) {
        let intent = self.standing(1, rename(1, None).with_key(Some(key)));
        self.settle(1, intent, settlement);
    }

    /// The table has to be the same after a snapshot.
    pub(super) fn check_snapshot(&self) {
        assert_eq!(State::restore(records(&self.state)).unwrap().digest_sum(), self.state.digest_sum());
    }
}

#[test]
fn keys_need_their_rule_level() {
    let mut world = World::under(REQUEST_KEYS_SINCE - 1);
    assert_eq!(world.repeat(1, RepeatCommand::Claim { slot: 1 }), Err(Rejection::InvalidParameter));
    assert_eq!(answers(&world.intend(1, rename(1, None).with_key(Some(OF_NFS))).1), [Err(Rejection::InvalidParameter)]);
}

#[test]
fn an_nfs_request_is_a_repeat_only_after_a_claim_and_only_once() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    world.rename_with(OF_NFS, Settlement::Done);
    let second = RequestKey { slot: 2, ..OF_NFS };
    assert_eq!(world.state.earlier_try(second), None);
    world.repeat(2, RepeatCommand::Claim { slot: OF_NFS.slot }).unwrap();
    world.check_snapshot();
    assert_eq!(world.state.earlier_try(second), Some(EarlierTry::Done));
    assert_eq!(world.state.earlier_try(RequestKey { client: client(2), ..second }), None);
    assert_eq!(world.repeat(2, RepeatCommand::Take(second)), Ok(Outcome::Noted));
    assert_eq!(world.repeat(2, RepeatCommand::Take(second)), Err(Rejection::InvalidParameter));
    // The reply to the repeat gets lost too.
    world.repeat(1, RepeatCommand::Claim { slot: second.slot }).unwrap();
    assert_eq!(world.state.earlier_try(RequestKey { slot: 3, ..OF_NFS }), Some(EarlierTry::Done));
}

#[test]
fn an_smb_request_is_a_repeat_only_in_a_later_session_and_until_it_is_forgotten() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    let first = world.session(1, 1, 1);
    world.rename_with(of_smb(first), Settlement::Done);
    assert_eq!(world.state.earlier_try(of_smb(first)), None);
    world.outcome(1, Command::EndSession { session: first }).unwrap();
    let second = world.session(2, 1, 2);
    assert_eq!(world.state.earlier_try(of_smb(second)), Some(EarlierTry::Done));
    world.repeat(2, RepeatCommand::Forget { slot: OF_NFS.slot }).unwrap();
    assert_eq!(world.state.earlier_try(of_smb(second)), None);
    let late = rename(1, None).with_key(Some(of_smb(first)));
    assert_eq!(answers(&world.intend(1, late).1), [Err(Rejection::NoSuchSession)]);
}

#[test]
fn a_change_in_doubt_holds_its_file_until_a_node_has_looked() {
    for done in [false, true] {
        let mut world = World::under(REQUEST_KEYS_SINCE);
        let rival = world.session(2, 2, 1);
        world.rename_with(OF_NFS, Settlement::Unknown);
        world.repeat(2, RepeatCommand::Claim { slot: OF_NFS.slot }).unwrap();
        assert_eq!(world.state.earlier_try(OF_NFS), Some(EarlierTry::Undecided));
        assert!(is_parked(&world.ask(2, Command::Open(entry(rival, 1)))));
        world.check_snapshot();
        let (number, _) = world.state.doubts().next().unwrap();
        let answered = answers(&world.act(2, IntentCommand::Resolve { number, done }).1);
        assert!(answered.iter().any(|answer| matches!(answer, Ok(Outcome::Opened { .. }))), "{answered:?}");
        assert_eq!(world.state.earlier_try(OF_NFS), done.then_some(EarlierTry::Done));
    }
}

#[test]
fn the_rename_of_a_folder_waits_for_an_undecided_change_below_it() {
    let of_folder = |number: u128, path: &str| {
        let name = crate::NewName::new(format!("{path}2").into(), FileId::from_u128(200), None);
        Intent::new(file(number), path.into(), FileId::from_u128(200), NameChange::Rename(name)).of_folder(true)
    };
    let mut world = World::under(REQUEST_KEYS_SINCE);
    let change = world.standing(1, rename(1, None).with_key(Some(OF_NFS)));
    assert!(!is_parked(&world.intend(2, of_folder(101, "e")).1));
    assert!(is_parked(&world.intend(2, of_folder(100, "d")).1));
    assert!(!answers(&world.settle(1, change, Settlement::Unknown)).contains(&Ok(Outcome::Clear)));
    world.check_snapshot();
    let (number, _) = world.state.doubts().next().unwrap();
    assert!(answers(&world.act(2, IntentCommand::Resolve { number, done: true }).1).contains(&Ok(Outcome::Clear)));
}

#[test]
fn the_intent_to_make_files_follows_a_renamed_folder() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    for (number, path) in [(100, "d"), (101, "d\\below"), (102, "d2")] {
        let intent = world.standing(1, Intent::create_in(file(number).into(), path.into()));
        world.settle(1, intent, Settlement::Unknown);
    }
    let (number, before) = world.state.doubts().map(|(number, intent)| (number, Arc::clone(intent))).next().unwrap();
    assert!(!world.state.may_have_moved(number, &before));
    let name = crate::NewName::new("e".into(), FileId::from_u128(200), None);
    let rename = world.standing(2, Intent::new(file(100), "d".into(), name.folder, NameChange::Rename(name)).of_folder(true));
    assert!(world.state.may_have_moved(number, &before));
    world.settle(2, rename, Settlement::Done);
    world.check_snapshot();
    assert!(world.state.may_have_moved(number, &before));
    assert_eq!(world.state.doubts().map(|(_, intent)| &*intent.path).collect::<Vec<_>>(), ["e", "e\\below", "d2"]);
}

fn special_file(path: &str) -> Intent {
    let plan = PlannedSpecial { fingerprint: 9, owners: Some((0, 1001)), mode: Some(0o640), name_changes: 0 };
    Intent::make_special(file(100).into(), path.into(), plan)
}

#[test]
fn the_name_of_a_new_special_file_is_held_until_a_node_has_looked() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    let intent = world.standing(1, special_file("d\\new"));
    world.settle(1, intent, Settlement::Unknown);
    world.check_snapshot();
    assert_eq!(answers(&world.intend(2, special_file("d\\NEW")).1), [Err(Rejection::SharingViolation)]);
    assert_eq!(answers(&world.intend(2, special_file("d\\other")).1), [Ok(Outcome::Clear)]);
    assert!(is_parked(&world.intend(2, rename(1, None)).1));
    let (number, doubted) = world.state.doubts().next().unwrap();
    assert_eq!(**doubted, special_file("d\\new"));
    assert!(answers(&world.act(2, IntentCommand::Resolve { number, done: false }).1).contains(&Ok(Outcome::Clear)));
}

#[test]
fn a_special_file_has_lost_its_race_if_a_rival_has_made_one_since_its_lookup() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    let late = special_file("d\\new");
    assert!(!world.state.has_lost_race(&late));
    let rival = world.standing(2, late.clone());
    world.settle(2, rival, Settlement::Done);
    assert!(world.state.has_lost_race(&late) && !world.state.has_lost_race(&special_file("d\\other")));
    let plan = PlannedSpecial { name_changes: world.state.intent_counts().name_changes, ..late.special.unwrap() };
    assert!(!world.state.has_lost_race(&Intent::make_special(file(100).into(), late.path, plan)));
}

#[test]
fn the_share_mode_of_its_folder_does_not_stop_a_special_file() {
    let mut world = World::under(REQUEST_KEYS_SINCE);
    let session = world.session(2, 2, 1);
    let access = Access(Access::DELETE);
    world.open_id(2, Open { access, share: crate::Share(0), lease: None, ..super::intents::listing(session) });
    assert_eq!(answers(&world.intend(1, special_file("d\\new")).1), [Ok(Outcome::Clear)]);
}

#[test]
fn a_deletion_by_a_mark_is_done_once_its_open_was_granted_and_its_file_is_gone() {
    for is_granted in [false, true] {
        let mut world = World::under(REQUEST_KEYS_SINCE);
        let first = world.session(1, 1, 1);
        let removal = Intent::new(file(1), "d\\1".into(), FileId::from_u128(100), NameChange::Remove).with_key(Some(of_smb(first)));
        let note = RepeatCommand::NoteDeletion(Arc::new(removal));
        world.repeat(1, note.clone()).unwrap();
        world.check_snapshot();
        if is_granted {
            world.open_id(1, Open { access: Access(Access::DELETE), delete_on_close: true, ..entry(first, 1) });
        }
        world.ask(1, Command::EndSession { session: first });
        let repeat = of_smb(SessionId::new(99));
        assert_eq!(world.state.earlier_try(repeat), is_granted.then_some(EarlierTry::Undecided));
        world.ask(1, Command::Deleted { file: file(1) });
        assert_eq!(world.state.earlier_try(repeat), is_granted.then_some(EarlierTry::Done));
        assert_eq!(world.repeat(1, note), Err(Rejection::NoSuchSession));
    }
}

#[test]
fn each_command_is_read_as_it_was_written() {
    let key = of_smb(SessionId::new(u64::MAX));
    let intent = Arc::new(rename(1, Some(2)).with_key(Some(key)));
    let commands = [
        RepeatCommand::NoteDeletion(Arc::clone(&intent)),
        RepeatCommand::NoteDone(Arc::clone(&intent)),
        RepeatCommand::Claim { slot: u64::MAX },
        RepeatCommand::Take(OF_NFS),
        RepeatCommand::Forget { slot: 0 },
    ];
    for command in
        commands.map(IntentCommand::Repeat).into_iter().chain([intent, special_file("d\\new").into()].map(IntentCommand::Intend))
    {
        assert_eq!(IntentCommand::from_bytes(&command.to_bytes()), Some(command));
    }
}
