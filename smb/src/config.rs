//! What an operator says of the front end.

use std::net::SocketAddr;
use std::path::PathBuf;

use lease::{ShareId, VolumeId};
use rpc::NearTable;
use smb_logon::auth::{ServerNames, Users};
use smb_logon::domain::Domain;

use crate::limits::Limits;
use crate::wire::create::AccessMask;

/// The share of named pipes, which every server has.
pub(crate) const PIPES: &str = "IPC$";
/// What a share's name has none of (MS-FSCC 2.1.6).
const NOT_IN_NAMES: &[char] = &['"', '\\', '/', '[', ']', ':', '|', '<', '>', '+', '=', ';', ',', '*', '?'];

/// How one node serves SMB.
#[derive(Debug, Clone)]
pub struct Config {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// ServerGuid of NEGOTIATE (MS-SMB2 3.3.1.5). If it is left at its default and `near` is set, the server sends its cluster's own GUID.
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
    /// What the node knows of the lease table that runs in the same process, if one does: then it need not be asked about every look at attributes.
    pub near: Option<NearTable>,
}

impl Config {
    pub(crate) fn accounts(&self) -> smb_logon::Accounts<'_> {
        smb_logon::Accounts { names: &self.names, users: &self.users, domain: self.domain.as_ref() }
    }

    /// A server on this address, with defaults for everything else, and nothing served.
    pub fn new(listen: SocketAddr) -> Config {
        Config {
            listen,
            guid: crate::identity::DEFAULT_GUID,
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
            near: None,
        }
    }
}

/// One share.
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own, as an operator writes it")]
#[derive(Debug, Clone)]
pub struct ShareConfig {
    /// What clients call it, in whatever case.
    pub name: String,
    /// The directory of the host that is served. Every node serves the same one.
    pub path: PathBuf,
    /// The volume that its files are on, for the lease table: the same on every node, and no other share's.
    pub volume: VolumeId,
    /// The share whose settings hold, for the lease table; 0 for one without.
    pub share: ShareId,
    /// Whether a client that does not say who it is may use it.
    pub anonymous: bool,
    /// Whether nothing on it may be changed.
    pub read_only: bool,
    /// Symbolic links are followed if their target is in the share.
    pub follow_symlinks: bool,
    /// The list of shares shows it only to users who may list its top folder.
    pub hide_if_denied: bool,
    /// The server may answer in folders that it alone uses before the log has the request. Clients then get no leases on folders.
    pub early_answers: bool,
    /// SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY (MS-SMB2 2.2.10): persistent handles are granted on it.
    pub continuously_available: bool,
    /// SMB2_SHARE_CAP_SCALEOUT (MS-SMB2 2.2.10): clients know then that nobody caches writes or handles on it.
    pub scale_out: bool,
}

impl ShareConfig {
    /// Why no client could connect to a share that is called so, if none could.
    pub fn unreachable_as(name: &str) -> Option<&'static str> {
        if name.eq_ignore_ascii_case(PIPES) {
            return Some("that is the share of named pipes");
        }
        name.contains(NOT_IN_NAMES).then_some("the name of a share has none of \" \\ / [ ] : | < > + = ; , * ?")
    }

    /// What anybody may do on it at most (MS-SMB2 2.2.10, MaximalAccess).
    pub(crate) fn allows(&self) -> AccessMask {
        if self.read_only { AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_EXECUTE } else { AccessMask::FILE_ALL }
    }
}
