//! The checks of `tenure doctor` that concern shares: their state and space on each node, and the differences between the nodes.

use std::collections::{BTreeMap, BTreeSet};

use raft::types::NodeId;
use rpc::proto::v1 as pb;

use super::{Finding, Verdict, finding, of_room};

/// Shares of one node that get a line each. With more, those that are in order share one line.
const LISTED_MAX: usize = 5;

/// The state of a node's shares. `described` is none for a node of an older version.
pub(crate) fn of_node(status: &pb::StatusResponse, described: Option<&pb::DescribeSharesResponse>) -> Vec<Finding> {
    let spaces: BTreeMap<&str, pb::ShareSpace> =
        described.iter().flat_map(|node| &node.shares).filter_map(|share| Some((share.name.as_str(), share.space?))).collect();
    let mut findings = Vec::new();
    let (mut in_order, mut least_percent) = (0, None);
    for pb::ShareStatus { name, served, problems, file_system, .. } in &status.shares {
        let mut own = Vec::new();
        let mut say = |verdict, check, found| own.push(finding(verdict, status.node, check, found));
        if *served {
            say(Verdict::Ok, "share", format!("'{name}' is served: {file_system}"));
        }
        for problem in problems {
            let is_bad = !*served || [rpc::ENDANGERS_DATA, rpc::HANGS].iter().any(|start| problem.starts_with(start));
            let verdict = if is_bad { Verdict::Bad } else { Verdict::Warning };
            say(verdict, "share", format!("'{name}'{}: {problem}", if *served { "" } else { " is not served" }));
        }
        let space = spaces.get(name.as_str()).copied().unwrap_or_default();
        let bytes = of_room(space.free_bytes, space.size_bytes);
        if let Some((verdict, percent)) = bytes {
            let (free, size) = (in_units(space.free_bytes), in_units(space.size_bytes));
            say(verdict, "share space", format!("'{name}' has {percent} % free, {free} of {size}"));
        }
        if let Some((verdict, percent)) = of_room(space.free_inodes, space.inodes).filter(|(verdict, _)| *verdict != Verdict::Ok) {
            say(
                verdict,
                "share space",
                format!("'{name}' has {percent} % of its inodes free, for {} more files", space.free_inodes),
            );
        }
        if own.iter().all(|finding| finding.verdict == Verdict::Ok) {
            in_order += 1;
            least_percent = least_percent.into_iter().chain(bytes.map(|(_, percent)| percent)).min();
        }
        findings.append(&mut own);
    }
    if status.shares.len() > LISTED_MAX {
        findings.retain(|finding| finding.verdict != Verdict::Ok);
        let room = least_percent.map(|percent| format!(", with at least {percent} % free")).unwrap_or_default();
        let found = format!("{in_order} of {} shares are served and in order{room}", status.shares.len());
        findings.extend((in_order > 0).then(|| finding(Verdict::Ok, status.node, "share", found)));
    }
    findings
}

fn in_units(bytes: u64) -> String {
    indicatif::HumanBytes(bytes).to_string()
}

/// The differences between the shares, users and pool addresses of the nodes that run an SMB server.
pub(crate) fn differences(
    statuses: &BTreeMap<u64, pb::StatusResponse>,
    described: &BTreeMap<u64, pb::DescribeSharesResponse>,
) -> Vec<Finding> {
    let servers: BTreeSet<u64> = described.iter().filter(|(_, node)| node.serves_smb).map(|(node, _)| *node).collect();
    let mut findings = Vec::new();
    let mut say = |verdict, check, found| findings.push(Finding { verdict, subject: "cluster".to_owned(), check, found });
    let mut shares: BTreeMap<String, BTreeMap<u64, &pb::ShareDescription>> = BTreeMap::new();
    let mut addresses: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for (node, description) in described {
        for share in &description.shares {
            shares.entry(lease::case::fold(&share.name)).or_default().insert(*node, share);
        }
        for address in statuses.get(node).iter().flat_map(|status| &status.addresses) {
            addresses.entry(&address.address).or_default().insert(*node);
        }
    }
    for on in shares.values() {
        let Some(first) = on.values().next() else { continue };
        if on.len() < servers.len() {
            let lacking = named(servers.iter().filter(|node| !on.contains_key(node)));
            say(Verdict::Warning, "share settings", format!("'{}' is missing on {lacking}", first.name));
        }
        for (key, values) in differing_settings(on) {
            // Each machine may mount the file system elsewhere. The probes show whether the paths lead to one folder.
            if key != "path" || shares.len() <= LISTED_MAX {
                let verdict = if key == "path" { Verdict::Ok } else { Verdict::Warning };
                say(verdict, "share settings", format!("'{}' differs in {key}: {values}", first.name));
            }
        }
    }
    for (address, on) in addresses.iter().filter(|(_, on)| on.len() < servers.len()) {
        say(Verdict::Warning, "address", format!("{address} is missing in smb.addresses of {}", named(servers.difference(on))));
    }
    for (node, description) in described {
        for difference in &description.user_differences {
            say(Verdict::Warning, "users", format!("compared with {}, {difference}", NodeId::new(*node)));
        }
    }
    findings
}

