//! What counts as wrong.

use super::{Diagnosis, Verdict, reach};
use rpc::proto::v1 as pb;

#[test]
fn who_is_not_reached_fails_the_command() {
    let peer = |round_trip_us| pb::ProbedPeer { node: 3, round_trip_us, error: "refused".to_owned() };
    let probed = |round_trip_us| Diagnosis::of(reach(1, &pb::ProbePeersResponse { node: 1, peers: vec![peer(round_trip_us)] }));
    assert!(probed(Some(200)).end().is_ok() && probed(Some(80_000)).end().is_ok());
    assert_eq!(probed(Some(80_000)).verdict, Verdict::Warning);
    assert!(probed(None).end().is_err());
}
