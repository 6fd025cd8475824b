//! What counts as wrong.

use super::*;

#[test]
fn who_is_not_reached_fails_the_command() {
    let peer = |round_trip_us| pb::ProbedPeer { node: 3, round_trip_us, error: "refused".to_owned() };
    let probed = |round_trip_us| Diagnosis::of(reach(1, &pb::ProbePeersResponse { node: 1, peers: vec![peer(round_trip_us)] }));
    assert!(probed(Some(200)).end().is_ok() && probed(Some(80_000)).end().is_ok());
    assert_eq!(probed(Some(80_000)).verdict, Verdict::Warning);
    assert!(probed(None).end().is_err());
}

#[tokio::test]
async fn a_node_that_hangs_after_its_status_gets_a_warning_for_each_missed_check() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("the socket is bound").to_string();
    let cluster = Admin::new([address.clone()], Duration::from_millis(50));
    let addresses = BTreeMap::from([(1, address)]);
    let statuses = BTreeMap::from([(1, pb::StatusResponse { node: 1, leader: Some(1), ..Default::default() })]);
    let answers = Answers { statuses, ..Answers::default() }.with_domain(&cluster, &addresses).await;

    let mut findings = tenure_common::status::survey::report(pb::StatusResponse::default(), &answers).health.findings;
    findings.extend(compare_shares(&cluster, &addresses, &answers).await);
    findings.extend(check_file_servers(&cluster, &addresses).await);
    let topics: Vec<&str> =
        findings.iter().filter_map(|finding| finding.found.strip_prefix("cannot check ")?.split(':').next()).collect();
    assert_eq!(topics, ["the domain", "the settings of its shares", "its configuration file"]);
}

#[test]
fn a_node_that_is_too_old_for_a_check_gets_no_warning() {
    assert_eq!(Finding::of_failed_call(1, "the domain", AdminError::Refused("unknown call".to_owned())), None);
}
