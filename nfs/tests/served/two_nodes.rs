//! Two servers on one table and one folder. Both have the same IP address, as if that had moved.

use crate::client::{CALLED_BACK, Client, Connection, TERMS};
use crate::delegations::{await_recall, delegated, give_back};
use crate::listing::{Listing, fill};
use crate::locks::in_the_way;
use crate::numbers::{BOTH, Op, READ, Status, UNSTABLE, WRITE};
use crate::ops::{close, commit, exclusive, op, open, put, shared, write};
use crate::stage::{LEASE_TIME, Stage};

#[test]
fn deny_modes_locks_and_delegations_bind_the_clients_of_another_node() {
    let mut stage = Stage::new();
    let mut near = stage.client_with("a", CALLED_BACK);
    let mut far = Client::register(stage.add_server(LEASE_TIME), "b", 1, TERMS).mount();
    let made = near.open(&open("f", BOTH).guarded().denying(WRITE));
    near.on(&made.file, exclusive(0, 1).lock(made.state, "locker")).ok();
    assert_eq!(far.find("f"), made.file);
    assert_eq!(far.at_top(open("f", WRITE).pack()).status, Status::ShareDenied);
    assert_eq!(in_the_way(far.on(&made.file, shared(0, 1).test("locker"))), exclusive(0, 1));

    stage.put("g", "");
    let held = delegated(&mut near, "g", READ);
    let request = far.in_sequence(&[put(&far.top), open("g", WRITE).pack()]);
    far.connection.send(&request);
    await_recall(&mut near, &held);
    give_back(&mut near, &held);
    far.connection.receive().ok();
}

#[test]
fn a_client_keeps_its_open_its_lock_and_its_listing_at_the_next_node() {
    let mut stage = Stage::new();
    let (names, mut listing) = (fill(&stage), Listing::default());
    let (mut client, mut other) = (stage.client("a"), stage.client("b"));
    let (top, opened) = (client.top.clone(), client.open(&open(&names[0], BOTH)));
    let file = &opened.file;
    let locks = client.on(file, exclusive(0, 1).lock(opened.state, "locker")).ok().state();
    let verifier = client.on(file, commit()).ok().u64();
    assert!(!listing.turn(&mut client, &top));

    client.connection = Connection::to(stage.add_server(LEASE_TIME));
    assert_eq!(client.run(&[]).status, Status::BadSession);
    (client.session, client.seqid) = (client.connection.run(&[TERMS.create_session(client.id, 2)]).ok().fixed(), 0);
    let mut written = client.on(file, write(opened.state, 0, UNSTABLE, "data")).ok();
    assert_eq!(written.words(), [4, UNSTABLE]);
    assert_ne!(written.u64(), verifier, "the client has to send its uncommitted writes again");
    assert_eq!(listing.finish(&mut client, &top), names);
    assert_eq!(in_the_way(other.on(file, shared(0, 1).test("locker"))), exclusive(0, 1));
    client.on(file, exclusive(0, 1).unlock(locks)).ok();
    other.on(file, shared(0, 1).test("locker")).ok();
    client.on(file, close(opened.state)).ok();
    assert_eq!(other.content(file), b"data");
}

#[test]
fn a_close_that_has_missed_the_table_is_repeated_at_the_next_node() {
    let mut stage = Stage::new();
    stage.put("delegated", "");
    let (mut writer, mut holder) = (stage.client("a"), stage.client_with("b", CALLED_BACK));
    let opened = writer.open(&open("unshared", BOTH).guarded().denying(BOTH));
    let held = delegated(&mut holder, "delegated", READ);
    let next = stage.add_server(LEASE_TIME);
    let mut rival = Client::register(next, "c", 1, TERMS).mount();
    let request = rival.in_sequence(&[put(&rival.top), open("delegated", WRITE).pack()]);
    rival.connection.send(&request);
    await_recall(&mut holder, &held);
    stage.end_first_incarnation();

    let endings = [(writer, opened.file, close(opened.state)), (holder, held.file, op(Op::DelegReturn).state(held.state))];
    for (mut client, file, ending) in endings {
        assert_eq!(client.on(&file, ending.clone()).status, Status::Delay);
        // A repeat in this session would get BAD_STATEID, and the client would take its open for closed.
        assert_eq!(client.run(&[]).status, Status::BadSession);
        client.connection = Connection::to(next);
        (client.session, client.seqid) = (client.connection.run(&[TERMS.create_session(client.id, 2)]).ok().fixed(), 0);
        client.on(&file, ending).ok();
    }
    rival.connection.receive();
    rival.open(&open("delegated", WRITE));
    rival.open(&open("unshared", READ));
}

#[test]
fn a_waiting_open_is_cancelled_when_its_client_moves_without_other_opens() {
    for registers_anew in [false, true] {
        let mut stage = Stage::new();
        stage.put("f", "");
        let (mut moving, mut holder) = (stage.client("a"), stage.client_with("b", CALLED_BACK));
        let held = delegated(&mut holder, "f", READ);
        let request = moving.in_sequence(&[put(&moving.top), open("f", WRITE).pack()]);
        let next = stage.add_server(LEASE_TIME);
        moving.connection.send(&request);
        await_recall(&mut holder, &held);

        if registers_anew {
            Client::register(next, "a", 1, TERMS);
        } else {
            // The node refuses a client without opens, but still ends its former session.
            assert_eq!(Connection::to(next).run(&[TERMS.create_session(moving.id, 2)]).status, Status::StaleClientId);
        }
        give_back(&mut holder, &held);
        assert_eq!(moving.connection.receive().status, Status::Delay);
        // An OPEN that denies writing succeeds only if the cancelled OPEN has left nothing.
        holder.open(&open("f", READ).denying(WRITE));
    }
}

#[test]
fn a_client_without_opens_can_register_again_at_a_node_that_it_has_left() {
    let mut stage = Stage::new();
    stage.put("f", "data");
    let (first, second) = (stage.add_server(LEASE_TIME), stage.add_server(LEASE_TIME));
    for server in [first, second, first] {
        let mut client = Client::register(server, "a", 1, TERMS).mount();
        let opened = client.open(&open("f", READ));
        client.on(&opened.file, close(opened.state)).ok();
    }
}
