//! `tenure doctor`: what is wrong, or will be soon.

mod fences;
mod shares;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::{Admin, AdminError};

use super::remote::{Remote, cluster};
use crate::exit::Failure;
use crate::output::{Report, print, table};
use crate::status::addresses::AddressReport;
use crate::status::domain::DomainReport;
use crate::status::survey::{leader, report};
use crate::status::{ClusterReport, nodes};

/// How long a node may take to answer, and to ask the others.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// Entries that a node may be behind without a word: what a moment brings.
pub(super) const LAG_MAX: u64 = 10_000;
/// A slower disk or network makes everybody wait, and elections likely.
const SLOW: Duration = Duration::from_millis(50);
const DAY: u64 = 24 * 60 * 60;

/// How bad something is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    /// As it should be.
    Ok,
    /// Look at it soon.
    Warning,
    /// Something does not work.
    Bad,
}

/// One thing that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// How it is.
    pub(crate) verdict: Verdict,
    /// The node, as `n2`, or `cluster`.
    pub(crate) subject: String,
    /// What was looked at.
    pub(crate) check: &'static str,
    /// What was found.
    pub(crate) found: String,
}

/// Everything that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Diagnosis {
    /// The worst of all.
    pub(crate) verdict: Verdict,
    /// What was found, the worst first.
    pub(crate) findings: Vec<Finding>,
}

