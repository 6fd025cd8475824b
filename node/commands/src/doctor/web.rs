//! The checks of administration in the browser. They only warn, because no share needs the pages.

use std::collections::BTreeMap;

use futures::future::join_all;
use rpc::proto::v1 as pb;
use tenure_common::exit::Failure;
use tenure_common::status::health::{Finding, Verdict, judge_expiry};
use tenure_common::status::survey::Answers;
use tenure_sdk::{Admin, AdminError};

const CHECK: &str = "web";

/// Checks the certificate of the pages, and finds the nodes that cannot listen for them.
pub(super) async fn check(cluster: &Admin, addresses: &BTreeMap<u64, String>, answers: &Answers) -> Vec<Finding> {
    // An older node would report the unknown call to its audit log as an intrusion.
    let knows_call = |node| answers.statuses.get(node).is_some_and(|status| status.rule_level_max >= lease::SERVING_SINCE);
    let asked = addresses
        .iter()
        .filter(|(node, _)| knows_call(node))
        .map(|(node, address)| async move { (*node, cluster.describe_web_admin(address, pb::DescribeWebAdminRequest {}).await) });
    judge(join_all(asked).await.into_iter().collect())
}

/// `states` has the state of the pages on each node, by node id.
fn judge(states: BTreeMap<u64, Result<pb::DescribeWebAdminResponse, AdminError>>) -> Vec<Finding> {
    let enabled_state = states.values().flatten().find(|state| state.enabled);
    // The setting is the same on all nodes, so one node that says "off" is enough.
    if enabled_state.is_none() && states.values().any(Result::is_ok) {
        return Vec::new();
    }
    let certificate = enabled_state.and_then(|state| state.certificate_expires).map(of_certificate);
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
    let (verdict, phrase) = judge_expiry(expires, identity::domain::now());
    let advice = if verdict == Verdict::Ok { "" } else { ": run tenure web enable with --certificate or --name" };
    Finding::of_cluster(
        verdict.min(Verdict::Warning),
        CHECK,
        format!("the certificate of the administration pages {phrase}{advice}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_call_is_reported_unless_the_pages_are_known_to_be_off() {
        let failed = || Err(AdminError::Unavailable("timed out".to_owned()));
        let answer = |enabled| Ok(pb::DescribeWebAdminResponse { enabled, ..Default::default() });
        let warned_nodes = |answer_of_n1| -> Vec<String> {
            judge(BTreeMap::from([(1, answer_of_n1), (2, failed())])).into_iter().map(|finding| finding.subject).collect()
        };
        assert_eq!(warned_nodes(failed()), ["n1", "n2"]);
        assert_eq!(warned_nodes(answer(true)), ["n2"]);
        assert!(warned_nodes(answer(false)).is_empty());
    }
}
