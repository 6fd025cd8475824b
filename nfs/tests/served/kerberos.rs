//! Kerberos: contexts, the level of a share, and the state of one user or machine beside others.

use std::net::SocketAddr;

use files::NfsSecurity;
use identity::Sid;
use identity::fuzz::token_of;

use crate::client::{CALLED_BACK, Client, Connection, TERMS, Terms, exchange_id};
use crate::delegations::{await_recall, delegated, give_back};
use crate::gss::{Context, DATA, DESTROY, KRB5, KRB5I, KRB5P, RPCSEC_GSS};
use crate::numbers::{BOTH, FILE_SYNC, Op, READ, Status, WRITE, attr};
use crate::ops::{ANONYMOUS, close, exclusive, link, lookup, mkdir, mode, op, open, put, read, remove, rename, set, write};
use crate::stage::{LEASE_TIME, OTHER, SHARE, Stage, until};
use crate::versions::{take, walk, with_copies};
use crate::xdr::{Reader, Xdr, xdr};

/// The replies with RPCSEC_GSS_CREDPROBLEM and RPCSEC_GSS_CTXPROBLEM, behind the xid.
const UNKNOWN: [u32; 4] = [1, 1, 1, 13];
const ENDED: [u32; 4] = [1, 1, 1, 14];
const ACCEPTED: [u32; 4] = [1, 0, RPCSEC_GSS, 28];

fn demanding(level: NfsSecurity) -> Stage {
    Stage::in_domain(|share| share.nfs_security = level)
}

fn connected(address: SocketAddr, user: &str, service: u32) -> Connection {
    let mut connection = Connection::to(address);
    connection.context = Some(Context::of(address, user, service));
    connection
}

fn protected_exchange_id() -> Xdr {
    let allowed = [Op::Close as u32, Op::Write as u32];
    op(Op::ExchangeId).u64(1).opaque("pc").words(&[0, 1]).bitmap(&[Op::CreateSession as u32]).bitmap(&allowed).count(0)
}

/// A machine with SP4_MACH_CRED, on which alice is at work.
fn workstation(stage: &Stage, terms: Terms) -> Client {
    let mut client = Client::register_on(connected(stage.address, "pc$", KRB5I), protected_exchange_id(), terms);
    client.act_as("alice", KRB5P);
    client.mount()
}

impl Client {
    fn act_as(&mut self, user: &str, service: u32) {
        self.connection.context = Some(Context::of(self.connection.address, user, service));
    }
}

/// None if the server ends the connection.
fn exchange(address: SocketAddr, call: &Xdr) -> Option<Reader> {
    let mut connection = Connection::to(address);
    connection.send_record(call).and_then(|()| connection.read_record()).ok()
}

fn verdict(address: SocketAddr, call: &Xdr) -> Option<[u32; 4]> {
    exchange(address, call).map(|mut reply| (reply.u32(), reply.words()).1)
}

#[test]
fn each_level_carries_short_and_long_data() {
    let stage = demanding(NfsSecurity::Krb5);
    let mut client = workstation(&stage, TERMS);
    for (service, length) in [KRB5, KRB5I, KRB5P].into_iter().flat_map(|service| [(service, 1), (service, 20_001)]) {
        client.act_as("alice", service);
        let (made, data) = (client.create(&format!("{service}-{length}")), vec![7; length]);
        client.on(&made.file, write(made.state, 0, FILE_SYNC, &data)).ok();
        assert_eq!(client.content(&made.file), data);
    }
}

#[test]
fn a_context_needs_a_fresh_ticket_with_a_pac() {
    let (stage, used) = (demanding(NfsSecurity::Sys), token_of("alice", 600, true));
    assert!(Context::create(stage.address, &used, KRB5).is_some());
    for token in [used, token_of("alice", 0, true), token_of("alice", 600, false), identity::fuzz::token(9, 0, true), vec![1]] {
        assert!(Context::create(stage.address, &token, KRB5).is_none());
    }
}

