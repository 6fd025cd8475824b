//! What an operator says of the front end.

use std::net::SocketAddr;
use std::path::PathBuf;

use files::ShareConfig;
use identity::auth::{ServerNames, Users};
use identity::domain::Domain;

use crate::limits::Limits;

/// How one node serves SMB.
#[derive(Debug, Clone)]
pub struct Config {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// ServerGuid of NEGOTIATE (MS-SMB2 3.3.1.5). If it is left at its default, the server sends its cluster's own GUID.
    pub guid: [u8; 16],
    /// The names that NTLM challenges give: the same on every node, so that a client takes them for one server.
    pub names: ServerNames,
    /// Who may log on with a password.
    pub users: Users,
    /// The domain whose users may log on with a ticket.
    pub domain: Option<Domain>,
    /// This node's own address for clients and the port of its witness, if it runs one.
    pub witness: Option<SocketAddr>,
    /// What is served.
    pub shares: Vec<ShareConfig>,
    /// Whether every session of a user has to sign (MS-SMB2 3.3.1.5, RequireMessageSigning).
    pub signing_required: bool,
    /// The most bytes that one read, write or transaction moves (MS-SMB2 3.3.1.5).
    pub transfer_bytes_max: u32,
    /// How much of a thing it takes on.
    pub limits: Limits,
    /// Whether clients may use the controls that only Samba's tests know: they harm nobody but who uses them.
    pub test_controls: bool,
    /// The socket of who runs those tests and can stop and start nodes, if they may have that done. Nothing without `test_controls`.
    pub test_runner: Option<PathBuf>,
}

impl Config {
    pub(crate) fn accounts(&self) -> identity::Accounts<'_> {
        identity::Accounts { names: &self.names, users: &self.users, domain: self.domain.as_ref() }
    }

    /// A domain that only the catalog has requires signatures too. Without them, a ticket that was copied from the network would work on another node.
    pub(crate) fn requires_signing(&self) -> bool {
        self.signing_required || self.domain.is_none() && self.users.domain().is_some()
    }

    /// A server on this address, with defaults for everything else, and nothing served.
    pub fn new(listen: SocketAddr) -> Config {
        Config {
            listen,
            guid: crate::server_identity::DEFAULT_GUID,
            names: ServerNames::new("tenure"),
            users: Users::default(),
            domain: None,
            witness: None,
            shares: Vec::new(),
            signing_required: false,
            transfer_bytes_max: 8 << 20,
            limits: Limits::default(),
            test_controls: false,
            test_runner: None,
        }
    }
}
