//! When a node can be taken down, and which.

use std::collections::BTreeMap;

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_common::status::health::Verdict;
use tenure_common::status::survey::{Answers, report};

use super::judge;
use crate::doctor::Diagnosis;

/// Three nodes, the first of which leads; whoever is not named is down.
fn judged(versions: &[(u64, &str, u32)], change: impl Fn(&mut pb::StatusResponse)) -> Diagnosis {
    let members = (1..=3).map(|node| pb::MemberStatus {
        node,
        address: format!("10.0.0.{node}:7101"),
        role: if node == 1 { pb::MemberRole::Leader } else { pb::MemberRole::Voter }.into(),
        ..pb::MemberStatus::default()
    });
    let members: Vec<pb::MemberStatus> = members.collect();
    let answers: BTreeMap<u64, pb::StatusResponse> = versions
        .iter()
        .map(|(node, version, level)| {
            let mut answer = pb::StatusResponse {
                node: *node,
                formed: true,
                leader: Some(1),
                members: members.clone(),
                version: (*version).to_owned(),
                serving: "ready".to_owned(),
                rule_level: 1,
                rule_level_max: *level,
                ..pb::StatusResponse::default()
            };
            change(&mut answer);
            (*node, answer)
        })
        .collect();
    let first = answers.values().next().expect("one answers").clone();
    judge(&report(first, &Answers { statuses: answers.clone(), ..Answers::default() }), &answers)
}

fn found<'a>(diagnosis: &'a Diagnosis, check: &str) -> &'a str {
    &diagnosis.findings.iter().find(|finding| finding.check == check).expect("it was looked at").found
}

#[test]
fn the_leader_comes_last_and_who_is_new_not_at_all() {
    let before = judged(&[(1, "0.9.0", 1), (2, "0.9.0", 1), (3, "0.9.0", 1)], |_| ());
    assert_eq!(before.verdict, Verdict::Ok);
    assert_eq!(found(&before, "order"), "all nodes run the same version; order for the next upgrade: n2, then n3, then n1");
    assert!(found(&before, "lease rules").starts_with("level 1;"));
    let half = judged(&[(1, "0.9.0", 1), (2, "0.10.0", 2), (3, "0.9.0", 0)], |_| ());
    assert_eq!(found(&half, "order"), "n3, then n1");
    assert_eq!(found(&half, "versions"), "0.10.0 on n2; 0.9.0 on n1, n3");
    assert_eq!(found(&half, "lease rules"), "level 1; level 2 waits for n1 and n3");
}

#[test]
fn the_rule_level_tells_two_builds_of_one_version_apart() {
    let mixed = judged(&[(1, "0.1.0", 18), (2, "0.1.0", 26), (3, "0.1.0", 18)], |_| ());
    assert_eq!(found(&mixed, "order"), "on an older build, or held back by rule_level: n3, then n1");
}

#[test]
fn nobody_goes_while_another_is_missed() {
    let two = judged(&[(1, "0.9.0", 1), (2, "0.9.0", 1)], |_| ());
    assert_eq!(two.verdict, Verdict::Bad);
    assert!(two.end().is_err());
    let upgraded = judged(&[(1, "0.10.0", 2), (2, "0.10.0", 2)], |_| ());
    assert_eq!(found(&upgraded, "lease rules"), "level 1; level 2 waits for n3");
    let held = judged(&[(1, "0.10.0", 1), (2, "0.10.0", 1), (3, "0.10.0", 1)], |answer| answer.rule_level = 2);
    assert!(found(&held, "lease rules").starts_with("level 2;"), "there is no way back");
    let behind = judged(&[(1, "0.9.0", 1), (2, "0.9.0", 1), (3, "0.9.0", 1)], |answer| {
        answer.committed_index = 100_000;
        answer.applied_index = if answer.node == 3 { 10 } else { 100_000 };
    });
    let bad: Vec<String> =
        behind.findings.iter().filter(|finding| finding.verdict == Verdict::Bad).map(|f| f.subject.clone()).collect();
    assert_eq!(bad, [NodeId::new(3).to_string()]);
    let serving = |serving: &str| {
        judged(&[(1, "0.9.0", 1), (2, "0.9.0", 1), (3, "0.9.0", 1)], |answer| {
            answer.serving = if answer.node == 3 { serving } else { "ready" }.to_owned();
        })
    };
    assert_eq!(serving(&rpc::Ready::Behind.to_string()).verdict, Verdict::Bad, "the leader may not reach it");
    assert_eq!(serving(&rpc::Ready::Drained.to_string()).verdict, Verdict::Warning);
}

#[test]
fn no_node_may_stop_while_one_alone_has_a_share_or_an_address() {
    let three = [(1, "0.9.0", 1), (2, "0.9.0", 1), (3, "0.9.0", 1)];
    let served_up_to = |last| {
        judged(&three, |answer| {
            answer.shares = vec![pb::ShareStatus { name: "a".to_owned(), served: answer.node <= last, ..Default::default() }];
        })
    };
    assert_eq!([1, 2, 3].map(|last| served_up_to(last).verdict), [Verdict::Bad, Verdict::Warning, Verdict::Ok]);
    assert_eq!(found(&served_up_to(1), "share"), "only n1 serves 'a', which clients lose if n1 stops");
    assert_eq!(served_up_to(0).verdict, Verdict::Bad, "the last node that has the folder may only hang for a moment");
    assert_eq!(judged(&three, |answer| answer.awaits_shares = answer.node == 2).verdict, Verdict::Bad);
    let without_standby = judged(&three, |answer| {
        let (held, problem) = if answer.node == 1 { (true, "") } else { (false, "its link is down") };
        answer.addresses =
            vec![pb::AddressStatus { address: "10.0.0.50".to_owned(), held, problem: problem.to_owned(), ..Default::default() }];
    });
    assert_eq!(without_standby.verdict, Verdict::Bad);
}
