//! Cuts networks out of others, because a share's keys can admit a network but not refuse one.

use ipnet::IpNet;

/// The parts of `all` that lie in none of the `others`.
pub(crate) fn without(all: Vec<IpNet>, others: &[IpNet]) -> Vec<IpNet> {
    let (mut left, mut open) = (Vec::new(), all);
    while let Some(net) = open.pop() {
        if others.iter().any(|other| other.contains(&net)) {
            continue;
        }
        match net.subnets(net.prefix_len() + 1) {
            Ok(halves) if others.iter().any(|other| net.contains(other)) => open.extend(halves),
            Ok(_) | Err(_) => left.push(net),
        }
    }
    left
}
