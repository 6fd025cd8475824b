//! Running the built binary, and clusters of it.
#![expect(dead_code, reason = "each test program uses a part of it")]

pub(crate) mod disk;
pub(crate) mod shell;

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use lease::{
    Access, Caching, ClientGuid, ConnectionId, DurableRequest, FileId, FileKey, LeaseKey, LeaseRequest, Open, ServerId, Share,
    VolumeId,
};
use rpc::Tls;
use tenure_lab::local::{self, Launcher, free_addresses};
use tenure_sdk::{Notices, Server, ServerOptions};

/// How long anything may take on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The binary, with none of its variables set.
pub(crate) fn tenure() -> Command {
    local::command(env!("CARGO_BIN_EXE_tenure"))
}

/// Runs a command to its end.
pub(crate) fn run(arguments: &[&str]) -> Output {
    tenure().args(arguments).stdin(Stdio::null()).output().expect("the binary starts")
}

pub(crate) fn out(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub(crate) fn err(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Waits until `found` finds something.
pub(crate) fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let begun = Instant::now();
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        // Most tries start a process. The pause grows with their cost, so that a busy machine has
        // time left for the nodes.
        std::thread::sleep(begun.elapsed().clamp(Duration::from_millis(20), Duration::from_millis(500)));
    }
}

/// Sends a signal to a process that this test started.
pub(crate) fn signal(process: u32, name: &str) {
    let status = Command::new("kill").arg(format!("-{name}")).arg(process.to_string()).status().expect("kill starts");
    assert!(status.success(), "kill -{name} {process}");
}

/// The processes whose command line names this path.
pub(crate) fn processes_naming(path: &Path) -> Vec<u32> {
    let path = path.to_str().expect("a test's path is text").as_bytes();
    let names = |folder: &Path| {
        let line = std::fs::read(folder.join("cmdline")).unwrap_or_default();
        line.windows(path.len()).any(|part| part == path)
    };
    let all = std::fs::read_dir("/proc").expect("a Linux").flatten().map(|entry| entry.path());
    all.filter(|folder| names(folder)).filter_map(|folder| folder.file_name()?.to_str()?.parse().ok()).collect()
}

/// An address on which nobody listens.
pub(crate) fn free_address() -> String {
    free_addresses(1).expect("a free port")[0].to_string()
}

/// A launcher whose failures fail the test, and the commands of an operator.
pub(crate) struct Nodes {
    launcher: Launcher,
    /// The certificates that operators show.
    pub(crate) operator: Option<PathBuf>,
    /// Those that the SMB server of [`Nodes::holder`] shows.
    pub(crate) server: Option<PathBuf>,
}

impl Deref for Nodes {
    type Target = Launcher;

    fn deref(&self) -> &Launcher {
        &self.launcher
    }
}

impl DerefMut for Nodes {
    fn deref_mut(&mut self) -> &mut Launcher {
        &mut self.launcher
    }
}

impl Nodes {
    /// Configurations for this many first members; nothing runs yet.
    pub(crate) fn configured(number: u64) -> Nodes {
        Nodes::configured_with(number, |_, _| String::new())
    }

    /// The same with more lines for each, which are made for its number and the folder of all.
    pub(crate) fn configured_with(number: u64, more: impl Fn(u64, &Path) -> String) -> Nodes {
        let launcher = Launcher::on_loopback("test", usize::try_from(number).expect("a few")).expect("a folder and free ports");
        let nodes = Nodes { launcher, operator: None, server: None };
        for node in 1..=number {
            nodes.configure(node, &(nodes.members() + &more(node, nodes.folder.path())));
        }
        nodes
    }

    /// Writes the configuration of a node; `rest` says how it comes into the cluster.
    pub(crate) fn configure(&self, node: u64, rest: &str) {
        // Generous timings: these tests are about what happens, and share the machine with others.
        let rest = format!("{rest}\n[timings]\nheartbeat = \"200ms\"\nelection_min = \"1s\"\nelection_max = \"2s\"\n");
        self.launcher.configure(node, &rest).expect("a configuration is written");
    }

    /// Adds a node that joins; returns its address.
    pub(crate) fn configure_joining(&mut self, node: u64) -> String {
        let address = free_address();
        self.join(node, &address);
        address
    }

    /// Configures a node to join at this address.
    pub(crate) fn join(&mut self, node: u64, address: &str) {
        self.addresses.insert(node, address.to_owned());
        let join: Vec<String> =
            self.addresses.values().filter(|other| *other != address).map(|other| format!("\"{other}\"")).collect();
        self.configure(node, &format!("join = [{}]", join.join(", ")));
    }

    pub(crate) fn start(&mut self, node: u64) {
        self.launcher.start(node, self.launcher.serve(node, tenure())).expect("a node starts");
    }

