//! Delegations and their recall (RFC 8881, 10.4, 18.6, 20.2).

use crate::client::{CALLBACK_PROGRAM, CALLED_BACK, Client, Connection, Opened};
use crate::numbers::{BOTH, CallbackOp, FILE_SYNC, Op, READ, Status, WRITE, attr};
use crate::ops::{
    ANONYMOUS, CURRENT, Open, StateId, close, link, lookup, mode, op, open, put, read, read_dir, remove, rename, set, size, write,
};
use crate::stage::{OTHER, Stage, until};
use crate::xdr::xdr;

/// Opens a file, closes it, and keeps the delegation. Its kind has the number of the access.
#[track_caller]
pub(crate) fn delegated(holder: &mut Client, name: &str, access: u32) -> Opened {
    let opened = holder.open(&open(name, access));
    let (kind, state) = opened.delegation.expect("a delegation");
    assert_eq!(kind, access);
    holder.on(&opened.file, close(opened.state)).ok();
    Opened { state, ..opened }
}

/// Waits for the recall of a delegation.
pub(crate) fn await_recall(holder: &mut Client, held: &Opened) {
    let mut call = holder.called_with(CallbackOp::Recall);
    assert_eq!((call.state(), call.bool(), &call.opaque()), (held.state, false, &held.file));
    call.end();
}

#[track_caller]
pub(crate) fn give_back(holder: &mut Client, held: &Opened) {
    holder.on(&held.file, op(Op::DelegReturn).state(held.state)).ok().end();
}

#[test]
fn a_delegation_needs_a_back_channel_the_shares_consent_and_no_writer() {
    let stage = Stage::with_other(|share| share.nfs_delegations = false);
    stage.put("f", "");
    stage.put("../other/f", "");
    let (mut plain, mut client) = (stage.client("a"), stage.client_with("b", CALLED_BACK));
    assert_eq!(plain.open(&open("f", WRITE)).delegation, None);
    assert_eq!(client.open(&open("f", READ)).delegation, None);
    let other = client.share(OTHER);
    assert_eq!(client.open_at(&other, &open("f", READ)).delegation, None);
}

#[test]
fn readers_share_a_file_and_each_can_only_read_under_its_delegation() {
    let stage = Stage::new();
    stage.put("f", "data");
    let mut readers = ["a", "b"].map(|name| stage.client_with(name, CALLED_BACK));
    let all = readers.each_mut().map(|reader| delegated(reader, "f", READ));
    for (reader, held) in readers.iter_mut().zip(&all) {
        reader.on(&held.file, read(held.state, 0, 4)).ok();
        assert_eq!(reader.on(&held.file, write(held.state, 0, FILE_SYNC, "lost")).status, Status::OpenMode);
        assert_eq!(reader.run(&[op(Op::FreeStateId).state(held.state)]).status, Status::LocksHeld);
        give_back(reader, held);
        assert_eq!(reader.on(&held.file, read(held.state, 0, 4)).status, Status::BadStateId);
    }
}

#[test]
fn a_holder_sees_its_own_changes_in_the_attributes() {
    let stage = Stage::new();
    let mut holder = stage.client_with("a", CALLED_BACK);
    stage.put("f", "");
    let (top, held) = (holder.top.clone(), delegated(&mut holder, "f", READ));
    assert_eq!(holder.attribute(&held.file, attr::LINKS).u32(), 1);
    for (change, links) in [(link("g"), 2), (remove("g"), 1)] {
        holder.between(&held.file, &top, change).ok();
        assert_eq!(holder.attribute(&held.file, attr::LINKS).u32(), links);
    }
}

#[test]
fn a_change_on_the_host_recalls_even_if_the_holder_writes_next() {
    let stage = Stage::new();
    let mut holder = stage.client_with("a", CALLED_BACK);
    for (name, access) in [("read", READ), ("written", WRITE)] {
        stage.put(name, "old");
        let held = delegated(&mut holder, name, access);
        stage.put(name, "restored");
        if access == WRITE {
            holder.on(&held.file, write(held.state, 0, FILE_SYNC, "R")).ok();
        }
        await_recall(&mut holder, &held);
        // Linux takes the attributes from before the return for those of its own cache.
        let at_return = holder.attribute(&held.file, attr::CHANGE).u64();
        give_back(&mut holder, &held);
        assert_ne!(holder.attribute(&held.file, attr::CHANGE).u64(), at_return);
    }
}

