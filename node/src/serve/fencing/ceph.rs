//! Finds, evicts and readmits the sessions of CephFS mounts, through Ceph's own program.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use smb::files::CephMount;
use tokio::sync::{OnceCell, Semaphore};

use super::mounts::CephSession;
use crate::config::FenceCommands;
use crate::serve::program;

/// The ports of Ceph's OSDs and metadata servers, by default.
pub(super) const CEPH_PORTS: std::ops::RangeInclusive<u16> = 6800..=7568;
/// Programs that run at a time. A node may have a mount for each of hundreds of shares.
const RUNS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Ceph {
    program: Vec<String>,
    timeout: Duration,
    runs: Semaphore,
    /// The id of the cluster that the program talks to.
    fsid: OnceCell<String>,
    /// Why the node has not found the session with this id.
    pub(super) problems: Mutex<BTreeMap<u64, String>>,
}

#[derive(Debug, Deserialize)]
struct FileSystem {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Session {
    /// As in `client.4125 v1:10.0.0.1:0/574220515`.
    inst: String,
}

impl Ceph {
    pub(super) fn new(commands: &FenceCommands) -> Ceph {
        let (program, timeout, runs) = (commands.ceph.clone(), commands.timeout.0, Semaphore::new(RUNS_MAX));
        Ceph { program, timeout, runs, fsid: OnceCell::new(), problems: Mutex::default() }
    }

    async fn run(&self, arguments: &[&str]) -> Result<String, String> {
        if self.program.is_empty() {
            return Err("fence.ceph is empty".to_owned());
        }
        let _turn = self.runs.acquire().await;
        let words = self.program.iter().cloned().chain(arguments.iter().map(|word| (*word).to_owned()));
        program::run_while_awaited(words.collect(), (self.timeout, "fence.timeout")).await
    }

    async fn list<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<Vec<T>, String> {
        let output = self.run(&[arguments, &["--format", "json"]].concat()).await?;
        serde_json::from_str(&output).map_err(|error| format!("cannot read the output of ceph {}: {error}", arguments.join(" ")))
    }

    /// Fails if the program talks to another cluster than the mount's. The same id would mean another client there.
    pub(super) async fn check_cluster(&self, mount: &CephMount) -> Result<(), String> {
        let own = self.fsid.get_or_try_init(async || self.run(&["fsid"]).await.map(|fsid| fsid.trim().to_owned())).await?;
        if *own == mount.fsid {
            Ok(())
        } else {
            Err(format!("fence.ceph reaches the cluster {own}, and the mount is of {}", mount.fsid))
        }
    }

    /// Listing a session takes the same rights as evicting it. Each mount has a session with rank 0.
    pub(super) async fn find(&self, mount: &CephMount) -> Result<CephSession, String> {
        let ((), file_systems) = tokio::try_join!(self.check_cluster(mount), self.list::<FileSystem>(&["fs", "ls"]))?;
        let mut problem = format!("no metadata server knows client.{}", mount.client);
        for FileSystem { name } in file_systems {
            match self.list::<Session>(&["tell", &format!("mds.{name}:0"), "client", "ls", &format!("id={}", mount.client)]).await {
                Ok(sessions) => {
                    if let Some(address) = sessions.first().and_then(|session| session.inst.split(' ').nth(1)) {
                        let address = ["v1:", "v2:", "any:"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address);
                        return Ok(CephSession { file_system: name, address: address.to_owned() });
                    }
                }
                Err(why) => problem = why,
            }
        }
        Err(problem)
    }

    /// Returns once the OSDs' map blocks the mount, and the metadata server has taken its capabilities.
    pub(super) async fn evict(&self, mount: &CephMount, session: &CephSession) -> Result<(), String> {
        self.check_cluster(mount).await?;
        let (server, filter) = (format!("mds.{}:0", session.file_system), format!("id={}", mount.client));
        self.run(&["tell", &server, "client", "evict", &filter]).await.map(drop)
    }

    /// Takes a mount off the blocklist.
    pub(super) async fn readmit(&self, mount: &CephMount, session: &CephSession) -> Result<(), String> {
        self.check_cluster(mount).await?;
        self.run(&["osd", "blocklist", "rm", &session.address]).await.map(drop)
    }
}
