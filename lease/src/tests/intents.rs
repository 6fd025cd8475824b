//! Intents: what they hold, and how they end.

use std::sync::Arc;
use std::time::Duration;

use super::snapshot::records;
use super::world::{TTL, World, file, leased, open};
use crate::levels::INTENTS_SINCE;
use crate::limits::{INTENT_AWAITED, LONG_TIMEOUT_MAX};
use crate::{
    Caching, Command, CreateGuid, DurableRequest, Effect, FileId, FileKey, Folder, Intent, IntentCommand, NameChange, NewName,
    Open, OpenId, Outcome, Reconnect, Rejection, Sequence, SessionId, Settlement, State,
};

const FOLDER: FileId = FileId::from_u128(100);

/// An open of the file `d\NUMBER`.
pub(super) fn entry(session: SessionId, number: u128) -> Open {
    Open { file: file(number), name: format!("d\\{number}").into(), parent: Some(FOLDER), ..open(session) }
}

/// An open of the folder `d` that asks for a lease.
pub(super) fn listing(session: SessionId) -> Open {
    Open { file: file(100), name: "d".into(), directory: true, access: crate::Access(1), ..leased(session, 0xd, Caching::R) }
}

/// The rename of `d\FROM` to `d\new`.
pub(super) fn rename(from: u128, replaces: Option<u128>) -> Intent {
    let name = NewName::new("d\\new".into(), FOLDER, replaces.map(FileId::from_u128));
    Intent::new(file(from), format!("d\\{from}").into(), FOLDER, NameChange::Rename(name))
}

/// The answers among these effects.
pub(super) fn answers(effects: &[Effect]) -> Vec<Result<Outcome, Rejection>> {
    effects
        .iter()
        .filter_map(|effect| if let Effect::Reply { outcome, .. } = effect { Some(outcome.clone()) } else { None })
        .collect()
}

pub(super) fn is_parked(effects: &[Effect]) -> bool {
    matches!(effects.last(), Some(Effect::Parked { .. }))
}

fn breaks(effects: &[Effect], of: &FileKey) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Break(notice) if notice.file == *of))
}

/// The caching that the one open among these effects has got.
fn granted(effects: &[Effect]) -> Caching {
    let opened = |answer| if let Ok(Outcome::Opened { lease, .. }) = answer { Some(lease) } else { None };
    answers(effects).into_iter().find_map(opened).expect("an open is answered").map_or(Caching::None, |lease| lease.state)
}

/// Two servers with a session each.
fn started() -> (World, SessionId, SessionId) {
    let mut world = World::under(INTENTS_SINCE);
    let (one, two) = (world.session(1, 1, 1), world.session(2, 2, 1));
    (world, one, two)
}

impl World {
    pub(super) fn intend(&mut self, server: u64, intent: Intent) -> (Sequence, Vec<Effect>) {
        self.act(server, IntentCommand::Intend(Arc::new(intent)))
    }

    /// An intent that the table grants at once.
    pub(super) fn standing(&mut self, server: u64, intent: Intent) -> Sequence {
        let (sequence, effects) = self.intend(server, intent);
        assert_eq!(answers(&effects), [Ok(Outcome::Clear)]);
        sequence
    }

    pub(super) fn settle(&mut self, server: u64, intent: Sequence, settlement: Settlement) -> Vec<Effect> {
        self.act(server, IntentCommand::Settle { intent, settlement }).1
    }

    pub(super) fn open_id(&mut self, server: u64, request: Open) -> OpenId {
        let answer = self.outcome(server, Command::Open(request));
        let Ok(Outcome::Opened { open, .. }) = answer else { panic!("{answer:?}") };
        open
    }

    fn paths(&self, number: u128) -> Vec<String> {
        self.state.paths_of(&file(number)).iter().map(ToString::to_string).collect()
    }
}

#[test]
fn below_its_rule_level_the_table_refuses_an_intent() {
    let mut world = World::under(INTENTS_SINCE - 1);
    assert_eq!(answers(&world.intend(1, rename(1, None)).1), [Err(Rejection::InvalidParameter)]);
}

#[test]
fn opens_of_the_renamed_and_the_replaced_file_wait_and_others_do_not() {
    let (mut world, _, two) = started();
    let intent = world.standing(1, rename(1, Some(2)));
    assert!(is_parked(&world.ask(2, Command::Open(entry(two, 1)))));
    assert!(is_parked(&world.ask(2, Command::Open(entry(two, 2)))));
    world.open_id(2, entry(two, 3));
    assert!(answers(&world.advance(Duration::from_secs(60))).is_empty(), "storage may hang, so time ends no hold");
    let opened = answers(&world.settle(1, intent, Settlement::NotDone));
    assert_eq!(opened.iter().filter(|answer| matches!(answer, Ok(Outcome::Opened { .. }))).count(), 2);
}

