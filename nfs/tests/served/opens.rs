//! OPEN, OPEN_DOWNGRADE, CLOSE and stateids (RFC 8881, 8.2, 9.7, 9.9, 18.2, 18.16, 18.18, 18.48).

use crate::numbers::{BOTH, FILE_SYNC, Op, READ, Status, WRITE};
use crate::ops::{
    ANONYMOUS, CURRENT, Open, StateId, close, mkdir, no_attributes, op, open, put, read, remove, size, symlink, write,
};
use crate::stage::Stage;
use crate::xdr::xdr;

#[test]
fn only_a_regular_file_is_opened() {
    let stage = Stage::new();
    stage.put("f", "");
    let mut client = stage.client("a");
    client.at_top(mkdir("d")).ok();
    client.at_top(symlink("l", "f")).ok();
    for (asked, expected) in [
        (open("missing", READ), Status::NoEnt),
        (open("d", READ), Status::IsDir),
        (open("l", READ), Status::Symlink),
        (open("f", 0), Status::Inval),
        (open("f", READ).denying(4), Status::Inval),
    ] {
        assert_eq!(client.at_top(asked.pack()).status, expected, "{asked:?}");
    }
    let (file, by_handle) = (client.find("f"), Open { claim: xdr().u32(4), ..open("", READ) });
    assert_eq!(client.open_at(&file, &by_handle).file, file);
    let reclaim = Open { claim: xdr().u32(1).u32(0), ..open("", READ) };
    // A Mac reclaims after its RECLAIM_COMPLETE, and gets only what the node has kept for it.
    client.on(&file, reclaim.pack()).ok();
    assert_eq!(stage.client("b").on(&file, reclaim.pack()).status, Status::NoGrace);
}

#[test]
fn each_create_mode_treats_an_existing_file_in_its_way() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.open(&open("f", BOTH).unchecked(&size(3)));
    assert_eq!(stage.get("f"), [0; 3]);
    assert_eq!(client.at_top(open("f", BOTH).guarded().pack()).status, Status::Exist);
    assert_eq!(client.at_top(open("f", BOTH).exclusive(1).pack()).status, Status::Exist);
    for (attributes, length) in [(no_attributes(), 3), (size(9), 3), (size(0), 0)] {
        assert_eq!(client.open(&open("f", BOTH).unchecked(&attributes)).file, made.file);
        assert_eq!(stage.get("f").len(), length);
    }

    let once = client.open(&open("once", BOTH).exclusive(1));
    assert_eq!(client.open(&open("once", BOTH).exclusive(1)).file, once.file);
    assert_eq!(client.at_top(open("once", BOTH).exclusive(2).pack()).status, Status::Exist);
    assert_eq!(stage.client("b").at_top(open("once", BOTH).exclusive(1).pack()).status, Status::Exist);
}

#[test]
fn share_reservations_bind_other_clients_both_ways() {
    let stage = Stage::new();
    stage.put("f", "");
    let (mut first, mut second) = (stage.client("a"), stage.client("b"));
    let modes = || [READ, WRITE, BOTH].into_iter().flat_map(|access| [0, READ, WRITE, BOTH].map(|deny| (access, deny)));
    for (access, deny) in modes() {
        let held = first.open(&open("f", access).denying(deny));
        for (wanted, denied) in modes() {
            let mut reply = second.at_top(open("f", wanted).denying(denied).pack());
            let expected = if wanted & deny | denied & access == 0 { Status::Ok } else { Status::ShareDenied };
            assert_eq!(reply.status, expected, "access {wanted} and deny {denied} beside access {access} and deny {deny}");
            if expected == Status::Ok {
                second.on(&held.file, close(reply.results.state())).ok();
            }
        }
        first.on(&held.file, close(held.state)).ok();
    }
}

