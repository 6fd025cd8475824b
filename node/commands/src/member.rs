//! `tenure member`.

mod address;

use std::time::Duration;

use clap::{Args, Subcommand};
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::config::{Id, LocalNode, endpoint};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print};
use tenure_common::status::MembersReport;
use tenure_common::status::survey::survey;
use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use super::remote::{Remote, cluster};

/// How long the node that is to be added may take to say who it is.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// The pause before a node that is starting is asked again.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// The subcommands of `tenure member`.
#[derive(Debug, Subcommand)]
pub enum Member {
    /// List the nodes of the cluster and their state
    #[command(alias = "ls")]
    List(Remote),
    /// Add a running node as a learner: it receives the log and does not vote
    Add(MemberAdd),
    /// Promote a learner to a voter
    Promote(MemberOne),
    /// Tell the cluster that a node has another address
    SetAddress(address::SetAddress),
    /// Remove a node permanently: its id can never be used again
    Remove(MemberOne),
}

/// The arguments of `tenure member add`.
#[derive(Debug, Args)]
pub struct MemberAdd {
    /// The new node's id, such as n4
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    /// Where the other nodes reach it, as host:port
    #[arg(value_name = "HOST:PORT", value_parser = endpoint)]
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure member promote` and `remove`.
#[derive(Debug, Args)]
pub struct MemberOne {
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// A change that was carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Done {
    /// The kind of change: `added`, `promoted`, `moved`, `removed`, `leads`.
    pub(crate) change: &'static str,
    /// To whom, as `n4`.
    pub(crate) node: String,
    /// The same as a sentence, with what comes next.
    pub(crate) message: String,
}

impl Report for Done {
    fn for_people(&self) -> String {
        self.message.clone()
    }
}

/// See `tenure member add`.
pub(super) async fn add(cluster: &Admin, asked: &MemberAdd) -> Result<Done, Failure> {
    let node = asked.node;
    is_new(cluster, node.0, &asked.address, asked.remote.timeout.0).await?;
    cluster.add_member(node.0, &asked.address).await?;
    let message = format!("{node} was added as a learner; once it has caught up, make it a voter: tenure member promote {node}");
    Ok(Done { change: "added", node: node.to_string(), message })
}

/// See `tenure member promote`.
pub(super) async fn promote(cluster: &Admin, node: Id) -> Result<Done, Failure> {
    cluster.promote(node.0).await?;
    Ok(Done { change: "promoted", node: node.to_string(), message: format!("{node} votes") })
}

/// See `tenure member remove`.
pub(super) async fn remove(remote: &Remote, node: Id) -> Result<Done, Failure> {
    let cluster = cluster(remote)?;
    cluster.remove(node.0).await?;
    let mut message = format!("{node} was removed: stop it, and never use the id {node} again");
    if super::remote::with_defaults_of(&LocalNode::of_machine(), remote, false).tls.is_some() {
        let request = pb::RevokeCertificateRequest { node: node.0.get(), ..Default::default() };
        let revoked = match super::cert::cluster::revoke(&cluster, request).await {
            Ok(()) => ". Its certificates are revoked".to_owned(),
            Err(why) => format!(
                ". Its certificates may still be valid ({why}): check with tenure cert list, and run tenure cert revoke {node}"
            ),
        };
        message += &revoked;
    }
    Ok(Done { change: "removed", node: node.to_string(), message })
}

/// A node can be added only while it runs, is the one that is meant, and has an empty log. That its id was never used is for the
/// operator to see to. A node that is starting gets `patience` to come so far.
async fn is_new(cluster: &Admin, node: NodeId, address: &str, patience: Duration) -> Result<(), Failure> {
    let refused = |why: String| Err(Failure::Refused(format!("{node} cannot be added: {why}")));
    let here = cluster.status().await.map_err(Failure::unanswered)?;
    let (asking, deadline) = (cluster.clone().within(ANSWER_WITHIN), Instant::now() + patience);
    loop {
        let not_yet = match asking.status_of(address).await {
            Ok(there) if there.cluster != here.cluster => {
                return refused(format!("the node at {address} is configured for another cluster"));
            }
            Ok(there) if there.node != node.get() => {
                return refused(format!("the node at {address} is {}", NodeId::new(there.node)));
            }
            _ if here.members.iter().any(|member| member.node == node.get()) => {
                return refused("it is a member already".to_owned());
            }
            Ok(there) if there.formed => {
                return refused(
                    "its log is not empty; a former member must join with a new id and an empty data folder".to_owned(),
                );
            }
            Ok(there) if there.ready => return Ok(()),
            // Its answer does not tell whether it waits to join or to form a cluster.
            Ok(_) => format!(
                "it has not reached this cluster within {patience:?}; its log says what it waits for. Its key 'join' must name nodes that it \
                 can reach, as in join = [\"{}\"]",
                here.members.first().map_or("10.0.0.1:7101", |member| &member.address)
            ),
            Err(error) => format!("no node answers at {address} ({error}); start it first, with join set to nodes of this cluster"),
        };
        if Instant::now() >= deadline {
            return refused(not_yet);
        }
        sleep(ASK_EVERY).await;
    }
}

/// `tenure member list` and `tenure node list`.
pub(super) async fn list_members(remote: &Remote) -> Result<(), Failure> {
    let members = MembersReport::from(survey(&cluster(remote)?, remote.timeout.0).await?);
    print(&members, remote.output)
}

/// `tenure member`.
pub(crate) async fn run(verb: &Member) -> Result<(), Failure> {
    match verb {
        Member::List(remote) => list_members(remote).await,
        Member::Add(asked) => print(&add(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Member::Promote(one) => print(&promote(&cluster(&one.remote)?, one.node).await?, one.remote.output),
        Member::SetAddress(asked) => print(&address::set(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Member::Remove(one) => print(&remove(&one.remote, one.node).await?, one.remote.output),
    }
}
