//! The checks of one node's shares: whether each is served, and how full it is.

use std::collections::BTreeMap;

use indicatif::HumanBytes;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use rpc::{ENDANGERS_DATA, HANGS};

use super::{Finding, Trouble, Verdict, judge_free_space};

/// Up to so many shares of one node get a finding each. With more, the sound ones get one together.
pub const LISTED_MAX: usize = 5;

/// True if clients can use the share through the node that reports it.
pub fn works(share: &pb::ShareStatus) -> bool {
    share.served && !share.hangs
}

pub(super) fn of_node(status: &pb::StatusResponse, summary: Option<&pb::SummarizeSharesResponse>) -> Vec<Finding> {
    let writable = summary.iter().flat_map(|node| &node.shares).filter(|share| !share.read_only);
    let spaces: BTreeMap<&str, pb::ShareSpace> = writable.filter_map(|share| Some((share.name.as_str(), share.space?))).collect();
    let node = NodeId::new(status.node).to_string();
    let (mut findings, mut in_order, mut least_percent) = (Vec::new(), 0, None);
    for share in &status.shares {
        let space = spaces.get(share.name.as_str()).copied().unwrap_or_default();
        let own = [of_service(&node, share), of_space(&node, &share.name, space)].concat();
        if own.iter().all(|finding| finding.verdict == Verdict::Ok) {
            in_order += 1;
            let percent = judge_free_space(space.free_bytes, space.size_bytes).map(|(_, percent)| percent);
            least_percent = least_percent.into_iter().chain(percent).min();
        }
        findings.extend(own);
    }
    if status.shares.len() > LISTED_MAX {
        findings.retain(|finding| finding.verdict != Verdict::Ok);
        let room = least_percent.map(|percent| format!(", with at least {percent} % free")).unwrap_or_default();
        let found = format!("{in_order} of {} shares are served and in order{room}", status.shares.len());
        findings.extend((in_order > 0).then(|| Finding::new(Verdict::Ok, &node, "share", found)));
    }
    findings
}

fn of_service(node: &str, pb::ShareStatus { name, served, problems, file_system, .. }: &pb::ShareStatus) -> Vec<Finding> {
    let finding = |verdict, found| Finding::new(verdict, node, "share", found);
    if !served {
        let why = problems.join("; ");
        let unserved = finding(Verdict::Bad, format!("'{name}' is not served: {why}")).degrading(Trouble::Unserved, node);
        let nameless = format!("{node} does not serve share '{name}': tenure doctor says why");
        return vec![unserved.with_notice(format!("{node} does not serve share '{name}': {why}")).in_public(nameless)];
    }
    let of_problem = |problem: &String| {
        let found = format!("'{name}': {problem}");
        let troubles =
            [(ENDANGERS_DATA, Trouble::BadMount), (files::Shares::TURNED_READ_ONLY, Trouble::BadMount), (HANGS, Trouble::Hangs)];
        match troubles.into_iter().find(|(start, _)| problem.starts_with(start)) {
            // The rest of a problem may name a file.
            Some((start, trouble)) => finding(Verdict::Bad, found)
                .with_notice(format!("{node} serves share '{name}', but {problem}"))
                .in_public(format!(
                    "{node} serves share '{name}', but {}: tenure doctor says more",
                    start.trim_end_matches([':', ' '])
                ))
                .degrading(trouble, node),
            None => finding(Verdict::Warning, found)
                .with_notice(format!("{node} on share '{name}': {problem}"))
                .in_public(format!("{node} has a warning on share '{name}': tenure doctor shows it")),
        }
    };
    std::iter::once(finding(Verdict::Ok, format!("'{name}' is served: {file_system}")))
        .chain(problems.iter().map(of_problem))
        .collect()
}

fn of_space(node: &str, name: &str, space: pb::ShareSpace) -> Vec<Finding> {
    // The notice leaves the exact figures out, so that all nodes give the same one.
    let finding = |verdict, share_of_whole: String, figures: String| {
        Finding::new(verdict, node, "share space", format!("'{name}' has {share_of_whole} free, {figures}"))
            .with_notice(format!("share '{name}' has {share_of_whole} free"))
            .degrading_if_bad(Trouble::Full, format!("'{name}'"))
    };
    let bytes = judge_free_space(space.free_bytes, space.size_bytes).map(|(verdict, percent)| {
        finding(verdict, format!("{percent} %"), format!("{} of {}", HumanBytes(space.free_bytes), HumanBytes(space.size_bytes)))
    });
    let inodes = judge_free_space(space.free_inodes, space.inodes).filter(|(verdict, _)| *verdict != Verdict::Ok).map(
        |(verdict, percent)| {
            finding(verdict, format!("{percent} % of its inodes"), format!("for {} more files", space.free_inodes))
        },
    );
    bytes.into_iter().chain(inodes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_shares_only_those_with_a_problem_are_listed() {
        let share = |number| pb::ShareSummary {
            name: format!("s{number}"),
            space: Some(pb::ShareSpace {
                free_bytes: if [7, 8].contains(&number) { 0 } else { 40 },
                size_bytes: 100,
                ..Default::default()
            }),
            read_only: number == 8,
            connections: 0,
        };
        let summary = pb::SummarizeSharesResponse { shares: (0..300).map(share).collect(), ..Default::default() };
        let served = |share: &pb::ShareSummary| pb::ShareStatus { name: share.name.clone(), served: true, ..Default::default() };
        let mut status = pb::StatusResponse { shares: summary.shares.iter().map(served).collect(), ..Default::default() };
        status.shares[9].problems.push(format!("{ENDANGERS_DATA}stale"));
        assert_eq!(
            of_node(&status, Some(&summary)).iter().map(|finding| (finding.verdict, &*finding.found)).collect::<Vec<_>>(),
            [
                (Verdict::Bad, "'s7' has 0 % free, 0 B of 100 B"),
                (Verdict::Bad, "'s9': clients can read old data or lose writes: stale"),
                (Verdict::Ok, "298 of 300 shares are served and in order, with at least 40 % free"),
            ]
        );
    }
}
