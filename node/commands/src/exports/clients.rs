//! Turns the clients of an export into a share's networks.
//!
//! The old server takes the first rule that has a machine, and a node takes the smallest network.
//! A machine must never get a rule that allows more than the old server's choice.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use files::{ExportOptions, NfsSecurity};
use futures::{StreamExt as _, stream};
use ipnet::IpNet;
use tenure_catalog::{LIST_ITEMS_MAX, WORLD, network};

use super::Export;
use crate::import::networks::without;

const LOOKED_UP_WITHIN: Duration = Duration::from_secs(10);
const LOOKUPS_AT_ONCE: usize = 32;

/// The addresses of each host name.
pub(super) type Addresses = BTreeMap<String, BTreeSet<IpAddr>>;

/// One rule of an export.
#[derive(Debug, Clone)]
pub(super) struct Client {
    /// An address, a network, a host name, a pattern, a netgroup, or `*`.
    pub(super) name: String,
    /// A rule whose machines are unknown can have those of the rules with a higher rank.
    pub(super) rank: usize,
    pub(super) access: Access,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Access {
    Granted(Rights),
    Refused,
    /// The nodes cannot follow the rule, for this reason.
    Unknown(String),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Rights {
    pub(super) options: ExportOptions,
    /// The weakest flavor that the client may use.
    pub(super) security: NfsSecurity,
    pub(super) has_nfs_3: bool,
}

impl Rights {
    pub(super) fn may_allow_more_than(self, other: Rights) -> bool {
        self.options.may_allow_more_than(other.options) || self.security < other.security
    }
}

/// The kinds of clients, in the order in which Linux tries them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Host,
    Network,
    Wildcard,
    Netgroup,
    World,
}

pub(super) fn kind_of(name: &str) -> Kind {
    match name {
        "*" => Kind::World,
        _ if name.starts_with('@') => Kind::Netgroup,
        _ if name.contains(['*', '?', '[']) => Kind::Wildcard,
        _ if name.contains('/') => Kind::Network,
        _ => Kind::Host,
    }
}

fn is_host_name(name: &str) -> bool {
    // The resolver would take `10.1` for an address, which Linux' server does not.
    kind_of(name) == Kind::Host && network(name).is_none() && name.contains(char::is_alphabetic)
}

/// The addresses of the host names. A name that no name server knows has none.
pub(super) async fn look_up<'a>(exports: impl IntoIterator<Item = &'a Export>) -> Addresses {
    let clients = exports.into_iter().flat_map(|export| &export.clients);
    let names: BTreeSet<&String> = clients.map(|client| &client.name).filter(|name| is_host_name(name)).collect();
    let look_up = async |name: &String| {
        let found = tokio::time::timeout(LOOKED_UP_WITHIN, tokio::net::lookup_host((name.as_str(), 0))).await;
        let addresses = found.into_iter().flatten().flatten().map(|address| address.ip());
        (name.clone(), addresses.collect())
    };
    stream::iter(names).map(look_up).buffer_unordered(LOOKUPS_AT_ONCE).collect().await
}

/// A client that a share cannot name, or whose options it cannot follow.
struct Uncarried<'a> {
    client: &'a Client,
    /// Empty if its machines are unknown.
    networks: Vec<IpNet>,
}

pub(super) fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(other) || other.contains(one)
}

impl Uncarried<'_> {
    /// True if its machines would gain a right through a later rule.
    fn would_gain_by(&self, later: &Client, network: &IpNet, rights: Rights) -> bool {
        let may_be_inside = if self.networks.is_empty() {
            self.client.rank < later.rank
        } else {
            self.networks.iter().any(|own| overlap(own, network))
        };
        let gains = match self.client.access {
            Access::Granted(own) => rights.may_allow_more_than(own),
            Access::Refused | Access::Unknown(_) => true,
        };
        may_be_inside && gains
    }
}

/// A machine's rule on the old server, for a comparison with the share around its export.
#[derive(Debug)]
pub(super) struct FormerRule {
    pub(super) name: String,
    /// Empty if its machines are unknown.
    networks: Vec<IpNet>,
    access: Access,
}

impl FormerRule {
    pub(super) fn of(client: &Client, addresses: &Addresses) -> FormerRule {
        let networks = networks_of(&client.name, addresses).unwrap_or_default();
        FormerRule { name: client.name.clone(), networks, access: client.access.clone() }
    }

