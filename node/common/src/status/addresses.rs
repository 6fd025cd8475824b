//! The addresses of the pool, and the node that has each.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rpc::proto::v1 as pb;
use serde::Serialize;

use super::ClusterReport;
use crate::output::{Report, table};

/// One address of the pool on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MemberAddress {
    address: IpAddr,
    interface: String,
    held: bool,
    connections: u64,
    /// Why the member cannot take it.
    problem: Option<String>,
}

impl MemberAddress {
    pub fn of(status: &pb::AddressStatus) -> Option<MemberAddress> {
        let pb::AddressStatus { address, interface, server: _, held, connections, problem } = status.clone();
        Some(MemberAddress {
            address: address.parse().ok()?,
            interface,
            held,
            connections,
            problem: (!problem.is_empty()).then_some(problem),
        })
    }
}

/// One address in the whole cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct AddressReport {
    pub address: String,
    /// The node that answers for it, as `n2`.
    pub node: Option<String>,
    interface: Option<String>,
    connections: u64,
    /// The other nodes that can take it.
    pub standby: Vec<String>,
    /// Why each further node cannot.
    pub problems: BTreeMap<String, String>,
}

/// See `tenure address list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolReport {
    pub addresses: Vec<AddressReport>,
}

impl ClusterReport {
    /// The pool, as the members that answer have it.
    pub fn pool(&self) -> PoolReport {
        let mut all = BTreeMap::<IpAddr, AddressReport>::new();
        for member in &self.members {
            for MemberAddress { address, interface, held, connections, problem } in member.addresses.iter().cloned() {
                let report = all
                    .entry(address)
                    .or_insert_with(|| AddressReport { address: address.to_string(), ..AddressReport::default() });
                let node = member.node.clone();
                match (held, problem) {
                    (true, _) => (report.node, report.interface, report.connections) = (Some(node), Some(interface), connections),
                    (false, None) => report.standby.push(node),
                    (false, Some(problem)) => drop(report.problems.insert(node, problem)),
                }
            }
        }
        PoolReport { addresses: all.into_values().collect() }
    }
}

impl PoolReport {
    /// Address, node, interface, connections and standby nodes of each address.
    pub fn rows(&self) -> impl Iterator<Item = Vec<String>> {
        self.addresses.iter().cloned().map(|AddressReport { address, node, interface, connections, standby, problems: _ }| {
            let cells =
                [address, node.unwrap_or_default(), interface.unwrap_or_default(), connections.to_string(), standby.join(", ")];
            cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).to_vec()
        })
    }

    /// Each node that cannot take addresses, with a phrase that says which and why.
    pub fn problems(&self) -> impl Iterator<Item = (&str, String)> {
        let mut grouped = BTreeMap::<(&str, &str), Vec<&str>>::new();
        for AddressReport { address, problems, .. } in &self.addresses {
            for (node, problem) in problems {
                grouped.entry((node, problem)).or_default().push(address);
            }
        }
        grouped.into_iter().map(|((node, problem), addresses)| (node, format!("cannot take {}: {problem}", addresses.join(", "))))
    }

    pub fn table(&self) -> String {
        table(&["ADDRESS", "NODE", "INTERFACE", "CONNECTIONS#", "STANDBY"], self.rows())
    }
}

impl Report for PoolReport {
    fn for_people(&self) -> String {
        if self.addresses.is_empty() {
            return "No address pool: tenure address add makes one".to_owned();
        }
        let problems: Vec<String> = self.problems().map(|(node, problem)| format!("{node} {problem}")).collect();
        format!("{}\n\n{}", self.table(), problems.join("\n")).trim_end().to_owned()
    }
}
