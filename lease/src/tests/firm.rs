//! The table's side of firm custody. `tests/custody` simulates it together with the servers' side.

use std::sync::Arc;
use std::time::Duration;

use super::fencing::{LOST, declaration};
use super::intents::answers;
use super::world::{World, file, leased, open};
use crate::limits::{CUSTODY, DURABLE_TIMEOUT_MAX};
use crate::{
    Access, Action, Borrower, Caching, Command, CreateGuid, Custodian, CustodyChange, CustodyCommand, DurableRequest, EarlyCommand,
    EarlyNames, EarlyOpen, Effect, FIRM_CUSTODY_SINCE, FenceOrder, FileKey, Folder, Intent, IntentCommand, NameChange, NewName,
    Open, OpenId, Operation, Outcome, Rejection, Seal, ServerId, SessionId, Settlement, ShareId, StandingChange, Writes,
};

const ID: OpenId = OpenId::new(5);

fn folder() -> Folder {
    file(9).into()
}

fn inside(open: Open) -> Open {
    Open { parent: Some(folder().id), name: r"a\b\c\report.doc".into(), ..open }
}

fn durable(session: SessionId) -> Open {
    let durable = Some(DurableRequest::V2 { create_guid: CreateGuid::from_u128(1), timeout: CUSTODY, persistent: false });
    Open { durable, ..inside(leased(session, 1, Caching::RWH)) }
}

/// Server 1 has the folder, and has granted a durable open of file 1 early.
struct Lent {
    world: World,
    old: SessionId,
    /// A session of the same user and client on server 2.
    new: SessionId,
    /// A session of another client on server 2.
    other: SessionId,
    seal: Seal,
}

impl Lent {
    fn new() -> Lent {
        let mut world = World::under(FIRM_CUSTODY_SINCE);
        world.ask(1, Command::AcceptFreeUse);
        let (old, new, other) = (world.session_of_user(1, None), world.session_of_user(2, None), world.session(2, 2, 1));
        for for_changes in [false, true] {
            world.act(1, Action::Early(EarlyCommand::Borrow { folder: folder(), path: r"a\b\c".into(), for_changes }));
            assert_eq!(world.state.early_grant(&durable(old)).is_some(), for_changes);
        }
        let seal = world.state.early_grant(&durable(old)).unwrap().sealer().unwrap()(ID);
        Lent { world, old, new, other, seal }
    }

    fn kill(&mut self) {
        self.world.ask(1, Command::ServerDied { removed: [].into() });
    }

    fn ask_back(&mut self, id: OpenId, seal: Seal, open: Open) -> Result<Outcome, Rejection> {
        answers(&self.world.act(2, Action::Early(EarlyCommand::Reclaim { id, seal, open: Box::new(open) })).1).remove(0)
    }

    fn reclaim(&mut self) {
        assert_eq!(self.ask_back(ID, self.seal, durable(self.new)), Ok(Outcome::Noted));
    }

    fn fence(&mut self) {
        self.world.fence(FenceOrder::Begin);
        self.world.fence(FenceOrder::Fenced);
    }

    fn release(&mut self) {
        self.world.fence(FenceOrder::Release { through: u64::MAX, except: Vec::new() });
    }

    /// The client moves to server 2, and the record of server 1 comes too late.
    fn leave(&mut self) {
        self.new = self.world.session_of_user(2, Some(self.old));
        assert_eq!(self.ask_back(ID, self.seal, durable(self.new)), Err(Rejection::FileNotAvailable));
        let early = EarlyOpen { id: ID, folder: folder().id, open: durable(self.old), written: true, deleting: false };
        assert_eq!(self.world.outcome(1, Command::Custody(CustodyCommand::Record(Box::new(early)))), Err(Rejection::NoSuchSession));
        self.world.ask(1, Command::Custody(CustodyCommand::Return(folder())));
    }

    fn use_file(&mut self, open: Open) {
        let open = self.world.open_id(2, open);
        self.world.ask(2, Command::Close { session: self.other, open });
    }
}

#[test]
fn a_seal_is_the_same_in_every_version() {
    assert_eq!(Lent::new().seal, Seal(15778));
}

