//! Clients, sessions, slots and the reply cache (RFC 8881, 2.10, 18.34 to 18.37, 18.46, 18.50).

use std::time::Duration;

use crate::client::{Client, Connection, TERMS, Terms, exchange_id};
use crate::numbers::{BOTH, Op, READ, Status, UNSTABLE};
use crate::ops::{ANONYMOUS, mkdir, op, open, put, read, write};
use crate::stage::{Stage, until};

/// EXCHGID4_FLAG_CONFIRMED_R.
const CONFIRMED: u32 = 1 << 31;

#[test]
fn create_session_confirms_a_client_and_can_be_repeated() {
    let stage = Stage::new();
    let mut connection = Connection::to(stage.address);
    let mut registered = connection.run(&[exchange_id("a", 1)]).ok();
    let (id, seqid) = (registered.u64(), registered.u32());
    assert_eq!(registered.u32() & CONFIRMED, 0);
    assert_eq!(connection.run(&[TERMS.create_session(!id, seqid)]).status, Status::StaleClientId);
    assert_eq!(connection.run(&[TERMS.create_session(id, seqid + 1)]).status, Status::SeqMisordered);
    assert_eq!(connection.run(&[Terms { bytes: 10, ..TERMS }.create_session(id, seqid)]).status, Status::TooSmall);

    let first = connection.run(&[TERMS.create_session(id, seqid)]).ok();
    assert_eq!(connection.run(&[TERMS.create_session(id, seqid)]).ok(), first);
    let mut second = connection.run(&[Terms { slots: 1000, ..TERMS }.create_session(id, seqid + 1)]).ok();
    assert_ne!(second.fixed::<16>(), first.0[..16]);
    let [echoed, _flags, _padding, _request_bytes, _reply_bytes, cached_bytes, operations, slots] = second.words();
    assert_eq!([echoed, cached_bytes, operations, slots], [seqid + 1, TERMS.cached_bytes, TERMS.operations, 64]);

    let mut again = connection.run(&[exchange_id("a", 1)]).ok();
    assert_eq!((again.u64(), again.words::<2>()[1] & CONFIRMED), (id, CONFIRMED));
}

#[test]
fn a_client_that_restarts_loses_its_state_and_no_other_user_takes_its_name() {
    let stage = Stage::new();
    let (mut before, mut other) = (stage.client("a"), stage.client("b"));
    before.open(&open("f", BOTH).guarded().denying(BOTH));
    let mut stranger = Connection::to(stage.address);
    stranger.uid = 1001;
    assert_eq!(stranger.run(&[exchange_id("a", 2)]).status, Status::ClidInUse);
    assert_eq!(other.at_top(open("f", READ).pack()).status, Status::ShareDenied);

    assert_ne!(Client::register(stage.address, "a", 2, TERMS).id, before.id);
    assert_eq!(before.run(&[]).status, Status::BadSession);
    other.open(&open("f", READ));
}

#[test]
fn a_silent_client_loses_its_opens_with_its_lease() {
    let mut stage = Stage::new();
    let mut other = stage.client("b");
    let mut silent = Client::register(stage.add_server(Duration::from_secs(2)), "a", 1, TERMS).mount();
    silent.open(&open("f", BOTH).guarded().denying(BOTH));
    until("the file is free", || other.at_top(open("f", READ).pack()).status == Status::Ok);
    silent.connection = Connection::to(silent.connection.address);
    assert_eq!(silent.run(&[]).status, Status::BadSession);
}

#[test]
fn sequence_comes_first_and_once() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    assert_eq!(client.connection.run(&[op(Op::PutRootFh)]).status, Status::OpNotInSession);
    assert_eq!(client.connection.compound(&[exchange_id("b", 1), op(Op::PutRootFh)]).status, Status::NotOnlyOp);
    assert_eq!(client.run(&[client.sequence(1, 1, false)]).status, Status::SequencePos);
    client.session[0] ^= 1;
    assert_eq!(client.run(&[]).status, Status::BadSession);
}

