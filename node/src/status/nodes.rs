//! Sends one request to each of several nodes at once.

use std::collections::BTreeMap;

use rpc::proto::v1 as pb;
use tenure_sdk::{Admin, AdminError};
use tokio::task::JoinSet;

/// The state of the cluster, and the address at which an operator reaches each member: the endpoint that it answers on, if there is one, since the
/// address for other nodes may be closed to operators.
pub(crate) async fn members(cluster: &Admin) -> Result<(pb::StatusResponse, BTreeMap<u64, String>), AdminError> {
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
pub(crate) async fn statuses<K: Ord + Copy + Send + 'static>(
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
pub(crate) async fn probes<K: Ord + Copy + Send + 'static>(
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
pub(crate) async fn shares<K: Ord + Copy + Send + 'static>(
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
pub(crate) async fn fencing<K: Ord + Copy + Send + 'static>(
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
