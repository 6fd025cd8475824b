use openraft::vote::RaftLeaderId;

use super::*;
use crate::codec::COUNT_MAX;
use crate::types::{Member, NodeId};

type LeaderId = openraft::type_config::alias::LeaderIdOf<TypeConfig>;

fn id(term: u64, leader: u64, index: u64) -> LogId {
    LogId::new(LeaderId::new(term, NodeId::new(leader)), index)
}

fn there_and_back<M: PeerMessage + std::fmt::Debug>(message: &M) {
    let back = M::decode(message.encode()).unwrap();
    assert_eq!(format!("{back:?}"), format!("{message:?}"));
}

fn append() -> AppendRequest {
    let membership = openraft::Membership::new(
        vec![[NodeId::new(1), NodeId::new(2)].into()],
        [(NodeId::new(1), Member { address: "a:1".to_owned() }), (NodeId::new(2), Member { address: "b:2".to_owned() })]
            .into_iter()
            .collect::<std::collections::BTreeMap<_, _>>(),
    )
    .unwrap();
    let entry = |index, payload| LogEntry { log_id: id(3, 1, index), payload };
    AppendRequest {
        vote: Vote::new_committed(3, NodeId::new(1)),
        prev_log_id: Some(id(2, 2, 9)),
        entries: vec![
            entry(10, Payload::Blank),
            entry(11, Payload::Normal(Batch(Bytes::from_static(b"some entries")))),
            entry(12, Payload::Membership(membership)),
        ],
        leader_commit: Some(id(2, 2, 8)),
    }
}

#[test]
fn every_message_comes_back_as_it_was() {
    there_and_back(&append());
    there_and_back(&AppendRequest {
        vote: Vote::new(1, NodeId::new(9)),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    });
    there_and_back::<AppendResult>(&Ok(None));
    there_and_back::<AppendResult>(&Ok(Some(id(0, 0, 0))));
    there_and_back::<AppendResult>(&Err(AppendError::Conflict { log_id: id(1, 2, 3), hint: None }));
    there_and_back::<AppendResult>(&Err(AppendError::HigherVote(Vote::new(7, NodeId::new(3)))));
    there_and_back(&VoteRequest {
        vote: Vote::new(4, NodeId::new(2)),
        last_log_id: Some(id(3, 1, 12)),
        leadership_transfer_from: Some(Vote::new_committed(3, NodeId::new(1))),
    });
    there_and_back(&VoteResponse { vote: Vote::new(4, NodeId::new(2)), vote_granted: true, last_log_id: None });
    there_and_back(&TransferRequest::new(Vote::new_committed(3, NodeId::new(1)), NodeId::new(2), Some(id(3, 1, 12))));
    there_and_back::<TransferResponse>(&Ok(()));
    let (expected, actual) = (Vote::new(1, NodeId::new(1)), Vote::new(2, NodeId::new(2)));
    there_and_back::<TransferResponse>(&Err(TransferError::VoteChanged { expected, actual }));
    there_and_back::<TransferResponse>(&Err(TransferError::LogNotFlushed { expected: Some(id(1, 1, 1)), actual: None }));
    there_and_back(&Vote::new_committed(COUNT_MAX, NodeId::new(u64::MAX)));
    there_and_back(&ReadIndexRecord { index: 77 });
    there_and_back(&DescriptionRecord { rule_level: 3 });
}

/// Nodes of two versions talk to each other during an upgrade, so these bytes must stay readable.
#[test]
fn an_append_has_these_bytes() {
    let hex = data_encoding::HEXLOWER.encode(&append().encode());
    assert_eq!(
        hex,
        concat!(
            "0a0608031001180112060802100218091a0608021002180822080a0608031001180a22160a0608031001180b120c736f6d65",
            "20656e747269657322220a0608031001180c1a180a040a020102120708011203613a31120708021203623a32",
        )
    );
}

#[test]
fn a_handover_works_between_an_older_node_and_this_one() {
    let (vote, leader) = (Vote::new(4, NodeId::new(2)), Vote::new_committed(3, NodeId::new(1)));
    let from = |bytes: Bytes, followed: Vote| decode_vote_request(bytes, Some(followed)).unwrap().leadership_transfer_from;
    let older = |transfer| CanvassRecord { vote: Some(VoteRecord::from(&vote)), last: None, transfer, transfer_from: None };
    assert_eq!(from(older(true).encode_to_vec().into(), leader), Some(leader));
    assert_eq!(from(older(false).encode_to_vec().into(), leader), None);

    let newer = VoteRequest { vote, last_log_id: None, leadership_transfer_from: Some(leader) }.encode();
    assert!(newer.starts_with(&older(true).encode_to_vec()), "an older voter finds its flag");
    assert_eq!(from(newer, Vote::new_committed(4, NodeId::new(3))), Some(leader), "a late handover does not depose a later leader");
}

#[test]
fn what_is_no_message_is_refused() {
    let garbage = Bytes::from_static(&[0xff, 0x07, 0x13]);
    assert!(AppendRequest::decode(garbage.clone()).is_err());
    assert!(<VoteRequest as PeerMessage>::decode(garbage).is_err());
    // Readable, and without what it must have.
    assert!(matches!(AppendRequest::decode(Bytes::new()), Err(CodecError::Missing("vote"))));
    assert!(matches!(<Vote as PeerMessage>::decode(Bytes::new()), Err(CodecError::Missing("vote"))));
    let both = EntryRecord {
        id: Some(LogIdRecord { term: 1, leader: 1, index: 1 }),
        batch: Some(Bytes::new()),
        membership: Some(MembershipRecord::default()),
    };
    assert!(matches!(both.into_entry(), Err(CodecError::Inconsistent(_))));
    let nameless = EntryRecord { id: None, batch: None, membership: None };
    assert!(matches!(nameless.into_entry(), Err(CodecError::Missing("log id"))));
}

#[test]
fn an_append_of_countless_empty_entries_is_not_even_read() {
    let bytes = [0x22, 0].repeat(APPEND_FIELDS_MAX + 1);
    assert!(matches!(AppendRequest::decode(bytes.into()), Err(CodecError::Inconsistent(_))));
}

#[test]
fn entries_that_do_not_follow_one_another_are_refused() {
    let changes: [fn(&mut AppendRequest); 3] = [
        |request| drop(request.entries.remove(1)),
        |request| request.prev_log_id = None,
        |request| request.entries[0].log_id = id(4, 1, 10),
    ];
    for change in changes {
        let mut request = append();
        change(&mut request);
        assert!(matches!(AppendRequest::decode(request.encode()), Err(CodecError::Inconsistent(_))), "{request:?}");
    }
}
