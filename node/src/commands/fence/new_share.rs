//! Tells the operator who adds a share on cluster storage that no fence protects the share.

use std::collections::BTreeMap;
use std::time::Duration;

use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_sdk::{Admin, AdminError};
use tokio::time::{Instant, sleep};

use super::{ANSWER_WITHIN, ASK_EVERY};
use crate::commands::catalog::{Changing, make_change};
use crate::commands::remote::cluster;
use crate::config::FenceCommands;
use crate::exit::Failure;
use crate::output::print;
use crate::status::nodes;

/// A node needs a few runs of `ceph` to find the session of a new mount.
const DECIDED_WITHIN: Duration = Duration::from_secs(5);

/// Adds a share, and prints the result with a warning for each reason why a node has no fence.
pub(crate) async fn add_share(share: pb::CatalogRecord, how: &Changing) -> Result<(), Failure> {
    let (cluster, name) = (cluster(&how.remote)?, share.name.clone());
    let mut changed = make_change(&cluster, Change::Add(share), how.dry_run).await?;
    if !how.dry_run {
        let unknown = |error| vec![format!("cannot tell whether '{name}' needs a fence, so run tenure doctor: {error}")];
        let mut found = warnings(&cluster, &name).await.unwrap_or_else(unknown);
        // A node tells a share's storage only once the node serves the share.
        if found.is_empty() && changed.warnings.iter().any(|warning| warning.contains("does not serve share")) {
            found.push(format!(
                "on cluster storage, '{name}' needs a fence, which tenure doctor checks once the share is served; for CephFS, \
                 run tenure fence setup once on each node"
            ));
        }
        changed.warnings.extend(found);
    }
    print(&changed, how.remote.output)?;
    changed.end()
}

async fn warnings(cluster: &Admin, name: &str) -> Result<Vec<String>, AdminError> {
    let (_, addresses) = nodes::members(cluster).await?;
    let (quick, deadline) = (cluster.clone().within(ANSWER_WITHIN), Instant::now() + DECIDED_WITHIN);
    let is_undecided = |why: &str| [FenceCommands::UNDECLARED, FenceCommands::SEARCHING].contains(&why);
    loop {
        let mut reasons: BTreeMap<String, Vec<String>> = BTreeMap::new();
        // The change itself has named the nodes that do not answer.
        for described in nodes::fencing(&quick, &addresses).await.into_values().flatten() {
            for share in described.shares.into_iter().filter(|share| share.name == name && !share.protected) {
                // Ceph's own words follow the colon. They fill many lines, and `doctor` has them.
                let why = share.how.split(": ").next().unwrap_or_default();
                reasons.entry(why.to_owned()).or_default().push(format!("n{}", described.node));
            }
        }
        if Instant::now() >= deadline || !reasons.keys().any(|why| is_undecided(why)) {
            let warning = |(why, nodes): (String, Vec<String>)| {
                let advice = if is_undecided(&why) { "; run tenure doctor in a minute" } else { "" };
                format!(
                    "no fence protects '{name}' on {}, so a write of a lost machine can land late: {why}{advice}",
                    nodes.join(", ")
                )
            };
            return Ok(reasons.into_iter().map(warning).collect());
        }
        sleep(ASK_EVERY).await;
    }
}