#[test]
fn each_slot_counts_its_own_requests() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    for (slot, seqid, expected) in [
        (1, 2, Status::SeqMisordered),
        (1, 1, Status::Ok),
        (1, 2, Status::Ok),
        (1, 4, Status::SeqMisordered),
        (1, 1, Status::SeqMisordered),
        (1, 3, Status::Ok),
        (3, 1, Status::Ok),
        (4, 1, Status::BadSlot),
    ] {
        let mut reply = client.connection.run(&[client.sequence(slot, seqid, false)]);
        assert_eq!(reply.status, expected, "request {seqid} in slot {slot}");
        if expected == Status::Ok {
            assert_eq!((reply.results.fixed(), reply.results.words()), (client.session, [seqid, slot, 3, 3, 0]));
        }
        reply.results.end();
    }
}

#[test]
fn a_replay_gets_the_cached_reply_even_on_a_new_connection() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let request = [client.sequence(1, 1, true), put(&client.top), mkdir("d")];
    let first = client.connection.compound(&request);
    assert_eq!(first.status, Status::Ok);
    assert_eq!(client.at_top(mkdir("d")).status, Status::Exist);
    assert_eq!(client.connection.compound(&request), first);
    assert_eq!(Connection::to(stage.address).compound(&request), first);
}

#[test]
fn a_session_keeps_to_its_limits() {
    let stage = Stage::new();
    stage.put("f", [7; 2000]);
    let mut client = stage.client_with("a", Terms { bytes: 1024, cached_bytes: 256, operations: 40, ..TERMS });
    let file = client.find("f");
    let reading = |client: &Client, seqid, cache| [client.sequence(1, seqid, cache), put(&file), read(ANONYMOUS, 0, 500)];
    assert_eq!(client.connection.run(&reading(&client, 1, true)).status, Status::RepTooBigToCache);
    assert_eq!(client.connection.run(&reading(&client, 2, false)).status, Status::Ok);
    assert_eq!(client.connection.compound(&reading(&client, 2, false)).status, Status::RetryUncachedRep);
    assert_eq!(client.compound(&[vec![put(&file)], vec![op(Op::GetFh); 38]].concat()).status, Status::RepTooBig);

    // SEQUENCE refuses these two, so the slot stays as it was.
    let next = client.sequence(1, 3, false);
    let long = [next.clone(), put(&file), write(ANONYMOUS, 0, UNSTABLE, [0; 1024])];
    assert_eq!(client.connection.compound(&long).status, Status::ReqTooBig);
    let many = [vec![next], vec![op(Op::PutRootFh); 40]].concat();
    assert_eq!(client.connection.compound(&many).status, Status::TooManyOps);
    assert_eq!(client.connection.compound(&many[..40]).status, Status::Ok);
}

#[test]
fn a_session_ends_through_a_bound_connection_and_its_client_after_it() {
    let stage = Stage::new();
    let (mut client, mut second) = (stage.client("a"), Connection::to(stage.address));
    let (end_session, end_client) = ([op(Op::DestroySession).fixed(&client.session)], [op(Op::DestroyClientId).u64(client.id)]);
    assert_eq!(second.run(&end_client).status, Status::ClientIdBusy);
    assert_eq!(second.run(&end_session).status, Status::ConnNotBoundToSession);
    let mut bound = second.run(&[op(Op::BindConnToSession).fixed(&client.session).u32(1).bool(false)]).ok();
    assert_eq!((bound.fixed(), bound.words()), (client.session, [1, 0]));
    second.run(&end_session).ok().end();
    assert_eq!(client.run(&[]).status, Status::BadSession);
    second.run(&end_client).ok().end();
    assert_eq!(second.run(&end_client).status, Status::StaleClientId);
}

#[test]
fn a_new_client_opens_files_once_it_has_completed_its_reclaim() {
    let stage = Stage::new();
    let mut client = Client::register(stage.address, "a", 1, TERMS);
    let top = client.share(crate::stage::SHARE);
    assert_eq!(client.on(&top, open("f", BOTH).guarded().pack()).status, Status::Grace);
    let mut client = client.mount();
    client.create("f");
    assert_eq!(client.run(&[op(Op::ReclaimComplete).bool(false)]).status, Status::CompleteAlready);
}
