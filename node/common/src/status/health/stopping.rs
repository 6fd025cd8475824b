//! Finds the shares and addresses that clients would lose if one more node stopped.

use std::collections::BTreeMap;

use tenure_catalog::quoted;

use super::{Finding, Verdict};
use crate::output::some_of;
use crate::status::ClusterReport;

/// One finding for each node that alone serves shares, or alone can have addresses, and one for
/// the shares that no node serves.
pub fn losses_by_a_stop(report: &ClusterReport) -> Vec<Finding> {
    // The check only warns if the operator has arranged the loss: each other node is drained, or
    // lacks the share or address in its file.
    let all_answer = report.members.iter().all(|member| member.up);
    let verdict = |is_intended| if is_intended && all_answer { Verdict::Warning } else { Verdict::Bad };
    let (mut losses, pool) = (BTreeMap::<_, Vec<String>>::new(), report.pool());
    for share in &report.shares {
        if let [only] = &share.served_by[..] {
            let is_intended = share.not_served_by.is_empty();
            losses.entry((only, "share", verdict(is_intended))).or_default().push(quoted(&share.name));
        }
    }
    let is_drained = |node: &String| report.members.iter().any(|member| member.node == *node && member.is_drained());
    for address in pool.addresses.iter().filter(|address| address.standby.is_empty()) {
        if let Some(only) = &address.node {
            let is_intended = address.problems.keys().all(is_drained);
            losses.entry((only, "address", verdict(is_intended))).or_default().push(address.address.clone());
        }
    }
    let findings = losses.into_iter().map(|((node, check, verdict), lost)| {
        Finding::new(verdict, node, check, format!("only {node} serves {}, which clients lose if {node} stops", some_of(lost)))
    });
    findings.chain(of_unserved_shares(report)).collect()
}

/// A share that no node serves at this moment may come back on one node alone, and nobody knows on
/// which. Nodes that wait for the rule level serve only after the upgrade, and must not block it.
fn of_unserved_shares(report: &ClusterReport) -> Option<Finding> {
    let awaiting = rpc::Ready::AwaitsRuleLevel.to_string();
    let awaits_level = report.members.iter().any(|member| member.serving.as_ref() == Some(&awaiting));
    let unserved = report.shares.iter().filter(|share| share.served_by.is_empty() && !share.not_served_by.is_empty());
    let names: Vec<String> = unserved.map(|share| quoted(&share.name)).collect();
    if names.is_empty() || awaits_level {
        return None;
    }
    let found = format!("no node serves {} now, so it is unknown which node can be spared", some_of(names));
    Some(Finding::of_cluster(Verdict::Bad, "share", found))
}
