//! The table's side of custody. `tests/custody` simulates it together with the servers' side.

use std::time::Duration;

use super::snapshot::records;
use super::world::{World, file, leased, open};
use crate::levels::{CUSTODY_SINCE, PROMISES_BESIDE_CUSTODY_SINCE};
use crate::limits::{CUSTODY, OPENS_PER_CUSTODY};
use crate::{
    Access, ByteRange, Caching, Command, Custodian, CustodyAction, CustodyChange, CustodyCommand, EarlyOpen, Effect, Folder,
    FolderStatus, ForeignAccess, Group, NfsClient, NfsLock, NfsOwner, NfsOwnerId, Open, OpenId, Operation, Outcome, RangeLock,
    Rejection, Sequence, SessionId, Settings, ShareId, ShareSettings, State, Subject,
};

fn folder() -> Folder {
    file(9).into()
}

fn borrow() -> Command {
    Command::Custody(CustodyCommand::Borrow(folder()))
}

fn inside(open: Open) -> Open {
    Open { parent: Some(folder().id), ..open }
}

fn record(id: u64, open: Open) -> Command {
    let early = EarlyOpen { id: OpenId::new(id), folder: folder().id, open: inside(open), written: false, deleting: false };
    Command::Custody(CustodyCommand::Record(Box::new(early)))
}

/// Server 1 has the folder. Each server has a session.
fn lent() -> (World, SessionId, SessionId) {
    let mut world = World::new();
    world.apply(None, Command::RaiseRules { level: CUSTODY_SINCE - 1 });
    world.ask(1, Command::AcceptFreeUse);
    assert_eq!(world.outcome(1, borrow()), Err(Rejection::InvalidParameter), "the rule sleeps");
    world.apply(None, Command::RaiseRules { level: CUSTODY_SINCE });
    assert_eq!(world.outcome(1, borrow()), Ok(Outcome::Noted));
    let (own, other) = (world.session(1, 1, 1), world.session(2, 2, 1));
    (world, own, other)
}

fn answers_server_2(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Reply { to, outcome: Ok(_) } if to.server.get() == 2))
}

#[test]
fn each_request_about_a_file_waits_until_the_custody_ends() {
    let other = lent().2;
    let access =
        |parent| Command::ForeignAccess(ForeignAccess { file: file(1), parent, operation: Operation::Write { range: None } });
    let owner = NfsOwner { client: NfsClient::default(), owner: NfsOwnerId::default() };
    let lock = RangeLock { range: ByteRange::new(0, 1), exclusive: true };
    let requests = [
        Command::Open(inside(open(other))),
        Command::Open(open(other)),
        Command::Open(Open { file: folder().key(), directory: true, parent: Some(file(8).file), ..leased(other, 1, Caching::RH) }),
        access(Some(folder().id)),
        access(None),
        Command::NfsLock(NfsLock { file: file(1), name: "a".into(), owner, lock, wait: false, reclaim: false, allocation: 1 }),
    ];
    let ends =
        [Command::Custody(CustodyCommand::Return(folder())), Command::ServerDied { removed: [].into() }, Command::RenewServer];
    for (request, end) in requests.iter().flat_map(|request| ends.iter().map(move |end| (request, end))) {
        let mut world = lent().0;
        world.parks(2, request.clone());
        world.state = State::restore(records(&world.state)).unwrap();
        world.now = world.now.after(CUSTODY.saturating_sub(Duration::from_millis(1)));
        assert_eq!(world.apply(None, Command::Tick), []);
        world.now = world.now.after(Duration::from_millis((*end == Command::RenewServer).into()));
        assert!(answers_server_2(&world.ask(1, end.clone())), "{request} after {end}");
    }
}

#[test]
fn a_reclaim_without_a_grace_period_is_refused_and_does_not_wait() {
    let (mut world, _, other) = lent();
    assert_eq!(world.outcome(2, Command::Open(Open { reclaim: true, ..open(other) })), Err(Rejection::NoGrace));
}

#[test]
fn a_record_that_would_corrupt_the_table_is_refused() {
    let (mut world, own, other) = lent();
    let second = Open { file: file(2), ..open(own) };
    assert!(world.outcome(1, record(OPENS_PER_CUSTODY, leased(own, 1, Caching::RWH))).is_ok());
    for id in [0, OPENS_PER_CUSTODY, OPENS_PER_CUSTODY + 1] {
        assert_eq!(world.outcome(1, record(id, second.clone())), Err(Rejection::FileNotAvailable));
    }
    assert_eq!(world.outcome(2, record(1, Open { session: other, ..second })), Err(Rejection::FileNotAvailable));
    assert_eq!(world.outcome(1, record(1, open(own))), Err(Rejection::SharingViolation));
    assert_eq!(world.outcome(1, record(1, Open { file: file(2), ..leased(own, 1, Caching::R) })), Err(Rejection::KeyOnOtherFile));
}

