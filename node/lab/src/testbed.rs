//! Node processes in a temporary folder, and nothing of them left at the end, however the end comes.

mod export;
mod forming;
pub(crate) mod watch;

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use raft::types::NodeId;
use rustix::process::{Resource, Rlimit, prlimit};
use tenure_common::config::Period;
use tenure_common::exit::Failure;

use crate::local::{self, LaunchError, Launcher, Process, free_addresses, quoted};

/// How long a node may take to stop in order, before it is killed.
/// Without a quorum its SMB server alone waits up to 6 s: for its addresses, its connections and the end of its life.
const STOP_WITHIN: Duration = Duration::from_secs(15);
/// How long a node may go on that can write nothing: until it has to write.
const GIVE_UP_WITHIN: Duration = Duration::from_secs(20);
/// How often it is looked whether a node has ended.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// Bytes that a node may still log when its disk is full.
const ROOM_FOR_LAST_WORDS: u64 = 16 * 1024;
/// The share of a stage that serves SMB.
pub(crate) const SHARE: &str = "demo";
/// Its folder, in that of the stage.
const SERVED: &str = "share";
/// How much of a node's log is shown when something went wrong.
const LOG_LINES_SHOWN: usize = 15;

/// What is to be set up.
pub(crate) struct Scene {
    /// The cluster's name, and that of the folder.
    pub(crate) name: &'static str,
    /// How many nodes.
    pub(crate) nodes: usize,
    /// How long a client has to acknowledge a break.
    pub(crate) break_timeout: Duration,
    /// More lines for each node's configuration.
    pub(crate) settings: &'static str,
    /// Whether the nodes serve a folder over SMB.
    pub(crate) smb: bool,
    /// They serve NFS too. The share is then left for the catalog, which alone has the key `nfs`.
    pub(crate) nfs: bool,
    /// An address on loopback that they share, if they serve SMB.
    pub(crate) pool: Option<pool::PoolAddress>,
    /// For each node, the folder that it works in and that may hold its shares. Without any, the shares are in the stage's folder.
    pub(crate) folders: Vec<PathBuf>,
    /// The lines of a file of SMB users, for nodes that serve NFS too. Without any, the nodes have no such file.
    pub(crate) users: String,
}

/// The nodes. Dropping it ends them and removes their folder.
pub(crate) struct Testbed {
    addresses: BTreeMap<NodeId, String>,
    smb: BTreeMap<NodeId, SocketAddr>,
    nfs: BTreeMap<NodeId, SocketAddr>,
    peer_addresses: PeerAddresses,
    folders: BTreeMap<NodeId, PathBuf>,
    /// What a node runs, if not this program.
    programs: Mutex<BTreeMap<NodeId, PathBuf>>,
    /// The newest lease rules that this program may take part in.
    rule_level: u32,
    /// The panic hook shares the launcher, and drops it to end the nodes.
    launcher: Arc<Mutex<Option<Launcher>>>,
}

/// Where each node reaches which other, if not where that one listens.
pub(crate) type PeerAddresses = BTreeMap<NodeId, BTreeMap<NodeId, String>>;

impl Scene {
    /// Chooses where each node serves SMB.
    fn smb_addresses(&self) -> Result<Vec<SocketAddr>, Failure> {
        let free = free_addresses(self.nodes).map_err(|error| cannot("find a free port", &error))?;
        let Some(IpAddr::V4(shared)) = self.pool.as_ref().map(|pool| pool.ip) else { return Ok(free) };
        // A pool address has the same port on each node, so the nodes differ in their own addresses.
        Ok((1..).take(self.nodes).map(|step| (Ipv4Addr::from_bits(shared.to_bits() + step), free[0].port()).into()).collect())
    }

    /// Writes the file of users into a folder, and returns the line of a node's configuration that names the file.
    fn write_users(&self, folder: &Path) -> Result<String, Failure> {
        if self.users.is_empty() {
            return Ok(String::new());
        }
        let path = folder.join("users");
        let file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(self.users.as_bytes())).map_err(|error| cannot("write the users", &error))?;
        Ok(format!("users = {}\n", quoted(path.display())))
    }

    /// The configuration of a node that serves `folder` as one share, which is open to everybody and continuously available.
    fn smb_settings(&self, listen: SocketAddr, folder: &Path) -> String {
        let pool = self.pool.as_ref().map(|pool| format!("addresses = [{}]\n", quoted(pool))).unwrap_or_default();
        format!(
            "\n[smb]\nlisten = \"{listen}\"\n{pool}\n\
             [[share]]\nid = 1\nname = \"{SHARE}\"\npath = {}\nanonymous = true\ncontinuously_available = true\n",
            quoted(folder.display())
        )
    }
}

