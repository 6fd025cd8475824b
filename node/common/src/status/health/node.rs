//! The checks of one node's own state: its table, its disk and its certificate.

use std::time::Duration;

use raft::types::NodeId;
use rpc::proto::v1 as pb;

use super::{Finding, Trouble, Verdict, judge_free_space};
use crate::status::drain::end_in_words;

/// A busy node may be so many entries behind for a moment.
pub const LAG_MAX: u64 = 10_000;
/// A slower disk or network makes all clients wait, and elections likely.
pub const SLOW: Duration = Duration::from_millis(50);
const DAY: u64 = 24 * 60 * 60;

/// `now` is in seconds since 1970.
pub(super) fn check_node(answer: &pb::StatusResponse, now: u64) -> Vec<Finding> {
    let node = NodeId::new(answer.node).to_string();
    let warning_if = |is_due, check, found| Finding::new(if is_due { Verdict::Warning } else { Verdict::Ok }, &node, check, found);
    let lag = answer.committed_index.saturating_sub(answer.applied_index);
    let mut serves = warning_if(answer.serving != "ready", "serves", answer.serving.clone());
    if answer.serving == rpc::Ready::Drained.to_string() {
        serves = serves.with_notice(format!("{node} is drained {}", end_in_words(answer.drained_until_resume)));
    }
    let mut findings = vec![serves, warning_if(lag > LAG_MAX, "table", format!("{lag} committed log entries not yet applied"))];
    if let Some(sync) = answer.sync.filter(|sync| sync.count > 0) {
        let p99 = Duration::from_micros(sync.p99_us);
        findings.push(warning_if(p99 > SLOW, "disk latency", format!("99 of 100 log syncs took less than {p99:.1?}")));
    }
    if let Some((verdict, percent)) = judge_free_space(answer.data_free_bytes, answer.data_size_bytes) {
        let finding = Finding::new(verdict, &node, "disk space", format!("{percent} % free on the disk of the log"));
        findings.push(finding.degrading_if_bad(Trouble::LogDiskFull, &node));
    }
    if let Some(expires) = answer.certificate_expires {
        let (verdict, found) = judge_expiry(expires, now);
        let notice = format!("the certificate of {node} {found}");
        let finding = Finding::new(verdict, &node, "certificate", found).with_notice(notice);
        findings.push(finding.degrading_if_bad(Trouble::CertificateExpired, &node));
    }
    findings
}

/// The verdict on a certificate, with a phrase for it. Both times are in seconds since 1970.
pub fn judge_expiry(expires: u64, now: u64) -> (Verdict, String) {
    match expires.checked_sub(now).map(|left| left / DAY) {
        None => (Verdict::Bad, "expired".to_owned()),
        Some(days @ 0..14) => (Verdict::Warning, format!("expires in {days} days")),
        Some(days) => (Verdict::Ok, format!("expires in {days} days")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let findings = check_node(answer, now).into_iter().filter(|finding| finding.verdict != Verdict::Ok);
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
}