    /// Starts a node that joins, and waits until it waits to be added.
    pub(crate) fn start_joining(&mut self, node: u64) {
        let waits = |nodes: &Nodes| nodes.log(node).matches("waiting to be added").count();
        let before = waits(self);
        self.start(node);
        until("the new node to listen", || (waits(self) > before).then_some(()));
    }

    /// Starts the first members, and waits until one leads all.
    pub(crate) fn formed(number: u64) -> Nodes {
        let mut nodes = Nodes::configured(number);
        nodes.form();
        nodes
    }

    /// Starts all, and waits until one leads them.
    pub(crate) fn form(&mut self) {
        let nodes: Vec<u64> = self.addresses.keys().copied().collect();
        for node in nodes {
            self.start(node);
        }
        self.leader();
    }

    pub(crate) fn process(&self, node: u64) -> u32 {
        self.running[&node].id()
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, node: u64) {
        self.take(node).and_then(|mut process| process.kill()).expect("it is killed");
    }

    /// Starts those again that have ended, as a supervisor does; how they ended.
    pub(crate) fn revive(&mut self) -> Vec<ExitStatus> {
        let ended: Vec<(u64, ExitStatus)> = std::iter::from_fn(|| self.next_ended()).collect();
        for (node, _) in &ended {
            self.start(*node);
        }
        ended.into_iter().map(|(_, status)| status).collect()
    }

    /// Waits until a node has ended by itself; its exit code.
    pub(crate) fn ended(&mut self, node: u64) -> Option<i32> {
        self.take(node).and_then(|mut process| process.wait(PATIENCE)).unwrap_or_else(|error| panic!("{error}")).code()
    }

    /// An SMB server with a client that has a file open under RWH, and a durable handle if it asks for one.
    pub(crate) async fn holder(&self, durable: Option<DurableRequest>) -> (Server, Notices) {
        let dialer = self.server.as_ref().map(|certificates| Tls::load(certificates).expect("they are there").dialer());
        let options = ServerOptions {
            dialer,
            call_timeout: PATIENCE,
            ..ServerOptions::new(ServerId::new(900), self.addresses.values().cloned())
        };
        let (server, notices) = Server::start(options).await.expect("attached");
        let session = server.start_session(ClientGuid::from_u128(0xc1), ConnectionId::new(1)).await.expect("a session");
        let open = Open {
            session,
            file: FileKey { volume: VolumeId::new(1), file: FileId::from_u128(42), stream: None },
            name: "report.doc".into(),
            access: Access(3),
            share: Share(7),
            lease: Some(LeaseRequest { key: LeaseKey::from_u128(10), state: Caching::RWH, v2: None }),
            durable,
            ..Open::default()
        };
        let opened = server.open(open).await.expect("opened");
        assert_eq!(opened.durable.is_some(), durable.is_some(), "it survives if it should");
        (server, notices)
    }

    /// The endpoints of all nodes, for the command line.
    pub(crate) fn endpoints(&self) -> String {
        self.addresses.values().cloned().collect::<Vec<_>>().join(",")
    }

    /// Runs a command of an operator.
    pub(crate) fn operate(&self, arguments: &[&str]) -> Output {
        let mut command = tenure();
        command.args(arguments).env("TENURE_ENDPOINTS", self.endpoints()).args(["--timeout", "20s"]);
        if let Some(operator) = &self.operator {
            command.env("TENURE_TLS", operator);
        }
        command.output().expect("the binary starts")
    }

    /// The same, whose answer must be JSON.
    pub(crate) fn ask(&self, arguments: &[&str]) -> serde_json::Value {
        let output = self.operate(&[arguments, &["-o", "json"]].concat());
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{arguments:?}: {}{}", out(&output), err(&output)))
    }

    /// Waits until the report of `tenure status` meets a condition, and returns that report. A single
    /// report proves little on a busy machine, because the command gives each node one second.
    pub(crate) fn status_when(&self, what: &str, holds: impl Fn(&serde_json::Value) -> bool) -> serde_json::Value {
        until(what, || {
            let output = self.operate(&["status", "-o", "json"]);
            serde_json::from_slice(&output.stdout).ok().filter(&holds)
        })
    }

    /// Waits until all running members are up and one leads; its number.
    pub(crate) fn leader(&self) -> u64 {
        until("a leader", || {
            let output = self.operate(&["status", "-o", "json"]);
            let status: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
            let up = status["members"].as_array()?.iter().filter(|member| member["up"] == true).count();
            let leader = status["leader"].as_str()?.strip_prefix('n')?.parse().ok()?;
            (up >= self.running.len()).then_some(leader)
        })
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.running.clear();
        if std::thread::panicking() {
            for node in self.addresses.keys() {
                eprintln!("--- n{node}\n{}", self.log(*node));
            }
            self.folder.disable_cleanup(true);
            eprintln!("the nodes' logs, configurations and data are kept in {}", self.folder.path().display());
        }
    }
}
