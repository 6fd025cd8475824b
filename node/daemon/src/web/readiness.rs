//! The answers to the probes of load balancers, keepalived and Kubernetes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use rpc::Ready;
use rpc::proto::v1 as pb;
use serde::Deserialize;
use tenure_common::status::{health, nodes};

use super::Web;

/// How long a probe waits for the other nodes. Its own limit is often a second.
const OTHERS_WITHIN: Duration = Duration::from_millis(400);

/// The parameters of `/readyz/shares`.
#[derive(Debug, Deserialize)]
pub(super) struct Asked {
    #[serde(default)]
    need: Need,
}

/// The shares that a node has to serve.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Need {
    #[default]
    All,
    /// As many as any other node, which is the rule of the address pool. A share that all nodes lack then stops no other.
    Most,
}

/// Answers 200 if the node serves, or 503 with the reason.
pub(super) async fn ready(State(web): State<Arc<Web>>) -> (StatusCode, String) {
    let ready = *web.options.readiness.watch().borrow();
    let status = if ready == Ready::Yes { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, format!("{ready}\n"))
}

/// Also answers 503 if the node lacks a share, so that clients go to another node.
pub(super) async fn ready_with_shares(State(web): State<Arc<Web>>, Query(asked): Query<Asked>) -> (StatusCode, String) {
    let has_enough = match &web.options.shares {
        Some(shares) if shares.all_work() => true,
        Some(shares) if asked.need == Need::Most => {
            let own = working(&shares.statuses());
            own > 0 && own >= web.most_shares.get(most_shares_elsewhere(&web)).await
        }
        Some(_) | None => false,
    };
    if has_enough { ready(State(web)).await } else { (StatusCode::SERVICE_UNAVAILABLE, "a share is not served\n".to_owned()) }
}

/// Answers 200 if the whole cluster is healthy, or else 503. The text is the first line of
/// `status`.
pub(super) async fn healthy(State(web): State<Arc<Web>>) -> (StatusCode, String) {
    match web.survey().await {
        Ok(report) if report.is_healthy() => (StatusCode::OK, report.headline() + "\n"),
        Ok(report) => (StatusCode::SERVICE_UNAVAILABLE, report.headline() + "\n"),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n"),
    }
}

fn working(shares: &[pb::ShareStatus]) -> usize {
    shares.iter().filter(|share| health::works(share)).count()
}

/// The most shares that another node serves which takes clients.
async fn most_shares_elsewhere(web: &Web) -> usize {
    let members = web.coordinator.status().await.map(|status| status.members).unwrap_or_default().into_iter();
    let others: BTreeMap<_, _> =
        members.filter(|member| member.node != web.coordinator.node()).map(|member| (member.node, member.member.address)).collect();
    let answers = nodes::statuses(&web.cluster.clone().within(OTHERS_WITHIN), &others).await.into_values().flatten();
    answers.filter(|answer| answer.serving == Ready::Yes.to_string()).map(|answer| working(&answer.shares)).max().unwrap_or(0)
}
