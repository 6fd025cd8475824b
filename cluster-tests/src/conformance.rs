//! Samba's smbtorture against three nodes that serve one folder, successive connections of a test landing on different nodes.

pub(crate) mod ctdb;
mod expected;
mod nodes;
pub(crate) mod samba;
mod shares;
mod torture;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use lease::ClientGuid;
use smb::client::Client;
use tokio::net::UnixListener;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

pub use expected::Expected;
pub use nodes::Loss;
pub use torture::{Torture, Verdict};

use samba::Samba;
use shares::AVAILABLE;

use crate::cluster::{Cluster, Options, Smb};
use crate::ports;

/// Nodes of the cluster.
const NODES: u8 = 3;
/// What the names of tests have in them that lose a node: they run by themselves, when the others are through.
const LOSES_A_NODE: &str = "failover";
/// A user that the tests log on as.
pub(crate) struct User {
    pub(crate) name: &'static str,
    pub(crate) password: &'static str,
    /// MD4 of the password in UTF-16LE.
    nt_hash: &'static str,
}

/// The user of all tests.
pub(crate) const USER: User = User { name: "torture", password: "Passw0rd", nt_hash: "a87f3a337d73085c45f9416be5787d86" };
/// Another, of those that need one.
pub(crate) const SECOND_USER: User = User { name: "second", password: "Secret2b", nt_hash: "bcb8e71e48856155de67b0ff89d27a2a" };

/// What is to be run.
#[derive(Debug)]
pub struct Plan {
    /// The program.
    pub torture: Torture,
    /// Suites, or single tests: whatever begins so and ends there or at a dot.
    pub suites: Vec<String>,
    /// Tests at once, each on a share of its own: most of their time they wait.
    pub lanes: usize,
    /// How long one test may take.
    pub limit: Duration,
    /// More lines for the configuration of each share.
    pub share: String,
    /// Whether the connections of a test all go to one node: for what a client can only have at one, as the channels of a session.
    pub one_node: bool,
    /// How tests lose a node that want to.
    pub loss: Loss,
    /// Whether a node is lost, one after the other, before each test; then there is one at a time.
    pub between: bool,
    /// An empty folder of a cluster file system, through the mount of each node. Without them the shares are in a temporary folder.
    pub mounts: Vec<PathBuf>,
}

/// What came of one test.
#[derive(Debug)]
pub struct Outcome {
    /// The test.
    pub test: String,
    /// How it went.
    pub verdict: Verdict,
    /// How long it took.
    pub took: Duration,
}

/// Runs the tests against the cluster, one process each; `seen` is told of each as it ends.
pub async fn run(plan: &Plan, seen: impl FnMut(&Outcome)) -> Result<Vec<Outcome>> {
    let folder = plan.torture.scratch()?;
    ensure!(!plan.between || plan.lanes == 1, "nodes are lost between tests: there can be one at a time only");
    ensure!(plan.mounts.is_empty() || plan.mounts.len() == usize::from(NODES), "each of the {NODES} nodes needs a mount");
    let top = plan.mounts.first().map_or(folder.path(), PathBuf::as_path);
    let lanes = lane_folders(plan, top)?.into_iter().map(|(name, path)| (name, path, plan.share.clone()));
    let mut shares: Vec<_> = lanes.collect();
    for (name, settings) in shares::all() {
        shares.push((name.clone(), made(top, &name)?, settings));
    }
    let addresses = ports::same_port(NODES)?;
    let users = users(folder.path())?;
    let runner = folder.path().join("runner");
    let listener = UnixListener::bind(&runner)?;
    let between = plan.between.then(|| runner.clone());
    let smb = Smb { addresses: addresses.clone(), users, shares, runner: Some(runner) };
    let options = Options { nodes: NODES.into(), name: "conformance".to_owned(), smb: Some(smb), ..Options::default() };
    let early = !plan.share.replace(' ', "").contains("early_answers=false");
    let log = if early { "info,tenure_sdk::session::deliveries=debug" } else { "info" }.to_owned();
    let mut cluster = Cluster::start(Options { mounts: plan.mounts.clone(), log, ..options }).await?;
    ready(&addresses).await?;
    all_shares_served(&cluster).await?;
    if early {
        custody_begins(&cluster).await?;
    }
    let nodes = if plan.one_node { &addresses[..1] } else { &addresses[..] };
    let outcomes = tokio::select! {
        outcomes = all(plan, &plan.torture, nodes, folder.path(), (shares::wanted_by, between), seen) => outcomes?,
        Err(error) = nodes::heed(&listener, &mut cluster, plan.loss) => return Err(error),
    };
    if early {
        let recalls: usize = (0..cluster.len()).map(|node| cluster.log(node).matches("change=recalled").count()).sum();
        eprintln!("the table has recalled a folder {recalls} times");
    }
    cluster.done();
    Ok(outcomes)
}

/// Runs the same tests against Samba, of the system that smbtorture is of.
pub async fn run_samba(plan: &Plan, seen: impl FnMut(&Outcome)) -> Result<Vec<Outcome>> {
    let folder = plan.torture.scratch()?;
    let shares = lane_folders(plan, folder.path())?;
    let samba = Samba::start(&plan.torture, folder.path(), &shares, plan.share.contains(AVAILABLE))?;
    ready(&[samba.address]).await?;
    all(plan, &plan.torture.for_smbd(), &[samba.address], folder.path(), (|_| None, None), seen).await
}

/// A share with a folder for each lane.
fn lane_folders(plan: &Plan, folder: &Path) -> Result<Vec<(String, PathBuf)>> {
    let names = (0..plan.lanes).map(|lane| format!("lane{lane}"));
    names.map(|name| made(folder, &name).map(|path| (name, path))).collect()
}