#[test]
fn a_call_counts_once_and_only_as_it_was_sent() {
    let stage = demanding(NfsSecurity::Sys);
    for service in [KRB5I, KRB5P] {
        let context = Context::of(stage.address, "alice", service);
        let [oldest, early, late, mut changed] = [(); 4].map(|()| context.header(1, DATA));
        changed.0[0] ^= 1;
        let verdicts = [&late, &early, &early, &changed].map(|call| verdict(stage.address, call));
        assert_eq!(verdicts, [Some(ACCEPTED), Some(ACCEPTED), None, Some(UNKNOWN)]);

        let empty = xdr().words(&[0, 1, 0]);
        let status = |call: Xdr| context.unprotect(exchange(stage.address, &call).unwrap()).words::<6>()[5];
        assert_eq!(status(context.header(1, DATA).then(&context.protect(&empty))), 0);
        let of_last_call = context.protect(&empty);
        assert_eq!(status(context.header(1, DATA).then(&of_last_call)), 4);
        let mut damaged = context.header(1, DATA).then(&context.protect(&empty));
        *damaged.0.last_mut().unwrap() ^= 1;
        assert_eq!(status(damaged), 4);

        context.number.set(context.window);
        assert_eq!([&context.header(1, DATA), &oldest].map(|call| verdict(stage.address, call)), [Some(ACCEPTED), None]);
        context.number.set(1 << 31);
        assert_eq!(verdict(stage.address, &context.header(1, DATA)), Some(ENDED));
    }
}

#[test]
fn a_context_ends_when_it_is_destroyed_expires_or_is_one_too_many() {
    let stage = demanding(NfsSecurity::Sys);
    let send = |context: &Context, procedure| verdict(stage.address, &context.header(1, procedure)).unwrap();
    let [destroyed, idle, busy, of_bob] = ["alice", "alice", "alice", "bob"].map(|user| Context::of(stage.address, user, KRB5I));
    assert_eq!([send(&destroyed, DESTROY), send(&destroyed, DATA)], [ACCEPTED, UNKNOWN]);
    for _ in 0..64 {
        Context::of(stage.address, "alice", KRB5);
        assert_eq!(send(&busy, DATA), ACCEPTED);
    }
    assert_eq!([send(&idle, DATA), send(&of_bob, DATA)], [UNKNOWN, ACCEPTED]);
    let short = Context::create(stage.address, &token_of("carol", 3, true), KRB5).unwrap();
    until("the context has ended", || [ENDED, UNKNOWN].contains(&send(&short, DATA)));
}

#[test]
fn a_weaker_request_learns_the_levels_and_nothing_else() {
    let stage = demanding(NfsSecurity::Krb5i);
    let mut client = workstation(&stage, TERMS);
    let (made, top) = (client.create("file"), client.top.clone());
    let der = [6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 1, 2, 2];
    let flavor = |oid: &[u8], service| xdr().u32(RPCSEC_GSS).opaque(oid).words(&[0, service]);
    let for_macs = flavor(&der, KRB5I).then(&flavor(&der, KRB5P));
    let for_linux = flavor(&der[2..], KRB5I).then(&flavor(&der[2..], KRB5P));
    let levels = Reader(xdr().count(4).then(&for_macs).then(&for_linux).0);
    for context in [None, Some(Context::of(stage.address, "alice", KRB5))] {
        client.connection.context = context;
        assert_eq!(client.run(&[op(Op::PutRootFh), lookup(SHARE)]).status, Status::WrongSec);
        assert_eq!(client.at_top(lookup("file")).status, Status::WrongSec);
        assert_eq!(client.at_top(open("file", BOTH).pack()).status, Status::WrongSec);
        for operation in [read(made.state, 0, 1), op(Op::GetAttr).bitmap(&[attr::SIZE]), op(Op::SaveFh), close(made.state)] {
            let reply = client.compound(&[put(&made.file), operation]);
            assert_eq!((reply.status, reply.count), (Status::WrongSec, 2));
        }
        assert_eq!(client.run(&[op(Op::PutRootFh), op(Op::SecInfo).opaque(SHARE)]).ok(), levels);
        assert_eq!(client.on(&top, op(Op::SecInfo).opaque("missing")).ok(), levels);
        assert_eq!(client.on(&made.file, op(Op::SecInfoNoName).u32(0)).ok(), levels);
        assert_eq!(client.run(&[op(Op::PutRootFh), op(Op::SecInfo).opaque(OTHER)]).ok().words(), [7, 1]);
    }
}

