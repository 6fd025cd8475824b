//! Node processes in a temporary folder, and nothing of them left at the end, however the end comes.

mod forming;
pub(crate) mod watch;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{ServerId, Settings, ShareId, ShareSettings};
use parking_lot::{Mutex, MutexGuard};
use raft::types::NodeId;
use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};
use tenure::local::free_addresses;

use crate::config::{Config, NamedShare, Served, Smb};
use crate::exit::Failure;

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
/// How much of a node's log is shown when something went wrong.
const LOG_LINES_SHOWN: usize = 15;

/// What is to be set up.
pub(crate) struct Scene {
    /// The cluster's name, and that of the folder.
    pub(crate) name: &'static str,
    /// How many nodes.
    pub(crate) nodes: usize,
    /// What holds for the rules.
    pub(crate) rules: Settings,
    /// Whether the nodes serve a folder over SMB.
    pub(crate) smb: bool,
    /// An address on loopback that they share, if they serve SMB.
    pub(crate) pool: Option<smb::pool::PoolAddress>,
}

/// The nodes. Dropping it ends them and removes their folder.
pub(crate) struct Stage {
    configs: BTreeMap<NodeId, Config>,
    peer_addresses: PeerAddresses,
    props: Props,
}

/// Where each node reaches which other, if not where that one listens.
pub(crate) type PeerAddresses = BTreeMap<NodeId, BTreeMap<NodeId, String>>;

/// What has to be cleared away, shared with the hook that runs when whoever set the stage panics, on whatever thread.
#[derive(Clone)]
struct Props(Arc<Mutex<Set>>);

struct Set {
    folder: Option<tempfile::TempDir>,
    nodes: BTreeMap<NodeId, Child>,
    /// What a node runs, if not this program.
    programs: BTreeMap<NodeId, PathBuf>,
    /// The newest lease rules that this program may take part in.
    rule_level: u32,
}

impl Stage {
    /// A folder, free ports and configurations; nothing runs yet.
    fn set(scene: &Scene) -> Result<Stage, Failure> {
        let Scene { name, nodes, rules, smb, pool } = scene;
        let prefix = format!("tenure-{name}-");
        let folder = tempfile::Builder::new().prefix(&prefix).tempdir().map_err(|error| cannot("make a folder", &error))?;
        let free = || free_addresses(*nodes).map_err(|error| cannot("find a free port", &error));
        let addresses: BTreeMap<NodeId, SocketAddr> = (1_u64..).map(NodeId::new).zip(free()?).collect();
        let mut configs = BTreeMap::new();
        let served = folder.path().join("share");
        let mut listen = if *smb { free()? } else { Vec::new() };
        if let Some(IpAddr::V4(shared)) = pool.as_ref().map(|pool| pool.ip) {
            // A pool address has the same port on each node, so the nodes differ in their own addresses.
            listen =
                (1..).take(*nodes).map(|step| (Ipv4Addr::from_bits(shared.to_bits() + step), listen[0].port()).into()).collect();
        }
        let mut listen = listen.into_iter();
        if *smb {
            std::fs::create_dir(&served).map_err(|error| cannot("make a folder to serve", &error))?;
        }
        for id in addresses.keys() {
            let smb = listen.next().map(|listen| Smb {
                listen,
                addresses: pool.iter().cloned().collect(),
                server: ServerId::new(id.get()),
                users: None,
                name: "tenure".to_owned(),
                signing_required: false,
                test_controls: false,
                test_runner: None,
                witness: None,
                domain: None,
                limits: smb::Limits::default(),
            });
            let config = Config {
                rules: rules.clone(),
                shares: smb.is_some().then(|| share(&served)).into_iter().collect(),
                smb,
                scan_interval: Duration::from_secs(1).min(rules.break_timeout),
                ..Config::of_member(name, *id, folder.path().join(id.to_string()), &addresses)
            };
            std::fs::write(folder.path().join(format!("{id}.toml")), config.essentials())
                .map_err(|error| cannot("write a configuration", &error))?;
            configs.insert(*id, config);
        }
        let props = Props(Arc::new(Mutex::new(Set {
            folder: Some(folder),
            nodes: BTreeMap::new(),
            programs: BTreeMap::new(),
            rule_level: lease::RULE_LEVEL,
        })));
        Ok(Stage { configs, peer_addresses: PeerAddresses::new(), props })
    }

    /// Has the nodes that are started from now on reach each other at these addresses.
    pub(crate) fn reroute(&mut self, peer_addresses: PeerAddresses) {
        self.peer_addresses = peer_addresses;
    }

    /// Has a node run another build of this program when it is started next, or this one again.
    pub(crate) fn run(&self, id: NodeId, program: Option<PathBuf>) {
        let mut set = self.props.set();
        match program {
            Some(program) => set.programs.insert(id, program),
            None => set.programs.remove(&id),
        };
    }

