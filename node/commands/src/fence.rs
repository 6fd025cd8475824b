//! `tenure fence`.

pub(crate) mod setup;

use std::time::Duration;

use clap::{Args, Subcommand};
use rpc::proto::v1 as pb;
use tenure_common::config::Id;
use tenure_common::exit::Failure;
use tenure_common::output::{count, print};
use tenure_common::status::nodes;
use tenure_common::status::survey::survey;
use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use self::setup::FenceSetup;
use super::consent::{Consent, confirmed};
use super::member::Done;
use super::remote::Remote;

/// How long the command waits for the outcome of a test. A machine's power can take a minute, and the leader may have to change first.
const OUTCOME_WITHIN: Duration = Duration::from_secs(180);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(200);

/// The subcommands of `tenure fence`.
#[derive(Debug, Subcommand)]
pub enum Fence {
    /// Give this node the Ceph key that a fence on CephFS needs; run it as root on each node
    Setup(FenceSetup),
    /// Fence a node now, as the leader would if it were lost; its clients move to other nodes
    Test(FenceOne),
    /// Say that a machine without a working fence is off, so that its files pass to other nodes
    Confirm(FenceOne),
}

/// The arguments of the subcommands of `tenure fence` that concern one node.
#[derive(Debug, Args)]
pub struct FenceOne {
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure fence`.
pub(crate) async fn run(verb: &Fence) -> Result<(), Failure> {
    let asked = match verb {
        Fence::Setup(asked) => return setup::run(asked).await,
        Fence::Test(asked) | Fence::Confirm(asked) => asked,
    };
    let cluster = super::remote::cluster(&asked.remote)?;
    let done = if matches!(verb, Fence::Test(_)) { test(&cluster, asked).await? } else { confirm(&cluster, asked).await? };
    print(&done, asked.remote.output)
}

async fn test(cluster: &Admin, asked: &FenceOne) -> Result<Done, Failure> {
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    if !addresses.contains_key(&asked.node.0.get()) {
        return Err(Failure::Refused(format!("{} is not a member", asked.node)));
    }
    let (node, report) = (asked.node.0, survey(cluster, asked.remote.timeout.0).await?);
    let is_up = report.members.iter().any(|member| member.up && member.node == node.to_string());
    if is_up && report.survives_failures.is_none_or(|failures| failures == 0) {
        return Err(Failure::Refused(format!(
            "the cluster could not go on without {node}, so it is not fenced: {}",
            report.summary
        )));
    }
    confirmed(
        &asked.consent,
        &format!("{node} will lose its clients and its storage. A fence command restarts its machine or turns it off."),
    )?;
    let request = pb::TestFenceRequest { node: node.get(), reason: asked.consent.reason.clone() };
    let endpoint = cluster.statuses().await?.pop().map(|(endpoint, _)| endpoint).unwrap_or_default();
    let number = cluster.test_fence(&endpoint, request).await?.number;
    let (quick, deadline) = (cluster.clone().within(ANSWER_WITHIN), Instant::now() + OUTCOME_WITHIN);
    while Instant::now() < deadline {
        let outcomes = nodes::fencing(&quick, &addresses).await.into_values().flatten().flat_map(|answer| answer.outcomes);
        let outcomes = outcomes.filter(|outcome| (outcome.node, outcome.number) == (node.get(), number));
        match outcomes.max_by_key(|outcome| outcome.succeeded) {
            Some(pb::FenceOutcome { succeeded: true, text, took_ms, .. }) => {
                let message =
                    format!("the fence of {node} works, and took {took_ms} ms: {text}. tenure status shows when {node} is back");
                return Ok(Done { change: "fenced", node: node.to_string(), message });
            }
            Some(failure) => return Err(Failure::Refused(format!("the fence of {node} has failed: {}", failure.text))),
            None => sleep(ASK_EVERY).await,
        }
    }
    Err(Failure::Unavailable(format!(
        "no node knows the outcome of the fence of {node}; tenure status shows whether it is under way"
    )))
}

/// The node need not be a member, because files also wait for a node that has been removed.
async fn confirm(cluster: &Admin, asked: &FenceOne) -> Result<Done, Failure> {
    let node = asked.node.0;
    confirmed(&asked.consent, &format!("If the machine of {node} can still reach the storage, it may overwrite newer data."))?;
    let request = pb::ConfirmFenceRequest { node: node.get(), reason: asked.consent.reason.clone() };
    let endpoint = cluster.statuses().await?.pop().map(|(endpoint, _)| endpoint).unwrap_or_default();
    let files = count(cluster.confirm_fence(&endpoint, request).await?.files, "file");
    Ok(Done {
        change: "fenced",
        node: node.to_string(),
        message: format!("{node} counts as fenced; the cluster has released {files}"),
    })
}
