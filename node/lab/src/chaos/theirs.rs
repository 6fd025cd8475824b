//! One fault after the other, drawn by a seed, on a cluster of somebody else: its nodes break themselves when they are asked to.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use lease::ServerId;
use raft::types::NodeId;
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;
use rpc::Tls;
use rpc::proto::v1::{BreakNodeRequest, NodeFault, StatusResponse};
use rpc::tls::Role;
use tenure_common::exit::Failure;
use tenure_common::status::nodes;
use tenure_sdk::Admin;
use tokio_util::sync::CancellationToken;

use super::args::Fault;
use super::faults::Faults;
use super::trouble::STILL;

/// Between two faults, in milliseconds.
const CALM: std::ops::Range<u64> = 1000..3000;
/// How long the cluster may take to be whole again; whoever starts its nodes again waits for some of that.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a node may take to say how it is, and how often it is asked.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// See [`ANSWER_WITHIN`].
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// What a node is asked to do to itself, and how that is told; none if a fault takes more than that.
fn of_node(fault: Fault) -> Option<(NodeFault, &'static str)> {
    match fault {
        Fault::Kill => Some((NodeFault::Kill, "is killed (SIGKILL)")),
        Fault::Pause => Some((NodeFault::Pause, "is paused (SIGSTOP)")),
        Fault::Restart => Some((NodeFault::Restart, "is restarted gracefully")),
        Fault::Partition | Fault::Delay | Fault::DiskFull | Fault::Transfer | Fault::Upgrade | Fault::Drain => None,
    }
}

/// Refuses faults that need a cluster of this machine.
pub(super) fn check(faults: &[Fault]) -> Result<(), Failure> {
    let possible = |fault: &Fault| *fault == Fault::Transfer || of_node(*fault).is_some();
    let Some(fault) = faults.iter().copied().find(|fault| !possible(fault)) else { return Ok(()) };
    let all: Vec<String> = Fault::value_variants().iter().copied().filter(possible).map(Fault::name).collect();
    Err(Failure::Usage(format!(
        "the fault {} needs a cluster that tenure chaos starts itself; --attach supports only {}",
        fault.name(),
        all.join(", ")
    )))
}

/// Fails unless all nodes of the cluster are named, and each lets itself be broken.
pub(super) async fn consent(cluster: &Admin, addresses: &BTreeMap<u64, String>, faults: &[Fault]) -> Result<(), Failure> {
    let members = cluster.status().await.map_err(Failure::unanswered)?.members;
    let unnamed = members.iter().filter(|member| !addresses.contains_key(&member.node));
    let mut against: Vec<String> =
        unnamed.map(|member| format!("{} at {} is not named by --attach", NodeId::new(member.node), member.address)).collect();
    // Not every node that can be killed can be paused.
    let fault = if faults.contains(&Fault::Pause) { NodeFault::Pause } else { NodeFault::Kill };
    for (node, address) in addresses {
        let asked = BreakNodeRequest { node: *node, fault: fault.into(), for_ms: STILL.start, only_ask: true };
        against.extend(cluster.break_node(address, asked).await.err().map(|why| format!("{}: {why}", NodeId::new(*node))));
    }
    if against.is_empty() { Ok(()) } else { Err(Failure::Refused(format!("no fault was injected. {}", against.join("; ")))) }
}

/// The SMB servers that a certificate is for. Each begins a new life, which would cost another who is the same server all that it has.
pub(super) async fn servers(cluster: &Admin, tls: &Tls) -> Result<Vec<ServerId>, Failure> {
    let servers: Vec<ServerId> =
        tls.roles().into_iter().filter_map(|role| if let Role::Server(server) = role { Some(server) } else { None }).collect();
    let known = cluster.servers(false).await.map_err(Failure::unanswered)?.servers;
    let alive = |server: &ServerId| known.iter().any(|entry| entry.server == server.get() && entry.until_ms.is_some());
    match servers.iter().find(|server| alive(server)) {
        _ if servers.is_empty() => Err(Failure::Usage(
            "the certificate of --tls has no SMB server role: the test clients need unused server ids, as in tenure cert issue … \
             admin server/srv901 server/srv902 server/srv903"
                .to_owned(),
        )),
        Some(taken) => {
            Err(Failure::Refused(format!("{taken} is in use: the certificate of --tls must name only unused SMB server ids")))
        }
        None => Ok(servers),
    }
}

