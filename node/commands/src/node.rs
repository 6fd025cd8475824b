//! `tenure node`.

mod privileges;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use raft::types::NodeId;
use tenure_common::config::Id;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::status::drain::{check_after_drain, end_in_words, stays_drained, too_old_to_stay_drained};
use tenure_common::status::survey::survey;
use tenure_common::status::{ClusterReport, nodes};
use tenure_sdk::Admin;

use super::member::{Done, list_members};
use super::remote::{Remote, cluster};

/// How long a node may take to say who it is.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The subcommands of `tenure node`.
#[derive(Debug, Subcommand)]
pub enum Node {
    /// List the nodes of the cluster and their state
    #[command(alias = "ls")]
    List(Remote),
    /// Move a node's SMB servers, clients and leadership to other nodes; it stays a member and still votes
    Drain {
        #[command(flatten)]
        one: NodeOne,
        /// Drain it even if a share then has no node
        #[arg(long)]
        force: bool,
        /// Keep it drained through restarts and reboots, until tenure node resume
        #[arg(long)]
        until_resume: bool,
    },
    /// Let a drained node serve again
    Resume(NodeOne),
    /// Set the nodes' privileges, and restart this machine's node with them; run it on one machine after the other
    Privileges(privileges::NodePrivileges),
}

/// The arguments of the subcommands of `tenure node` that concern one node.
#[derive(Debug, Args)]
pub struct NodeOne {
    /// The node's id, such as n2; by default, the node at the first endpoint
    #[arg(value_name = "ID")]
    pub(crate) node: Option<Id>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The state that an operator wants for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Serving,
    Drained,
    DrainedUntilResume,
}

/// See `tenure node drain` and `tenure node resume`.
async fn drain(cluster: &Admin, asked: &NodeOne, wanted: Wanted, force: bool) -> Result<Done, Failure> {
    let resume = wanted == Wanted::Serving;
    let node = asked.node.map(|id| id.0);
    let endpoint = match node {
        None => cluster.endpoints().first().cloned().unwrap_or_default(),
        Some(node) => endpoint_of(cluster, node).await?,
    };
    // A node drains itself without an id before it stops, and a refusal would not keep it running.
    let is_named = node.is_some();
    let mut report = if resume { None } else { leaves_one(cluster, node, &endpoint, force || !is_named).await? };
    let done = match wanted {
        Wanted::Serving | Wanted::Drained => cluster.drain(&endpoint, node, resume).await?,
        Wanted::DrainedUntilResume => cluster.drain_until_resume(&endpoint, node).await?,
    };
    let id = NodeId::new(done.node);
    let node = id.to_string();
    if is_named && !resume {
        report = undo_if_last(cluster, &endpoint, id).await?;
    }
    if wanted == Wanted::DrainedUntilResume && !done.until_resume {
        return Err(Failure::Refused(too_old_to_stay_drained(&node)));
    }
    let end = end_in_words(done.until_resume);
    let advice = match report.and_then(|report| report.needs_for_majority(&node)) {
        Some(false) => format!("Stop {node} now, or undo"),
        Some(true) => format!("Do not stop {node}, because the cluster would lose its majority. To undo"),
        None => format!("Stop {node} only if tenure status says that the cluster survives a failure. To undo"),
    };
    let leads = done
        .leader
        .map_or_else(|| "there is no leader at the moment".to_owned(), |leader| format!("{} leads", NodeId::new(leader)));
    let (change, message) = if resume {
        ("resumed", format!("{node} serves again; {leads}"))
    } else {
        (
            "drained",
            format!(
                "{node} is drained {end}: it still votes, but its SMB servers move to other nodes; {leads}. {advice} \
                 the drain: tenure node resume {node}"
            ),
        )
    };
    Ok(Done { change, node, message })
}

/// Refuses if no other node could take the node's clients. Returns the report that it has judged.
async fn leaves_one(cluster: &Admin, node: Option<NodeId>, endpoint: &str, force: bool) -> Result<Option<ClusterReport>, Failure> {
    let node = match node {
        Some(node) => node,
        None => NodeId::new(cluster.status_of(endpoint).await.map_err(Failure::unanswered)?.node),
    };
    // Who may only drain his own node can not ask the others.
    let Ok(report) = survey(&cluster.clone().within(ANSWER_WITHIN), ANSWER_WITHIN).await else { return Ok(None) };
    report.check_drain(&node.to_string(), force)?;
    Ok(Some(report))
}

/// Resumes a drained node, and fails, if another drain has meanwhile taken the last other node.
async fn undo_if_last(cluster: &Admin, endpoint: &str, node: NodeId) -> Result<Option<ClusterReport>, Failure> {
    let name = node.to_string();
    let quick = cluster.clone().within(ANSWER_WITHIN);
    let checked = check_after_drain(&name, || async { survey(&quick, ANSWER_WITHIN).await.ok() }).await;
    if checked.is_err() {
        let resumed = cluster.drain(endpoint, Some(node), true).await;
        resumed.map_err(|error| Failure::Unavailable(stays_drained(&name, &error.to_string())))?;
    }
    checked
}

/// Where a node is reached: at one of the endpoints if it is there, since operators may not be served where other nodes are.
async fn endpoint_of(cluster: &Admin, node: NodeId) -> Result<String, Failure> {
    let endpoints: BTreeMap<usize, String> = cluster.endpoints().iter().cloned().enumerate().collect();
    let answers = nodes::statuses(&cluster.clone().within(ANSWER_WITHIN), &endpoints).await;
    let answers: Vec<_> = answers.into_iter().filter_map(|(place, answer)| Some((place, answer.ok()?))).collect();
    if let Some((place, _)) = answers.iter().find(|(_, answer)| answer.node == node.get()) {
        return Ok(endpoints[place].clone());
    }
    let mut members = answers.iter().flat_map(|(_, answer)| &answer.members);
    match members.find(|member| member.node == node.get()) {
        Some(member) => Ok(member.address.clone()),
        None if answers.is_empty() => Err(Failure::Unavailable(format!("no answer from {}", cluster.endpoints().join(", ")))),
        None => Err(Failure::Refused(format!("{node} is not a member"))),
    }
}

/// `tenure node`.
pub(crate) async fn run(verb: &Node) -> Result<(), Failure> {
    let (one, wanted, force) = match verb {
        Node::List(remote) => return list_members(remote).await,
        Node::Privileges(asked) => return privileges::run(asked).await,
        Node::Drain { one, force, until_resume: false } => (one, Wanted::Drained, *force),
        Node::Drain { one, force, until_resume: true } => (one, Wanted::DrainedUntilResume, *force),
        Node::Resume(one) => (one, Wanted::Serving, false),
    };
    print(&drain(&cluster(&one.remote)?, one, wanted, force).await?, one.remote.output)
}
