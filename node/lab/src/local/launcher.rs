//! The files and processes of a cluster's nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};

use tempfile::TempDir;

use super::process::{last_lines, read_log};
use super::{LaunchError, Process, cannot, free_addresses, quoted};

/// Runs nodes in a temporary folder. Node 1 has the configuration `n1.toml`, the data folder `n1` and the log `n1.log` there.
///
/// Dropping the launcher kills the nodes and removes the folder.
#[derive(Debug)]
pub struct Launcher {
    /// The cluster's name, for the configurations that are written from now on.
    pub cluster: String,
    /// Where each node listens, by its number.
    pub addresses: BTreeMap<u64, String>,
    /// The processes that were started and not taken. This field precedes the folder, so that no node writes while the folder is removed.
    pub running: BTreeMap<u64, Process>,
    /// The folder of all nodes.
    pub folder: TempDir,
}

impl Launcher {
    /// Makes the folder for nodes at these addresses, and numbers them from 1.
    pub fn new(cluster: &str, addresses: Vec<String>) -> Result<Launcher, LaunchError> {
        let folder = TempDir::with_prefix(format!("tenure-{cluster}-")).map_err(cannot("make a folder"))?;
        if folder.path().to_str().is_none() {
            return Err(LaunchError(format!("a configuration cannot name {}, which is not UTF-8", folder.path().display())));
        }
        Ok(Launcher { cluster: cluster.to_owned(), addresses: (1..).zip(addresses).collect(), running: BTreeMap::new(), folder })
    }

    /// The same for nodes on free ports of a loopback address.
    pub fn on_loopback(cluster: &str, nodes: usize) -> Result<Launcher, LaunchError> {
        let addresses = free_addresses(nodes).map_err(cannot("find a free port"))?;
        Launcher::new(cluster, addresses.iter().map(ToString::to_string).collect())
    }

    /// A node's data folder.
    pub fn data(&self, node: u64) -> PathBuf {
        self.folder.path().join(format!("n{node}"))
    }

    /// A node's configuration file.
    pub fn config(&self, node: u64) -> PathBuf {
        self.data(node).with_extension("toml")
    }

    /// The file that takes a node's output.
    pub fn log_path(&self, node: u64) -> PathBuf {
        self.data(node).with_extension("log")
    }

    /// What a node has logged in all of its runs.
    pub fn log(&self, node: u64) -> String {
        read_log(&self.log_path(node))
    }

    /// The last lines of a node's log.
    pub fn log_tail(&self, node: u64, lines: usize) -> Vec<String> {
        last_lines(&self.log(node), lines)
    }

    /// The line of a configuration that makes all nodes first members.
    pub fn members(&self) -> String {
        let members: Vec<String> = self.addresses.iter().map(|(node, address)| format!("n{node} = {}", quoted(address))).collect();
        format!("members = {{ {} }}\n", members.join(", "))
    }

    /// Writes a node's configuration: its cluster, name, address and data folder, and then `rest`. That needs [`Launcher::members`] or the key `join`.
    pub fn configure(&self, node: u64, rest: &str) -> Result<(), LaunchError> {
        let listen = self.addresses.get(&node).ok_or_else(|| LaunchError(format!("n{node} has no address")))?;
        let (cluster, listen, data) = (quoted(&self.cluster), quoted(listen), quoted(self.data(node).display()));
        let text = format!("cluster = {cluster}\nnode = \"n{node}\"\nlisten = {listen}\ndata = {data}\n{rest}");
        std::fs::write(self.config(node), text).map_err(cannot("write a configuration"))
    }

    /// Adds the arguments that run a node to `tenure`. That command may begin with a wrapper, such as `ip netns exec`.
    pub fn serve(&self, node: u64, mut tenure: Command) -> Command {
        tenure.arg("serve").arg("--config").arg(self.config(node)).stdin(Stdio::null());
        tenure
    }

    /// Starts a node with a command from [`Launcher::serve`], and returns its process id. The node may not answer yet.
    pub fn start(&mut self, node: u64, mut serve: Command) -> Result<u32, LaunchError> {
        let process = Process::spawn(&format!("n{node}"), &mut serve, &self.log_path(node))?;
        let id = process.id();
        self.running.insert(node, process);
        Ok(id)
    }

    /// The process of a node.
    pub fn process(&self, node: u64) -> Result<&Process, LaunchError> {
        self.running.get(&node).ok_or_else(|| not_running(node))
    }

    /// Hands the process of a node over to the caller.
    pub fn take(&mut self, node: u64) -> Result<Process, LaunchError> {
        self.running.remove(&node).ok_or_else(|| not_running(node))
    }

    /// The exit status of a node that has ended. The launcher then forgets the process.
    pub fn ended(&mut self, node: u64) -> Result<Option<ExitStatus>, LaunchError> {
        let status = self.running.get_mut(&node).ok_or_else(|| not_running(node))?.ended()?;
        Ok(status.inspect(|_| drop(self.running.remove(&node))))
    }

    /// Finds one node that has ended, with its exit status. The launcher then forgets the process.
    pub fn next_ended(&mut self) -> Option<(u64, ExitStatus)> {
        let (node, status) = self.running.iter_mut().find_map(|(node, process)| Some((*node, process.ended().ok()??)))?;
        self.running.remove(&node);
        Some((node, status))
    }
}

fn not_running(node: u64) -> LaunchError {
    LaunchError(format!("n{node} does not run"))
}
