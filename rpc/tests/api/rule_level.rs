//! A cluster whose members offer only a rule level at which no client is served.

use std::time::Duration;

use lease::{SERVING_SINCE, ServerId};
use raft::Member;
use rpc::proto::v1 as pb;
use tenure_sdk::{ClientError, Server, ServerOptions};
use tonic::Code;

use crate::support::{Cluster, n};
use crate::unary::Script;

async fn below_the_serving_level() -> Cluster {
    Cluster::form_with(1, |config| config.rule_level = SERVING_SINCE - 1, |_| {}).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_external_server_is_told_why_it_has_to_wait() {
    let cluster = below_the_serving_level().await;
    let cause = format!("waits for rule level {SERVING_SINCE}");

    let (mut node, header) = Script::new(&cluster).await.next();
    let request = pb::StartServerRequest { header, command: Some(pb::StartServer { ttl_ms: 5000 }) };
    let refusal = node.start_server(request).await.expect_err("no server starts");
    assert_eq!(refusal.code(), Code::Unavailable);
    assert!(refusal.message().contains(&cause), "{refusal}");

    let options = ServerOptions::new(ServerId::new(1), [cluster.address(n(1))]);
    let refusal = Server::start(ServerOptions { call_timeout: Duration::from_secs(3), ..options }).await.err();
    assert!(matches!(&refusal, Some(ClientError::Unavailable(why)) if why.contains(&cause)), "{refusal:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_older_rules_cannot_join() {
    let cluster = Cluster::form_with(1, |_| {}, |_| {}).await;
    let older = crate::support::start(n(2), |config| config.rule_level = 1, |_| {}).await;
    let member = Member { address: older.address.clone() };
    let refusal = cluster.nodes[&n(1)].coordinator.add_learner(n(2), member).await.expect_err("it is too old");
    assert!(refusal.to_string().contains("supports lease rules up to level 1"), "{refusal}");
}
