//! Tells the operator who adds a share on cluster storage that no fence protects the share.

use std::collections::BTreeMap;
use std::time::Duration;

use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use super::nodes;
use super::survey::UP_WITHIN;
use crate::config::FenceCommands;

/// A node needs a few runs of `ceph` to find the session of a new mount.
const DECIDED_WITHIN: Duration = Duration::from_secs(5);
const ASK_EVERY: Duration = Duration::from_millis(200);

/// Adds to the warnings of the change that has added a share.
pub async fn warn(cluster: &Admin, name: &str, of_change: &mut Vec<String>) {
    let found = warnings(cluster, name).await;
    // A node tells a share's storage only once the node serves the share.
    if found.is_empty() && of_change.iter().any(|warning| warning.contains("does not serve share")) {
        of_change.push(format!(
            "on cluster storage, '{name}' needs a fence, which tenure doctor checks once the share is served; for CephFS, \
             run tenure fence setup once on each node"
        ));
    }
    of_change.extend(found);
}

/// One warning for each reason why nodes have no fence for a share.
async fn warnings(cluster: &Admin, name: &str) -> Vec<String> {
    let addresses = match nodes::members(cluster).await {
        Ok((_, addresses)) => addresses,
        Err(error) => return vec![format!("cannot tell whether '{name}' needs a fence, so run tenure doctor: {error}")],
    };
    let (quick, deadline) = (cluster.clone().within(UP_WITHIN), Instant::now() + DECIDED_WITHIN);
    let is_undecided = |why: &str| [FenceCommands::UNDECLARED, FenceCommands::SEARCHING].contains(&why);
    loop {
        let mut reasons: BTreeMap<String, Vec<String>> = BTreeMap::new();
        // The change itself has named the nodes that do not answer.
        for described in nodes::fencing(&quick, &addresses).await.into_values().flatten() {
            for share in described.shares.into_iter().filter(|share| share.name == name.trim() && !share.protected) {
                // Ceph's own words follow the colon. They fill many lines, and `doctor` has them.
                let why = share.how.split(": ").next().unwrap_or_default();
                reasons.entry(why.to_owned()).or_default().push(format!("n{}", described.node));
            }
        }
        if Instant::now() >= deadline || !reasons.keys().any(|why| is_undecided(why)) {
            let warning = |(why, nodes): (String, Vec<String>)| {
                let advice = if is_undecided(&why) { "; run tenure doctor in a minute" } else { "" };
                format!(
                    "no fence protects '{name}' on {}, so the files of a lost machine wait for an operator: {why}{advice}",
                    nodes.join(", ")
                )
            };
            return reasons.into_iter().map(warning).collect();
        }
        sleep(ASK_EVERY).await;
    }
}