/// The keys of one share that differ between nodes, each with a list of the values and their nodes.
fn differing_settings<'a>(on: &BTreeMap<u64, &'a pb::ShareDescription>) -> Vec<(&'a str, String)> {
    let keys: BTreeSet<&str> = on.values().flat_map(|share| share.settings.keys()).map(String::as_str).collect();
    let differs = |key: &'a str| {
        let mut nodes: BTreeMap<&String, Vec<u64>> = BTreeMap::new();
        for (node, value) in on.iter().filter_map(|(node, share)| Some((node, share.settings.get(key)?))) {
            nodes.entry(value).or_default().push(*node);
        }
        let values: Vec<String> = nodes.iter().map(|(value, nodes)| format!("{value} on {}", named(nodes))).collect();
        (values.len() > 1).then(|| (key, values.join(", ")))
    };
    keys.into_iter().filter_map(differs).collect()
}

fn named<'a>(nodes: impl IntoIterator<Item = &'a u64>) -> String {
    nodes.into_iter().map(|node| NodeId::new(*node).to_string()).collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use super::{BTreeMap, Finding, Verdict, differences, of_node, pb};

    fn lines(findings: &[Finding]) -> Vec<(Verdict, &str)> {
        findings.iter().map(|finding| (finding.verdict, finding.found.as_str())).collect()
    }

    fn share(name: &str, free_bytes: u64, read_only: bool) -> pb::ShareDescription {
        let space = Some(pb::ShareSpace { free_bytes, size_bytes: 100, ..Default::default() });
        pb::ShareDescription { name: name.to_owned(), settings: [("read_only".to_owned(), read_only.to_string())].into(), space }
    }

    fn node(shares: Vec<pb::ShareDescription>) -> pb::DescribeSharesResponse {
        pb::DescribeSharesResponse { serves_smb: true, shares, user_differences: Vec::new() }
    }

    #[test]
    fn of_many_shares_only_those_with_a_problem_are_listed() {
        let described =
            node((0..300).map(|number| share(&format!("s{number}"), if number == 7 { 0 } else { 40 }, false)).collect());
        let served =
            |share: &pb::ShareDescription| pb::ShareStatus { name: share.name.clone(), served: true, ..Default::default() };
        let mut status = pb::StatusResponse { shares: described.shares.iter().map(served).collect(), ..Default::default() };
        status.shares[9].problems.push(format!("{}stale", rpc::ENDANGERS_DATA));
        assert_eq!(
            lines(&of_node(&status, Some(&described))),
            [
                (Verdict::Bad, "'s7' has 0 % free, 0 B of 100 B"),
                (Verdict::Bad, "'s9': clients can read old data or lose writes: stale"),
                (Verdict::Ok, "298 of 300 shares are served and in order, with at least 40 % free"),
            ]
        );
    }

    #[test]
    fn differences_between_smb_servers_are_named() {
        let described = BTreeMap::from([
            (1, node(vec![share("a", 9, false), share("b", 9, false)])),
            (2, node(vec![share("A", 9, true)])),
            (3, pb::DescribeSharesResponse::default()),
        ]);
        let addresses = vec![pb::AddressStatus { address: "10.0.0.50".to_owned(), ..Default::default() }];
        let statuses = BTreeMap::from([(2, pb::StatusResponse { addresses, ..Default::default() })]);
        assert_eq!(
            lines(&differences(&statuses, &described)),
            [
                (Verdict::Warning, "'a' differs in read_only: false on n1, true on n2"),
                (Verdict::Warning, "'b' is missing on n2"),
                (Verdict::Warning, "10.0.0.50 is missing in smb.addresses of n1"),
            ]
        );
    }
}