    /// True if the `outer` rules may give more to one of its machines that the `own` rules lack.
    pub(super) fn would_gain_by(&self, outer: &[(IpNet, Rights)], own: &[(IpNet, Rights)]) -> bool {
        let gives_more = |rights: Rights| match self.access {
            Access::Granted(former) => rights.may_allow_more_than(former),
            // Linux too lets a machine that an export lacks mount its folder through the one around it.
            Access::Refused => false,
            Access::Unknown(_) => true,
        };
        let own: Vec<IpNet> = own.iter().map(|(network, _)| *network).collect();
        let machines =
            if self.networks.is_empty() { WORLD.into_iter().filter_map(network).collect() } else { self.networks.clone() };
        let lacking = without(machines, &own);
        outer.iter().any(|(network, rights)| gives_more(*rights) && lacking.iter().any(|other| overlap(other, network)))
    }
}

/// The networks of a client. The error says what to write instead.
fn networks_of(name: &str, addresses: &Addresses) -> Result<Vec<IpNet>, &'static str> {
    match (kind_of(name), network(name)) {
        (Kind::World, _) => Ok(WORLD.into_iter().filter_map(network).collect()),
        (Kind::Host | Kind::Network, Some(network)) => Ok(vec![network]),
        (Kind::Host, None) => match addresses.get(name) {
            Some(found) if !found.is_empty() => Ok(found.iter().map(|address| address.to_canonical().into()).collect()),
            _ => Err("no address is known for that name: write the address, such as 10.0.0.7"),
        },
        (Kind::Network, None) if name.starts_with("gss/") => Err("write a network with sec=, such as 10.0.0.0/24(rw,sec=krb5)"),
        (Kind::Network, None) => Err("write a network such as 10.0.0.0/24"),
        (Kind::Wildcard, _) => Err("the nodes match no pattern: write a network, such as 10.0.0.0/24"),
        (Kind::Netgroup, _) => Err("the nodes read no netgroup: write its addresses, or a network such as 10.0.0.0/24"),
    }
}

/// The first rule of each name. Each is compared with all earlier ones, so their number is limited.
fn distinct<'a>(clients: &'a [Client], notes: &mut Vec<String>) -> Result<Vec<&'a Client>, String> {
    let mut first_rules = BTreeMap::new();
    let mut distinct = Vec::new();
    for client in clients {
        match first_rules.get(&client.name) {
            Some(access) if *access == &client.access => {}
            Some(_) => notes.push(format!("{}: the old server uses only the first rule for these machines", client.name)),
            None => {
                first_rules.insert(&client.name, &client.access);
                distinct.push(client);
            }
        }
    }
    if distinct.len() > LIST_ITEMS_MAX {
        return Err(format!("it has {} clients, and a share has at most {LIST_ITEMS_MAX}: write networks", distinct.len()));
    }
    Ok(distinct)
}

/// The networks of an export with their rights. `notes` gets what is lost or may surprise.
pub(super) fn rules(clients: &[Client], addresses: &Addresses, notes: &mut Vec<String>) -> Result<Vec<(IpNet, Rights)>, String> {
    let mut rules: Vec<(IpNet, Rights)> = Vec::new();
    let mut refused: Vec<IpNet> = Vec::new();
    let mut uncarried: Vec<Uncarried<'_>> = Vec::new();
    for client in distinct(clients, notes)? {
        let name = &client.name;
        if let Access::Unknown(fault) = &client.access {
            notes.push(format!("{name}: {fault}"));
        }
        let networks = networks_of(name, addresses).unwrap_or_else(|advice| {
            notes.push(format!("{name}: {advice}"));
            Vec::new()
        });
        if is_host_name(name) && !networks.is_empty() {
            let found: Vec<String> = networks.iter().map(|network| network.addr().to_string()).collect();
            notes.push(format!("the name {name}: the share has its present address, {}", found.join(" and ")));
        }
        let rights = match client.access {
            Access::Granted(rights) if !networks.is_empty() => rights,
            Access::Refused if !networks.is_empty() => {
                refused.extend(networks);
                continue;
            }
            Access::Granted(_) | Access::Refused | Access::Unknown(_) => {
                uncarried.push(Uncarried { client, networks });
                continue;
            }
        };
        let mut parts = without(networks, &refused);
        parts.sort();
        for network in parts {
            if let Some(stricter) = uncarried.iter().find(|other| other.would_gain_by(client, &network, rights)) {
                notes
                    .push(format!("{name}: it could give {} more than the file does, so correct that first", stricter.client.name));
                // The machines of this rule must not fall under a wider one either.
                uncarried.push(Uncarried { client, networks: vec![network] });
            } else if let Some((earlier, own)) = rules.iter().find(|(earlier, _)| earlier.contains(&network)) {
                if *own != rights {
                    notes.push(format!(
                        "{name}: the old server does not use this rule for {network}, because {earlier} comes first"
                    ));
                }
            } else {
                rules.push((network, rights));
            }
            if rules.len() + uncarried.len() > 2 * LIST_ITEMS_MAX {
                return Err(format!(
                    "its clients need more than the {LIST_ITEMS_MAX} networks of a share: refuse fewer single machines"
                ));
            }
        }
    }
    Ok(rules)
}