impl Testbed {
    /// A folder, free ports and configurations; nothing runs yet.
    fn set(scene: &Scene) -> Result<Testbed, Failure> {
        let launcher = Launcher::on_loopback(scene.name, scene.nodes)?;
        let addresses: BTreeMap<_, _> = launcher.addresses.iter().map(|(node, at)| (NodeId::new(*node), at.clone())).collect();
        let (mut smb, served) = (BTreeMap::new(), launcher.folder.path().join(SERVED));
        if scene.smb {
            smb.extend(addresses.keys().copied().zip(scene.smb_addresses()?));
            std::fs::create_dir(&served).map_err(|error| cannot("make a folder to serve", &error))?;
        }
        let nfs =
            if scene.nfs { free_addresses(scene.nodes).map_err(|error| cannot("find a free port", &error))? } else { Vec::new() };
        let nfs: BTreeMap<NodeId, SocketAddr> = addresses.keys().copied().zip(nfs).collect();
        let (timeout, scan) = (Period(scene.break_timeout), Period(Duration::from_secs(1).min(scene.break_timeout)));
        let common = format!("{}break_timeout = \"{timeout}\"\nscan_interval = \"{scan}\"\n{}", launcher.members(), scene.settings);
        let folders: BTreeMap<NodeId, PathBuf> = addresses.keys().copied().zip(scene.folders.clone()).collect();
        let users = scene.write_users(launcher.folder.path())?;
        for id in addresses.keys() {
            let own = match (smb.get(id), nfs.get(id)) {
                (Some(smb), Some(nfs)) => format!(
                    "share_roots = [{}]\n[smb]\nlisten = \"{smb}\"\n{users}[nfs]\nlisten = \"{nfs}\"\nprivileged_port = false\n",
                    quoted(folders.get(id).map_or(launcher.folder.path(), PathBuf::as_path).display())
                ),
                (smb, _) => smb.map(|listen| scene.smb_settings(*listen, &served)).unwrap_or_default(),
            };
            launcher.configure(id.get(), &format!("{common}{own}"))?;
        }
        Ok(Testbed {
            addresses,
            smb,
            nfs,
            peer_addresses: PeerAddresses::new(),
            folders,
            programs: Mutex::default(),
            rule_level: lease::RULE_LEVEL,
            launcher: Arc::new(Mutex::new(Some(launcher))),
        })
    }

