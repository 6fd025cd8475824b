//! The facts in a node's configuration that an operator's commands on its machine need. Faults in the rest of the file do not matter.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use super::{ConfigError, FenceCommands, read};

/// The configuration of the packaged service.
pub const DEFAULT_FILE: &str = "/etc/tenure/tenure.toml";

/// Below a node's `tls` folder: the certificate that commands on its machine use.
pub const OPERATOR_FOLDER: &str = "operator";

/// The node of this machine.
#[derive(Debug, Default)]
pub struct LocalNode {
    /// Where operators reach it.
    pub endpoint: Option<String>,
    /// The addresses of the other nodes that the file names.
    pub others: Vec<String>,
    pub data: Option<PathBuf>,
    pub tls: Option<PathBuf>,
    /// Its file of users.
    pub users: Option<PathBuf>,
    pub fence: FenceCommands,
    /// The file names a cluster, unlike the one that the package installs.
    pub is_configured: bool,
    /// The first fault of the file.
    pub fault: Option<ConfigError>,
}

impl LocalNode {
    pub fn read(path: &Path) -> LocalNode {
        let (file, faults) = read::file(path);
        let endpoint = file.admin.listen.or(file.listen).map(|place| match place.to_string().parse::<SocketAddr>() {
            Ok(any) if any.ip().is_unspecified() => SocketAddr::from((Ipv4Addr::LOCALHOST, any.port())).to_string(),
            Ok(_) | Err(_) => place.to_string(),
        });
        let (users, is_configured) = (file.smb.and_then(|smb| smb.users), file.cluster.is_some());
        let members = file.members.into_iter().flatten().filter(|(id, _)| Some(*id) != file.node).map(|(_, address)| address);
        let others = members.chain(file.join.into_iter().flatten()).collect();
        LocalNode {
            endpoint,
            others,
            data: file.data,
            tls: file.tls,
            users,
            fence: file.fence,
            is_configured,
            fault: faults.into_iter().next(),
        }
    }

    /// The node whose configuration is in `TENURE_CONFIG`, or in the default place.
    pub fn of_machine() -> LocalNode {
        LocalNode::read(&LocalNode::file_of_machine())
    }

    /// The path of that configuration.
    pub fn file_of_machine() -> PathBuf {
        std::env::var_os("TENURE_CONFIG").filter(|path| !path.is_empty()).map_or_else(|| DEFAULT_FILE.into(), PathBuf::from)
    }

    /// The folder with an operator's certificate, on a machine that `tenure init` or `tenure join` has set up.
    pub fn operator(&self) -> Option<PathBuf> {
        // For a user who may not look into it, the command then says so.
        let is_there = |folder: &PathBuf| folder.try_exists().unwrap_or(true);
        Some(self.tls.as_ref()?.join(OPERATOR_FOLDER)).filter(is_there)
    }
}