#[test]
fn stateids_and_cached_replies_give_another_user_nothing() {
    let stage = demanding(NfsSecurity::Sys);
    let mut client = workstation(&stage, CALLED_BACK);
    let made = client.open(&open("file", BOTH).unchecked(&mode(0o600)));
    let exclusively = open("second", BOTH).exclusive(5);
    client.open(&exclusively);
    let request = client.in_sequence(&[put(&made.file), read(made.state, 0, 9)]);
    let reply = client.connection.compound(&request);
    client.act_as("alice", KRB5P);
    assert_eq!(client.connection.compound(&request), reply);
    let others = [None, Some(Context::of(stage.address, "bob", KRB5P))];
    for context in others.iter().cloned().chain([Some(Context::of(stage.address, "alice", KRB5))]) {
        client.connection.context = context;
        assert_eq!(client.connection.compound(&request).status, Status::SeqFalseRetry);
    }
    for context in others {
        client.connection.context = context;
        for state in [made.state, made.delegation.unwrap().1] {
            assert_eq!(client.on(&made.file, read(state, 0, 9)).status, Status::Access);
            assert_eq!(client.on(&made.file, write(state, 0, FILE_SYNC, "x")).status, Status::Access);
        }
        assert_eq!(client.on(&made.file, exclusive(0, 1).lock(made.state, "owner")).status, Status::Access);
        assert_eq!(client.on(&made.file, close(made.state)).status, Status::WrongCred);
        assert_eq!(client.at_top(exclusively.pack()).status, Status::Exist);
    }
}

#[test]
fn a_machine_closes_the_files_of_its_users_and_cannot_read_them() {
    let stage = Stage::in_domain(|share| {
        (share.nfs_security, share.allow) = (NfsSecurity::Krb5p, Some(vec![Sid::of_name("kerberos:alice@R")]));
    });
    assert_eq!(connected(stage.address, "pc$", KRB5).run(&[protected_exchange_id()]).status, Status::Inval);
    let mut told = connected(stage.address, "other$", KRB5I).run(&[protected_exchange_id()]).ok();
    assert_eq!((told.words::<5>()[4], told.bitmap(), told.bitmap()), (1, vec![Op::CreateSession as u32], vec![Op::Close as u32]));

    let mut client = workstation(&stage, TERMS);
    let made = client.create("file");
    client.act_as("pc$", KRB5P);
    assert_eq!(client.on(&made.file, read(made.state, 0, 1)).status, Status::Access);
    client.act_as("pc$", KRB5I);
    let reply =
        client.compound(&[put(&made.file), op(Op::GetAttr).bitmap(&[attr::SIZE]), close(made.state), read(ANONYMOUS, 0, 1)]);
    assert_eq!((reply.status, reply.count), (Status::WrongSec, 5));
    let without_open = client.compound(&[put(&made.file), op(Op::GetAttr).bitmap(&[attr::SIZE]), close(made.state)]);
    assert_eq!((without_open.status, without_open.count), (Status::Access, 3));
}

#[test]
fn auth_sys_cannot_write_through_the_open_of_a_kerberos_user_by_joining_it() {
    let stage = demanding(NfsSecurity::Sys);
    let mut client = workstation(&stage, TERMS);
    let made = client.open(&open("file", WRITE).unchecked(&mode(0o644)));
    client.connection.context = None;
    let joined = client.open(&open("file", READ));
    client.act_as("alice", KRB5P);
    client.on(&made.file, set(ANONYMOUS, &mode(0o600))).ok();
    client.connection.context = None;
    let statuses = [ANONYMOUS, joined.state].map(|state| client.on(&made.file, write(state, 0, FILE_SYNC, "x")).status);
    assert_eq!(statuses, [Status::Access; 2]);
}

#[test]
fn only_its_own_principal_manages_a_client_on_any_node() {
    let mut stage = demanding(NfsSecurity::Sys);
    let (second, mut client) = (stage.add_server(LEASE_TIME), workstation(&stage, TERMS));
    let made = client.open(&open("file", BOTH).unchecked(&mode(0o600)));
    client.on(&made.file, exclusive(0, 1).lock(made.state, "owner")).ok();
    let strangers = |address| [Connection::to(address), connected(address, "bob", KRB5I), connected(address, "pc$", KRB5)];
    for mut stranger in strangers(stage.address) {
        assert_eq!(stranger.run(&[client.sequence(1, 1, false)]).status, Status::ConnNotBoundToSession);
        assert_eq!(stranger.run(&[op(Op::BindConnToSession).fixed(&client.session).words(&[3, 0])]).status, Status::WrongCred);
        assert_eq!(stranger.run(&[op(Op::DestroySession).fixed(&client.session)]).status, Status::WrongCred);
    }
    for mut stranger in [stage.address, second].into_iter().flat_map(strangers) {
        assert_eq!(stranger.run(&[op(Op::DestroyClientId).u64(client.id)]).status, Status::StaleClientId);
        assert_eq!(stranger.run(&[TERMS.create_session(client.id, 2)]).status, Status::StaleClientId);
        // With one principal, this would be a restart of the client.
        let mut namesake = Client::register_on(stranger, exchange_id("pc", 2), TERMS).mount();
        assert_eq!(namesake.on(&made.file, exclusive(0, 1).test("owner")).status, Status::Denied);
    }

    assert_eq!(verdict(second, &client.connection.pack(&[])), Some(UNKNOWN));
    client.connection = connected(second, "pc$", KRB5I);
    (client.session, client.seqid) = (client.connection.run(&[TERMS.create_session(client.id, 2)]).ok().fixed(), 0);
    client.act_as("bob", KRB5P);
    assert_eq!(client.on(&made.file, read(made.state, 0, 1)).status, Status::Access);
    client.act_as("alice", KRB5P);
    client.on(&made.file, write(made.state, 5, FILE_SYNC, "x")).ok();
    assert_eq!(stage.client("other").on(&made.file, exclusive(0, 1).test("owner")).status, Status::Denied);
}

