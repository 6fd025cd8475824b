//! The checks of administration in the browser. They only warn, because no share needs the pages.

use std::collections::BTreeMap;

use futures::future::join_all;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;

use crate::exit::Failure;
use crate::status::health::{Finding, Verdict, judge_expiry};
use crate::status::survey::Answers;

const CHECK: &str = "web";

/// Checks the certificate of the pages, and finds the nodes that cannot listen for them.
pub(super) async fn check(cluster: &Admin, addresses: &BTreeMap<u64, String>, answers: &Answers) -> Vec<Finding> {
    // An older node would report the unknown call to its audit log as an intrusion.
    let knows_call = |node| answers.statuses.get(node).is_some_and(|status| status.rule_level_max >= lease::MANAGEMENT_SINCE);
    let asked = addresses
        .iter()
        .filter(|(node, _)| knows_call(node))
        .map(|(node, address)| async move { (*node, cluster.describe_web_admin(address, pb::DescribeWebAdminRequest {}).await) });
    let states = join_all(asked).await;
    let Some(enabled) = states.iter().filter_map(|(_, state)| state.as_ref().ok()).find(|state| state.enabled) else {
        return Vec::new();
    };
    let certificate = enabled.certificate_expires.map(of_certificate);
    let of_nodes = states.into_iter().filter_map(|(node, state)| {
        let found = match state {
            Ok(state) if state.problem.is_empty() => return None,
            Ok(state) => format!("the administration pages are not served: {}", state.problem),
            Err(error) => format!("the state of the administration pages is unknown: {}", Failure::unanswered(error)),
        };
        Some(Finding::of_node(Verdict::Warning, node, CHECK, found))
    });
    of_nodes.chain(certificate).collect()
}

fn of_certificate(expires: u64) -> Finding {
    let (verdict, phrase) = judge_expiry(expires, smb::domain::now());
    let advice = if verdict == Verdict::Ok { "" } else { ": run tenure web enable with --certificate or --name" };
    Finding::of_cluster(
        verdict.min(Verdict::Warning),
        CHECK,
        format!("the certificate of the administration pages {phrase}{advice}"),
    )
}