#[test]
fn a_client_reclaims_only_its_own_open_and_only_once() {
    let mut it = Lent::new();
    it.kill();
    let own = durable(it.new);
    let wrong = [
        (OpenId::new(6), own.clone()),
        (ID, Open { file: file(2), ..own.clone() }),
        (ID, Open { session: it.other, ..own.clone() }),
        (ID, Open { share_id: ShareId::new(3), ..own.clone() }),
        (ID, Open { durable: Some(DurableRequest::V1), ..own.clone() }),
        (ID, Open { lease: leased(it.new, 2, Caching::RWH).lease, ..own.clone() }),
    ];
    for (id, open) in wrong {
        assert_eq!(it.ask_back(id, it.seal, open), Err(Rejection::NoSuchDurableOpen));
    }
    it.reclaim();
    assert!(it.world.state.file_of_kept(ID).is_some());
    assert_eq!(it.ask_back(ID, it.seal, own), Err(Rejection::NoSuchDurableOpen));
}

#[test]
fn an_orphan_ends_with_whatever_would_end_a_recorded_open() {
    type Story = fn(&mut Lent);
    let stories: [(&str, Story, bool); 8] = [
        ("an open under its own lease", |it| _ = it.world.open_id(2, inside(leased(it.new, 1, Caching::RWH))), true),
        ("an open with the same key by another client", |it| it.use_file(inside(leased(it.other, 1, Caching::RWH))), false),
        (
            "a named stream",
            |it| it.use_file(Open { file: FileKey { stream: Some("s".into()), ..file(1) }, ..open(it.other) }),
            true,
        ),
        ("another client's open", |it| it.use_file(inside(open(it.other))), false),
        ("an open that names no folder", |it| it.use_file(open(it.other)), false),
        ("the timeout", |it| drop(it.world.advance(DURABLE_TIMEOUT_MAX)), false),
        ("a look at attributes", |it| it.use_file(Open { access: Access(Access::READ_ATTRIBUTES), ..open(it.other) }), true),
        ("an open of another file", |it| it.use_file(Open { file: file(2), ..inside(open(it.other)) }), true),
    ];
    for (name, story, survives) in stories {
        let mut it = Lent::new();
        it.kill();
        story(&mut it);
        assert_eq!(it.ask_back(ID, it.seal, durable(it.new)).is_ok(), survives, "{name}");
    }
}

#[test]
fn of_two_orphans_of_one_file_the_newer_one_stays() {
    let (mut it, newer) = (Lent::new(), OpenId::new(6));
    let seal = it.world.state.early_grant(&durable(it.old)).unwrap().sealer().unwrap()(newer);
    it.kill();
    it.reclaim();
    assert_eq!(it.ask_back(newer, seal, durable(it.new)), Ok(Outcome::Noted));
    assert_eq!(it.world.state.opens().map(|open| open.id).collect::<Vec<_>>(), [newer]);
}

#[test]
fn an_orphan_is_damaged_whenever_a_recorded_open_would_be() {
    type Story = fn(&mut Lent);
    let power_cut: Story = |it| {
        it.world.fence(FenceOrder::NoteWrites(Writes::Lost, it.world.state.unstored_opens(folder().volume)));
        it.kill();
        it.reclaim();
    };
    let stories: [(&str, Story, Writes); 10] = [
        ("a reported death", |it| (it.kill(), it.reclaim()).1, Writes::Unstored),
        ("a silent server", |it| (it.world.lose_server(), it.reclaim()).1, Writes::Doubted(LOST)),
        ("its fence", |it| (it.world.lose_server(), it.fence(), it.reclaim()).2, Writes::Lost),
        ("a later fence", |it| (it.world.lose_server(), it.reclaim(), it.fence()).2, Writes::Lost),
        ("an earlier fence", |it| (it.fence(), it.world.lose_server(), it.reclaim()).2, Writes::Lost),
        ("its word", |it| (it.world.lose_server(), it.reclaim(), it.release()).2, Writes::Unstored),
        ("a reboot", |it| (it.world.lose_server(), it.world.fence(FenceOrder::LoseWrites), it.reclaim()).2, Writes::Lost),
        ("a client that moves", |it| (it.leave(), it.reclaim()).1, Writes::Doubted(LOST)),
        ("its old server's word", |it| (it.leave(), it.release(), it.reclaim()).2, Writes::Unstored),
        ("a power cut of a local disk", power_cut, Writes::Lost),
    ];
    for (name, story, expected) in stories {
        let mut it = Lent::new();
        it.world.fence(declaration());
        story(&mut it);
        assert_eq!(it.world.state.writes_of(&file(1), ID), Some(expected), "{name}");
    }
}