#[test]
fn a_user_without_a_uid_is_refused_and_a_machine_without_one_can_look() {
    let stage = Stage::in_domain(|share| share.permissions = Some(files::Permissions::Unix));
    let mut client = workstation(&stage, TERMS);
    assert_eq!(client.at_top(lookup("missing")).status, Status::Access);
    client.act_as("pc$", KRB5I);
    assert_eq!([client.at_top(lookup("missing")).status, client.at_top(mkdir("new")).status], [Status::NoEnt, Status::RoFs]);
}

#[test]
fn a_handle_does_not_lead_into_the_home_of_another_user() {
    let stage = Stage::in_domain(|share| (share.nfs_security, share.top) = (NfsSecurity::Krb5, vec!["%U".into()]));
    for user in ["alice", "bob"] {
        std::fs::create_dir(stage.path(user)).unwrap();
    }
    let mut client = workstation(&stage, TERMS);
    let (top, home, of_bob) = (client.top.clone(), client.find("alice"), client.find("bob"));
    let made = client.open_at(&home, &open("file", BOTH).unchecked(&mode(0o666)));
    assert_eq!(client.handle_after(&[put(&home), op(Op::LookupP)]), top);
    for folder in [&top, &of_bob] {
        assert_eq!(client.between(&made.file, folder, link("new")).status, Status::Access);
        assert_eq!(client.between(&home, folder, rename("file", "new")).status, Status::Access);
        for change in [mkdir("new"), remove("bob"), remove("alice"), set(ANONYMOUS, &mode(0)), open("new", BOTH).guarded().pack()] {
            let status = client.on(folder, change).status;
            assert!([Status::RoFs, Status::Access].contains(&status), "{status:?}");
        }
    }
    client.act_as("bob", KRB5P);
    assert_eq!(client.on(&home, lookup("missing")).status, Status::Access);
    for operation in [read(made.state, 0, 1), read(ANONYMOUS, 0, 1), op(Op::GetAttr).bitmap(&[attr::SIZE])] {
        assert_eq!(client.on(&made.file, operation).status, Status::Access);
    }
}

#[test]
fn only_its_user_reaches_the_previous_versions_of_a_home() {
    let stage = Stage::in_domain(|share| {
        (share.nfs_security, share.top) = (NfsSecurity::Krb5, vec!["%U".into()]);
        with_copies(share);
    });
    std::fs::create_dir(stage.path("alice")).unwrap();
    stage.put("alice/file", "old");
    take(&stage, "one");
    let mut client = workstation(&stage, TERMS);
    let [home, list, file] = ["alice", "alice/.snapshot", "alice/.snapshot/one/file"].map(|path| walk(&mut client, path));
    assert_eq!(client.content(&file), b"old");
    assert_eq!(client.at_top(lookup(".snapshot")).status, Status::NoEnt);
    client.act_as("bob", KRB5P);
    for (handle, operation) in [(&home, lookup(".snapshot")), (&list, lookup("one")), (&file, read(ANONYMOUS, 0, 1))] {
        assert_eq!(client.on(handle, operation).status, Status::Access);
    }
}

#[test]
fn a_delegation_is_recalled_while_each_user_of_its_machine_still_has_a_ticket() {
    let stage = demanding(NfsSecurity::Krb5i);
    stage.put("file", "data");
    let mut client = workstation(&stage, CALLED_BACK);
    let held = delegated(&mut client, "file", READ);
    Context::create(stage.address, &token_of("carol", 200, true), KRB5I).unwrap();
    await_recall(&mut client, &held);
    give_back(&mut client, &held);
    assert_eq!(client.open(&open("file", READ)).delegation, None);
}
