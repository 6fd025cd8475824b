//! Fragments, limits and damaged PDUs. The system tests `domain` and `failover/witness` have real clients.

use std::sync::Arc;

use identity::auth::{Acceptor, Users};
use identity::domain::{Query, SidType, look_up};
use identity::ndr::{Field, Reader, Writer};
use identity::{Sid, Token, fuzz as issue};

use super::association::{ARGUMENT_BYTES_MAX, Association, NDR, Received};
use super::lsa::Policies;
use super::{Fault, Interface, management, pdu, uuid};
use crate::config::Config;
use crate::wire::NtStatus;

fn config() -> Arc<Config> {
    let users = Users::parse("alice:0123456789abcdef0123456789abcdef").unwrap();
    Arc::new(Config { users, ..Config::new(([127, 0, 0, 1], 0).into()) })
}

fn bind() -> Vec<u8> {
    let start = Writer::default().short(2000).short(2000).u32(0).u32(1).short(0).short(1);
    pdu::encode(pdu::BIND, pdu::WHOLE, 1, &start.bytes(&Interface::Lsa.uuid()).u32(0).bytes(&uuid(NDR)).u32(2).0, 0)
}

fn bound() -> Association {
    let mut association = Association::new(config(), String::new(), &[Interface::Lsa], ARGUMENT_BYTES_MAX);
    assert!(matches!(association.receive_now(bind()), Some(Received::Reply(_))));
    association
}

fn request(flags: u8, arguments: &[u8]) -> Vec<u8> {
    pdu::encode(pdu::REQUEST, flags, 2, &[&[0; 8], arguments].concat(), 0)
}

#[test]
fn calls_and_answers_go_in_fragments() {
    let mut association = bound();
    association.receive_now(request(pdu::FIRST_FRAGMENT, b"one ")).unwrap();
    let Some(Received::Call(call)) = association.receive_now(request(pdu::LAST_FRAGMENT, b"two")) else { panic!("no call") };
    assert_eq!((call.interface, &call.arguments[..]), (Some(Interface::Lsa), &b"one two"[..]));
    let fragments = association.respond(&call, Ok(Writer(vec![7; 5000])));
    assert_eq!(
        fragments.iter().map(|fragment| (fragment[3], fragment.len())).collect::<Vec<_>>(),
        [(1, 1896), (0, 1896), (2, 1280)]
    );
}

#[test]
fn a_call_without_an_end_ends_the_connection() {
    let mut association = bound();
    association.receive_now(request(pdu::FIRST_FRAGMENT, &[])).unwrap();
    assert_eq!((0..100).position(|_| association.receive_now(request(0, &[0; 4096])).is_none()), Some(64));
}

#[test]
fn a_damaged_pdu_logs_nobody_on() {
    for whole in [bind(), request(pdu::WHOLE, &[0xff; 24])] {
        for (at, value) in (0..whole.len()).flat_map(|at| [0, 1, 16, 24, 0x83, 0xff].map(|value| (at, value))) {
            let (mut association, mut changed) = (bound(), whole.clone());
            changed[at] = value;
            association.receive_now(changed);
            association.receive_now(whole[..at].to_vec());
            assert!(!association.is_protected());
        }
    }
}

#[tokio::test]
async fn only_users_learn_the_sids_of_users() {
    for (token, expected) in
        [(Token::anonymous(), NtStatus::NONE_MAPPED), (Token::of_user(Sid::of_name("BOB"), &[]), NtStatus::SUCCESS)]
    {
        let mut policies = Policies::default();
        let mut call =
            async |operation, arguments: &[u8]| policies.answer(&config(), &token, operation, &mut Reader::new(arguments)).await;
        let policy = call(6, &[]).await.unwrap().0[..20].to_vec();
        let Writer(lookup) = Writer(policy.clone()).u32(1).u32(1).structure(&[Field::Counted("Alice".to_owned())]);
        assert!(call(14, &lookup).await.unwrap().0.ends_with(&expected.0.to_le_bytes()));
        assert_eq!(call(14, &Writer(policy.clone()).u32(1).u32(u32::MAX).0).await.unwrap_err(), Fault::BadArguments);
        drop(call(0, &policy).await.unwrap());
        assert_eq!(call(14, &lookup).await.unwrap_err(), Fault::UnknownHandle);
    }
}

#[test]
fn a_fault_says_that_the_call_was_not_carried_out() {
    let mut association = bound();
    let Some(Received::Call(call)) = association.receive_now(request(pdu::WHOLE, &[])) else { panic!("no call") };
    assert_eq!(association.respond(&call, Err(Fault::UnknownOperation))[0][2..4], [pdu::FAULT, 0x23]);
}

#[test]
fn a_bind_may_have_its_token_in_pieces() {
    let mut association =
        Association::new(Arc::clone(&super::fuzz::IN_DOMAIN), String::new(), &[Interface::Lsa], ARGUMENT_BYTES_MAX);
    let token = issue::in_init(&hex_literal::hex!("06092a864882f712010202"), &issue::token(1, 0, true));
    let body = [&bind()[pdu::HEADER_BYTES..], &[9, 5, 0, 0, 0, 0, 0, 0]].concat();
    for (kind, piece) in [(pdu::BIND, &token[..100]), (pdu::ALTER_CONTEXT, &token[100..])] {
        assert!(!association.is_protected());
        let answer = association.receive_now([&pdu::encode(kind, pdu::WHOLE, 1, &body, piece.len()), piece].concat());
        assert!(matches!(answer, Some(Received::Reply(reply)) if reply[2] == kind + 1));
    }
    assert!(association.is_protected());
}

#[tokio::test]
async fn open_policy_3_gives_a_revision_and_a_handle() {
    let (mut policies, token) = (Policies::default(), Token::anonymous());
    let Writer(opened) = policies.answer(&config(), &token, 130, &mut Reader::new(&[])).await.unwrap();
    assert_eq!((&opened[..16], &opened[36..]), (&[1, 1, 1, 0].map(u32::to_le_bytes).concat()[..], &[0; 4][..]));
    drop(policies.answer(&config(), &token, 0, &mut Reader::new(&opened[16..36])).await.unwrap());
}

#[test]
fn the_witness_tells_its_principal_if_there_is_room() {
    let ask =
        |service, room| management::answer("nas", 4, &mut Reader::new(&Writer::default().u32(service).u32(room).0)).unwrap().0;
    assert_eq!(ask(9, 9), b"\x09\0\0\0\0\0\0\0\x09\0\0\0cifs/nas\0\0\0\0\0\0\0\0");
    assert!(ask(9, 8).ends_with(&122_u32.to_le_bytes()));
    assert!(ask(1, 256).ends_with(&1747_u32.to_le_bytes()));
}

#[tokio::test]
async fn the_name_of_a_domain_is_a_name() {
    let domain = issue::domain();
    let config = Config { domain: Some(domain.clone()), ..Config::new(([127, 0, 0, 1], 0).into()) };
    Acceptor::of(config.accounts()).step(&issue::token(1, 0, true), &config.users).unwrap();
    let sid = domain.identity().1.unwrap();
    let queries = [Query::of_name("r"), Query::of_name("R\\"), Query::Sid(sid.clone()), Query::of_name(config.names.netbios())];
    let found: Vec<_> = look_up(config.accounts(), &queries, false)
        .await
        .into_iter()
        .flatten()
        .map(|named| (named.kind, named.sid == sid))
        .collect();
    assert_eq!(found, [true, true, true, false].map(|is_own| (SidType::Domain, is_own)));
    assert!(look_up(config.accounts(), &queries, true).await.iter().all(Option::is_none));
}
