//! `tenure upgrade check`: whether a node can be taken down now, which one comes next, and which lease rules hold.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Subcommand;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::status::health::{Finding, LAG_MAX, Verdict, losses_by_a_stop};
use tenure_common::status::survey::ask;
use tenure_common::status::{ClusterReport, MemberReport};
use tenure_sdk::Admin;

use super::doctor::Diagnosis;
use super::remote::{Remote, cluster};

/// The subcommands of `tenure upgrade`.
#[derive(Debug, Subcommand)]
pub enum Upgrade {
    /// Show whether a node can be stopped now, which one to upgrade next, and which level of the lease rules applies
    Check(Remote),
}

/// Asks every node, and judges by what they say.
pub(super) async fn check(cluster: &Admin, timeout: Duration) -> Result<Diagnosis, Failure> {
    let (report, answers) = ask(cluster, timeout).await?;
    Ok(judge(&report, &answers))
}

fn judge(report: &ClusterReport, answers: &BTreeMap<u64, pb::StatusResponse>) -> Diagnosis {
    let mut findings = [vec![quorum(report)], losses_by_a_stop(report), degrading_findings(report)].concat();
    findings.extend(report.members.iter().flat_map(member));
    findings.extend(answers.values().filter(|answer| answer.awaits_shares).map(unknown_shares));
    findings.push(versions(report));
    findings.extend(next(report, answers));
    findings.extend(rules(report, answers));
    Diagnosis::of(findings)
}

/// The findings that make the cluster degraded. Most only warn here, because a restart may be the
/// cure. A fence has to end first, since it may take a second machine away. An incomplete report
/// may hide a fence.
fn degrading_findings(report: &ClusterReport) -> Vec<Finding> {
    let mut findings: Vec<Finding> = report.health.findings.iter().filter(|finding| finding.degrades()).cloned().collect();
    for finding in &mut findings {
        finding.verdict = if ["fence", "report"].contains(&finding.check) { Verdict::Bad } else { Verdict::Warning };
    }
    findings
}

/// Whoever takes a node down needs one to spare.
fn quorum(report: &ClusterReport) -> Finding {
    let (verdict, why) = match report.survives_failures {
        None | Some(0) => (Verdict::Bad, ": the cluster cannot grant anything if another node stops"),
        Some(_) => (Verdict::Ok, ""),
    };
    Finding::new(verdict, "cluster", "quorum", format!("{}{why}", report.quorum_summary()))
}

/// What of a member speaks against taking down another.
fn member(member: &MemberReport) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut say = |verdict, check, found| findings.push(Finding::new(verdict, &member.node, check, found));
    if let Some(why) = member.serving.as_ref().filter(|serving| *serving != "ready") {
        // A voter that answers us may be one that the leader does not reach.
        // A node that waits for the rule level serves only after the others are upgraded, so it
        // must not block their upgrade.
        let spared = member.is_drained() || member.role == "learner" || *why == rpc::Ready::AwaitsRuleLevel.to_string();
        say(if spared { Verdict::Warning } else { Verdict::Bad }, "serves", why.clone());
    }
    if let Some(lag) = member.lag.filter(|lag| *lag > LAG_MAX) {
        say(Verdict::Bad, "table", format!("{lag} entries behind: wait until it has caught up"));
    }
    findings
}

/// A node that has just started lists no share, as if the operator had given it none.
fn unknown_shares(answer: &pb::StatusResponse) -> Finding {
    let found = "it has not read its shares from the catalog yet: try again".to_owned();
    Finding::new(Verdict::Bad, &NodeId::new(answer.node).to_string(), "share", found)
}

fn versions(report: &ClusterReport) -> Finding {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in &report.members {
        if let Some(version) = &member.version {
            nodes.entry(version).or_default().push(&member.node);
        }
    }
    let found: Vec<String> = nodes.iter().map(|(version, nodes)| format!("{version} on {}", nodes.join(", "))).collect();
    Finding::new(Verdict::Ok, "cluster", "versions", found.join("; "))
}

/// The numbers of a version, so that 0.10 comes after 0.9.
fn numbers(version: &str) -> Vec<u64> {
    version.split(|character: char| !character.is_ascii_digit()).filter_map(|part| part.parse().ok()).collect()
}

/// The order in which to upgrade the older nodes. If no node is older, it lists all nodes. The
/// leader is last, so that leadership moves once.
fn next(report: &ClusterReport, answers: &BTreeMap<u64, pb::StatusResponse>) -> Option<Finding> {
    let version = |member: &MemberReport| member.version.as_deref().map(numbers);
    let newest = report.members.iter().filter_map(version).max()?;
    let up = || report.members.iter().filter(|member| member.up);
    let of_older_version: Vec<&MemberReport> = up().filter(|member| version(member).as_ref() != Some(&newest)).collect();
    // Two builds with one version number can differ in their rule levels.
    let of_lower_level = nodes_of_lower_level(answers);
    let (preface, mut order) = if !of_older_version.is_empty() {
        ("", of_older_version)
    } else if of_lower_level.is_empty() {
        ("all nodes run the same version; order for the next upgrade: ", up().collect())
    } else {
        ("on an older build, or held back by rule_level: ", up().filter(|member| of_lower_level.contains(&member.node)).collect())
    };
    order.sort_by_key(|member| (member.role == "leader", Reverse(member.role == "learner")));
    let names: Vec<&str> = order.iter().map(|member| member.node.as_str()).collect();
    Some(Finding::new(Verdict::Ok, "cluster", "order", format!("{preface}{}", names.join(", then "))))
}

/// The highest rule level that a node offers.
fn offered_level(answer: &pb::StatusResponse) -> u32 {
    answer.rule_level_max.max(1)
}

/// The names of the nodes that offer a lower rule level than another node.
fn nodes_of_lower_level(answers: &BTreeMap<u64, pb::StatusResponse>) -> Vec<String> {
    let highest = answers.values().map(offered_level).max().unwrap_or_default();
    answers.values().filter(|answer| offered_level(answer) < highest).map(|answer| NodeId::new(answer.node).to_string()).collect()
}

/// Which rules the table follows, and who keeps newer ones back. Builds from before there were levels say nothing: theirs is the first.
fn rules(report: &ClusterReport, answers: &BTreeMap<u64, pb::StatusResponse>) -> Option<Finding> {
    let followed = answers.values().map(|answer| answer.rule_level.max(1)).max()?;
    let newest = answers.values().map(offered_level).max()?;
    // Who does not answer may know less.
    let down = report.members.iter().filter(|member| !member.up).map(|member| member.node.clone());
    let back: BTreeSet<String> = down.chain(nodes_of_lower_level(answers)).collect();
    let found = if followed >= newest {
        format!("level {followed}; nodes cannot be downgraded to a version without this level")
    } else if back.is_empty() {
        format!("level {followed}; changing to {newest} shortly, because every node supports it")
    } else {
        let back: Vec<&str> = back.iter().map(String::as_str).collect();
        format!("level {followed}; level {newest} waits for {}", back.join(" and "))
    };
    Some(Finding::new(Verdict::Ok, "cluster", "lease rules", found))
}

/// `tenure upgrade`.
pub(crate) async fn run(verb: &Upgrade) -> Result<(), Failure> {
    let Upgrade::Check(remote) = verb;
    let diagnosis = check(&cluster(remote)?, remote.timeout.0).await?;
    print(&diagnosis, remote.output)?;
    diagnosis.end()
}

#[cfg(test)]
#[path = "upgrade_tests.rs"]
mod tests;