#[test]
fn a_file_that_is_open_is_not_replaced() {
    let (mut world, one, two) = started();
    world.open_id(2, entry(two, 2));
    let own = world.open_id(1, Open { access: crate::Access(crate::Access::DELETE), ..entry(one, 1) });
    assert_eq!(answers(&world.intend(1, rename(1, Some(2)).through(one, own)).1), [Err(Rejection::AccessDenied)]);
    assert_eq!(world.state.intents().count(), 0);
}

#[test]
fn two_changes_of_one_file_take_turns() {
    let (mut world, ..) = started();
    let first = world.standing(1, rename(1, None));
    assert!(is_parked(&world.intend(2, Intent::new(file(1), "d\\1".into(), FOLDER, NameChange::Remove)).1));
    assert!(answers(&world.settle(1, first, Settlement::Done)).contains(&Ok(Outcome::Clear)));
    assert_eq!(world.state.intents().map(|(request, _)| request.server.get()).collect::<Vec<_>>(), [2]);
}

fn removal_by_nfs() -> Intent {
    let request = crate::NfsRequest::new(crate::NfsClient::from_u128(1), 1);
    Intent::new(file(1), "d\\1".into(), FOLDER, NameChange::Remove).asked_by(Some(request))
}

#[test]
fn a_removal_has_lost_its_race_while_another_request_has_taken_the_name() {
    let mut world = World::under(crate::levels::OUTAGES_SINCE);
    let back = NameChange::Rename(NewName::new("d\\1".into(), FOLDER, None));
    let changes = [
        (rename(1, None), Settlement::NotDone, false),
        (rename(1, None), Settlement::Done, true),
        (Intent::new(file(1), "d\\new".into(), FOLDER, back), Settlement::Done, false),
        (Intent::new(file(1), "d\\1".into(), FOLDER, NameChange::Remove), Settlement::Done, true),
    ];
    for (change, settlement, has_lost) in changes {
        let intent = world.standing(1, change.clone());
        world.settle(1, intent, settlement);
        assert_eq!(world.state.has_lost_race(&removal_by_nfs()), has_lost, "{change}");
    }
}

#[test]
fn a_file_that_a_server_is_deleting_for_an_smb_client_is_not_removed_for_an_nfs_client() {
    for (level, answer) in
        [(crate::levels::OUTAGES_SINCE - 1, Ok(Outcome::Clear)), (crate::levels::OUTAGES_SINCE, Err(Rejection::BeingDeleted))]
    {
        let mut world = World::under(level);
        let session = world.session(1, 1, 1);
        let open = world.open_id(1, Open { access: crate::Access(crate::Access::DELETE), ..entry(session, 1) });
        world.ask(1, Command::Operate { session, open, operation: crate::Operation::Dispose { delete: true } });
        world.ask(1, Command::Close { session, open });
        assert_eq!(answers(&world.intend(2, removal_by_nfs()).1), [answer]);
        world.ask(1, Command::Deleted { file: file(1) });
        assert!(world.state.has_lost_race(&removal_by_nfs()));
    }
}

#[test]
fn a_folder_gets_no_lease_while_its_entries_change() {
    let (mut world, _, two) = started();
    let intent = world.standing(1, rename(1, None));
    assert!(is_parked(&world.ask(2, Command::Open(listing(two)))));
    assert_eq!(granted(&world.settle(1, intent, Settlement::Done)), Caching::R);

    assert!(breaks(&world.intend(1, rename(2, None)).1, &file(100)));
    assert!(is_parked(&world.ask(2, Command::Open(listing(two)))));
    assert_eq!(granted(&world.advance(INTENT_AWAITED)), Caching::None, "a change that hangs does not hold up a listing");
}

#[test]
fn a_lost_server_breaks_the_leases_of_a_folder_in_which_it_made_files() {
    let (mut world, _, two) = started();
    world.standing(1, Intent::create_in(Folder::beside(&file(100), FOLDER), "d".into()));
    assert_eq!(granted(&world.ask(2, Command::Open(listing(two)))), Caching::R);
    world.advance(TTL / 2);
    world.ask(2, Command::RenewServer);
    assert!(breaks(&world.advance(TTL / 2), &file(100)));
}

