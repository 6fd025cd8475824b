//! Byte-range locks (RFC 8881, 9, 18.10 to 18.12, 20.11).

use crate::client::{CALLED_BACK, Connection, Reply};
use crate::numbers::{BOTH, CallbackOp, Op, READ, Status};
use crate::ops::{Open, Range, StateId, close, exclusive, op, open, shared};
use crate::stage::Stage;

/// The lock that a refusal names.
#[track_caller]
pub(crate) fn in_the_way(mut reply: Reply) -> Range {
    assert_eq!(reply.status, Status::Denied);
    let (offset, length, kind) = (reply.results.u64(), reply.results.u64(), reply.results.u32());
    let _client = reply.results.u64();
    let holder = reply.results.opaque();
    assert!(holder.len() <= 20, "Linux 6.12 has no room for a holder's name of {} bytes", holder.len());
    reply.results.end();
    Range { kind, offset, length }
}

#[test]
fn locks_conflict_where_they_overlap_unless_both_are_shared() {
    let stage = Stage::new();
    let (mut first, mut second) = (stage.client("a"), stage.client("b"));
    let (made, opened) = (first.create("f"), second.open(&open("f", BOTH)).state);
    let (file, to_the_end) = (&made.file, shared(100, u64::MAX));
    let locks = first.on(file, exclusive(10, 10).lock(made.state, "locker")).ok().state();
    assert_eq!(first.on(file, to_the_end.lock_too(locks)).ok().state(), StateId { seqid: locks.seqid + 1, ..locks });
    for (wanted, held) in
        [(shared(19, 1), exclusive(10, 10)), (exclusive(0, 11), exclusive(10, 10)), (exclusive(1 << 62, 1), to_the_end)]
    {
        assert_eq!(in_the_way(second.on(file, wanted.test("locker"))), held);
        assert_eq!(in_the_way(second.on(file, wanted.lock(opened, "locker"))), held);
        assert_eq!(in_the_way(first.on(file, wanted.test("neighbour"))), held);
        first.on(file, wanted.test("locker")).ok().end();
    }
    let mut others = second.on(file, exclusive(0, 10).lock(opened, "locker")).ok().state();
    for wanted in [exclusive(20, 80), shared(100, 1)] {
        others = second.on(file, wanted.lock_too(others)).ok().state();
    }
}

#[test]
fn an_owner_splits_and_converts_its_locks_and_loses_them_at_close() {
    let stage = Stage::new();
    let (mut holder, mut other) = (stage.client("a"), stage.client("b"));
    let made = holder.create("f");
    let file = &made.file;
    let locks = holder.on(file, exclusive(0, 30).lock(made.state, "locker")).ok().state();
    let locks = holder.on(file, exclusive(10, 10).unlock(locks)).ok().state();
    holder.on(file, shared(0, 10).lock_too(locks)).ok();
    other.on(file, shared(0, 20).test("tester")).ok();
    assert_eq!(in_the_way(other.on(file, exclusive(0, 20).test("tester"))), shared(0, 10));
    assert_eq!(in_the_way(other.on(file, shared(0, 21).test("tester"))), exclusive(20, 10));
    // A further open of the client must not keep the locks.
    holder.open(&Open { owner: "second", ..open("f", READ) });
    holder.on(file, close(made.state)).ok();
    other.on(file, exclusive(0, u64::MAX).test("tester")).ok();
}

#[test]
fn a_lock_needs_a_range_an_open_mode_and_the_right_stateid() {
    let stage = Stage::new();
    stage.put("f", "");
    let mut client = stage.client("a");
    let opened = client.open(&open("f", READ));
    for (operation, expected) in [
        (shared(0, 0).lock(opened.state, "locker"), Status::Inval),
        (shared(u64::MAX - 1, 5).lock(opened.state, "locker"), Status::Inval),
        (exclusive(0, 1).lock(opened.state, "locker"), Status::OpenMode),
        (shared(0, 1).lock_too(opened.state), Status::BadStateId),
        (shared(0, 1).unlock(opened.state), Status::BadStateId),
    ] {
        assert_eq!(client.on(&opened.file, operation.clone()).status, expected, "{operation:?}");
    }
    assert_eq!(client.at_top(shared(0, 1).test("locker")).status, Status::IsDir);

    let locks = client.on(&opened.file, shared(0, 1).lock(opened.state, "locker")).ok().state();
    assert_eq!(client.run(&[op(Op::FreeStateId).state(locks)]).status, Status::LocksHeld);
    let unlocked = client.on(&opened.file, shared(0, 1).unlock(locks)).ok().state();
    assert_eq!(client.on(&opened.file, shared(0, 1).lock_too(locks)).status, Status::OldStateId);
    client.run(&[op(Op::FreeStateId).state(unlocked)]).ok();
    assert_eq!(client.on(&opened.file, shared(0, 1).lock_too(unlocked)).status, Status::BadStateId);
}

#[test]
fn a_client_that_waits_is_called_when_the_lock_is_free() {
    let stage = Stage::new();
    let (mut holder, mut waiter) = (stage.client("a"), stage.client_with("b", CALLED_BACK));
    let (made, opened) = (holder.create("f"), waiter.open(&open("f", BOTH)).state);
    let locks = holder.on(&made.file, exclusive(0, 1).lock(made.state, "holder")).ok().state();
    // WRITEW_LT.
    let waiting = Range { kind: 4, ..exclusive(0, 1) }.lock(opened, "waiter");
    assert_eq!(waiter.on(&made.file, waiting.clone()).status, Status::Denied);
    holder.on(&made.file, exclusive(0, 1).unlock(locks)).ok();

    let mut call = waiter.called_with(CallbackOp::NotifyLock);
    assert_eq!((&call.opaque(), call.u64(), call.text().as_str()), (&made.file, waiter.id, "waiter"));
    call.end();
    waiter.on(&made.file, waiting).ok();
    assert_eq!(in_the_way(holder.on(&made.file, shared(0, 1).test("holder"))), exclusive(0, 1));
}

/// Linux frees a stateid in the background after an unlock, and reuses the owner's name at once.
#[test]
fn a_late_free_of_a_stateid_leaves_the_next_lock_of_its_owner_usable() {
    let stage = Stage::new();
    let (mut client, mut beside) = (stage.client("one"), Connection::to(stage.address));
    let (made, range) = (client.create("file"), exclusive(0, 1));
    let mut locks = client.on(&made.file, range.lock(made.state, "owner")).ok().state();
    for round in 1..=50 {
        let unlocked = client.on(&made.file, range.unlock(locks)).ok().state();
        beside.send(&[client.sequence(1, round, false), op(Op::FreeStateId).state(unlocked)]);
        locks = client.on(&made.file, range.lock(made.state, "owner")).ok().state();
        beside.receive();
    }
}
