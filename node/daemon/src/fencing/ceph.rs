//! Finds, evicts and readmits the sessions of CephFS mounts, through Ceph's own program.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::try_join_all;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use storage::CephMount;
use tenure_common::config::FenceCommands;
use tokio::sync::{OnceCell, Semaphore};

use super::mounts::CephSession;
use crate::program;

/// The option with which a metadata server puts an evicted mount on the blocklist.
const BLOCKLISTS: &str = "mds_session_blocklist_on_evict";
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

/// The output of `ceph fs dump`.
#[derive(Debug, Deserialize)]
struct Dump {
    filesystems: Vec<FileSystem>,
}

#[derive(Debug, Deserialize)]
struct FileSystem {
    mdsmap: MetadataServers,
}

#[derive(Debug, Deserialize)]
struct MetadataServers {
    fs_name: String,
    #[serde(rename = "in")]
    ranks: Vec<u32>,
}

#[derive(Debug, Deserialize)]
struct Session {
    /// As in `client.4125 v1:10.0.0.1:0/574220515`.
    inst: String,
}

impl CephSession {
    /// The metadata server's name for `ceph tell`.
    fn server(&self) -> String {
        format!("mds.{}:{}", self.file_system, self.rank)
    }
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

    async fn read<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, String> {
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

    /// Each rank of each file system.
    async fn ranks(&self) -> Result<Vec<(String, u32)>, String> {
        let all = self.read::<Dump>(&["fs", "dump"]).await?.filesystems.into_iter().map(|file_system| file_system.mdsmap);
        Ok(all.flat_map(|MetadataServers { fs_name, ranks }| ranks.into_iter().map(move |rank| (fs_name.clone(), rank))).collect())
    }

    /// The mount's session with one rank, if it has one. Listing a session takes the same rights as
    /// evicting it, so a success also proves the node's key.
    async fn session_with(&self, mount: &CephMount, (file_system, rank): (String, u32)) -> Result<Option<CephSession>, String> {
        let (server, filter) = (format!("mds.{file_system}:{rank}"), format!("id={}", mount.client));
        let sessions: Vec<Session> = self.read(&["tell", &server, "client", "ls", &filter]).await?;
        Ok(sessions.first().and_then(|session| session.inst.split(' ').nth(1)).map(|address| {
            let address = ["v1:", "v2:", "any:"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address).to_owned();
            CephSession { file_system, address, rank }
        }))
    }

    /// Finds a session of the mount. Fails if an eviction would not put the mount on the blocklist.
    pub(super) async fn find(&self, mount: &CephMount) -> Result<CephSession, String> {
        let ((), ranks) = tokio::try_join!(self.check_cluster(mount), self.ranks())?;
        let mut problem = format!("no metadata server knows client.{}", mount.client);
        for rank in ranks {
            match self.session_with(mount, rank).await {
                Ok(Some(session)) => return self.check_blocklisting(&session).await.map(|()| session),
                Ok(None) => {}
                Err(why) => problem = why,
            }
        }
        Err(problem)
    }

    async fn check_blocklisting(&self, session: &CephSession) -> Result<(), String> {
        let values: BTreeMap<String, String> = self.read(&["tell", &session.server(), "config", "get", BLOCKLISTS]).await?;
        if values.get(BLOCKLISTS).is_some_and(|value| value == "false") {
            return Err(format!("an eviction would stop no write; run: ceph config set mds {BLOCKLISTS} true"));
        }
        Ok(())
    }

    /// Evicts a mount. Returns once the mount is on the blocklist, or no metadata server has a
    /// session of it.
    ///
    /// `may_have_begun` is set once a command has succeeded, which proves that Ceph's monitors answer.
    /// Until then the caller assumes that dropping the future cancels the eviction.
    pub(super) async fn evict(&self, mount: &CephMount, session: &CephSession, may_have_begun: &AtomicBool) -> Result<(), String> {
        self.check_cluster(mount).await?;
        let ranks = self.ranks().inspect_ok(|_| may_have_begun.store(true, Ordering::SeqCst));
        let first = self.evict_at(mount, session).inspect_ok(|()| may_have_begun.store(true, Ordering::SeqCst));
        // A failure of the first attempt is not final, because the session's rank may be gone.
        let (ranks, first) = tokio::join!(ranks, first);
        if first.is_ok() && self.is_blocked(session).await? {
            return Ok(());
        }
        // `client evict` also succeeds if the rank has no session of the mount. Another rank may
        // have one, and the mount may have a new address.
        let ranks = ranks?.into_iter().filter(|(file_system, _)| *file_system == session.file_system);
        let found = try_join_all(ranks.map(|rank| self.session_with(mount, rank))).await?;
        let Some(found) = found.into_iter().flatten().next() else { return Ok(()) };
        self.evict_at(mount, &found).await?;
        let is_blocked = self.is_blocked(&found).await?;
        is_blocked
            .then_some(())
            .ok_or_else(|| format!("Ceph's blocklist lacks {} after the eviction; is {BLOCKLISTS} on?", found.address))
    }

    async fn evict_at(&self, mount: &CephMount, session: &CephSession) -> Result<(), String> {
        self.run(&["tell", &session.server(), "client", "evict", &format!("id={}", mount.client)]).await.map(drop)
    }

    /// True if the session's address is on the blocklist. This reads the plain output, because some
    /// releases of Ceph print two documents as JSON.
    async fn is_blocked(&self, session: &CephSession) -> Result<bool, String> {
        let list = self.run(&["osd", "blocklist", "ls"]).await?;
        Ok(list.lines().any(|line| line.split(' ').next() == Some(&session.address)))
    }

    /// Takes a mount off the blocklist.
    pub(super) async fn readmit(&self, mount: &CephMount, session: &CephSession) -> Result<(), String> {
        self.check_cluster(mount).await?;
        self.run(&["osd", "blocklist", "rm", &session.address]).await.map(drop)
    }
}
