//! Turns `hosts allow` and `hosts deny` into one list of networks.

use ipnet::IpNet;
use tenure_catalog::network;

use super::config::Parameters;
use crate::import::networks::without;

const ALL: [&str; 2] = ["0.0.0.0/0", "::/0"];
const LOOPBACK: [&str; 2] = ["127.0.0.1/32", "::1/128"];

fn nets(texts: [&str; 2]) -> Vec<IpNet> {
    texts.into_iter().filter_map(network).collect()
}

/// The networks that a list matches. A host name is left out if that admits nobody more, and is an error otherwise.
fn matched(items: &[String], admits: bool, notes: &mut Vec<String>) -> Result<Vec<IpNet>, String> {
    let (own, rest) = items.split_at(items.iter().position(|item| item.eq_ignore_ascii_case("except")).unwrap_or(items.len()));
    let mut all = Vec::new();
    for item in own {
        let parts = item.trim_end_matches('.').split('.').count();
        let prefix =
            (item.ends_with('.') && parts < 4).then(|| format!("{}{}/{}", item, vec!["0"; 4 - parts].join("."), 8 * parts));
        match network(prefix.as_deref().unwrap_or(item)) {
            Some(net) => all.push(net),
            None if item.eq_ignore_ascii_case("all") => all.extend(nets(ALL)),
            None if item.eq_ignore_ascii_case("localhost") => all.extend(nets(LOOPBACK)),
            None if admits => notes.push(format!("hosts allow = {item}: the key hosts takes no host names, so add its address")),
            None => return Err(format!("it keeps out the host '{item}', and the key hosts takes no host names")),
        }
    }
    rest.split_first().map_or(Ok(all.clone()), |(_, except)| Ok(without(all, &matched(except, !admits, notes)?)))
}

/// The networks that one section admits. `hosts allow` wins over `hosts deny`, and loopback needs no entry.
fn of_section(section: Parameters<'_>, notes: &mut Vec<String>) -> Result<Vec<IpNet>, String> {
    let (allow, deny) = (section.list("hosts allow"), section.list("hosts deny"));
    let rest =
        if deny.is_empty() && !allow.is_empty() { nets(LOOPBACK) } else { without(nets(ALL), &matched(&deny, false, notes)?) };
    Ok([matched(&allow, true, notes)?, rest].concat())
}

/// The networks that both the server and the share admit. Empty if that is all.
pub(super) fn admitted(server: Parameters<'_>, share: Parameters<'_>, notes: &mut Vec<String>) -> Result<Vec<String>, String> {
    let refused = without(nets(ALL), &of_section(server, notes)?);
    let both = IpNet::aggregate(&without(of_section(share, notes)?, &refused));
    if both.is_empty() {
        return Err("it admits no host".to_owned());
    }
    Ok(if both == nets(ALL) { Vec::new() } else { both.iter().map(ToString::to_string).collect() })
}
