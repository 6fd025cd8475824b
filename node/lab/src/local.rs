//! Clusters on this machine. The demo, chaos and the Rust tests all start their nodes with the [`Launcher`].

mod launcher;
mod process;

use std::ffi::OsStr;
use std::fmt::Display;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

pub use launcher::Launcher;
use lease::ClientGuid;
pub use process::Process;
use rand::RngExt as _;
use rpc::proto::v1::StatusResponse;
use smb::client::Client;

/// How often a client tries that was turned away.
const RETRY: Duration = Duration::from_millis(10);

/// Why a process could not be configured, started, signalled or awaited. The text is for a person.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct LaunchError(String);

fn cannot<E: Display>(what: impl Display) -> impl FnOnce(E) -> LaunchError {
    move |error| LaunchError(format!("cannot {what}: {error}"))
}

/// A value as a string of TOML.
pub fn quoted(value: impl Display) -> String {
    toml::Value::from(value.to_string()).to_string()
}

/// A command that inherits no `TENURE_` variable, because those override a node's configuration file.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"TENURE_")) {
        command.env_remove(name);
    }
    command
}

/// The leader of the highest term in these answers, and that term. At least `quorum` nodes must name this leader, and it must be one of them.
pub fn agreed_leader(answers: &[StatusResponse], quorum: usize) -> Option<(u64, u64)> {
    let term = answers.iter().map(|answer| answer.term).max()?;
    let current = || answers.iter().filter(|answer| answer.term == term);
    let leader = current().find(|answer| answer.leader == Some(answer.node))?.node;
    (current().filter(|answer| answer.leader == Some(leader)).count() >= quorum).then_some((leader, term))
}

/// Addresses on which nobody listens, all on one host. They are free when they are found; a node that finds its own taken says so and ends.
///
/// Connections on loopback go out from 127.0.0.1. Where the machine has other loopback addresses the host is one of those, so that no connection can
/// take the port of a node that is down for a moment.
pub fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    let host = IpAddr::V4(Ipv4Addr::new(127, 0, 0, rand::rng().random_range(2..=254)));
    let host = if TcpListener::bind((host, 0)).is_ok() { host } else { IpAddr::V4(Ipv4Addr::LOCALHOST) };
    // All are held until all are known, so that no two are the same.
    let listeners = (0..count).map(|_| TcpListener::bind((host, 0))).collect::<io::Result<Vec<_>>>()?;
    listeners.iter().map(TcpListener::local_addr).collect()
}

/// An SMB client of a node, however often it has to try: a node takes no client while it is no part of the cluster. `previous` is the session that the
/// client had elsewhere.
pub async fn connect(address: SocketAddr, guid: ClientGuid, share: &str, previous: Option<u64>) -> Client {
    loop {
        match Client::connect(address, guid, share, previous).await {
            Ok(client) => return client,
            Err(_) => tokio::time::sleep(RETRY).await,
        }
    }
}