/// Asks every node how it is, and how it reaches the others.
pub(super) async fn examine(cluster: &Admin) -> Result<Diagnosis, Failure> {
    let (first, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let patient = cluster.clone().within(ANSWER_WITHIN);
    let (statuses, probes, described, fencing) = tokio::join!(
        nodes::statuses(&patient, &addresses),
        nodes::probes(&patient, &addresses),
        nodes::shares(&patient, &addresses),
        nodes::fencing(&patient, &addresses)
    );
    // A node of an older version does not describe its shares.
    let described = described.into_iter().filter_map(|(node, answer)| Some((node, answer.ok()?))).collect();
    let answers: BTreeMap<u64, pb::StatusResponse> =
        statuses.into_iter().filter_map(|(node, answer)| Some((node, answer.ok()?))).collect();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let domain = DomainReport::ask(&patient, leader(&answers).and_then(|leader| addresses.get(&leader.node))).await;
    let mut findings = whole(&report(first, &answers, &fencing, domain));
    findings.extend(fencing.values().flatten().flat_map(fences::of_node));
    findings.extend(shares::differences(&answers, &described));
    findings.extend(ignored_files(&patient, addresses.iter().filter(|(node, _)| answers.contains_key(node))).await);
    for (node, address) in &addresses {
        match answers.get(node) {
            Some(answer) => {
                findings.extend(one(answer, now).into_iter().chain(shares::of_node(answer, described.get(node))));
            }
            None => findings.push(finding(Verdict::Bad, *node, "answers", format!("no answer from {address}"))),
        }
    }
    findings.extend(former_addresses(&patient, (&addresses, &answers), &probes).await);
    for (node, answer) in probes {
        match answer {
            Ok(peers) => findings.extend(reach(node, &peers)),
            // That it does not answer at all is said above.
            Err(error) if answers.contains_key(&node) => {
                findings.push(finding(Verdict::Warning, node, "network", error.to_string()));
            }
            Err(_) => {}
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
        finding(if is_confirmed { Verdict::Bad } else { Verdict::Warning }, node, "address", advice)
    };
    lost.map(|(node, _)| found(node)).collect()
}

/// The parts of the nodes' files that the catalog has replaced. A node of an older version names none.
async fn ignored_files<'a>(cluster: &Admin, nodes: impl Iterator<Item = (&'a u64, &'a String)>) -> Vec<Finding> {
    let asked = nodes.map(|(_, address)| cluster.describe_file_server(address, pb::DescribeFileServerRequest {}));
    let of_node = |node: pb::DescribeFileServerResponse| {
        node.ignored.into_iter().map(move |what| finding(Verdict::Warning, node.node, "catalog", what))
    };
    futures::future::join_all(asked).await.into_iter().flatten().flat_map(of_node).collect()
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

pub(super) fn finding(verdict: Verdict, node: u64, check: &'static str, found: String) -> Finding {
    Finding { verdict, subject: NodeId::new(node).to_string(), check, found }
}

/// What concerns the cluster as a whole.
fn whole(report: &ClusterReport) -> Vec<Finding> {
    let verdict = match report.survives_failures {
        None => Verdict::Bad,
        Some(0) => Verdict::Warning,
        Some(_) => Verdict::Ok,
    };
    let about = |verdict, check, found| Finding { verdict, subject: "cluster".to_owned(), check, found };
    let versions: BTreeSet<&String> = report.members.iter().filter_map(|member| member.version.as_ref()).collect();
    let names: Vec<&str> = versions.iter().map(|version| version.as_str()).collect();
    let skew = if versions.len() > 1 { Verdict::Warning } else { Verdict::Ok };
    let mut findings = vec![about(verdict, "quorum", report.summary.clone()), about(skew, "versions", names.join(", "))];
    for fence in &report.fences {
        findings.push(about(if fence.problem.is_some() { Verdict::Bad } else { Verdict::Warning }, "fence", fence.to_string()));
    }
    findings.extend(report.domain.iter().filter_map(|domain| match (&domain.problem, &domain.controller) {
        (Some(problem), _) => Some(about(Verdict::Bad, "domain", problem.clone())),
        (None, controller) => Some(about(Verdict::Ok, "domain", format!("{} accepts the computer account", controller.as_ref()?))),
    }));
    let pool = report.pool();
    findings.extend(pool.addresses.iter().map(|AddressReport { address, node, standby, .. }| match node {
        None => about(Verdict::Bad, "address", format!("no node has {address}")),
        Some(node) if standby.is_empty() => {
            about(Verdict::Warning, "address", format!("{node} has {address}, and no other node can take it"))
        }
        Some(node) => about(Verdict::Ok, "address", format!("{node} has {address}")),
    }));
    findings.extend(
        pool.problems().map(|(node, found)| Finding { subject: node.to_owned(), ..about(Verdict::Warning, "address", found) }),
    );
    findings
}

/// What a node says of itself; `now` is in seconds since 1970.
fn one(answer: &pb::StatusResponse, now: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut say = |verdict, check, found| findings.push(finding(verdict, answer.node, check, found));
    say(if answer.serving == "ready" { Verdict::Ok } else { Verdict::Warning }, "serves", answer.serving.clone());
    let lag = answer.committed_index.saturating_sub(answer.applied_index);
    say(
        if lag > LAG_MAX { Verdict::Warning } else { Verdict::Ok },
        "table",
        format!("{lag} committed log entries not yet applied"),
    );
    if let Some(sync) = answer.sync.filter(|sync| sync.count > 0) {
        let p99 = Duration::from_micros(sync.p99_us);
        let found = format!("99 of 100 log syncs took less than {p99:.1?}");
        say(if p99 > SLOW { Verdict::Warning } else { Verdict::Ok }, "disk latency", found);
    }
    if let Some((verdict, percent)) = of_room(answer.data_free_bytes, answer.data_size_bytes) {
        say(verdict, "disk space", format!("{percent} % free on the disk of the log"));
    }
    if let Some(expires) = answer.certificate_expires {
        let (verdict, found) = match expires.checked_sub(now).map(|left| left / DAY) {
            None => (Verdict::Bad, "expired".to_owned()),
            Some(days @ 0..14) => (Verdict::Warning, format!("expires in {days} days")),
            Some(days) => (Verdict::Ok, format!("expires in {days} days")),
        };
        say(verdict, "certificate", found);
    }
    findings
}

/// The verdict on free room, and the percentage. None if the size is not known.
pub(super) fn of_room(free: u64, size: u64) -> Option<(Verdict, u128)> {
    let percent = (u128::from(free) * 100).checked_div(size.into())?;
    let verdict = match percent {
        0..3 => Verdict::Bad,
        3..15 => Verdict::Warning,
        _ => Verdict::Ok,
    };
    Some((verdict, percent))
}

/// How a node reaches the others.
fn reach(node: u64, probed: &pb::ProbePeersResponse) -> Vec<Finding> {
    let found = |peer: &pb::ProbedPeer| {
        let other = NodeId::new(peer.node);
        match peer.round_trip_us.map(Duration::from_micros) {
            None => finding(Verdict::Bad, node, "network", format!("cannot reach {other}: {}", peer.error)),
            Some(took) => {
                let verdict = if took > SLOW { Verdict::Warning } else { Verdict::Ok };
                finding(verdict, node, "network", format!("{other} answers within {took:.1?}"))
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
