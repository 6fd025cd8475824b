//! Decides which shares a connection may use, for all versions of NFS.

use std::net::SocketAddr;

use files::{Share, ShareSpec};

use crate::life::Life;
use crate::status::Status;

const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

impl Life {
    /// True if a share is exported to a client's address, and takes requests from its port.
    pub(crate) fn admits(&self, share: &ShareSpec, client: SocketAddr) -> bool {
        share.exports_to(client.ip()) && share.admits_nfs_port(client, self.config.privileged_port)
    }

    pub(crate) fn exports_any_to(&self, client: SocketAddr) -> bool {
        self.service.shares.iter().any(|slot| slot.config().exports_to(client.ip()))
    }

    /// Says why no share admits a client.
    pub(crate) fn refusal_of(&self, client: SocketAddr) -> Option<&'static str> {
        if self.service.shares.iter().any(|slot| self.admits(&slot.config(), client)) {
            None
        } else if self.exports_any_to(client) {
            Some("its port is not below 1024, as nfs.privileged_port or the option secure demands; the option insecure lets it in")
        } else {
            Some("no share has its network in the key nfs")
        }
    }

    /// True if a client may give up its locks. A machine may do that even if no share admits it any
    /// more, but its ordinary users may not.
    pub(crate) fn takes_releases_from(&self, client: SocketAddr) -> bool {
        client.port() < FIRST_UNPRIVILEGED_PORT || self.refusal_of(client).is_none()
    }

    /// True if a fence may have caused this error, so that the client should repeat its request.
    pub(crate) fn is_of_fence(&self, share: &Share, status: Status) -> bool {
        match status {
            Status::IO => self.service.is_cut_off_from(share),
            Status::STALE | Status::NOENT => self.service.may_miss_files_of(share),
            _ => false,
        }
    }
}