/// Whoever has it made.
pub(super) struct Theirs<'a> {
    pub(super) cluster: Admin,
    pub(super) addresses: &'a BTreeMap<u64, String>,
    pub(super) faults: Faults,
}

impl Theirs<'_> {
    /// Makes trouble until the time is over or somebody has had enough, each time only once everything is whole; in the end it is, too.
    pub(super) async fn make(&mut self, until: Instant, enough: &CancellationToken) -> Result<(), Failure> {
        loop {
            let over = self.faults.rest(CALM, until, enough).await;
            self.whole(None).await?;
            if over {
                return Ok(());
            }
            let fault = self.faults.draw();
            match of_node(fault) {
                Some((asked, what)) => self.one(fault, asked, what).await?,
                None => self.faults.transfer(&self.cluster).await,
            }
        }
    }

    /// A node breaks itself, and is whole again.
    async fn one(&mut self, fault: Fault, asked: NodeFault, what: &str) -> Result<(), Failure> {
        let drawn = *self.addresses.keys().choose(&mut self.faults.dice).expect("there are nodes");
        let still = self.faults.dice.random_range(STILL);
        let node = NodeId::new(drawn);
        let what = format!("{node}{} {what}", self.faults.role(node));
        let number = self.faults.begin(format!("{} {node}", fault.name()), what, &[node]);
        let request = BreakNodeRequest { node: drawn, fault: asked.into(), for_ms: still, only_ask: false };
        let begun = self.cluster.break_node(&self.addresses[&drawn], request).await;
        begun.map_err(|why| Failure::Refused(format!("{node}: {why}")))?;
        let asked_at = Instant::now();
        if fault == Fault::Pause {
            // It begins a moment after the answer.
            tokio::time::sleep(Duration::from_millis(still) + ANSWER_WITHIN).await;
        }
        self.whole((fault != Fault::Pause).then_some((drawn, asked_at))).await?;
        self.faults.over(number);
        Ok(())
    }

    /// Waits until all nodes are up, follow one leader and have caught up; the one that `ended` at a moment has to have been started since.
    async fn whole(&self, ended: Option<(u64, Instant)>) -> Result<(), Failure> {
        let cluster = self.cluster.clone().within(ANSWER_WITHIN);
        let (mut goal, mut up) = (None, Vec::new());
        let looking = async {
            loop {
                let asked = Instant::now();
                let again = |answer: &StatusResponse| {
                    let since = ended.filter(|(node, _)| *node == answer.node).map(|(_, at)| asked.duration_since(at));
                    since.is_none_or(|since| Duration::from_millis(answer.uptime_ms) < since)
                };
                let answers: Vec<StatusResponse> =
                    nodes::statuses(&cluster, self.addresses).await.into_values().flatten().filter(again).collect();
                up = answers.iter().map(|answer| answer.node).collect();
                let leader = answers.first().and_then(|answer| answer.leader);
                if answers.len() == self.addresses.len() && leader.is_some() && answers.iter().all(|answer| answer.leader == leader)
                {
                    let committed = answers.iter().map(|answer| answer.committed_index).max();
                    let goal = *goal.get_or_insert(committed);
                    if answers.iter().all(|answer| Some(answer.applied_index) >= goal) {
                        return;
                    }
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        if tokio::time::timeout(PATIENCE, looking).await.is_ok() {
            return Ok(());
        }
        let within = PATIENCE.as_secs();
        Err(Failure::Refused(match ended.filter(|(node, _)| !up.contains(node)) {
            Some((node, _)) => format!(
                "{} exited as requested, but was not restarted within {within} s: it needs a service manager, such as systemd, \
                 that restarts it",
                NodeId::new(node)
            ),
            None => format!(
                "the cluster did not fully recover within {within} s: every node must be up, follow the same leader and have \
                 caught up"
            ),
        }))
    }
}
