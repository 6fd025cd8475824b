//! The warnings that other parts of the node give about a share.

use std::net::IpAddr;

use super::{Shares, Slot};
use crate::base::registration::Concern;

impl Shares {
    /// The warning about a mount that has turned read-only, as ext4 does after an error.
    pub const TURNED_READ_ONLY: &str = "its mount has turned read-only, so clients cannot write";
}

impl Slot {
    pub(crate) fn warn_of_read_only_mount(&self, has_turned: bool) {
        let warning = (has_turned && !self.config().read_only).then(|| Shares::TURNED_READ_ONLY.to_owned());
        self.served_now().inspect(|share| share.warn(Concern::ReadOnly, warning));
    }

    /// Sets or ends the warning that NFS clients cannot reach the share through this node.
    pub fn warn_of_nfs(&self, warning: Option<String>) {
        self.served_now().inspect(|share| share.warn(Concern::Nfs, warning));
    }

    /// Sets or ends the warning that a client asks for a version of NFS that it cannot get.
    pub fn warn_of_nfs_version(&self, client: IpAddr, warning: Option<String>) {
        self.served_now().inspect(|share| share.warn(Concern::NfsVersion(client), warning));
    }
}
