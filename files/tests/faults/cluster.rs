//! Three nodes, each a process with its own mount.
//!
//! A node is a process so that the test can kill and stop it. That also keeps it apart from the storage: a process that waits for its own FUSE mount cannot exit.

use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;

use fuser::BackgroundSession;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::client::Client;
use crate::history::History;
use crate::node::{self, Setup};
use crate::storage::Storage;
use crate::{NODES, SHARES, wait_until};

/// Lines of each node's log that a failure prints.
const LOG_LINES: usize = 15;

pub(crate) struct Cluster {
    pub(crate) storage: Arc<Storage>,
    pub(crate) history: Arc<History>,
    processes: [Option<Child>; NODES],
    /// The test keeps them, so that no other program takes the port of a dead node.
    listeners: Vec<TcpListener>,
    mounts: Vec<BackgroundSession>,
    folder: TempDir,
}

impl Cluster {
    /// Mounts the storage. Fails with the reason where the machine does not allow that.
    ///
    /// The calling thread gets a mount namespace of its own, which ends with the test however that ends. The nodes end with that thread.
    pub(crate) fn mount() -> io::Result<Cluster> {
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
        let (folder, history) = (TempDir::with_prefix("tenure-faults-")?, Arc::new(History::default()));
        // The logs of Raft are in memory, so that a busy disk causes no elections.
        mount(Some("tmpfs"), folder.path(), Some("tmpfs"), MsFlags::empty(), None::<&str>)?;
        let (storage, (processes, listeners, mounts)) = (Storage::new(Arc::clone(&history)), Default::default());
        let mut cluster = Cluster { storage, history, processes, listeners, mounts, folder };
        for share in SHARES {
            cluster.storage.add_share(share.name, share.caching);
        }
        for node in 0..NODES {
            let point = cluster.home(node).join(node::MOUNT);
            fs::create_dir_all(&point)?;
            cluster.mounts.push(cluster.storage.mount(node, &point)?);
            cluster.listeners.push(TcpListener::bind("127.0.0.1:0")?);
        }
        Ok(cluster)
    }

    fn home(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    /// Runs this test program again, as a node.
    pub(crate) fn start(&mut self, node: usize) {
        let addresses = self.listeners.iter().map(|listener| listener.local_addr().expect("it is bound").to_string()).collect();
        let setup = serde_json::to_string(&Setup { node, home: self.home(node), addresses }).expect("plain data");
        let log = File::options().create(true).append(true).open(self.home(node).join("log")).expect("a log file");
        let process = Command::new(std::env::current_exe().expect("this program"))
            .args(["--exact", crate::TEST, "--nocapture"])
            .env(node::SETUP, setup)
            .stdin(OwnedFd::from(self.listeners[node].try_clone().expect("a descriptor")))
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log)
            .spawn();
        self.processes[node] = Some(process.expect("the node starts"));
    }

    pub(crate) fn client(&self, node: usize, share: &'static str, is_nfs: bool) -> Client {
        Client::new(node, self.home(node).join(node::SOCKET), share, is_nfs, Arc::clone(&self.history))
    }

    /// Kills a node. Its mount loses the writes that it has not handed over.
    pub(crate) fn kill(&mut self, node: usize) {
        let Some(mut process) = self.processes[node].take() else { return };
        process.kill().expect("it is a child");
        self.storage.cut_off(node);
        process.wait().expect("it is a child");
        self.storage.restart(node);
    }

    /// Stops a node. A thread that waits for the storage stops when it has its answer.
    pub(crate) fn pause(&self, node: usize) {
        let status = format!("/proc/{}/status", self.signal(node, Signal::STOP).as_raw_nonzero());
        wait_until("the node has stopped", || fs::read_to_string(&status).is_ok_and(|status| status.contains("State:\tT")));
    }

    pub(crate) fn resume(&self, node: usize) {
        self.signal(node, Signal::CONT);
    }

    fn signal(&self, node: usize, signal: Signal) -> Pid {
        let process = Pid::from_child(self.processes[node].as_ref().expect("the node runs"));
        kill_process(process, signal).expect("it is a child");
        process
    }

    fn log(&self, node: usize) -> String {
        fs::read_to_string(self.home(node).join("log")).unwrap_or_default()
    }

    /// A panic in a task leaves the process running, and its client would take it for a lost connection.
    pub(crate) fn has_panicked(&self) -> bool {
        (0..NODES).any(|node| self.log(node).contains("panicked at"))
    }

    pub(crate) fn print_logs(&self) {
        for node in 0..NODES {
            let log = self.log(node);
            let lines: Vec<_> = log.lines().collect();
            eprintln!("the log of n{} ends with:\n{}", node + 1, lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (0..NODES).for_each(|node| self.kill(node));
        self.mounts.clear();
        umount2(self.folder.path(), MntFlags::MNT_DETACH).ok();
    }
}
