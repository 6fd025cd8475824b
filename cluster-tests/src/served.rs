//! One folder that three nodes serve over SMB, on a share that is continuously available, and clients of it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use lease::{ClientGuid, LeaseKey};
use smb::client::{Client, ClientError, Handle};
use smb_wire::wire::NtStatus;
use smb_wire::wire::create::CreateResponse;
use tempfile::TempDir;
use tenure_lab::local;
use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, Options, Smb};
use crate::ports;

/// The share.
pub const SHARE: &str = "share";
/// How long anything may take, on a machine with much else to do.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// How often a client tries again.
const RETRY: Duration = Duration::from_millis(10);

/// The cluster, and where its nodes take clients.
#[derive(Debug)]
pub struct Served {
    /// The nodes.
    pub cluster: Cluster,
    addresses: Vec<SocketAddr>,
    folder: TempDir,
}

impl Served {
    /// Starts three nodes.
    pub async fn start(options: Options) -> Result<Served> {
        Served::start_with(options, "continuously_available = true").await
    }

    /// Starts the SMB server with these configuration keys for its share.
    pub async fn start_with(options: Options, keys: &str) -> Result<Served> {
        let folder = TempDir::with_prefix("tenure-smb-")?;
        let (users, path) = (folder.path().join("users"), folder.path().join("share"));
        std::fs::create_dir(&path)?;
        std::fs::write(&users, "")?;
        std::fs::set_permissions(&users, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        let addresses = ports::same_port(3)?;
        let shares = vec![(SHARE.to_owned(), path, keys.to_owned())];
        let smb = Some(Smb { addresses: addresses.clone(), users, shares, runner: None });
        let cluster = Cluster::start(Options { smb, ..options }).await?;
        Ok(Served { cluster, addresses, folder })
    }

    /// Where the nodes take clients.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// A file of the share, as the host has it.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("share").join(name)
    }

    /// A client of a node, connected as soon as the node takes one. `previous` is the session that it had elsewhere.
    pub async fn client(&self, node: usize, guid: u128, previous: Option<u64>) -> Result<Client> {
        let connecting = local::connect(self.addresses[node], ClientGuid::from_u128(guid), SHARE, previous);
        timeout(PATIENCE, connecting).await.context("the node takes no client")
    }
}

/// The state and the epoch of the lease that an open was answered with.
pub fn lease_of(response: &CreateResponse) -> Option<(u32, u16)> {
    let lease = response.contexts.lease?;
    Some((lease.state, lease.v2?.epoch.get()))
}

/// Opens a file for all caching, as a client does that was opening something at the wrong moment: it tries again.
pub async fn opened(client: &mut Client, name: &str, key: u128, handle: Handle) -> Result<CreateResponse> {
    let begun = Instant::now();
    loop {
        match client.open(name, LeaseKey::from_u128(key), handle).await {
            Ok(response) => return Ok(response),
            Err(ClientError::Status { status: NtStatus::FILE_NOT_AVAILABLE, .. }) if begun.elapsed() < PATIENCE => {
                sleep(RETRY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}
