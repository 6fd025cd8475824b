//! Sends one request to each of several nodes at once.

use std::collections::BTreeMap;
use std::time::Duration;

use rpc::proto::v1 as pb;
use tenure_sdk::{Admin, AdminError};
use tokio::task::JoinSet;

/// How long a member's own address may take to answer, if an endpoint has answered for it.
const OWN_ADDRESS_WITHIN: Duration = Duration::from_millis(500);

/// The state of the cluster, and an address for each member that leads to that member every time.
///
/// An endpoint may be a load balancer or a Service of Kubernetes, where each connection reaches any node. So the member's own address takes its
/// place, if that is the same listener and the operator reaches it.
pub async fn members(cluster: &Admin) -> Result<(pb::StatusResponse, BTreeMap<u64, String>), AdminError> {
    let (newest, mut addresses) = members_at_endpoints(cluster).await?;
    let is_same_port = |one: &str, other: &str| one.rsplit(':').next() == other.rsplit(':').next();
    let may_be_balanced = |member: &&pb::MemberStatus| {
        addresses
            .get(&member.node)
            .is_some_and(|used| *used != member.address && is_same_port(used, &member.address) && !rpc::tls::is_loopback(used))
    };
    let own: BTreeMap<u64, String> =
        newest.members.iter().filter(may_be_balanced).map(|member| (member.node, member.address.clone())).collect();
    let answers = statuses(&cluster.clone().within(OWN_ADDRESS_WITHIN), &own).await;
    addresses.extend(
        own.into_iter().filter(|(node, _)| {
            answers[node].as_ref().is_ok_and(|answer| (answer.node, &answer.cluster) == (*node, &newest.cluster))
        }),
    );
    Ok((newest, addresses))
}

/// The state of the cluster, and the address at which an operator reaches each member: the endpoint that it answers on, if there is one, since the
/// address for other nodes may be closed to operators.
pub async fn members_at_endpoints(cluster: &Admin) -> Result<(pb::StatusResponse, BTreeMap<u64, String>), AdminError> {
    let mut said = cluster.statuses().await?;
    let Some((_, newest)) = said.last().cloned() else {
        return Err(AdminError::Unavailable("no endpoint is configured".to_owned()));
    };
    // Of two endpoints of one node the first counts.
    said.sort_by_key(|(address, _)| cluster.endpoints().iter().position(|endpoint| endpoint == address));
    let place = |member: &pb::MemberStatus| {
        let endpoint = said.iter().find(|(_, answer)| answer.node == member.node).map(|(address, _)| address.clone());
        (member.node, endpoint.unwrap_or_else(|| member.address.clone()))
    };
    let addresses = newest.members.iter().map(place).collect();
    Ok((newest, addresses))
}

/// Asks each of these nodes what it knows, all at once. How long each may take, and how it is connected to, `cluster` says.
pub async fn statuses<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    addresses: &BTreeMap<K, String>,
) -> BTreeMap<K, Result<pb::StatusResponse, AdminError>> {
    all(addresses, |address| {
        let cluster = cluster.clone();
        async move { cluster.status_of(&address).await }
    })
    .await
}

/// Asks each of these nodes for the hash of its table, likewise.
pub(crate) async fn state_hashes<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    addresses: &BTreeMap<K, String>,
) -> BTreeMap<K, Result<pb::StateHashResponse, AdminError>> {
    all(addresses, |address| {
        let cluster = cluster.clone();
        async move { cluster.state_hash(&address).await }
    })
    .await
}

/// Asks each of these nodes how it reaches the others, likewise.
pub async fn probes<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    addresses: &BTreeMap<K, String>,
) -> BTreeMap<K, Result<pb::ProbePeersResponse, AdminError>> {
    all(addresses, |address| {
        let cluster = cluster.clone();
        async move { cluster.probe(&address).await }
    })
    .await
}

/// Asks each of these nodes for the settings and the space of its shares, likewise.
pub async fn shares<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    addresses: &BTreeMap<K, String>,
) -> BTreeMap<K, Result<pb::DescribeSharesResponse, AdminError>> {
    all(addresses, |address| {
        let cluster = cluster.clone();
        async move { cluster.describe_shares(&address).await }
    })
    .await
}

/// Asks each of these nodes about its fences, likewise.
pub async fn fencing<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    addresses: &BTreeMap<K, String>,
) -> BTreeMap<K, Result<pb::DescribeFencingResponse, AdminError>> {
    all(addresses, |address| {
        let cluster = cluster.clone();
        async move { cluster.describe_fencing(&address, pb::DescribeFencingRequest {}).await }
    })
    .await
}

async fn all<K, T, F>(addresses: &BTreeMap<K, String>, ask: impl Fn(String) -> F) -> BTreeMap<K, T>
where
    K: Ord + Copy + Send + 'static,
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let mut asked = JoinSet::new();
    for (key, address) in addresses {
        let (key, answer) = (*key, ask(address.clone()));
        asked.spawn(async move { (key, answer.await) });
    }
    asked.join_all().await.into_iter().collect()
}
