//! A network of its own: a host in a network namespace for each node, a switch between them, and a place on it from which all can be reached.
//! Needs root, `ip` and `nft`.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The port on which each node listens: nobody else is there.
const PORT: u16 = 7101;

/// The network. Dropping it removes it.
#[derive(Debug)]
pub struct Network {
    name: String,
    hosts: usize,
}

/// Runs a command that needs no input; what it printed.
fn run(words: &str) -> Result<String> {
    let mut parts = words.split_whitespace();
    let output = Command::new(parts.next().context("no command")?).args(parts).output().with_context(|| words.to_owned())?;
    ensure!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

impl Network {
    /// Lays it. Fails with the reason where the machine does not allow it.
    pub fn lay(hosts: usize) -> Result<Network> {
        /// Several tests of one process can have a network at once.
        static LAID: AtomicUsize = AtomicUsize::new(0);
        ensure!(rustix::process::geteuid().is_root(), "only root can make network namespaces");
        run("nft --version")?;
        let name = format!("tenure-{}-{}", std::process::id(), LAID.fetch_add(1, Ordering::Relaxed));
        let network = Network { name, hosts };
        let hub = network.name(0);
        run(&format!("ip netns add {hub}"))?;
        run(&format!("ip -n {hub} link set lo up"))?;
        run(&format!("ip -n {hub} link add switch type bridge"))?;
        run(&format!("ip -n {hub} addr add 10.77.0.100/24 dev switch"))?;
        run(&format!("ip -n {hub} link set switch up"))?;
        for host in 1..=hosts {
            let name = network.name(host);
            run(&format!("ip netns add {name}"))?;
            run(&format!("ip -n {hub} link add to{host} type veth peer name eth0 netns {name}"))?;
            run(&format!("ip -n {hub} link set to{host} master switch up"))?;
            run(&format!("ip -n {name} addr add {}/24 dev eth0", ip(host)))?;
            run(&format!("ip -n {name} link set eth0 up"))?;
            run(&format!("ip -n {name} link set lo up"))?;
        }
        Ok(network)
    }

    /// The namespace of a host; 0 is the switch.
    fn name(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }

    /// Where the node on a host listens. Hosts are counted from 1.
    pub fn address(&self, host: usize) -> String {
        format!("{}:{PORT}", ip(host))
    }

    /// Where all nodes listen.
    pub fn addresses(&self) -> Vec<String> {
        (1..=self.hosts).map(|host| self.address(host)).collect()
    }

    /// A command that runs on a host; on the switch for 0.
    pub fn on(&self, host: usize) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.name(host)]);
        command
    }

    /// Puts the calling thread on a host: what it connects to from now on it reaches from there.
    pub fn enter(&self, host: usize) -> Result<()> {
        let path = format!("/run/netns/{}", self.name(host));
        let namespace = File::open(&path).context(path)?;
        Ok(move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?)
    }

    /// From now on nothing that one host sends arrives at another.
    pub fn cut(&self, from: usize, to: usize) -> Result<()> {
        let source = ip(from);
        let rules = format!(
            "table inet cut {{\n chain arriving {{\n type filter hook input priority 0;\n ip saddr {source} counter drop\n }}\n}}\n"
        );
        let mut nft = self.on(to).args(["nft", "-f", "-"]).stdin(Stdio::piped()).spawn()?;
        nft.stdin.take().context("it is piped")?.write_all(rules.as_bytes())?;
        ensure!(nft.wait()?.success(), "nft refuses\n{rules}");
        Ok(())
    }

    /// Everything arrives again. Returns how many packets did not.
    pub fn heal(&self) -> Result<u64> {
        let mut dropped = 0;
        for host in 1..=self.hosts {
            let exec = format!("ip netns exec {} nft", self.name(host));
            // One that was never cut has no such table.
            let Ok(rules) = run(&format!("{exec} list table inet cut")) else { continue };
            let words: Vec<&str> = rules.split_whitespace().collect();
            let counted = words.windows(2).filter(|pair| pair[0] == "packets").map(|pair| pair[1].parse::<u64>());
            dropped += counted.sum::<Result<u64, _>>()?;
            run(&format!("{exec} delete table inet cut"))?;
        }
        if dropped == 0 {
            bail!("nothing was dropped: the network was never cut");
        }
        Ok(dropped)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for host in 0..=self.hosts {
            // Half of them may never have been made.
            run(&format!("ip netns del {}", self.name(host))).ok();
        }
    }
}

fn ip(host: usize) -> String {
    format!("10.77.0.{host}")
}