    /// Keeps to the lease rules that another build of this program knows, so that nodes can go back to it.
    pub(crate) fn keep_rules_of(&self, program: &Path) -> Result<(), Failure> {
        let mut set = self.props.set();
        let config = set.path()?.join(format!("{}.toml", self.configs.keys().next().expect("a stage has nodes")));
        let output = Command::new(program).arg("serve").arg("--config").arg(config).arg("--print-config").output();
        let output = output.map_err(|error| cannot("run the other build", &error))?;
        let written: toml::Table = toml::from_str(&String::from_utf8_lossy(&output.stdout))
            .map_err(|error| Failure::Refused(format!("the other build does not say how it is configured: {error}")))?;
        // Before there were levels there was the first.
        let level = written.get("rule_level").and_then(toml::Value::as_integer).and_then(|level| u32::try_from(level).ok());
        set.rule_level = level.unwrap_or(1).min(lease::RULE_LEVEL);
        Ok(())
    }

    /// The nodes, and where each is reached.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.configs.iter().map(|(id, config)| (*id, config.advertise.clone())).collect()
    }

    /// Where each node serves SMB, if they do.
    pub(crate) fn smb(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.configs.iter().filter_map(|(id, config)| Some((*id, config.smb.as_ref()?.listen))).collect()
    }

    /// From now on a panic, on whatever thread, leaves nothing behind.
    fn clear_on_panic(&self) {
        let props = self.props.clone();
        let hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            props.clear();
            hook(panic);
        }));
    }

    /// Starts a node; it may need a moment until it answers.
    pub(crate) fn start(&self, id: NodeId) -> Result<u32, Failure> {
        let mut set = self.props.set();
        let other = set.programs.get(&id).cloned();
        let restrained = (other.is_none() && set.rule_level < lease::RULE_LEVEL).then_some(set.rule_level);
        let program = other.map_or_else(std::env::current_exe, Ok);
        let program = program.map_err(|error| cannot("find this program", &error))?;
        let folder = set.path()?;
        let log = OpenOptions::new().create(true).append(true).open(folder.join(format!("{id}.log")));
        let log: File = log.map_err(|error| cannot("write a log", &error))?;
        let mut command = Command::new(program);
        command.arg("serve").arg("--config").arg(folder.join(format!("{id}.toml"))).arg("--lifeline");
        if let Some(level) = restrained {
            command.arg("--rule-level").arg(level.to_string());
        }
        for (to, address) in self.peer_addresses.get(&id).into_iter().flatten() {
            command.arg("--peer-address").arg(format!("{to}={address}"));
        }
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"TENURE_")) {
            command.env_remove(name);
        }
        // A group of its own: Ctrl-C is for the demonstration, which then ends its nodes.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        let node = command.spawn().map_err(|error| cannot("start a node", &error))?;
        let process = node.id();
        set.nodes.insert(id, node);
        Ok(process)
    }

    /// Has a node stand still (SIGSTOP), or go on (SIGCONT).
    pub(crate) fn signal(&self, id: NodeId, signal: Signal) -> Result<(), Failure> {
        kill_process(Pid::from_child(self.props.set().node(id)?), signal).map_err(|error| cannot("signal a node", &error.into()))
    }

    /// Lets no file of a node grow beyond what it has logged by now, as if its disk were full, and waits until it has given up.
    pub(crate) async fn fill_disk(&self, id: NodeId) -> Result<(), Failure> {
        {
            let mut set = self.props.set();
            let logged = set.path()?.join(format!("{id}.log")).metadata().map_or(0, |log| log.len());
            // It is to be able to say why it ends.
            let full = Some(logged + ROOM_FOR_LAST_WORDS);
            let limit = Rlimit { current: full, maximum: full };
            let limited = prlimit(Some(Pid::from_child(set.node(id)?)), Resource::Fsize, limit);
            limited.map_err(|error| cannot("limit what a node writes", &error.into()))?;
        }
        let ended = self.ended(id, Instant::now() + GIVE_UP_WITHIN).await?;
        ended.map(|_| ()).ok_or_else(|| Failure::Refused(format!("{id} goes on although it can write nothing")))
    }

    /// Asks a node to stop in order, and waits until it has.
    pub(crate) async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        drop(self.props.set().node(id)?.stdin.take());
        self.stopped(id, Instant::now() + STOP_WITHIN).await
    }

    /// Stops all nodes in order; a failure says which did not. The folder goes with the stage.
    pub(crate) async fn strike(&self) -> Result<(), Failure> {
        let nodes: Vec<NodeId> = {
            let mut set = self.props.set();
            set.nodes.values_mut().for_each(|node| drop(node.stdin.take()));
            set.nodes.keys().copied().collect()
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
            {
                let mut set = self.props.set();
                let node = set.node(id)?;
                let status = node.try_wait().ok().flatten();
                if status.is_some() || Instant::now() >= until {
                    end(node);
                    set.nodes.remove(&id);
                    return Ok(status);
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Ends a node with SIGKILL.
    pub(crate) fn kill(&self, id: NodeId) -> Result<(), Failure> {
        let mut set = self.props.set();
        let node = set.node(id)?;
        node.kill().and_then(|()| node.wait()).map_err(|error| cannot("kill a node", &error))?;
        set.nodes.remove(&id);
        Ok(())
    }

    /// Fails if a node has ended by itself, which none should; once for each.
    pub(crate) fn none_fell(&self) -> Result<(), Failure> {
        let mut set = self.props.set();
        let fallen = set.nodes.iter_mut().find_map(|(id, node)| Some((*id, node.try_wait().ok().flatten()?)));
        let Some((id, status)) = fallen else { return Ok(()) };
        set.nodes.remove(&id);
        Err(Failure::Refused(format!("{id} ended by itself ({status})")))
    }

    /// The last lines of a node's log.
    fn log_tail(&self, id: NodeId) -> Vec<String> {
        let path = self.props.set().path().map(|folder| folder.join(format!("{id}.log")));
        let log = path.ok().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter().map(|line| format!("    {id}: {line}")).collect()
    }

    /// A failure with what the nodes logged last.
    pub(crate) fn explained(&self, failure: Failure) -> Failure {
        let lines: Vec<String> = self.configs.keys().flat_map(|id| self.log_tail(*id)).collect();
        failure.with(&format!("\nThe last lines that the nodes logged:\n{}", lines.join("\n")))
    }

    /// Copies what each node has logged to a place that outlives the stage, and says which.
    pub(crate) fn save_logs(&self, place: impl Fn(NodeId) -> PathBuf) -> Result<Vec<PathBuf>, Failure> {
        let set = self.props.set();
        let save = |id: &NodeId| {
            let copy = place(*id);
            let copied = std::fs::copy(set.path()?.join(format!("{id}.log")), &copy);
            copied.map(|_| copy).map_err(|error| cannot("save what a node has logged", &error))
        };
        self.configs.keys().map(save).collect()
    }

    /// Leaves nodes and folder behind, and says where the folder is and which processes the nodes are.
    pub(crate) fn keep(self) -> Result<(PathBuf, BTreeMap<NodeId, u32>), Failure> {
        let mut set = self.props.set();
        for node in set.nodes.values_mut() {
            let told = node.stdin.take().map_or(Ok(()), |mut lifeline| writeln!(lifeline, "{}", crate::serve::KEEP));
            told.map_err(|error| cannot("leave a node running", &error))?;
        }
        let folder = set.folder.take().ok_or_else(|| Failure::Refused("the folder is gone".to_owned()))?;
        let processes = std::mem::take(&mut set.nodes).into_iter().map(|(id, node)| (id, node.id())).collect();
        drop(set);
        Ok((folder.keep(), processes))
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.props.clear();
    }
}

impl Props {
    fn set(&self) -> MutexGuard<'_, Set> {
        self.0.lock()
    }

    /// Kills what runs and removes the folder. Safe to call in a panic, also in one that has the lock.
    fn clear(&self) {
        let Some(mut set) = self.0.try_lock() else { return };
        set.nodes.values_mut().for_each(end);
        set.nodes.clear();
        set.folder = None;
    }
}

impl Set {
    fn node(&mut self, id: NodeId) -> Result<&mut Child, Failure> {
        self.nodes.get_mut(&id).ok_or_else(|| Failure::Refused(format!("{id} does not run")))
    }

    fn path(&self) -> Result<&Path, Failure> {
        self.folder.as_ref().map(tempfile::TempDir::path).ok_or_else(|| Failure::Refused("the folder is gone".to_owned()))
    }
}

/// The one share of a demonstration that serves SMB: open to everybody, and continuously available.
fn share(folder: &Path) -> (ShareId, NamedShare) {
    let settings = ShareSettings { continuously_available: true, ..ShareSettings::default() };
    let served = Served {
        path: folder.to_owned(),
        anonymous: true,
        read_only: false,
        follow_symlinks: false,
        hide_if_denied: false,
        early_answers: false,
    };
    (ShareId::new(1), NamedShare { name: SHARE.to_owned(), settings, served: Some(served) })
}

/// Kills a node and waits until it is gone, so that nothing writes into the folder any more.
fn end(node: &mut Child) {
    // It may have ended already; gone is all that counts.
    let _gone = node.kill();
    let _gone = node.wait();
}

pub(crate) fn cannot(what: &str, error: &std::io::Error) -> Failure {
    Failure::Refused(format!("cannot {what}: {error}"))
}
