//! The checks of the cluster as a whole: its members, fences, domain and addresses.

use std::collections::BTreeSet;

use tenure_catalog::quoted;

use super::{Finding, Trouble, Verdict};
use crate::status::addresses::AddressReport;
use crate::status::domain::DomainReport;
use crate::status::fences::FenceReport;
use crate::status::{ClusterReport, MemberReport};

pub(super) fn check_cluster(report: &ClusterReport) -> Vec<Finding> {
    let versions: BTreeSet<&str> = report.members.iter().filter_map(|member| member.version.as_deref()).collect();
    let skew = if versions.len() > 1 { Verdict::Warning } else { Verdict::Ok };
    let mut findings = vec![Finding::of_cluster(skew, "versions", Vec::from_iter(versions).join(", "))];
    let silence = if report.voters_up() > report.voters() / 2 { Trouble::Down } else { Trouble::OutOfReach };
    for member in report.members.iter().filter(|member| !member.up) {
        let found = format!("no answer from {}", member.address);
        let notice = format!("{} does not answer at {}", member.node, member.address);
        findings
            .push(Finding::new(Verdict::Bad, &member.node, "answers", found).with_notice(notice).degrading(silence, &member.node));
    }
    for fence in &report.fences {
        let is_silent = report.member(&fence.node).is_none_or(|member| !member.up);
        let needs_operator = fence.problem.is_some() || fence.lacks_fence && is_silent;
        let finding = Finding::of_cluster(if needs_operator { Verdict::Bad } else { Verdict::Warning }, "fence", fence.to_string());
        let without_paths = FenceReport { paths: Vec::new(), ..fence.clone() };
        findings.push(
            finding.with_notice(fence.to_string()).in_public(without_paths.to_string()).degrading(Trouble::Fence, fence.headline()),
        );
    }
    for share in report.shares.iter().filter(|share| share.served_by.is_empty()) {
        let Some(drained) = share.drained.first() else { continue };
        let found = format!("only drained nodes have share {}: run tenure node resume {drained}", quoted(&share.name));
        let finding = Finding::of_cluster(Verdict::Bad, "share", found.clone()).with_notice(found);
        findings.push(finding.degrading(Trouble::OnlyOnDrained, quoted(&share.name)));
    }
    findings.extend(report.domain.as_ref().and_then(of_domain));
    findings.extend(of_pool(report));
    findings
}

fn of_domain(domain: &DomainReport) -> Option<Finding> {
    let Some(problem) = domain.problem.as_deref().or(domain.headline) else {
        let found = format!("{} accepts the computer account", domain.controller.as_ref()?);
        return Some(Finding::of_cluster(Verdict::Ok, "domain", found));
    };
    let finding = Finding::of_cluster(Verdict::Bad, "domain", problem.to_owned()).with_notice(problem.to_owned());
    Some(finding.degrading(Trouble::Domain, domain.headline.unwrap_or("the domain cannot be used")))
}

fn of_pool(report: &ClusterReport) -> Vec<Finding> {
    let pool = report.pool();
    let of_address = |AddressReport { address, node, standby, .. }: &AddressReport| {
        let (verdict, found) = match node {
            None => (Verdict::Bad, format!("no node has {address}")),
            Some(node) if standby.is_empty() => (Verdict::Warning, format!("{node} has {address}, and no other node can take it")),
            Some(node) => (Verdict::Ok, format!("{node} has {address}")),
        };
        Finding::of_cluster(verdict, "address", found).degrading_if_bad(Trouble::AddressUnheld, address)
    };
    let of_nodes = pool
        .problems()
        // A drained node has a finding of its own, and is meant to take no address.
        .filter(|(node, _)| !report.member(node).is_some_and(MemberReport::is_drained))
        .map(|(node, found)| Finding::new(Verdict::Warning, node, "address", found.clone()).with_notice(format!("{node} {found}")));
    pool.addresses.iter().map(of_address).chain(of_nodes).collect()
}
