//! What counts as wrong.

use super::{DAY, Diagnosis, Verdict, one, reach};
use rpc::proto::v1 as pb;

fn healthy() -> pb::StatusResponse {
    pb::StatusResponse {
        node: 2,
        serving: "ready".to_owned(),
        data_free_bytes: 50,
        data_size_bytes: 100,
        certificate_expires: Some(100 * DAY),
        sync: Some(pb::Latency { count: 10, p50_us: 300, p99_us: 900 }),
        ..pb::StatusResponse::default()
    }
}

/// The checks of a node that are not in order.
fn wrong(answer: &pb::StatusResponse, now: u64) -> Vec<(&'static str, Verdict)> {
    let findings = one(answer, now).into_iter().filter(|finding| finding.verdict != Verdict::Ok);
    findings.map(|finding| (finding.check, finding.verdict)).collect()
}

#[test]
fn a_healthy_node_has_nothing() {
    assert_eq!(wrong(&healthy(), 0), []);
}

#[test]
fn each_trouble_is_found() {
    let drained = pb::StatusResponse { serving: "drained by an operator".to_owned(), ..healthy() };
    assert_eq!(wrong(&drained, 0), [("serves", Verdict::Warning)]);
    let slow = pb::StatusResponse { sync: Some(pb::Latency { count: 10, p50_us: 300, p99_us: 90_000 }), ..healthy() };
    assert_eq!(wrong(&slow, 0), [("disk latency", Verdict::Warning)]);
    let behind = pb::StatusResponse { committed_index: 20_001, applied_index: 10_000, ..healthy() };
    assert_eq!(wrong(&behind, 0), [("table", Verdict::Warning)]);
    for (free, verdict) in [(2, Verdict::Bad), (14, Verdict::Warning)] {
        assert_eq!(wrong(&pb::StatusResponse { data_free_bytes: free, ..healthy() }, 0), [("disk space", verdict)]);
    }
    for (now, verdict) in [(90 * DAY, Verdict::Warning), (101 * DAY, Verdict::Bad)] {
        assert_eq!(wrong(&healthy(), now), [("certificate", verdict)]);
    }
}

#[test]
fn who_is_not_reached_fails_the_command() {
    let peer = |round_trip_us| pb::ProbedPeer { node: 3, round_trip_us, error: "refused".to_owned() };
    let probed = |round_trip_us| Diagnosis::of(reach(1, &pb::ProbePeersResponse { node: 1, peers: vec![peer(round_trip_us)] }));
    assert!(probed(Some(200)).end().is_ok() && probed(Some(80_000)).end().is_ok());
    assert_eq!(probed(Some(80_000)).verdict, Verdict::Warning);
    assert!(probed(None).end().is_err());
}