#[test]
fn only_a_new_file_passes_a_server_that_is_late_with_its_folder() {
    let Lent { mut world, other, .. } = Lent::new();
    world.parks(2, Command::Open(inside(open(other))));
    world.parks(2, Command::Open(Open { file: file(2), created: true, ..inside(open(other)) }));
    for granted in [1, 0] {
        let effects = world.advance(CUSTODY);
        assert_eq!(answers(&effects).len(), granted);
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Custody { .. })), "the table repeats the recall");
    }
    world.lose_server();
    assert_eq!(world.state.counts().opens, 2);
}

#[test]
fn the_rename_of_a_folder_recalls_the_folders_below_it() {
    for (path, waits) in [("a", true), (r"a\b", true), (r"a\bc", false)] {
        let change = NameChange::Rename(NewName::new("z".into(), file(7).file, None));
        let intent = Intent::new(file(8), path.into(), file(7).file, change).of_folder(true);
        assert_eq!(answers(&Lent::new().world.act(2, IntentCommand::Intend(Arc::new(intent))).1).is_empty(), waits, "{path}");
    }
}

#[test]
fn the_log_decides_the_first_mark_for_deletion_through_a_recorded_open() {
    let Lent { world, old: session, .. } = Lent::new();
    let mut custodian = Custodian::new(Duration::ZERO);
    custodian.change(1, folder(), CustodyChange::Lent { first_open: ID }, Duration::ZERO);
    let request = Open { access: Access(Access::DELETE), delete_on_close: true, ..inside(open(session)) };
    custodian.open(world.state.early_grant(&request).unwrap(), 1, Duration::ZERO).unwrap();
    custodian.record_now(ID);
    let mark = Command::Operate { session, open: ID, operation: Operation::Dispose { delete: true } };
    assert_eq!(custodian.answer(&mark, Duration::ZERO), None);
}

#[test]
fn a_report_makes_a_new_file_known() {
    let mut world = Lent::new().world;
    world.act(1, Action::Early(EarlyCommand::Report(EarlyNames { made: vec![file(1).behind()], lost: Vec::new() })));
    assert_eq!([1, 2].map(|number| world.state.has_heard_of(&file(number))), [true, false]);
}

#[test]
fn a_server_asks_for_a_folder_once_it_has_settled_its_changes_there() {
    let mut world = World::under(FIRM_CUSTODY_SINCE);
    world.ask(1, Command::AcceptFreeUse);
    world.session(1, 1, 1);
    let removal = Intent::new(file(1), r"a\b\c\report.doc".into(), folder().id, NameChange::Remove);
    let intent = world.standing(1, removal);
    let request_of = |borrower: Borrower<'_>| world.state.borrow_request(folder(), r"a\b\c\next.doc", true, &borrower);
    assert_eq!(request_of(Borrower::new(ServerId::new(1))), None);
    let has_ended = |change: StandingChange<'_>| matches!(change, StandingChange::Intent(asked) if asked.sequence == intent);
    let request = request_of(Borrower::with_ended_changes(ServerId::new(1), &has_ended)).unwrap();

    // The table itself lends the folder only after the settlement.
    assert_eq!(answers(&world.act(1, Action::Early(request.clone())).1), [Err(Rejection::FileNotAvailable)]);
    world.settle(1, intent, Settlement::Done);
    assert_eq!(answers(&world.act(1, Action::Early(request)).1), [Ok(Outcome::Noted)]);
}
