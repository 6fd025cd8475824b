//! The metrics of each share, and of the node's clients.

use std::fmt;
use std::time::Duration;

use files::{Fault, LATENCY_BOUNDS_MICROS, Shares, TrafficTotals};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use rpc::proto::v1::ShareSpace;

/// The shares at one moment.
#[derive(Debug)]
pub(super) struct ShareMetrics(Vec<Share>);

#[derive(Debug)]
struct Share {
    /// As the value of a label. The client library escapes nothing.
    name: String,
    working: bool,
    hangs_for: Duration,
    schedule_fails: bool,
    space: ShareSpace,
    connections: u64,
    fullest_quota_percent: u64,
    totals: TrafficTotals,
}

type Value = fn(&Share) -> u64;

const GAUGES: [(&str, &str, Value); 7] = [
    ("share_hang_seconds", "How long a call of this node to the share's file system has hung; 0 during the first 10", |share| {
        share.hangs_for.as_secs()
    }),
    ("share_schedule_failing", "1 if the last scheduled snapshot has failed, or old ones stay", |share| {
        share.schedule_fails.into()
    }),
    ("share_working", "1 if this node serves the share and its file system answers", |share| share.working.into()),
    ("share_size_bytes", "The share's quota, or else the size of its file system; 0 if it is unknown", |share| {
        share.space.size_bytes
    }),
    ("share_free_bytes", "Space that clients can still use in the share", |share| share.space.free_bytes),
    (
        "share_fullest_quota_percent",
        "The use of the fullest quota inside the share, such as a home's; 0 on all nodes but one",
        |share| share.fullest_quota_percent,
    ),
    ("share_connections", "Tree connects of clients to the share on this node", |share| share.connections),
];
const COUNTERS: [(&str, &str, Value); 3] = [
    ("share_requests", "SMB requests that this node has answered for the share", |share| share.totals.requests),
    ("share_read_bytes", "Data that clients have read from the share", |share| share.totals.read_bytes),
    ("share_written_bytes", "Data that clients have written to the share", |share| share.totals.written_bytes),
];

impl ShareMetrics {
    pub(super) fn of(shares: &Shares, connections: &std::collections::BTreeMap<u64, u64>) -> ShareMetrics {
        let shares = shares.iter().map(|slot| Share {
            name: slot.config().name.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"),
            working: slot.is_working(),
            hangs_for: shares.hang_of(&slot).map(|(waited, _)| waited).unwrap_or_default(),
            schedule_fails: slot.config().schedule_problem.is_some(),
            space: slot.space().unwrap_or_default(),
            connections: connections.get(&slot.config().share.get()).copied().unwrap_or_default(),
            fullest_quota_percent: slot.fullest_quota_percent(),
            totals: slot.traffic().totals(),
        });
        ShareMetrics(shares.collect())
    }
}

impl Collector for ShareMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        for (name, help, value) in GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for share in &self.0 {
                family.encode_family(&[("share", &*share.name)])?.encode_gauge(&i64::try_from(value(share)).unwrap_or(i64::MAX))?;
            }
        }
        for (name, help, value) in COUNTERS {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for share in &self.0 {
                family
                    .encode_family(&[("share", &*share.name)])?
                    .encode_counter::<[(&str, &str); 0], _, u64>(&value(share), None)?;
            }
        }
        let mut family = encoder.encode_descriptor(
            "share_errors",
            "SMB requests for the share that have failed, by cause",
            None,
            MetricType::Counter,
        )?;
        for share in &self.0 {
            for (cause, errors) in Fault::LABELS.into_iter().zip(share.totals.errors) {
                family
                    .encode_family(&[("share", &*share.name), ("cause", cause)])?
                    .encode_counter::<[(&str, &str); 0], _, u64>(&errors, None)?;
            }
        }
        let help = "Time until this node answered an SMB request for the share, without locks and watches of folders";
        let mut family = encoder.encode_descriptor("share_request_seconds", help, None, MetricType::Histogram)?;
        for Share { name, totals, .. } in &self.0 {
            let seconds = |micros| Duration::from_micros(micros).as_secs_f64();
            let buckets: Vec<(f64, u64)> = LATENCY_BOUNDS_MICROS.map(seconds).into_iter().zip(totals.latency).collect();
            let count = totals.latency.iter().sum();
            family.encode_family(&[("share", &**name)])?.encode_histogram::<[(&str, &str); 0]>(
                seconds(totals.latency_micros),
                count,
                &buckets,
                None,
            )?;
        }
        Ok(())
    }
}
