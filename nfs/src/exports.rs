//! Decides which shares a connection may use, for all versions of NFS.

use std::net::SocketAddr;

use files::{Share, ShareSpec};
use lease::VolumeId;

use crate::life::Life;
use crate::status::Status;

const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

impl Life {
    /// True if a share is exported to a client's address, and takes requests from its port.
    pub(crate) fn admits(&self, share: &ShareSpec, client: SocketAddr) -> bool {
        share.exports_to(client.ip()) && share.admits_nfs_port(client, self.config.privileged_port)
    }

    pub(crate) fn exports_any_to(&self, client: SocketAddr) -> bool {
        self.shares.iter().any(|slot| slot.config().exports_to(client.ip()))
    }

    /// Says why no share admits a client.
    pub(crate) fn refusal_of(&self, client: SocketAddr) -> Option<&'static str> {
        if self.shares.iter().any(|slot| self.admits(&slot.config(), client)) {
            None
        } else if self.exports_any_to(client) {
            Some("its port is not below 1024, as nfs.privileged_port or the option secure demands; the option insecure lets it in")
        } else {
            Some("no share has its network in the key nfs")
        }
    }

    /// True if a client may give up its locks on a share, which is none after its removal. A machine
    /// may always do that. Its ordinary users need a share that admits their port, because they can
    /// name any other user's lock.
    pub(crate) fn takes_releases_on(&self, share: Option<&ShareSpec>, client: SocketAddr) -> bool {
        client.port() < FIRST_UNPRIVILEGED_PORT || share.is_some_and(|share| self.admits(share, client))
    }

    /// The same for any share of a volume.
    pub(crate) fn takes_releases_in(&self, volume: VolumeId, client: SocketAddr) -> bool {
        let is_admitting = |share: &ShareSpec| share.volume == volume && self.admits(share, client);
        client.port() < FIRST_UNPRIVILEGED_PORT || self.shares.iter().any(|slot| is_admitting(&slot.config()))
    }

    /// The same for any share.
    pub(crate) fn takes_releases_from(&self, client: SocketAddr) -> bool {
        client.port() < FIRST_UNPRIVILEGED_PORT || self.refusal_of(client).is_none()
    }

    /// True if a fence may have caused this error, so that the client should repeat its request.
    pub(crate) fn is_of_fence(&self, share: &Share, status: Status) -> bool {
        match status {
            Status::IO => share.is_cut_off(&self.service),
            Status::STALE | Status::NOENT => share.may_miss_files(&self.service),
            _ => false,
        }
    }
}
