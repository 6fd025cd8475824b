//! The steps for the machines that mount a share, whoever their users are.

use std::net::SocketAddr;

use files::ShareSpec;

use super::{Effect, Plan};
use crate::Record;
use crate::access::{Both, Clients};

/// The networks that one step names.
const NETWORKS_NAMED_MAX: usize = 8;
/// Any user of a machine can send from this port.
const UNPRIVILEGED_PORT: u16 = 50_000;

/// The networks of these clients, for a sentence.
pub(super) fn networks_of(clients: &Clients) -> String {
    let named: Vec<String> = clients.networks.iter().take(NETWORKS_NAMED_MAX).map(ToString::to_string).collect();
    match clients.networks.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// `old` is none for a share whose files nobody has served before.
pub(super) fn add_steps(plan: &mut Plan, share: &Record, old: Option<&ShareSpec>, new: &ShareSpec, all: &[Clients]) {
    if old.is_some_and(|old| old.share == new.share && !old.can_become(new)) {
        plan.step(Effect::Loss, format!("{share}: its clients have to connect again, and lose their opens and locks"));
    }
    for clients in all {
        let networks = networks_of(clients);
        match (clients.options, old) {
            (Both { old: None, new: Some(options) }, _) => {
                plan.add(
                    Effect::Gain,
                    old.is_some(),
                    format!("{share}: the machines of {networks}{options} can mount it with NFS"),
                );
            }
            (Both { new: None, .. }, _) => {
                plan.step(Effect::Loss, format!("{share}: machines of {networks} can no longer mount it with NFS"));
            }
            (Both { old: Some(before), new: Some(after) }, Some(old)) => {
                add_ports(plan, share, Both { old, new }, clients);
                if before.manages_gids != after.manages_gids {
                    let source = if after.manages_gids { "the node's host" } else { "their client" };
                    plan.risk(Effect::Gain, format!("{share}: NFS users of {networks} get their further groups from {source}"));
                }
            }
            (_, None) => {}
        }
    }
}

fn add_ports(plan: &mut Plan, share: &Record, specs: Both<&ShareSpec>, clients: &Clients) {
    let client = SocketAddr::new(clients.address, UNPRIVILEGED_PORT);
    // Each node has a default of its own, so both values count.
    let admits = specs.map(|spec| [false, true].map(|is_privilege_needed| spec.admits_nfs_port(client, is_privilege_needed)));
    let networks = networks_of(clients);
    if admits.new > admits.old {
        plan.risk(Effect::Gain, format!("{share}: any program on the machines of {networks} may send NFS requests, as any user"));
    } else if admits.new < admits.old {
        plan.step(Effect::Loss, format!("{share}: NFS clients of {networks} may need a port below 1024"));
    }
}
