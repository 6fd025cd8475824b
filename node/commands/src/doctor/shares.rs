//! The differences between the nodes' shares, users and addresses, for `tenure doctor`.

use std::collections::{BTreeMap, BTreeSet};

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_common::status::health::{Finding, LISTED_MAX, Verdict};

const WITHOUT_NFS3: &str =
    "no export has it, so showmount and rpcinfo find nothing. Proxmox and XenServer probe with those: give their share nfs3=true";

/// The differences between the shares, users and pool addresses of the nodes that run an SMB server.
pub(crate) fn differences(
    statuses: &BTreeMap<u64, pb::StatusResponse>,
    described: &BTreeMap<u64, pb::DescribeSharesResponse>,
) -> Vec<Finding> {
    let servers: BTreeSet<u64> = described.iter().filter(|(_, node)| node.serves_smb).map(|(node, _)| *node).collect();
    let mut findings = Vec::new();
    let mut say = |verdict, check, found| findings.push(Finding::of_cluster(verdict, check, found));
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
    let nfs3: BTreeSet<&String> =
        shares.values().flat_map(BTreeMap::values).filter_map(|share| share.settings.get("nfs3")).collect();
    if nfs3.iter().eq(&["false"]) {
        say(Verdict::Ok, "NFS 3", WITHOUT_NFS3.to_owned());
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
    use super::{BTreeMap, Finding, Verdict, differences, pb};

    fn lines(findings: &[Finding]) -> Vec<(Verdict, &str)> {
        findings.iter().map(|finding| (finding.verdict, finding.found.as_str())).collect()
    }

    fn share(name: &str, read_only: bool) -> pb::ShareDescription {
        pb::ShareDescription {
            name: name.to_owned(),
            settings: [("read_only".to_owned(), read_only.to_string())].into(),
            space: None,
        }
    }

    fn node(shares: Vec<pb::ShareDescription>) -> pb::DescribeSharesResponse {
        pb::DescribeSharesResponse { serves_smb: true, shares, user_differences: Vec::new() }
    }

    #[test]
    fn differences_between_smb_servers_are_named() {
        let described = BTreeMap::from([
            (1, node(vec![share("a", false), share("b", false)])),
            (2, node(vec![share("A", true)])),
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
