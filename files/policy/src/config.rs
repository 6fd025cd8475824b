//! The settings of a share.

use std::path::PathBuf;

use lease::{ShareId, VolumeId};

/// The share of named pipes, which every server has.
pub const PIPES: &str = "IPC$";
/// What a share's name has none of (MS-FSCC 2.1.6).
const NOT_IN_NAMES: &[char] = &['"', '\\', '/', '[', ']', ':', '|', '<', '>', '+', '=', ';', ',', '*', '?'];

/// One share.
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own, as an operator writes it")]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    /// The server may answer in folders that it alone uses before the log has the request.
    /// A node sets this only for `early_answers = true`, and not for a share that lacks the key.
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
}
