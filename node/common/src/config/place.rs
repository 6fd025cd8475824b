//! Addresses with a port, as they are written, and where a node is to listen.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::ConfigError;

/// Where SMB is served everywhere (MS-SMB2 2.1).
const SMB_PORT: u16 = 445;

/// Where to listen: an address and a port, or a name that stands for one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place(String);

/// Whether a text is `host:port` with a port that can be reached.
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let plain = !host.contains([':', '/', ' ', '[', ']']) && !host.is_empty();
    (bracketed || plain) && port.parse::<u16>().is_ok_and(|port| port > 0)
}

/// Guesses the address that was meant by a text that is no `host:port`.
pub(super) fn meant(text: &str, port: u16) -> String {
    let bare = text.split_once("://").map_or(text, |(_, rest)| rest).trim().trim_end_matches('/');
    let host = if bare.parse::<std::net::Ipv6Addr>().is_ok() { format!("[{bare}]") } else { bare.to_owned() };
    [bare.to_owned(), format!("{host}:{port}")]
        .into_iter()
        .find(|guess| is_address(guess))
        .unwrap_or_else(|| format!("10.0.0.1:{port}"))
}

impl FromStr for Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Place, String> {
        let text = text.trim();
        // Every address of this machine, as other programs have it.
        let anywhere = text.strip_prefix('*').unwrap_or(text).strip_prefix(':').filter(|port| port.parse::<u16>().is_ok());
        if let Some(port) = anywhere {
            return Ok(Place(format!("0.0.0.0:{port}")));
        }
        if text.parse::<SocketAddr>().is_ok() || is_address(text) {
            return Ok(Place(text.to_owned()));
        }
        Err(format!("'{text}' is not an address with a port: write one as in \"{}\"", meant(text, 7101)))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<SocketAddr> for Place {
    fn from(address: SocketAddr) -> Place {
        Place(address.to_string())
    }
}

impl Place {
    /// The address that is listened on. A name is looked up.
    ///
    /// # Errors
    ///
    /// The name stands for no address, for several, or for one that only this machine reaches although it is a name for others.
    pub(super) fn resolve(&self, key: &'static str) -> Result<SocketAddr, ConfigError> {
        if let Ok(address) = self.0.parse() {
            return Ok(address);
        }
        let found = self.0.to_socket_addrs();
        let found: BTreeSet<SocketAddr> =
            found.map_err(|error| ConfigError::Nowhere { key, place: self.0.clone(), why: error.to_string() })?.collect();
        // Most names stand for an address of either version, and what else stands in a configuration is of version 4.
        let four: BTreeSet<SocketAddr> = found.iter().copied().filter(SocketAddr::is_ipv4).collect();
        let found: Vec<SocketAddr> = if four.is_empty() { found } else { four }.into_iter().collect();
        let wrong = |why: String| Err(ConfigError::Relation(format!("{key} ({self}) {why}")));
        match found[..] {
            [address] if address.ip().is_loopback() && !self.0.contains("localhost") => wrong(format!(
                "resolves to {}, which other machines cannot reach: write an address that they can reach",
                address.ip()
            )),
            [address] => Ok(address),
            _ => {
                let all: Vec<String> = found.iter().map(ToString::to_string).collect();
                wrong(format!("resolves to several addresses: choose the one to listen on from {}", all.join(", ")))
            }
        }
    }

    /// Where others reach a node that listens here, unless it is said: the name, if it was written so, or what the first members say of it.
    pub(super) fn advertised(&self, listen: SocketAddr, own: Option<&String>) -> String {
        let same_port = |own: &&String| own.rsplit_once(':').is_some_and(|(_, port)| port == listen.port().to_string());
        let known = own.filter(|own| **own == listen.to_string() || (listen.ip().is_unspecified() && same_port(own)));
        known.cloned().unwrap_or_else(|| self.0.clone())
    }
}

impl Serialize for Place {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Place {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Place, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// Reads where SMB is served: without a port it is the one that clients come to.
pub(super) fn of_smb<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Place, D::Error> {
    with_port(deserializer, SMB_PORT)
}

/// Reads the address of the NFS server, whose port is 2049 by default.
pub(super) fn of_nfs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Place>, D::Error> {
    with_port(deserializer, 2049).map(Some)
}

fn with_port<'de, D: Deserializer<'de>>(deserializer: D, port: u16) -> Result<Place, D::Error> {
    let text = String::deserialize(deserializer)?;
    let bare = text.trim().parse::<IpAddr>().map(|address| Place::from(SocketAddr::new(address, port)));
    bare.or_else(|_| text.parse()).map_err(de::Error::custom)
}

/// Reads `host:port`, and forgives the scheme and the slash that people copy along. Whether there is TLS the certificates say.
pub fn endpoint(text: &str) -> Result<String, String> {
    let address = text.trim();
    let schemes = ["http", "https", "grpc", "grpcs"];
    let bare = address
        .split_once("://")
        .filter(|(scheme, _)| schemes.iter().any(|known| known.eq_ignore_ascii_case(scheme.trim())))
        .map(|(_, bare)| bare);
    let address = bare.unwrap_or(address).trim_end_matches('/');
    if is_address(address) { Ok(address.to_owned()) } else { Err("write host:port, as in 10.0.0.1:7101".to_owned()) }
}

#[cfg(test)]
#[path = "place_tests.rs"]
mod tests;
