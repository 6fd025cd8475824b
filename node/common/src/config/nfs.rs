//! The table `[nfs]`: the node's NFS server.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Faults;
use super::place::{self, Place};
use super::{Config, Period};

const LEASE_TIME: Duration = Duration::from_secs(90);
/// The table keeps an open without its client for at most five minutes.
const LEASE_TIMES: RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_secs(300);

/// The table as it is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Written {
    #[serde(default, deserialize_with = "place::of_nfs")]
    pub(super) listen: Option<Place>,
    lease_time: Option<Period>,
    privileged_port: Option<bool>,
    translated: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Nfs {
    pub listen: SocketAddr,
    /// The file has no `nfs.listen`, so the node listens only from the first export on.
    pub is_on_demand: bool,
    /// A client that is silent for so long loses its opens and locks.
    pub lease_time: Duration,
    /// Clients have to use a port below 1024.
    pub privileged_port: bool,
    /// Clients reach all nodes under one address, which a load balancer translates.
    pub is_translated: bool,
}

impl Nfs {
    /// The server as the documents show it.
    pub(super) fn example() -> Nfs {
        Nfs {
            listen: SocketAddr::from(([0, 0, 0, 0], 2049)),
            is_on_demand: false,
            lease_time: LEASE_TIME,
            privileged_port: true,
            is_translated: false,
        }
    }

    /// The settings of a node whose file has no `nfs.listen`. It listens on the IP address of its
    /// SMB server.
    pub fn beside(smb: SocketAddr) -> Nfs {
        Nfs { listen: SocketAddr::new(smb.ip(), Nfs::example().listen.port()), is_on_demand: true, ..Nfs::example() }
    }

    /// `listen` and `smb` are the addresses of the two servers, as far as the file has them.
    pub(super) fn read(written: &Written, listen: Option<SocketAddr>, smb: Option<SocketAddr>) -> Nfs {
        let place = match listen {
            Some(listen) => Nfs { listen, ..Nfs::example() },
            None => smb.map_or_else(Nfs::example, Nfs::beside),
        };
        let lease_time = written.lease_time.map_or(LEASE_TIME, |Period(time)| time);
        Nfs {
            lease_time,
            privileged_port: written.privileged_port.unwrap_or(true),
            is_translated: written.translated.unwrap_or(false),
            ..place
        }
    }

    pub(super) fn written(self) -> Written {
        Written {
            listen: (!self.is_on_demand).then(|| self.listen.into()),
            lease_time: Some(Period(self.lease_time)),
            privileged_port: Some(self.privileged_port),
            translated: Some(self.is_translated),
        }
    }
}

pub(super) fn check(config: &Config, faults: &mut Faults) {
    let Some(nfs) = config.nfs else { return };
    faults.unless(config.smb.is_some(), || {
        "[nfs] needs [smb], whose file service it uses: add smb.listen, such as \"127.0.0.1:445\"".to_owned()
    });
    faults.unless(LEASE_TIMES.contains(&nfs.lease_time), || {
        format!("nfs.lease_time ({:?}) must be from 10s to 5m, such as \"90s\"", nfs.lease_time)
    });
    let covers =
        |ip: std::net::IpAddr| nfs.is_on_demand || nfs.listen.ip().is_unspecified() && (nfs.listen.is_ipv6() || ip.is_ipv4());
    faults.unless(config.smb.iter().flat_map(|smb| &smb.addresses).all(|address| covers(address.ip)), || {
        format!(
            "nfs.listen ({}) does not cover all of smb.addresses: write \"[::]:2049\", or \"0.0.0.0:2049\" if all are IPv4",
            nfs.listen
        )
    });
}
