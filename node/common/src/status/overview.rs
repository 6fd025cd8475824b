//! The file server as a whole: its shares, traffic and clients on all nodes, for the status page and `tenure top`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use lease::case;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;

use super::nodes;
use super::sessions::{self, SessionsReport};
use crate::exit::Failure;
use crate::output::{bytes, count};

/// How long a node may take before it is left out.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// An overview compares at most so many sessions, to find the slowest among them.
const SESSIONS_COMPARED_MAX: usize = 10_000;

/// The combined report of the nodes that answer.
#[derive(Debug, Clone)]
pub struct Overview {
    /// The name of the cluster. It is empty if all nodes run an older version.
    pub cluster: String,
    /// Those that lack a node first, then those with clients.
    pub shares: Vec<ShareOverview>,
    /// Oldest first.
    pub samples: Vec<pb::TrafficSample>,
    pub session_count: u64,
    pub sessions: SessionsReport,
}

#[derive(Debug, Clone, Default)]
pub struct ShareOverview {
    pub name: String,
    /// The nodes that list the share and do not serve it.
    pub lacking: Vec<String>,
    serving: u64,
    pub size_bytes: u64,
    pub free_bytes: u64,
    connections: u64,
    traffic: pb::TrafficSample,
}

pub fn add_sample(sum: &mut pb::TrafficSample, sample: &pb::TrafficSample) {
    sum.unix_seconds = sample.unix_seconds;
    sum.requests += sample.requests;
    sum.read_bytes += sample.read_bytes;
    sum.written_bytes += sample.written_bytes;
    sum.sessions += sample.sessions;
}

/// Asks all members. It lists the `sessions_max` sessions that wait the most.
pub async fn overview(cluster: &Admin, sessions_max: usize) -> Result<Overview, Failure> {
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    Ok(of_nodes(cluster, &addresses, None, sessions_max).await)
}

/// Asks these members. A node that asks passes its `own` answer, so that its shares never go
/// missing.
pub async fn of_nodes(
    cluster: &Admin,
    addresses: &BTreeMap<u64, String>,
    own: Option<pb::DescribeFileServerResponse>,
    sessions_max: usize,
) -> Overview {
    let quick = cluster.clone().within(ANSWER_WITHIN);
    let others = addresses.iter().filter(|(node, _)| own.as_ref().is_none_or(|own| own.node != **node));
    let described = join_all(others.map(|(_, address)| quick.describe_file_server(address, pb::DescribeFileServerRequest {})));
    let (described, sessions) = tokio::join!(described, sessions::of_nodes(&quick, addresses, SESSIONS_COMPARED_MAX));
    let mut described: Vec<_> = described.into_iter().flatten().chain(own).collect();
    described.sort_by_key(|answer| answer.node);
    Overview::of(&described, sessions.busiest(sessions_max))
}

impl Overview {
    fn of(nodes: &[pb::DescribeFileServerResponse], sessions: SessionsReport) -> Overview {
        let (mut shares, mut samples) = (BTreeMap::<String, ShareOverview>::new(), BTreeMap::<u64, pb::TrafficSample>::new());
        for node in nodes {
            for share in &node.shares {
                let all = shares
                    .entry(case::fold(&share.name))
                    .or_insert_with(|| ShareOverview { name: share.name.clone(), ..Default::default() });
                all.serving += u64::from(share.working);
                all.lacking.extend((!share.working).then(|| NodeId::new(node.node).to_string()));
                if share.size_bytes > 0 && (all.size_bytes == 0 || share.free_bytes < all.free_bytes) {
                    (all.size_bytes, all.free_bytes) = (share.size_bytes, share.free_bytes);
                }
                all.connections += share.connections;
                add_sample(&mut all.traffic, &share.traffic.unwrap_or_default());
            }
            for sample in &node.samples {
                add_sample(samples.entry(sample.unix_seconds).or_default(), sample);
            }
        }
        // A node may have been asked just before it took the newest sample.
        let newest = nodes.iter().filter_map(|node| Some(node.samples.last()?.unix_seconds)).min();
        samples.retain(|second, _| Some(*second) <= newest);
        let mut shares: Vec<ShareOverview> = shares.into_values().collect();
        shares.sort_by_key(|share| (share.lacking.is_empty(), share.connections == 0));
        Overview {
            cluster: nodes.first().map(|node| node.cluster.clone()).unwrap_or_default(),
            shares,
            samples: samples.into_values().collect(),
            session_count: nodes.iter().map(|node| node.sessions).sum(),
            sessions,
        }
    }

    /// As `3 shares, 12 sessions`.
    pub fn summary(&self) -> String {
        format!("{}, {}", count(self.shares.len() as u64, "share"), count(self.session_count, "session"))
    }
}

impl ShareOverview {
    /// Name, state, used and free space, connections, requests, and bytes read and written.
    pub fn row(&self) -> Vec<String> {
        let state = match (self.serving, self.lacking.is_empty()) {
            (0, _) => "not served".to_owned(),
            (serving, true) => format!("on {}", count(serving, "node")),
            (_, false) => format!("not on {}", self.lacking.join(", ")),
        };
        #[expect(clippy::cast_precision_loss, reason = "a size for people")]
        let space = |amount: u64| if self.size_bytes == 0 { "–".to_owned() } else { bytes(amount as f64) };
        let pb::TrafficSample { requests, read_bytes, written_bytes, .. } = self.traffic;
        vec![
            self.name.clone(),
            state,
            space(self.size_bytes.saturating_sub(self.free_bytes)),
            space(self.free_bytes),
            self.connections.to_string(),
            format!("{requests:.0}/s"),
            format!("{}/s", bytes(read_bytes)),
            format!("{}/s", bytes(written_bytes)),
        ]
    }
}
