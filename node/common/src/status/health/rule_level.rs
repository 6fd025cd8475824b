//! Explains why nodes wait for the rule level at which they serve clients.

use std::collections::BTreeMap;

use lease::SERVING_SINCE;
use raft::types::NodeId;
use rpc::Ready;
use rpc::proto::v1 as pb;

use super::{Finding, Trouble, Verdict};
use crate::output::some_of;
use crate::status::ClusterReport;
use crate::status::survey::leader;

/// True for a node of this version that has caught up with a cluster below the serving level.
pub(super) fn awaits_rule_level(status: &pb::StatusResponse) -> bool {
    // A drained node reports only its drain.
    let is_drained = status.serving == Ready::Drained.to_string();
    let is_below = status.rule_level < SERVING_SINCE && status.rule_level_max >= SERVING_SINCE;
    status.serving == Ready::AwaitsRuleLevel.to_string() || is_drained && is_below
}

/// One finding for each member that holds the level back, if any node waits for it.
pub(super) fn check_rule_level(report: &ClusterReport, statuses: &BTreeMap<u64, pb::StatusResponse>) -> Vec<Finding> {
    let waiting: Vec<String> =
        statuses.values().filter(|status| awaits_rule_level(status)).map(|status| name(status.node)).collect();
    if waiting.is_empty() {
        return Vec::new();
    }
    let waiting = some_of(waiting.iter().map(String::as_str));
    let finding = |cause: String| {
        let found = format!("no client is served by {waiting} until the cluster follows rule level {SERVING_SINCE}. {cause}");
        Finding::of_cluster(Verdict::Bad, "rule level", found.clone())
            .with_notice(found)
            .degrading(Trouble::AwaitsRuleLevel, &waiting)
    };
    causes(report, statuses).into_iter().map(finding).collect()
}

/// The leader raises the level only after every member has told it that it supports that level.
fn causes(report: &ClusterReport, statuses: &BTreeMap<u64, pb::StatusResponse>) -> Vec<String> {
    let mut causes = Vec::new();
    for member in &report.members {
        let node = &member.node;
        let is_named = |id: u64| name(id) == *node;
        let seen_by_leader = leader(statuses).and_then(|leader| leader.members.iter().find(|seen| is_named(seen.node)));
        let is_heard = seen_by_leader.and_then(|seen| seen.reachable).unwrap_or(member.up);
        let offered = statuses.values().find(|status| is_named(status.node)).map(|status| status.rule_level_max.max(1));
        if let Some(level) = offered
            && level < SERVING_SINCE
        {
            causes.push(format!("{node} offers only level {level}: upgrade it, and remove any rule_level from its configuration"));
        } else if !is_heard {
            causes.push(format!("{node} does not answer the leader: start it, or run tenure member remove {node}"));
        }
    }
    if causes.is_empty() {
        causes.push("The leader is asking the members for their levels".to_owned());
    }
    causes
}

fn name(node: u64) -> String {
    NodeId::new(node).to_string()
}