#[test]
fn a_change_by_another_client_waits_for_the_return_of_a_read_delegation() {
    let stage = Stage::new();
    let (mut holder, mut other) = (stage.client_with("a", CALLED_BACK), stage.client("b"));
    for (name, change) in [
        ("opened", vec![open("opened", WRITE).unchecked(&size(0)).pack()]),
        ("written", vec![lookup("written"), write(ANONYMOUS, 0, FILE_SYNC, "next")]),
        ("set", vec![lookup("set"), set(ANONYMOUS, &size(0))]),
        ("removed", vec![remove("removed")]),
        ("renamed", vec![op(Op::SaveFh), rename("renamed", "new")]),
    ] {
        stage.put(name, "data");
        let held = delegated(&mut holder, name, READ);
        let request = other.in_sequence(&[vec![put(&other.top)], change].concat());
        other.connection.send(&request);
        await_recall(&mut holder, &held);
        assert_eq!(stage.get(name), b"data", "{name}");
        give_back(&mut holder, &held);
        other.connection.receive().ok();
        assert!(!stage.path(name).exists() || stage.get(name) != b"data", "{name}");
    }
}

#[test]
fn a_writer_hands_in_its_data_and_its_opens_before_a_reader_gets_the_file() {
    let stage = Stage::new();
    stage.put("f", "");
    let (mut holder, mut reader) = (stage.client_with("a", CALLED_BACK), stage.client("b"));
    let held = delegated(&mut holder, "f", WRITE);
    let request = reader.in_sequence(&[put(&reader.top), open("f", READ).pack(), read(CURRENT, 0, 4)]);
    reader.connection.send(&request);
    await_recall(&mut holder, &held);
    // The slot is busy, so a replay must not start the request again.
    assert_eq!(Connection::to(stage.address).compound(&request).status, Status::Delay);

    holder.on(&held.file, write(held.state, 0, FILE_SYNC, "kept")).ok();
    // CLAIM_DELEG_CUR_FH.
    let claim = |state| Open { claim: xdr().u32(5).state(state), ..open("", BOTH) };
    assert_eq!(holder.on(&held.file, claim(StateId { other: [2; 12], ..held.state }).pack()).status, Status::BadStateId);
    let handed_in = holder.open_at(&held.file, &claim(held.state));
    give_back(&mut holder, &held);
    assert!(reader.connection.receive().ok().0.ends_with(b"kept"));
    holder.on(&held.file, write(handed_in.state, 4, FILE_SYNC, "!")).ok();
}

#[test]
fn a_client_is_told_of_a_lost_back_channel_and_binds_another() {
    /// SEQ4_STATUS_CB_PATH_DOWN_SESSION.
    const PATH_DOWN: u32 = 0x200;
    let stage = Stage::new();
    stage.put("f", "");
    let (mut holder, mut other) = (stage.client_with("a", CALLED_BACK), stage.client("b"));
    let held = delegated(&mut holder, "f", READ);
    let flags = |client: &mut Client| client.run(&[]).ok().words::<9>()[8];
    holder.connection = Connection::to(stage.address);
    until("the server misses the back channel", || flags(&mut holder) == PATH_DOWN);
    let request = other.in_sequence(&[put(&other.top), remove("f")]);
    other.connection.send(&request);

    holder.run(&[op(Op::BackchannelCtl).words(&[CALLBACK_PROGRAM, 1, 0])]).ok().end();
    // CDFC4_BACK_OR_BOTH.
    holder.connection.run(&[op(Op::BindConnToSession).fixed(&holder.session).u32(7).bool(false)]).ok();
    assert_eq!(flags(&mut holder), 0);
    await_recall(&mut holder, &held);
    give_back(&mut holder, &held);
    other.connection.receive().ok();
}

#[test]
fn a_delegation_gives_no_right_that_its_user_lacks() {
    let stage = Stage::new();
    let mut holder = stage.client_with("a", CALLED_BACK);
    let made = holder.open(&open("own", BOTH).unchecked(&mode(0o600)));
    holder.on(&made.file, close(made.state)).ok();
    let held = Opened { state: made.delegation.expect("a delegation").1, ..made };
    // The owner's program may have opened the file before its chmod.
    holder.on(&held.file, set(held.state, &mode(0o400))).ok();
    holder.on(&held.file, write(held.state, 0, FILE_SYNC, "mine")).ok();
    holder.connection.uid += 1;
    for operation in [read(held.state, 0, 4), write(held.state, 0, FILE_SYNC, "lost")] {
        assert_eq!(holder.on(&held.file, operation).status, Status::Access);
    }
    await_recall(&mut holder, &held);
}

#[test]
fn a_question_for_the_size_recalls_a_write_delegation_and_outlasts_a_silent_holder() {
    let stage = Stage::new();
    let (mut holder, mut other) = (stage.client_with("a", CALLED_BACK), stage.client("b"));
    for name in ["asked", "listed"] {
        stage.put(name, "");
        let held = delegated(&mut holder, name, WRITE);
        if name == "asked" {
            assert_eq!(other.attribute(&held.file, attr::SIZE).u64(), 0);
        } else {
            other.at_top(read_dir(0, 0, 512, &[attr::SIZE])).ok();
        }
        await_recall(&mut holder, &held);
        holder.on(&held.file, write(held.state, 0, FILE_SYNC, "kept")).ok();
        give_back(&mut holder, &held);
        assert_eq!(other.attribute(&held.file, attr::SIZE).u64(), 4);
    }
}
