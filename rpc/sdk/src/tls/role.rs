//! Who somebody is, as his certificate says.

use std::fmt;
use std::str::FromStr;

use lease::NodeId;
use lease::ServerId;

/// Who somebody is. Certificates say it by SPIFFE ids, whose trust domain is the cluster's name; one may say several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// A node, and no other: `spiffe://<cluster>/node/n1`.
    Node(NodeId),
    /// An SMB server, and no other: `spiffe://<cluster>/server/srv1`.
    Server(ServerId),
    /// An operator, who may change things: `spiffe://<cluster>/admin`.
    Admin,
    /// An operator or a tool that may look at everything: `spiffe://<cluster>/viewer`.
    Viewer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Node(node) => write!(f, "node/{node}"),
            Role::Server(server) => write!(f, "server/{server}"),
            Role::Admin => f.write_str("admin"),
            Role::Viewer => f.write_str("viewer"),
        }
    }
}

impl Role {
    /// The SPIFFE id in this cluster.
    pub fn id(&self, cluster: &str) -> String {
        format!("spiffe://{cluster}/{self}")
    }

    /// The cluster and the role that a SPIFFE id names; none if it is no role here.
    pub(super) fn of(id: &str) -> Option<(&str, Role)> {
        let (cluster, path) = id.strip_prefix("spiffe://")?.split_once('/')?;
        let role = match path.split_once('/') {
            None if path == "admin" => Role::Admin,
            None if path == "viewer" => Role::Viewer,
            Some(("node", node)) => Role::Node(node.parse().ok()?),
            Some(("server", server)) => Role::Server(server.parse().ok()?),
            None | Some(_) => return None,
        };
        // One id has one text.
        (is_trust_domain(cluster) && role.id(cluster) == id).then_some((cluster, role))
    }
}

impl FromStr for Role {
    type Err = String;

    /// Reads what [`Display`](fmt::Display) writes.
    fn from_str(text: &str) -> Result<Role, String> {
        let role = Role::of(&format!("spiffe://any/{text}")).map(|(_, role)| role);
        role.ok_or_else(|| format!("'{text}' is not a role: write node/n1, server/srv1, admin or viewer"))
    }
}

/// Whether a cluster's name can stand in certificates: a trust domain has lower case letters, digits, dots, dashes and underscores.
pub fn is_trust_domain(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-_".contains(&byte);
    !name.is_empty() && name.len() <= 255 && name.bytes().all(allowed)
}
