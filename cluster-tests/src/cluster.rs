//! A cluster of real `tenure serve` processes on loopback, and what a bad day does to them.

mod binary;
mod certificates;
mod config;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rpc::proto::v1;
use rpc::proto::v1::admin_service_client::AdminServiceClient;
use rpc::{Dialer, Tls};
use tenure_lab::local::{Launcher, Process, agreed_leader};
use tokio::time::{sleep, timeout};
use tonic::transport::{Channel, Endpoint};

pub use binary::{sim, tenure};
pub use config::{Options, Smb};

/// How long three processes may take to form a cluster, and a node to catch up.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// How often a condition is looked at.
const POLL: Duration = Duration::from_millis(10);
/// How long one look at a node may take.
const LOOK_LIMIT: Duration = Duration::from_secs(2);

/// A library that has the C library's functions of syncing (`faults/sync.c`).
const SYNCS: &str = env!("SYNC_FAULTS");
/// Named there too.
const SYNCS_VARIABLE: &str = "TENURE_TEST_SYNC";

/// How the disk of a node does when its log is to be made durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syncs {
    /// As it is.
    Work,
    /// It says that it could not.
    Fail,
    /// It says nothing, until it is told to do something else.
    Hang,
    /// It takes this long each time.
    Take(Duration),
}

/// Processes with their folders. On drop the processes end and the folders go, unless the test did not come to [`Cluster::done`].
#[derive(Debug)]
pub struct Cluster {
    options: Options,
    launcher: Launcher,
    /// A connection to each node, for its status.
    looks: Vec<Channel>,
    tls: Option<Tls>,
}

/// The number of the node with this index.
fn number(index: usize) -> u64 {
    index as u64 + 1
}

impl Cluster {
    /// Starts the nodes and waits until they have formed a cluster with a leader.
    pub async fn start(options: Options) -> Result<Cluster> {
        let mut cluster = Cluster::prepare(options)?;
        for index in 0..cluster.len() {
            cluster.start_node(index)?;
        }
        cluster.leader().await?;
        Ok(cluster)
    }

    /// Writes the configuration files and starts nothing.
    pub fn prepare(options: Options) -> Result<Cluster> {
        let launcher = Launcher::on_loopback(&options.name, options.nodes)?;
        let tls = if options.tls { Some(certificates::make(&options, launcher.folder.path())?) } else { None };
        let connect = |address| {
            let endpoint = Endpoint::from_shared(format!("http://{address}"))?.connect_timeout(LOOK_LIMIT);
            Ok(tls.as_ref().map_or_else(|| endpoint.connect_lazy(), |tls| tls.dialer().connect_lazy(&endpoint)))
        };
        let looks = launcher.addresses.values().map(connect).collect::<Result<_>>()?;
        let mut cluster = Cluster { options, launcher, looks, tls };
        cluster.reconfigure(|_| ())?;
        Ok(cluster)
    }

    /// How many nodes there are, running or not.
    pub fn len(&self) -> usize {
        self.looks.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.looks.is_empty()
    }

    /// Where a node is reached.
    ///
    /// # Panics
    ///
    /// If there is no node with this index.
    pub fn address(&self, index: usize) -> SocketAddr {
        self.launcher.addresses[&number(index)].parse().expect("the launcher has chosen an IP address")
    }

    /// The same as a URL.
    pub fn endpoint(&self, index: usize) -> String {
        format!("http://{}", self.address(index))
    }

    /// All nodes' URLs.
    pub fn endpoints(&self) -> Vec<String> {
        (0..self.len()).map(|index| self.endpoint(index)).collect()
    }

    /// Connects as an operator and as the SMB servers 1 and 2, where certificates are asked for.
    pub fn dialer(&self) -> Option<Dialer> {
        self.tls.as_ref().map(Tls::dialer)
    }

    /// The folder that a node keeps its log in.
    pub fn data(&self, index: usize) -> PathBuf {
        self.launcher.data(number(index))
    }

    /// What a node has printed.
    pub fn log(&self, index: usize) -> String {
        self.launcher.log(number(index))
    }

    /// A node's configuration file.
    pub fn config(&self, index: usize) -> PathBuf {
        self.launcher.config(number(index))
    }

    /// Changes the options for nodes that are started from now on.
    pub fn reconfigure(&mut self, change: impl FnOnce(&mut Options)) -> Result<()> {
        change(&mut self.options);
        self.launcher.cluster.clone_from(&self.options.name);
        for index in 0..self.len() {
            let settings = config::toml(&self.options, number(index), &self.data(index));
            self.launcher.configure(number(index), &(self.launcher.members() + &settings))?;
        }
        Ok(())
    }

    /// Starts a node, for the first time or again with what it has on disk.
    pub fn start_node(&mut self, index: usize) -> Result<()> {
        let mut command = self.launcher.serve(number(index), Command::new(tenure()?));
        command.env("RUST_BACKTRACE", "1");
        if self.options.syncs {
            command.env("LD_PRELOAD", SYNCS).env(SYNCS_VARIABLE, self.syncs_path(index));
        }
        self.launcher.start(number(index), command)?;
        Ok(())
    }

