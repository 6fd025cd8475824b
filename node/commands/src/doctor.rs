//! `tenure doctor`: what is wrong, or will be soon.

mod backup;
mod shares;
mod web;

use std::collections::BTreeMap;
use std::time::Duration;

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, table};
use tenure_common::status::health::{Finding, SLOW, Verdict};
use tenure_common::status::nodes;
use tenure_common::status::survey::{Answers, Survey};
use tenure_sdk::{Admin, AdminError};

use super::remote::{Remote, cluster};

/// How long a node may take to answer, and to ask the others.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Everything that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Diagnosis {
    /// The worst of all.
    pub(crate) verdict: Verdict,
    /// What was found, the worst first.
    pub(crate) findings: Vec<Finding>,
}

/// The cluster's health, and the dearer checks that compare the nodes and try their network.
pub(super) async fn examine(cluster: &Admin) -> Result<Diagnosis, Failure> {
    let Survey { report, answers, addresses, connected } = Survey::take(cluster, ANSWER_WITHIN).await?;
    let (probes, differences) =
        tokio::join!(nodes::probes(&connected, &addresses), compare_shares(&connected, &addresses, &answers));
    let majority = match report.survives_failures {
        None => Verdict::Bad,
        Some(0) => Verdict::Warning,
        Some(_) => Verdict::Ok,
    };
    let mut findings = vec![Finding::of_cluster(majority, "quorum", report.quorum_summary())];
    findings.extend(report.health.findings);
    findings.extend(differences);
    findings.extend(check_file_servers(&connected, &addresses).await);
    findings.extend(former_addresses(&connected, (&addresses, &answers.statuses), &probes).await);
    // A node needs a majority to describe the pages, because it reads the newest catalog.
    if report.survives_failures.is_some() {
        findings.extend(web::check(&connected, &addresses, &answers).await);
    }
    for (node, answer) in probes {
        match answer {
            Ok(peers) => findings.extend(reach(node, &peers)),
            Err(error) => findings.push(Finding::of_node(Verdict::Warning, node, "network", error.to_string())),
        }
    }
    Ok(Diagnosis::of(findings))
}

/// The nodes that answer at an endpoint, and that neither the operator nor another node reaches at their addresses in the cluster.
async fn former_addresses(
    cluster: &Admin,
    (endpoints, answers): (&BTreeMap<u64, String>, &BTreeMap<u64, pb::StatusResponse>),
    probes: &BTreeMap<u64, Result<pb::ProbePeersResponse, AdminError>>,
) -> Vec<Finding> {
    let peers = || probes.values().flatten().flat_map(|probed| &probed.peers);
    let doubted = |(node, answer): (&u64, &pb::StatusResponse)| {
        let listed = &answer.members.iter().find(|member| member.node == *node)?.address;
        let is_reached =
            endpoints.get(node) == Some(listed) || peers().any(|peer| peer.node == *node && peer.round_trip_us.is_some());
        (!is_reached).then(|| (*node, listed.clone()))
    };
    let listed: BTreeMap<u64, String> = answers.iter().filter_map(doubted).collect();
    let lost = nodes::statuses(cluster, &listed)
        .await
        .into_iter()
        .filter(|(node, answer)| !answer.as_ref().is_ok_and(|answer| answer.node == *node));
    let found = |node: u64| {
        let (id, old) = (NodeId::new(node), &listed[&node]);
        let advice = format!(
            "the cluster knows {id} at {old}, where it does not answer; if it has moved: tenure member set-address {id} HOST:PORT"
        );
        // If no other node has tried the address, it may be right, and a NAT may only hide it from the operator.
        let is_confirmed = peers().any(|peer| peer.node == node);
        Finding::of_node(if is_confirmed { Verdict::Bad } else { Verdict::Warning }, node, "address", advice)
    };
    lost.map(|(node, _)| found(node)).collect()
}

/// The parts of the nodes' files that the catalog has replaced, and the backups of the catalog. A
/// node of an older version names neither.
async fn check_file_servers(cluster: &Admin, addresses: &BTreeMap<u64, String>) -> Vec<Finding> {
    let asked = addresses.values().map(|address| cluster.describe_file_server(address, pb::DescribeFileServerRequest {}));
    let mut findings = Vec::new();
    let mut backups = Vec::new();
    for (node, answer) in addresses.keys().zip(futures::future::join_all(asked).await) {
        let warning = |what| Finding::of_node(Verdict::Warning, *node, "catalog", what);
        match answer {
            Ok(described) => {
                findings.extend(described.ignored.into_iter().map(warning));
                backups.extend(described.catalog_backups);
            }
            Err(error) => findings.extend(Finding::of_failed_call(*node, "its configuration file", error)),
        }
    }
    findings.extend(backup::check(&backups, identity::domain::now()));
    findings
}

/// Finds the differences between the nodes' shares, and the nodes that could not be compared.
async fn compare_shares(cluster: &Admin, addresses: &BTreeMap<u64, String>, answers: &Answers) -> Vec<Finding> {
    let (mut described, mut findings) = (BTreeMap::new(), Vec::new());
    for (node, answer) in nodes::shares(cluster, addresses).await {
        match answer {
            Ok(shares) => {
                described.insert(node, shares);
            }
            Err(error) => findings.extend(Finding::of_failed_call(node, "the settings of its shares", error)),
        }
    }
    findings.extend(shares::differences(&answers.statuses, &described));
    findings
}

impl Diagnosis {
    pub(super) fn of(mut findings: Vec<Finding>) -> Diagnosis {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
        Diagnosis { verdict: findings.first().map_or(Verdict::Ok, |finding| finding.verdict), findings }
    }

    /// How the command ends.
    pub(super) fn end(&self) -> Result<(), Failure> {
        let bad = self.findings.iter().filter(|finding| finding.verdict == Verdict::Bad).count();
        if bad == 0 { Ok(()) } else { Err(Failure::Refused(format!("{bad} of {} checks failed", self.findings.len()))) }
    }
}

/// How a node reaches the others.
fn reach(node: u64, probed: &pb::ProbePeersResponse) -> Vec<Finding> {
    let found = |peer: &pb::ProbedPeer| {
        let other = NodeId::new(peer.node);
        match peer.round_trip_us.map(Duration::from_micros) {
            None if peer.error.contains("Connection refused") => Finding::of_node(
                Verdict::Bad,
                node,
                "network",
                format!("cannot reach {other}: no node runs there (connection refused)"),
            ),
            None => Finding::of_node(Verdict::Bad, node, "network", format!("cannot reach {other}: {}", peer.error)),
            Some(took) => {
                let verdict = if took > SLOW { Verdict::Warning } else { Verdict::Ok };
                Finding::of_node(verdict, node, "network", format!("{other} answers within {took:.1?}"))
            }
        }
    };
    probed.peers.iter().map(found).collect()
}

impl Report for Diagnosis {
    fn for_people(&self) -> String {
        let rows = self.findings.iter().map(|finding| {
            let verdict = match finding.verdict {
                Verdict::Ok => "ok",
                Verdict::Warning => "warning",
                Verdict::Bad => "BAD",
            };
            vec![verdict.to_owned(), finding.subject.clone(), finding.check.to_owned(), finding.found.clone()]
        });
        table(&["", "WHERE", "CHECK", "FOUND"], rows)
    }
}

/// `tenure doctor`.
pub(crate) async fn run(remote: &Remote) -> Result<(), Failure> {
    let diagnosis = examine(&cluster(remote)?).await?;
    print(&diagnosis, remote.output)?;
    diagnosis.end()
}

#[cfg(test)]
#[path = "doctor_tests.rs"]
mod tests;
