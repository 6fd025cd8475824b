//! Tells a share's rate limits what the other nodes use of them (docs/limits.md).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use files::Rates;
use futures::future::join_all;
use rpc::proto::v1 as pb;
use rpc::proto::v1::rate_service_server::RateService;
use tokio::time::MissedTickBehavior;
use tonic::{Request, Response};

use super::CatalogNode;
use super::service::{Answer, Service};

/// Rates are amounts in this time.
const EVERY: Duration = Duration::from_secs(1);
/// A node that takes longer counts as idle.
const ANSWER_WITHIN: Duration = Duration::from_millis(800);

impl CatalogNode {
    /// Runs until the process ends. A node asks the others only while its own clients use a share with a limit.
    pub(super) async fn share_rates(self: Arc<Self>) {
        let Some(front) = &self.front else { return };
        let (mut every, mut counted) = (tokio::time::interval(EVERY), BTreeMap::<u64, Rates>::new());
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            let (mut before, mut active) = (std::mem::take(&mut counted), Vec::new());
            for slot in front.shares.iter() {
                let config = slot.config();
                let (share, passed) = (config.share.get(), slot.limited());
                let Rates { operations, bytes } = before.remove(&share).unwrap_or_default();
                // A request that is larger than the limit counts for the seconds that it takes to pay it off.
                let used = pb::ShareRates {
                    share,
                    operations: passed.operations.saturating_sub(operations),
                    bytes: passed.bytes.saturating_sub(bytes).min(config.max_bandwidth.unwrap_or(u64::MAX)),
                };
                counted.insert(share, Rates { operations: passed.operations, bytes: bytes + used.bytes });
                active.extend((used.operations > 0 || used.bytes > 0).then_some((slot, used)));
            }
            *self.rates.lock() = active.iter().map(|(_, used)| *used).collect();
            let others = if active.is_empty() { Vec::new() } else { self.rates_elsewhere().await };
            for (slot, own) in active {
                let of_share = others.iter().filter(|other| other.share == own.share);
                slot.note_rates_elsewhere(
                    of_share.map(|other| Rates { operations: other.operations, bytes: other.bytes }).collect(),
                );
            }
        }
    }

    async fn rates_elsewhere(&self) -> Vec<pb::ShareRates> {
        let (members, quick) = (self.members().await.unwrap_or_default(), self.others.clone().within(ANSWER_WITHIN));
        let others = members.iter().filter(|member| member.node != self.config.node);
        let answers = join_all(others.map(|member| quick.report_rates(&member.member.address, pb::ReportRatesRequest {}))).await;
        answers.into_iter().flatten().flat_map(|answer| answer.shares).collect()
    }
}

#[tonic::async_trait]
impl RateService for Service {
    async fn report_rates(&self, _: Request<pb::ReportRatesRequest>) -> Answer<pb::ReportRatesResponse> {
        Ok(Response::new(pb::ReportRatesResponse { shares: self.0.rates.lock().clone() }))
    }
}