fn made(folder: &Path, name: &str) -> Result<PathBuf> {
    let path = folder.join(name);
    std::fs::create_dir(&path)?;
    Ok(path)
}

/// The share that a test has to be given, if it is another than its lane's.
type Wanted = fn(&str) -> Option<&'static str>;

/// Runs the tests on servers that serve a share for each lane.
async fn all(
    plan: &Plan,
    torture: &Torture,
    servers: &[SocketAddr],
    folder: &Path,
    (wanted, between): (Wanted, Option<PathBuf>),
    mut seen: impl FnMut(&Outcome),
) -> Result<Vec<Outcome>> {
    let tests = torture.tests(&plan.suites)?;
    ensure!(!tests.is_empty(), "no test is called like {:?}", plan.suites);
    let (alone, together): (Vec<_>, Vec<_>) = tests.into_iter().partition(|test| test.contains(LOSES_A_NODE));
    let mut outcomes = Vec::new();
    for (tests, lanes) in [(together, plan.lanes), (alone, 1)] {
        let queue = Arc::new(Mutex::new(tests.into_iter()));
        let (done, mut ended) = mpsc::channel(lanes);
        let mut running = JoinSet::new();
        for lane in 0..lanes {
            let lane = Lane {
                name: format!("lane{lane}"),
                servers: servers.to_vec(),
                folder: folder.to_owned(),
                wanted,
                between: between.clone(),
            };
            running.spawn(lane.run(torture.clone(), plan.limit, Arc::clone(&queue), done.clone()));
        }
        drop(done);
        while let Some(outcome) = ended.recv().await {
            seen(&outcome);
            outcomes.push(outcome);
        }
        while let Some(lane) = running.join_next().await {
            lane.context("a lane died")??;
        }
    }
    outcomes.sort_by(|a, b| a.test.cmp(&b.test));
    Ok(outcomes)
}

/// Runs one test after the other.
struct Lane {
    name: String,
    servers: Vec<SocketAddr>,
    folder: PathBuf,
    wanted: Wanted,
    /// Who is asked to take a node away before each test.
    between: Option<PathBuf>,
}

impl Lane {
    async fn run(
        self,
        torture: Torture,
        limit: Duration,
        queue: Arc<Mutex<std::vec::IntoIter<String>>>,
        done: mpsc::Sender<Outcome>,
    ) -> Result<()> {
        let list = self.folder.join(format!("{}.unc", self.name));
        for turn in 0.. {
            let Some(test) = queue.lock().await.next() else { break };
            if let Some(runner) = &self.between {
                nodes::lose(runner, turn % usize::from(NODES)).await?;
                ready(&self.servers).await?;
            }
            let share = (self.wanted)(&test).unwrap_or(&self.name);
            let paths = self.servers.iter().map(|address| format!("//{}/{share}\n", address.ip()));
            std::fs::write(&list, paths.collect::<String>())?;
            let target = format!("//{}/{share}", self.servers[0].ip());
            let started = Instant::now();
            let verdict = torture.run(&test, (&target, self.servers[0].port()), &list, limit).await?;
            let outcome = Outcome { test, verdict, took: started.elapsed() };
            if done.send(outcome).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

/// The file of users.
pub(crate) fn users(folder: &Path) -> Result<PathBuf> {
    use std::os::unix::fs::PermissionsExt as _;
    let path = folder.join("users");
    let lines = [USER, SECOND_USER].map(|user| format!("{}:{}\n", user.name, user.nt_hash));
    std::fs::write(&path, lines.concat())?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
    Ok(path)
}

/// Waits until every node takes clients.
pub(crate) async fn ready(addresses: &[SocketAddr]) -> Result<()> {
    let begun = Instant::now();
    for address in addresses {
        loop {
            // A node without a life takes connections and drops them.
            let greeted = Client::greet(*address, ClientGuid::from_u128(1));
            if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_secs(1), greeted).await {
                break;
            }
            ensure!(begun.elapsed() < Duration::from_secs(30), "{address} takes no client");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

/// Waits until the nodes have compared their folders, which takes seconds on a cluster file system.
async fn all_shares_served(cluster: &Cluster) -> Result<()> {
    let begun = Instant::now();
    for node in 0..cluster.len() {
        while let Some(share) = cluster.status(node).await?.shares.into_iter().find(|share| !share.served) {
            ensure!(begun.elapsed() < Duration::from_secs(120), "share {} is not served: {:?}", share.name, share.problems);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(())
}

/// Waits until the cluster follows the rules under which it lends folders.
async fn custody_begins(cluster: &Cluster) -> Result<()> {
    let begun = Instant::now();
    while cluster.status(0).await?.rule_level < lease::SERVING_SINCE {
        ensure!(begun.elapsed() < Duration::from_secs(60), "the leader does not raise the rule level");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// How many of each suite went how.
pub fn by_suite(outcomes: &[Outcome]) -> BTreeMap<String, (usize, usize, usize, Duration)> {
    let mut suites: BTreeMap<String, (usize, usize, usize, Duration)> = BTreeMap::new();
    for outcome in outcomes {
        let suite: String = outcome.test.splitn(3, '.').take(2).collect::<Vec<_>>().join(".");
        let (passed, failed, skipped, took) = suites.entry(suite).or_default();
        *match &outcome.verdict {
            Verdict::Passed => passed,
            Verdict::Skipped(_) => skipped,
            Verdict::Failed(_) => failed,
        } += 1;
        *took += outcome.took;
    }
    suites
}
