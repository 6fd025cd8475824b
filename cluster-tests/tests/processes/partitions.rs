//! Real processes on hosts of their own, each with another idea of how late it is, and a kernel that drops what they send: every shape of partition
//! while clients fight for files. Needs root, and says so where it has to be left out.

use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use cluster_tests::cluster::tenure;
use cluster_tests::netns::Network;
use serde_json::Value;
use tenure_lab::local::Launcher;
use tokio::time::sleep;

/// Five, so that a bridge has two on either side.
const NODES: usize = 5;
/// How long each partition lasts: longer than an election, shorter than a break.
const PARTED: Duration = Duration::from_secs(2);
/// Entries that every node has to apply between two partitions: all reach each other again by then, and clients are at work.
const AT_WORK: u64 = 100;
/// How long that may take, and how long a cluster may take to form.
const LIMIT: Duration = Duration::from_secs(60);
/// How far apart the monotonic clocks of two nodes are, in seconds.
const CLOCK_STEP: usize = 86_400;

/// Which packets are dropped: from whom, to whom.
type Cuts = Vec<(usize, usize)>;

/// The shapes, for a cluster in which this node leads.
fn shapes(leader: usize) -> [(&'static str, Cuts); 5] {
    let others: Vec<usize> = (1..=NODES).filter(|node| *node != leader).collect();
    let between = |left: &[usize], right: &[usize]| -> Cuts {
        left.iter().flat_map(|one| right.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
    };
    let (near, far) = others.split_at(2);
    [
        ("the leader is in the minority", between(&[leader, near[0]], &[near[1], far[0], far[1]])),
        ("the leader keeps a majority", between(&[leader, near[0], near[1]], far)),
        ("nobody has a majority", between(&[leader, near[0]], &others[1..]).into_iter().chain(between(&near[1..], far)).collect()),
        ("the leader is not heard", others.iter().map(|other| (leader, *other)).collect()),
        ("two sides meet only at the leader", between(near, far)),
    ]
}

/// Starts each node on a host of its own, whose monotonic clock is ahead of the one before.
fn start(network: &Network) -> Result<Launcher> {
    let mut nodes = Launcher::new("parted", network.addresses())?;
    for (host, node) in (1..=NODES).zip(1..) {
        nodes.configure(node, &(nodes.members() + "plaintext = true\nbreak_timeout = \"4s\"\n"))?;
        let mut command = network.on(host);
        command.args(["unshare", "--time", "--monotonic", &(host * CLOCK_STEP).to_string()]).arg(tenure()?);
        nodes.start(node, nodes.serve(node, command))?;
    }
    Ok(nodes)
}

/// Runs a command of an operator from the switch.
fn ask(network: &Network, arguments: &[&str]) -> Result<Command> {
    let mut command = network.on(0);
    command.arg(tenure()?).args(arguments).args(["-o", "json"]);
    Ok(command)
}

/// Who leads, once every node has applied so many entries more than any had at first.
async fn leader(network: &Network, further: u64) -> Result<usize> {
    let (begun, mut goal) = (Instant::now(), None);
    let endpoints = network.addresses().join(",");
    loop {
        let output = ask(network, &["status", "--endpoint", &endpoints])?.output()?;
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let members = status["members"].as_array().into_iter().flatten();
        let applied: Vec<u64> = members.filter_map(|member| member["applied_index"].as_u64()).collect();
        goal = goal.or_else(|| Some(applied.iter().max()? + further));
        let leader = status["leader"].as_str().and_then(|leader| leader.strip_prefix('n')?.parse().ok());
        if let Some(leader) = leader
            && applied.iter().filter(|applied| Some(**applied) >= goal).count() == NODES
        {
            return Ok(leader);
        }
        ensure!(begun.elapsed() < LIMIT, "no leader that all nodes follow: {status:#}");
        sleep(Duration::from_millis(50)).await;
    }
}

fn figures(output: &Output) -> Result<Value> {
    serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_however_the_network_is_cut_and_whatever_the_clocks_say() -> Result<()> {
    let network = match Network::lay(NODES) {
        Ok(network) => network,
        Err(why) => {
            eprintln!("SKIPPED, since this machine has no networks to cut: {why:#}");
            return Ok(());
        }
    };
    let nodes = start(&network)?;
    let first = leader(&network, 0).await?;
    let report = nodes.folder.path().join("report.html").display().to_string();
    let endpoints = network.addresses().join(",");
    let consent = ["chaos", "--attach", &endpoints, "--yes-use-this-cluster", "--break-timeout", "4s", "--report", &report];
    // It is ended when everything was done, long before this.
    let watching =
        ask(&network, &[&consent[..], &["--duration", "10m"]].concat())?.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    for turn in 0..shapes(first).len() {
        let (shape, cuts) = shapes(leader(&network, AT_WORK).await?).into_iter().nth(turn).context("a shape")?;
        for (from, to) in cuts {
            network.cut(from, to)?;
        }
        sleep(PARTED).await;
        network.heal().context(shape)?;
    }
    leader(&network, AT_WORK).await?;
    rustix::process::kill_process(rustix::process::Pid::from_child(&watching), rustix::process::Signal::INT)?;
    let output = watching.wait_with_output()?;
    let figures = figures(&output)?;
    if !output.status.success() || figures["held"] != true {
        bail!("{} shows what did not hold: {figures:#}", nodes.folder.keep().display());
    }
    ensure!(figures["leader_changes"].as_u64() >= Some(2), "two of the partitions take the leader away, and did not: {figures:#}");
    ensure!(figures["operations"].as_u64() > Some(200), "{figures:#}");
    drop(nodes);
    Ok(())
}