/// Server 1 is lost while it renames file 1, which a client of server 2 has open.
fn in_doubt() -> (World, u64) {
    let (mut world, _, two) = started();
    world.open_id(2, entry(two, 1));
    world.standing(1, rename(1, None));
    assert!(is_parked(&world.ask(2, Command::Open(entry(two, 1)))));
    world.advance(TTL / 2);
    world.ask(2, Command::RenewServer);
    assert!(matches!(answers(&world.advance(TTL / 2))[..], [Ok(Outcome::Opened { .. })]), "a doubt holds nothing");
    assert_eq!(world.paths(1), ["d\\1", "d\\new"]);
    let number = world.state.doubts().next().expect("the intent is in doubt").0;
    (world, number)
}

#[test]
fn the_first_server_that_has_looked_at_the_storage_ends_a_doubt() {
    for (done, path) in [(true, "d\\new"), (false, "d\\1")] {
        let (mut world, number) = in_doubt();
        world.act(2, IntentCommand::Resolve { number, done });
        world.act(2, IntentCommand::Resolve { number, done: !done });
        assert_eq!((world.paths(1), world.state.doubts().count()), (vec![path.to_owned()], 0));
    }
}

#[test]
fn the_table_forgets_a_doubt_that_no_server_ends() {
    let (mut world, _) = in_doubt();
    world.advance(LONG_TIMEOUT_MAX);
    assert_eq!(world.state.doubts().count(), 0);
}

#[test]
fn a_client_that_has_missed_the_answer_to_its_rename_reconnects_by_either_path() {
    let (mut world, one, two) = started();
    let create_guid = CreateGuid::from_u128(7);
    let durable = Some(DurableRequest::V2 { create_guid, timeout: Duration::from_secs(60), persistent: false });
    let lease = leased(one, 0xa, Caching::RWH).lease;
    let own = world.open_id(1, Open { lease, durable, access: crate::Access(crate::Access::DELETE | 3), ..entry(one, 1) });
    let intent = world.standing(1, rename(1, None).through(one, own));
    world.settle(1, intent, Settlement::Done);
    let repeated = world.standing(1, Intent { path: "d\\new".into(), ..rename(1, None) }.through(one, own));
    world.settle(1, repeated, Settlement::Done);
    world.ask(1, Command::StopServer);
    let asked = Reconnect { session: two, open: Some(own), file: None, create_guid: Some(create_guid), persistent: false, lease };
    assert_eq!(world.state.paths_for_reconnect(&asked), Some((file(1), vec!["d\\new".into(), "d\\1".into()])));
}

#[test]
fn a_folder_is_not_renamed_above_an_open_file_at_any_depth() {
    let (mut world, one, two) = started();
    world.open_id(2, Open { name: "d\\e\\1".into(), parent: Some(FileId::from_u128(101)), ..entry(two, 1) });
    let own = world.open_id(1, Open { lease: None, access: crate::Access(crate::Access::DELETE), ..listing(one) });
    let root = FileId::from_u128(99);
    let moved = Intent::new(file(100), "d".into(), root, NameChange::Rename(NewName::new("x".into(), root, None))).of_folder(true);
    assert_eq!(answers(&world.intend(1, moved.through(one, own)).1), [Err(Rejection::AccessDenied)]);
}

#[test]
fn a_snapshot_keeps_intents_in_each_phase_and_the_requests_behind_them() {
    let (mut world, _) = in_doubt();
    world.standing(2, rename(2, Some(3)));
    world.advance(INTENT_AWAITED);
    let young = world.standing(2, rename(4, None));
    assert!(is_parked(&world.intend(2, rename(4, None)).1));
    let restored = State::restore(records(&world.state)).unwrap();
    assert_eq!(restored.hash(), world.state.hash());
    world.state = restored;
    assert!(answers(&world.settle(2, young, Settlement::NotDone)).contains(&Ok(Outcome::Clear)));
}

#[test]
fn each_command_comes_back_from_the_log() {
    let (session, open, intent) = (SessionId::new(3), OpenId::new(4), Sequence::new(5));
    let link = NameChange::Link(NewName::new("é".into(), FOLDER, None));
    let intents = [
        rename(1, Some(2)).through(session, open),
        Intent::new(file(1), "a".into(), FOLDER, link),
        Intent::new(file(1), "a".into(), FOLDER, NameChange::Remove).of_folder(true),
        Intent::create_in(Folder::beside(&file(1), FOLDER), "".into()),
    ];
    let settled =
        [Settlement::Done, Settlement::NotDone, Settlement::Unknown].map(|settlement| IntentCommand::Settle { intent, settlement });
    let others =
        [IntentCommand::Accept, IntentCommand::Resolve { number: 9, done: false }, IntentCommand::KeepAtClose { session, open }];
    for command in intents.map(|intent| IntentCommand::Intend(Arc::new(intent))).into_iter().chain(settled).chain(others) {
        assert_eq!(IntentCommand::from_bytes(&command.to_bytes()), Some(command));
    }
}