    fn launcher(&self) -> Result<MappedMutexGuard<'_, Launcher>, Failure> {
        MutexGuard::try_map(self.launcher.lock(), Option::as_mut).map_err(|_| Failure::Refused("the folder is gone".to_owned()))
    }

    /// Has the nodes that are started from now on reach each other at these addresses.
    pub(crate) fn reroute(&mut self, peer_addresses: PeerAddresses) {
        self.peer_addresses = peer_addresses;
    }

    /// Has a node run another build of this program when it is started next, or this one again.
    pub(crate) fn run(&self, id: NodeId, program: Option<PathBuf>) {
        let mut programs = self.programs.lock();
        match program {
            Some(program) => programs.insert(id, program),
            None => programs.remove(&id),
        };
    }

    /// Keeps to the lease rules that another build of this program knows, so that nodes can go back to it.
    pub(crate) fn keep_rules_of(&mut self, program: &Path) -> Result<(), Failure> {
        let output = self.launcher()?.serve(1, Command::new(program)).arg("--print-config").output();
        let output = output.map_err(|error| cannot("run the other build", &error))?;
        let written: toml::Table = toml::from_str(&String::from_utf8_lossy(&output.stdout))
            .map_err(|error| Failure::Refused(format!("the other build does not say how it is configured: {error}")))?;
        // Before there were levels there was the first.
        let level = written.get("rule_level").and_then(toml::Value::as_integer).and_then(|level| u32::try_from(level).ok());
        self.rule_level = level.unwrap_or(1).min(lease::RULE_LEVEL);
        if self.rule_level < lease::SERVING_SINCE {
            return Err(Failure::Usage(format!(
                "the other build knows only rule level {}, and this one serves clients only from level {} on",
                self.rule_level,
                lease::SERVING_SINCE
            )));
        }
        Ok(())
    }

    /// The newest rule level that the nodes may follow.
    pub(crate) fn rule_level(&self) -> u32 {
        self.rule_level
    }

    /// The nodes, and where each is reached.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.addresses.clone()
    }

    /// Where each node serves SMB, if they do.
    pub(crate) fn smb(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.smb.clone()
    }

    /// The address of each node's NFS server, if they have one.
    pub(crate) fn nfs(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.nfs.clone()
    }

    /// The folder that they serve.
    pub(crate) fn served(&self) -> Result<PathBuf, Failure> {
        Ok(self.launcher()?.folder.path().join(SERVED))
    }

    /// From now on a panic, on whatever thread, leaves nothing behind.
    fn clear_on_panic(&self) {
        let launcher = Arc::clone(&self.launcher);
        let hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            clear(&launcher);
            hook(panic);
        }));
    }

    /// Starts a node; it may need a moment until it answers.
    pub(crate) fn start(&self, id: NodeId) -> Result<u32, Failure> {
        let other = self.programs.lock().get(&id).cloned();
        let restrained = (other.is_none() && self.rule_level < lease::RULE_LEVEL).then_some(self.rule_level);
        let program = other.map_or_else(std::env::current_exe, Ok).map_err(|error| cannot("find this program", &error))?;
        let program = std::path::absolute(program).map_err(|error| cannot("find the node's program", &error))?;
        let mut launcher = self.launcher()?;
        let mut command = launcher.serve(id.get(), local::command(program));
        if let Some(folder) = self.folders.get(&id) {
            command.current_dir(folder);
        }
        if let Some(level) = restrained {
            command.arg("--rule-level").arg(level.to_string());
        }
        for (to, address) in self.peer_addresses.get(&id).into_iter().flatten() {
            command.arg("--peer-address").arg(format!("{to}={address}"));
        }
        // A group of its own: Ctrl-C is for the demonstration, which then ends its nodes.
        command.arg("--lifeline").process_group(0).stdin(Stdio::piped());
        Ok(launcher.start(id.get(), command)?)
    }

    /// Has a node stand still (SIGSTOP).
    pub(crate) fn pause(&self, id: NodeId) -> Result<(), Failure> {
        Ok(self.launcher()?.process(id.get())?.pause()?)
    }

    /// Has a node go on (SIGCONT).
    pub(crate) fn resume(&self, id: NodeId) -> Result<(), Failure> {
        Ok(self.launcher()?.process(id.get())?.resume()?)
    }

    /// Lets no file of a node grow beyond what it has logged by now, as if its disk were full, and waits until it has given up.
    pub(crate) async fn fill_disk(&self, id: NodeId) -> Result<(), Failure> {
        {
            let launcher = self.launcher()?;
            let logged = launcher.log_path(id.get()).metadata().map_or(0, |log| log.len());
            // It is to be able to say why it ends.
            let full = Some(logged + ROOM_FOR_LAST_WORDS);
            let limit = Rlimit { current: full, maximum: full };
            let limited = prlimit(Some(launcher.process(id.get())?.pid()), Resource::Fsize, limit);
            limited.map_err(|error| cannot("limit what a node writes", &error.into()))?;
        }
        let ended = self.ended(id, Instant::now() + GIVE_UP_WITHIN).await?;
        ended.map(|_| ()).ok_or_else(|| Failure::Refused(format!("{id} goes on although it can write nothing")))
    }

    /// Asks a node to stop in order, and waits until it has.
    pub(crate) async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        drop(self.launcher()?.running.get_mut(&id.get()).and_then(Process::take_stdin));
        self.stopped(id, Instant::now() + STOP_WITHIN).await
    }

    /// Stops all nodes in order; a failure says which did not. The folder goes with the stage.
    pub(crate) async fn strike(&self) -> Result<(), Failure> {
        let nodes: Vec<NodeId> = {
            let running = &mut self.launcher()?.running;
            for node in running.values_mut() {
                drop(node.take_stdin());
            }
            running.keys().copied().map(NodeId::new).collect()
        };
        let until = Instant::now() + STOP_WITHIN;
        let mut wrong = Vec::new();
        for id in nodes {
            wrong.extend(self.stopped(id, until).await.err().map(|why| why.to_string()));
        }
        if wrong.is_empty() { Ok(()) } else { Err(Failure::Refused(wrong.join(", "))) }
    }

    async fn stopped(&self, id: NodeId, until: Instant) -> Result<(), Failure> {
        match self.ended(id, until).await? {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(Failure::Refused(format!("{id} ended with {status}"))),
            None => Err(Failure::Refused(format!("{id} did not stop in time and was killed"))),
        }
    }

    /// Waits until a node has ended, and says how; none if it had to be killed. Until then it stays among those that are cleared away if this process
    /// has to end meanwhile.
    async fn ended(&self, id: NodeId, until: Instant) -> Result<Option<ExitStatus>, Failure> {
        loop {
            if let Some(status) = self.launcher()?.ended(id.get())? {
                return Ok(Some(status));
            }
            if Instant::now() >= until {
                return self.kill(id).map(|()| None);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Ends a node with SIGKILL.
    pub(crate) fn kill(&self, id: NodeId) -> Result<(), Failure> {
        Ok(self.launcher()?.take(id.get())?.kill()?)
    }

    /// Fails if a node has ended by itself, which none should; once for each.
    pub(crate) fn none_fell(&self) -> Result<(), Failure> {
        let Some((node, status)) = self.launcher()?.next_ended() else { return Ok(()) };
        Err(Failure::Refused(format!("n{node} ended by itself ({status})")))
    }

    /// The last lines of each node's log.
    fn log_tails(&self) -> Vec<String> {
        let Ok(launcher) = self.launcher() else { return Vec::new() };
        let tail = |node: u64| launcher.log_tail(node, LOG_LINES_SHOWN).into_iter().map(move |line| format!("    n{node}: {line}"));
        launcher.addresses.keys().copied().flat_map(tail).collect()
    }

    /// A failure with what the nodes logged last.
    pub(crate) fn explained(&self, failure: Failure) -> Failure {
        failure.with(&format!("\nThe last lines that the nodes logged:\n{}", self.log_tails().join("\n")))
    }

    /// Copies what each node has logged to a place that outlives the stage, and says which.
    pub(crate) fn save_logs(&self, place: impl Fn(NodeId) -> PathBuf) -> Result<Vec<PathBuf>, Failure> {
        let launcher = self.launcher()?;
        let save = |id: &NodeId| {
            let copy = place(*id);
            let copied = std::fs::copy(launcher.log_path(id.get()), &copy);
            copied.map(|_| copy).map_err(|error| cannot("save what a node has logged", &error))
        };
        self.addresses.keys().map(save).collect()
    }

    /// Leaves nodes and folder behind, and says where the folder is and which processes the nodes are.
    pub(crate) fn keep(self) -> Result<(PathBuf, BTreeMap<NodeId, u32>), Failure> {
        let mut launcher = self.launcher()?;
        for mut lifeline in launcher.running.values_mut().filter_map(Process::take_stdin) {
            writeln!(lifeline, "{}", tenure_common::lifeline::KEEP).map_err(|error| cannot("leave a node running", &error))?;
        }
        let processes = launcher.running.iter().map(|(node, process)| (NodeId::new(*node), process.id())).collect();
        let folder = launcher.folder.path().to_owned();
        drop(launcher);
        // Dropping the launcher would kill the nodes and remove the folder.
        std::mem::forget(self.launcher.lock().take());
        Ok((folder, processes))
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        clear(&self.launcher);
    }
}

/// Kills the nodes and removes the folder. It does not wait for the lock, because a thread that panics may hold it.
fn clear(launcher: &Mutex<Option<Launcher>>) {
    if let Some(mut launcher) = launcher.try_lock() {
        *launcher = None;
    }
}

pub(crate) fn cannot(what: &str, error: &std::io::Error) -> Failure {
    Failure::Refused(format!("cannot {what}: {error}"))
}

impl From<LaunchError> for Failure {
    fn from(error: LaunchError) -> Failure {
        Failure::Refused(error.to_string())
    }
}
