//! The certificates of a node.

use std::path::Path;
use std::time::Duration;

use rpc::tls::{Role, Tls};
use tenure_common::config::Config;
use tenure_common::exit::Failure;
use tenure_sdk::Admin;

/// How long other nodes may take, unless it is said at the call.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Who the node lets in, and how it asks others.
#[derive(Debug, Clone)]
pub(super) struct Security {
    /// The node's certificates; none for plain text.
    pub(super) tls: Option<Tls>,
    /// Asks other nodes. Its endpoint is this one.
    pub(super) others: Admin,
}

/// Reads the certificates that the configuration names, and has them read again when they change.
///
/// # Errors
///
/// Usage if they cannot be used, or are those of another node.
pub(super) fn load(config: &Config) -> Result<Security, Failure> {
    let tls = config.tls.as_deref().map(|folder| certificates(config, folder)).transpose()?;
    if let Some(tls) = &tls {
        if let Some(why) = tls.disbelieved() {
            tracing::warn!(why, "other nodes will reject this node's certificate");
        }
        tokio::spawn(tls.clone().follow(Role::Node(config.node)));
    }
    let others = Admin::new([config.advertise.as_str()], ANSWER_WITHIN).through(tls.as_ref().map(Tls::dialer));
    // With a connection for each call, clients could cause handshakes until Raft cannot connect.
    Ok(Security { tls, others: others.keeping_connections() })
}

/// The node's own certificates.
///
/// # Errors
///
/// Usage if they cannot be used, or are those of another node.
pub(super) fn certificates(config: &Config, folder: &Path) -> Result<Tls, Failure> {
    let tls = Tls::load(folder).map_err(|error| Failure::Usage(format!("tls: {error}")))?;
    let (cluster, roles) = (tls.cluster(), tls.roles());
    if cluster != config.cluster {
        return Err(Failure::Usage(format!(
            "tls: the certificate in {} is for cluster '{cluster}', and this is a node of '{}'",
            folder.display(),
            config.cluster
        )));
    }
    if !roles.contains(&Role::Node(config.node)) {
        let named: Vec<String> = roles.iter().map(ToString::to_string).collect();
        // Operators export it for their own certificate.
        let exported = std::env::var_os("TENURE_TLS").is_some_and(|set| Path::new(&set) == folder);
        let why = if exported { ". TENURE_TLS is set, and overrides tls in the configuration" } else { "" };
        return Err(Failure::Usage(format!(
            "tls: the certificate in {} is for {}, and not for {}: tenure cert issue makes one for node/{}{why}",
            folder.display(),
            named.join(", "),
            config.node,
            config.node
        )));
    }
    Ok(tls)
}
