//! The parts of a node that other machines reach: its listeners, and the folders that it serves.

use std::net::SocketAddr;

use lease::limits::ADDRESSES_MAX;

use super::check::Faults;
use super::{Config, Smb, smb_limits};

/// Every machine that reaches the node can do everything, unless it has to show a certificate.
pub(super) fn others(config: &Config, faults: &mut Faults) {
    let smb = config.smb.as_ref().map(|smb| smb.listen);
    let listeners =
        [("listen", Some(config.listen)), ("http.listen", config.http), ("admin.listen", config.admin), ("smb.listen", smb)];
    for (place, (name, address)) in listeners.iter().enumerate() {
        for (other, taken) in &listeners[..place] {
            faults.unless(address.is_none() || address != taken, || {
                format!("{name} ({}) must differ from {other}", address.map_or_else(String::new, |address| address.to_string()))
            });
        }
    }
    let page = config.http.filter(|address| !address.ip().is_loopback()).map_or_else(String::new, |address| address.to_string());
    faults.unless(page.is_empty() || config.plaintext || config.http_plaintext, || {
        format!(
            "http.listen ({page}) is reachable from other machines and has no encryption or authentication: anyone could see who \
             has which file open. Listen on 127.0.0.1, or set http.plaintext = true to accept that"
        )
    });
    if config.tls.is_some() {
        return faults.unless(rpc::tls::is_trust_domain(&config.cluster), || {
            format!(
                "cluster ('{}') is used in the TLS certificates, so it may have only lower case letters, digits, '.', '-' and '_'",
                config.cluster
            )
        });
    }
    let open = [("listen", Some(config.listen)), ("admin.listen", config.admin)];
    let open = open.iter().find_map(|(name, address)| Some((name, address.filter(|address| !address.ip().is_loopback())?)));
    faults.unless(config.plaintext || open.is_none(), || {
        let (name, address) = open.expect("there is one");
        format!(
            "{name} ({address}) is reachable from other machines, and without TLS anyone could control the cluster: set tls to a \
             folder with certificates (tenure cert makes them), or set plaintext = true to accept that"
        )
    });
}

/// Checks the shares and the address of the SMB front end.
pub(super) fn clients(config: &Config, faults: &mut Faults) {
    for root in &config.share_roots {
        faults.unless(root.is_absolute(), || {
            format!("share_roots has {}, but takes absolute paths, such as \"/srv\"", root.display())
        });
    }
    let served = config.shares.values().find(|share| share.served.is_some());
    match (&config.smb, served) {
        (None, Some(share)) => {
            faults.unless(false, || {
                format!(
                    "share.path is set for '{}', but smb.listen is not: set it to the address on which to serve SMB",
                    share.name
                )
            });
        }
        (Some(smb), _) => {
            for share in config.shares.values() {
                let Some(served) = &share.served else { continue };
                let own = [
                    ("data", Some(&config.data)),
                    ("tls", config.tls.as_ref()),
                    ("smb.users", smb.users.as_ref()),
                    ("smb.domain.keytab", smb.domain.as_ref().map(|domain| &domain.keytab)),
                    ("smb.domain.sid_map", smb.domain.as_ref().and_then(|domain| domain.sid_map.as_ref())),
                ];
                let exposed =
                    own.into_iter().find_map(|(key, path)| Some((key, path.filter(|path| path.starts_with(&served.path))?)));
                faults.unless(exposed.is_none(), || {
                    let (key, path) = exposed.expect("there is one");
                    let (path, share, top) = (path.display(), &share.name, served.path.display());
                    format!("{key} ({path}) is inside the folder of share '{share}' ({top}): its clients could read and delete it")
                });
                faults.unless(!served.path.starts_with(&config.data), || {
                    let (path, share, data) = (served.path.display(), &share.name, config.data.display());
                    format!(
                        "share.path of '{share}' ({path}) is inside data ({data}), the node's own folder, which is deleted when \
                         the node is replaced"
                    )
                });
            }
            pool(config, smb, faults);
            domain_and_witness(smb, faults);
            if let Some(wrong) = smb_limits::wrong(&smb.limits) {
                faults.unless(false, || wrong);
            }
        }
        (None, None) => {}
    }
}

/// Checks the address pool.
fn pool(config: &Config, smb: &Smb, faults: &mut Faults) {
    let count = smb.addresses.len();
    faults
        .unless(count <= ADDRESSES_MAX, || format!("smb.addresses has {count} addresses, but at most {ADDRESSES_MAX} are allowed"));
    let members = config.members.values().chain([&config.advertise]).filter_map(|address| address.parse().ok());
    let own: Vec<SocketAddr> =
        members.chain([config.listen, smb.listen]).chain(config.http).chain(config.admin).chain(smb.witness).collect();
    for (place, ip) in smb.addresses.iter().map(|address| address.ip).enumerate().take(ADDRESSES_MAX) {
        faults.unless(smb.addresses[..place].iter().all(|other| other.ip != ip), || format!("smb.addresses has {ip} twice"));
        faults.unless(own.iter().all(|own| own.ip() != ip), || {
            format!("smb.addresses has {ip}, on which a node listens: a pool address must not be a machine's own address")
        });
    }
}

fn domain_and_witness(smb: &Smb, faults: &mut Faults) {
    if let Some(own) = smb.witness {
        let is_served = !own.ip().is_unspecified() && (smb.listen.ip().is_unspecified() || smb.listen.ip() == own.ip());
        faults.unless(is_served && ![0, 135, smb.listen.port()].contains(&own.port()), || {
            format!(
                "smb.witness ({own}) must be an address on which this node serves SMB, with a port of its own, such as \
                 \"10.0.0.1:7135\""
            )
        });
    }
    for host in smb.domain.iter().flat_map(|domain| &domain.controllers) {
        let is_name = host.contains(char::is_alphabetic) && host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        faults.unless(is_name, || {
            format!("smb.domain.controllers has {host:?}, but Kerberos needs a plain DNS name, such as \"dc1.example.net\"")
        });
    }
}