#[test]
fn the_settings_of_a_share_hold_for_early_answers() {
    let (mut world, own, _) = lent();
    let mut grant = |share| {
        world.apply(None, Command::Configure(Settings { shares: [(ShareId::new(1), share)].into(), ..Settings::default() }));
        let wanted = Open { share_id: ShareId::new(1), ..inside(leased(own, 1, Caching::RWH)) };
        world.state.early_grant(&wanted).map(|grant| grant.lease.unwrap().state)
    };
    assert_eq!(grant(ShareSettings::default()), Some(Caching::RWH));
    assert_eq!(grant(ShareSettings { force_level2_oplock: true, ..ShareSettings::default() }), Some(Caching::RH));
    assert_eq!(grant(ShareSettings { continuously_available: true, ..ShareSettings::default() }), None);
}

#[test]
fn a_second_listing_of_a_folder_is_early_and_its_deletion_is_not() {
    let (mut world, own, _) = lent();
    let generic_read = inside(Open { directory: true, access: Access(0x0012_0089), ..open(own) });
    for id in 1..=2 {
        assert!(world.state.early_grant(&generic_read).is_some());
        assert!(world.outcome(1, record(id, generic_read.clone())).is_ok());
    }
    assert_eq!(world.state.early_grant(&Open { access: Access(Access::DELETE), ..generic_read }), None);
}

#[test]
fn the_stored_form_of_a_custody_stays() {
    let (mut world, own, other) = lent();
    world.ask(1, record(2, open(own)));
    world.parks(2, Command::Open(open(other)));
    let stored = world.state.view().records(&Group::Custody(folder())).remove(0);
    assert_eq!(stored.key, [&[9][..], &1_u64.to_be_bytes(), &9_u128.to_be_bytes(), &[0]].concat());
    assert_eq!(stored.value, [0x08, 1, 0x10, 1, 0x18, 1, 0x20, 1, 0x2a, 1, 0b10, 0x30, 0xdc, 0x0b]);
}

#[test]
fn a_server_leaves_a_folder_alone_after_three_recalls() {
    let (mut custodian, at) = (Custodian::new(Duration::from_secs(60)), Duration::from_secs);
    for second in [0, 11, 12, 13] {
        assert_eq!(custodian.status(folder(), at(second)), FolderStatus::Borrowable);
        custodian.change(second, folder(), CustodyChange::Recalled, at(second));
        custodian.admit(Sequence::new(second), &Command::Custody(CustodyCommand::Return(folder())).into());
        custodian.answered(Sequence::new(second), at(second), second, &Ok(Outcome::Noted));
    }
    assert_eq!(custodian.status(folder(), at(72)), FolderStatus::Unavailable);
    assert_eq!(custodian.status(folder(), at(73)), FolderStatus::Borrowable);
}

#[test]
fn a_server_returns_a_folder_only_after_its_request_to_borrow_it_is_answered() {
    let mut custodian = Custodian::new(Duration::ZERO);
    custodian.admit(Sequence::new(1), &borrow().into());
    custodian.change(1, folder(), CustodyChange::Recalled, Duration::ZERO);
    assert_eq!(custodian.actions(), []);
    custodian.answered(Sequence::new(1), Duration::ZERO, 2, &Err(Rejection::FileNotAvailable));
    assert_eq!(custodian.actions(), [CustodyAction::Ask(Box::new(Command::Custody(CustodyCommand::Return(folder()))))]);
}

#[test]
fn a_lent_folder_stops_only_the_promises_in_it() {
    let (mut world, own, other) = lent();
    let (elsewhere, refused) = (Folder::from(file(8)), Err(Rejection::FileNotAvailable));
    let names = |folder| Subject::names(folder).request_of(folder);
    world.ask(2, Command::AcceptFreeUse);
    world.apply(None, Command::RaiseRules { level: PROMISES_BESIDE_CUSTODY_SINCE - 1 });
    assert_eq!(world.outcome(2, names(elsewhere)), refused, "the rule sleeps");
    world.apply(None, Command::RaiseRules { level: PROMISES_BESIDE_CUSTODY_SINCE });
    assert_eq!(world.outcome(2, names(elsewhere)), Ok(Outcome::Clear));
    assert_eq!(world.outcome(1, names(folder())), Ok(Outcome::Clear));
    assert_eq!(world.outcome(1, Command::Custody(CustodyCommand::Borrow(elsewhere))), refused);

    // Without an open, the table cannot tell which folder the file is in.
    assert_eq!(world.outcome(2, Subject::file(&file(1)).request()), refused);
    let Ok(Outcome::Opened { open: id, .. }) = world.outcome(2, Command::Open(Open { parent: Some(elsewhere.id), ..open(other) }))
    else {
        panic!("nobody has the file open");
    };
    assert_eq!(world.outcome(2, Subject::file(&file(1)).request()), Ok(Outcome::Clear));
    world.ask(2, Command::Close { session: other, open: id });
    assert_eq!(world.state.early_grant(&inside(open(own))), None, "the other server caches the file");

    let effects = world.ask(2, names(folder()));
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Custody { change: CustodyChange::Recalled, .. })), "{effects:?}");
    assert!(!answers_server_2(&effects));
}