#[test]
fn a_deny_mode_binds_another_owner_and_requests_without_an_open() {
    let stage = Stage::new();
    stage.put("f", "data");
    let (mut holder, mut other) = (stage.client("a"), stage.client("b"));
    let file = holder.open(&open("f", READ).denying(WRITE)).file;
    assert_eq!(holder.at_top(Open { owner: "second", ..open("f", WRITE) }.pack()).status, Status::ShareDenied);
    assert_eq!(other.on(&file, write(ANONYMOUS, 0, FILE_SYNC, "lost")).status, Status::Locked);
    assert_eq!(other.content(&file), b"data");
}

#[test]
fn an_owner_widens_and_narrows_its_open_under_one_stateid() {
    let stage = Stage::new();
    stage.put("f", "");
    let (mut client, mut other) = (stage.client("a"), stage.client("b"));
    let (narrow, wide) = (client.open(&open("f", READ)), client.open(&open("f", WRITE)).state);
    assert_eq!((narrow.state.seqid, wide), (1, StateId { seqid: 2, ..narrow.state }));
    client.on(&narrow.file, write(wide, 0, FILE_SYNC, "data")).ok();
    assert_eq!(other.at_top(open("f", READ).denying(WRITE).pack()).status, Status::ShareDenied);

    let downgrade = |state, access| op(Op::OpenDowngrade).state(state).words(&[0, access, 0]);
    let again = client.on(&narrow.file, downgrade(wide, READ)).ok().state();
    assert_eq!(again, StateId { seqid: 3, ..wide });
    assert_eq!(client.on(&narrow.file, write(again, 0, FILE_SYNC, "lost")).status, Status::OpenMode);
    assert_eq!(client.on(&narrow.file, downgrade(again, BOTH)).status, Status::Inval);
    other.open(&open("f", READ).denying(WRITE));
}

#[test]
fn a_stateid_is_valid_for_one_client_and_one_file_until_close() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let (made, other_file, newest) = (client.create("f"), client.create("g").file, client.open(&open("f", BOTH)).state);
    let cases = [
        (newest, Status::Ok),
        (StateId { seqid: 0, ..newest }, Status::Ok),
        (made.state, Status::OldStateId),
        (StateId { seqid: 3, ..newest }, Status::BadStateId),
        (StateId { other: [9; 12], ..newest }, Status::BadStateId),
    ];
    for (sent, expected) in cases {
        assert_eq!(client.on(&made.file, read(sent, 0, 1)).status, expected, "{sent:?}");
        assert_eq!(client.run(&[op(Op::TestStateId).count(1).state(sent)]).ok().words(), [1, expected as u32], "{sent:?}");
    }
    assert_eq!(client.on(&other_file, read(newest, 0, 1)).status, Status::BadStateId);
    assert_eq!(stage.client("b").on(&made.file, close(newest)).status, Status::BadStateId);
    assert_eq!(client.run(&[op(Op::FreeStateId).state(newest)]).status, Status::LocksHeld);
    client.on(&made.file, close(newest)).ok();
    assert_eq!(client.on(&made.file, read(newest, 0, 1)).status, Status::BadStateId);
}

#[test]
fn the_current_stateid_is_that_of_the_last_open_on_the_current_handle() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let making = open("f", WRITE).guarded().denying(BOTH).pack();
    client.compound(&[put(&client.top), making, write(CURRENT, 0, FILE_SYNC, "data"), close(CURRENT)]).ok();
    let file = client.find("f");
    assert_eq!(stage.client("b").content(&file), b"data");
    let reply = client.compound(&[put(&client.top), open("f", READ).pack(), put(&file), read(CURRENT, 0, 1)]);
    assert_eq!((reply.status, reply.count), (Status::BadStateId, 5));
}

#[test]
fn an_open_file_outlasts_its_name() {
    let stage = Stage::new();
    stage.put("f", "data");
    let mut client = stage.client("a");
    let opened = client.open(&open("f", READ));
    stage.client("b").at_top(remove("f")).ok();
    assert!(!stage.path("f").exists());
    let mut results = client.on(&opened.file, read(opened.state, 0, 9)).ok();
    assert_eq!((results.bool(), results.text().as_str()), (true, "data"));
    client.on(&opened.file, close(opened.state)).ok();
}
