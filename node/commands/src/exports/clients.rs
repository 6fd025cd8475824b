//! Turns the clients of an export into a share's networks.
//!
//! Linux takes the first rule of the most specific kind that has a client, and a node takes the
//! smallest network. A machine must never get a rule that allows more than Linux' choice.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use tenure_catalog::{WORLD, network};

use super::options::{Rights, notes_on_lost_options};
use super::syntax::Client;

/// The addresses of each host name.
pub(super) type Addresses = BTreeMap<String, BTreeSet<IpAddr>>;

/// The kinds of clients, in the order in which Linux tries them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Host,
    Network,
    Wildcard,
    Netgroup,
    World,
}

fn kind_of(name: &str) -> Kind {
    match name {
        "" | "*" | "<world>" => Kind::World,
        _ if name.starts_with('@') => Kind::Netgroup,
        _ if name.contains(['*', '?', '[']) => Kind::Wildcard,
        _ if name.contains('/') => Kind::Network,
        _ => Kind::Host,
    }
}

pub(super) fn is_host_name(name: &str) -> bool {
    // The resolver would take `10.1` for an address, which Linux' server does not.
    kind_of(name) == Kind::Host && network(name).is_none() && name.contains(char::is_alphabetic)
}

/// A client that a share cannot name, or whose options it cannot follow.
struct Uncarried<'a> {
    name: &'a str,
    kind: Kind,
    /// Empty if its machines are unknown.
    networks: Vec<IpNet>,
    /// None if the nodes cannot follow them.
    rights: Option<Rights>,
}

impl Uncarried<'_> {
    /// True if its machines would gain a right through a later rule.
    fn would_gain_by(&self, kind: Kind, network: &IpNet, rights: Rights) -> bool {
        let overlaps = |own: &IpNet| network.contains(own) || own.contains(network);
        let may_be_inside = if self.networks.is_empty() { self.kind < kind } else { self.networks.iter().any(overlaps) };
        may_be_inside && self.rights.is_none_or(|own| rights.may_allow_more_than(own))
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
        (Kind::Network, None) => Err("write a network such as 10.0.0.0/24 or 10.0.0.0/255.255.255.0"),
        (Kind::Wildcard, _) => Err("the nodes match no pattern: write a network, such as 10.0.0.0/24"),
        (Kind::Netgroup, _) => Err("the nodes read no netgroup: write its addresses, or a network such as 10.0.0.0/24"),
    }
}

/// The networks of an export with their rights. `notes` gets what is lost or may surprise.
pub(super) fn rules(clients: &[Client], addresses: &Addresses, notes: &mut Vec<String>) -> Vec<(IpNet, Rights)> {
    let mut in_order: Vec<&Client> = clients.iter().collect();
    in_order.sort_by_key(|client| kind_of(&client.name));
    let mut rules: Vec<(IpNet, Rights)> = Vec::new();
    let mut uncarried: Vec<Uncarried<'_>> = Vec::new();
    for Client { name, options } in in_order {
        let kind = kind_of(name);
        let shown = if name.is_empty() { "*" } else { name };
        let (networks, rights) = match (networks_of(name, addresses), Rights::of(options)) {
            (Ok(networks), Ok(rights)) => (networks, rights),
            (networks, rights) => {
                notes.extend(networks.as_ref().err().map(|advice| format!("{shown}: {advice}")));
                notes.extend(rights.as_ref().err().map(|fault| format!("{shown}: {fault}")));
                uncarried.push(Uncarried { name: shown, kind, networks: networks.unwrap_or_default(), rights: rights.ok() });
                continue;
            }
        };
        notes.extend(notes_on_lost_options(options));
        if is_host_name(name) {
            let found: Vec<String> = networks.iter().map(|network| network.addr().to_string()).collect();
            notes.push(format!("the name {name}: the share has its present address, {}", found.join(" and ")));
        }
        if name.is_empty() && clients.len() > 1 {
            notes.push(
                "options after a space hold for all machines, as on Linux: if they are meant for one, remove the space".to_owned(),
            );
        }
        for network in networks {
            if let Some(stricter) = uncarried.iter().find(|other| other.would_gain_by(kind, &network, rights)) {
                notes.push(format!("{shown}: it could give {} more than the file does, so correct that first", stricter.name));
                // The machines of this rule must not fall under a wider one either.
                uncarried.push(Uncarried { name: shown, kind, networks: vec![network], rights: Some(rights) });
            } else if let Some((earlier, own)) = rules.iter().find(|(earlier, _)| earlier.contains(&network)) {
                notes.extend(
                    (*own != rights).then(|| format!("{shown}: Linux never uses this rule, because {earlier} comes first")),
                );
            } else {
                rules.push((network, rights));
            }
        }
    }
    rules
}