    /// From now on the disk of a node does so, if the options put that in the test's hands.
    pub fn sync(&self, index: usize, how: Syncs) -> Result<()> {
        let wish = match how {
            Syncs::Work => String::new(),
            Syncs::Fail => "f".to_owned(),
            Syncs::Hang => "h".to_owned(),
            Syncs::Take(time) => format!("s{}", time.as_millis()),
        };
        std::fs::write(self.syncs_path(index), wish).context("cannot tell the disk")
    }

    /// The process of a node that was started and neither killed nor taken.
    pub fn process(&self, index: usize) -> Result<&Process> {
        Ok(self.launcher.process(number(index))?)
    }

    /// Takes the process out of the cluster's hands.
    pub fn take(&mut self, index: usize) -> Result<Process> {
        Ok(self.launcher.take(number(index))?)
    }

    /// How a node ended, if it has.
    pub fn ended(&mut self, index: usize) -> Result<Option<ExitStatus>> {
        Ok(self.launcher.ended(number(index))?)
    }

    /// Kills a node (SIGKILL) and waits until it is gone.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        Ok(self.take(index)?.kill()?)
    }

    /// Asks a node to end in order (SIGTERM) and waits for it.
    pub fn terminate(&mut self, index: usize) -> Result<()> {
        let mut process = self.take(index)?;
        process.terminate()?;
        let status = process.wait(SETTLE_LIMIT)?;
        ensure!(status.success(), "ended with {status}: {}", process.log_tail());
        Ok(())
    }

    /// What a node says of the cluster.
    pub async fn status(&self, index: usize) -> Result<v1::StatusResponse> {
        let mut admin = AdminServiceClient::new(self.looks[index].clone());
        Ok(timeout(LOOK_LIMIT, admin.status(v1::StatusRequest {})).await??.into_inner())
    }

    /// The index of the leader, as soon as a majority of the nodes that answer name the same one of the highest term.
    pub async fn leader(&self) -> Result<usize> {
        self.leader_but(None).await
    }

    /// The same, but another than the one that was killed or stopped.
    pub async fn leader_but(&self, not: Option<usize>) -> Result<usize> {
        let deadline = Instant::now() + SETTLE_LIMIT;
        while Instant::now() < deadline {
            if let Some(leader) = self.agreed_leader().await.filter(|leader| Some(*leader) != not) {
                return Ok(leader);
            }
            sleep(POLL).await;
        }
        bail!("no leader after {SETTLE_LIMIT:?}:\n{}", self.tails())
    }

    /// Hands leadership to a node and waits until all agree.
    pub async fn lead(&self, index: usize) -> Result<()> {
        let to = number(index);
        let deadline = Instant::now() + SETTLE_LIMIT;
        loop {
            let leader = self.leader().await?;
            if leader == index {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "n{to} does not become the leader:\n{}", self.tails());
            let mut admin = AdminServiceClient::new(self.looks[leader].clone());
            // A refusal is seen by who leads then, and tried again.
            timeout(LOOK_LIMIT, admin.transfer_leadership(v1::TransferLeadershipRequest { to: Some(to) })).await.ok();
            sleep(POLL).await;
        }
    }

    /// Waits until all running nodes have applied the same entries, and checks that they hold the same table. The state hash.
    pub async fn agreement(&self) -> Result<(u64, String)> {
        let deadline = Instant::now() + SETTLE_LIMIT;
        let mut by_index: BTreeMap<u64, String> = BTreeMap::new();
        loop {
            let mut seen = Vec::new();
            for index in self.running() {
                if let Ok(status) = self.status(index).await {
                    let (applied, hash) = (status.applied_index, status.state_hash);
                    let known = by_index.entry(applied).or_insert_with(|| hash.clone());
                    ensure!(*known == hash, "two tables at index {applied}: {known} and {hash}");
                    seen.push((applied, hash));
                }
            }
            let running = self.running().count();
            let answered = seen.len();
            seen.dedup();
            if let [at] = &seen[..]
                && answered == running
            {
                return Ok(at.clone());
            }
            ensure!(Instant::now() < deadline, "no agreement after {SETTLE_LIMIT:?}: {seen:?}\n{}", self.tails());
            sleep(POLL).await;
        }
    }

    /// The test is through: nothing needs to be kept.
    pub fn done(mut self) {
        self.options.keep_on_drop = false;
    }

    /// The indexes of the nodes that run.
    fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|index| self.launcher.running.contains_key(&number(*index)))
    }

    async fn agreed_leader(&self) -> Option<usize> {
        let mut answers = Vec::new();
        for index in self.running() {
            answers.extend(self.status(index).await);
        }
        let (leader, _) = agreed_leader(&answers, self.len() / 2 + 1)?;
        (0..self.len()).find(|index| number(*index) == leader)
    }

    fn syncs_path(&self, index: usize) -> PathBuf {
        self.data(index).with_extension("sync")
    }

    fn tails(&self) -> String {
        let tail = |(node, process): (&u64, &Process)| format!("--- n{node}\n{}\n", process.log_tail());
        self.launcher.running.iter().map(tail).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() || self.options.keep_on_drop {
            self.launcher.folder.disable_cleanup(true);
            eprintln!("the folder of the cluster is kept: {}", self.launcher.folder.path().display());
        }
    }
}
