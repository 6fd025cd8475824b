//! The traffic of the node's shares and sessions in the last minutes, and the closing of an open for an operator.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use files::TrafficTotals;
use futures::future::join_all;
use lease::{OpenId, Order};
use raft::Consistency;
use rpc::limits::PAGE_SIZE_MAX;
use rpc::proto::v1 as pb;
use rpc::proto::v1::traffic_service_server::TrafficService;
use tenure_catalog::{Kind, Record, key, quoted};
use tenure_common::output::count;
use tonic::{Request, Response, Status};

use super::CatalogNode;
use super::service::{Answer, Service};
use super::traffic_history::{self, TrafficHistory};

/// The time between two samples. All nodes take them at the same seconds, so that a chart can add them up.
pub(crate) const SAMPLE_EVERY: Duration = Duration::from_secs(2);
/// Five minutes.
const SAMPLES_MAX: usize = 150;
/// The names in one sentence of `tenure doctor`.
const NAMED_MAX: usize = 10;
/// How long a member may take to close an open.
const CLOSE_WITHIN: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Activity {
    /// For each share by its id: the counters at the last sample, and that sample.
    shares: BTreeMap<u64, (TrafficTotals, pb::TrafficSample)>,
    /// Of all shares, oldest first.
    samples: VecDeque<pb::TrafficSample>,
    history: TrafficHistory,
}

#[expect(clippy::cast_precision_loss, reason = "a rate for people")]
fn rate(now: u64, before: u64, time: Duration) -> f64 {
    now.saturating_sub(before) as f64 / time.as_secs_f64()
}

#[tonic::async_trait]
impl TrafficService for Service {
    async fn list_session_traffic(
        &self,
        request: Request<pb::ListSessionTrafficRequest>,
    ) -> Answer<pb::ListSessionTrafficResponse> {
        let pb::ListSessionTrafficRequest { after, page_size } = request.into_inner();
        let sessions = self.0.clients().map(|clients| clients.traffic(after, page_size)).unwrap_or_default();
        Ok(Response::new(pb::ListSessionTrafficResponse { sessions }))
    }

    async fn list_client_traffic(&self, request: Request<pb::ListClientTrafficRequest>) -> Answer<pb::ListClientTrafficResponse> {
        Ok(Response::new(self.0.client_traffic(&request.into_inner())))
    }
}

impl CatalogNode {
    /// Takes samples until the process ends.
    pub(super) async fn sample(self: Arc<Self>) {
        let Some(front) = &self.front else { return };
        let mut last = Instant::now();
        loop {
            let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let unix_seconds = (since_1970.as_secs() + 1).next_multiple_of(SAMPLE_EVERY.as_secs());
            tokio::time::sleep(Duration::from_secs(unix_seconds).saturating_sub(since_1970)).await;
            let time = std::mem::replace(&mut last, Instant::now()).elapsed();
            let mut all = pb::TrafficSample {
                unix_seconds,
                sessions: self.clients().map_or(0, super::Clients::count) as u64,
                ..Default::default()
            };
            let mut activity = self.activity.lock();
            let known = std::mem::take(&mut activity.shares);
            let mut by_share = Vec::new();
            for slot in front.shares.iter() {
                slot.traffic().forget_former_clients();
                let (id, now) = (slot.config().share.get(), slot.traffic().totals());
                let before = known.get(&id).map(|(totals, _)| *totals).unwrap_or_default();
                let sample = pb::TrafficSample {
                    unix_seconds,
                    requests: rate(now.requests, before.requests, time),
                    read_bytes: rate(now.read_bytes, before.read_bytes, time),
                    written_bytes: rate(now.written_bytes, before.written_bytes, time),
                    sessions: 0,
                };
                tenure_common::status::overview::add_sample(&mut all, &sample);
                activity.shares.insert(id, (now, sample));
                by_share.push((id, traffic_history::between(&before, &now)));
            }
            activity.history.record(unix_seconds, time, by_share);
            if activity.samples.len() == SAMPLES_MAX {
                activity.samples.pop_front();
            }
            activity.samples.push_back(all);
        }
    }

    /// Carries out `ListClientTraffic`.
    pub(crate) fn client_traffic(&self, request: &pb::ListClientTrafficRequest) -> pb::ListClientTrafficResponse {
        let share = request.share.trim();
        let slots = self.front.iter().flat_map(|front| front.shares.iter());
        let wanted = slots.filter(|slot| share.is_empty() || lease::case::same(&slot.config().name, share));
        let mut clients: Vec<_> = wanted.flat_map(|slot| slot.traffic().clients(&slot.config().name)).collect();
        let load = |sums: pb::SessionTraffic| u128::from(sums.total_micros) * 1_000_000 / u128::from(sums.period_micros.max(1));
        clients.sort_by_key(|client| std::cmp::Reverse(client.sums.map(load)));
        clients.truncate(if request.limit == 0 { PAGE_SIZE_MAX } else { request.limit.min(PAGE_SIZE_MAX) } as usize);
        pb::ListClientTrafficResponse { clients }
    }

    /// Carries out `ReadTrafficHistory`. The answer is empty if this node does not list the share.
    pub(crate) fn traffic_history(&self, share: &str) -> pb::ReadTrafficHistoryResponse {
        let Some(front) = &self.front else { return pb::ReadTrafficHistoryResponse::default() };
        let wanted = front.shares.named(share).map(|slot| slot.config().share.get());
        if wanted.is_none() && !share.is_empty() {
            return pb::ReadTrafficHistoryResponse::default();
        }
        let activity = self.activity.lock();
        let with_name = |(id, sums)| Some((front.shares.with_id(id)?.config().name.clone(), sums));
        let shares = activity.history.by_share().into_iter().filter_map(with_name).collect();
        pb::ReadTrafficHistoryResponse { periods: activity.history.periods(wanted), shares }
    }

    /// Carries out `DescribeFileServer`.
    pub(crate) fn describe(&self) -> pb::DescribeFileServerResponse {
        let (connections, ignored) = (self.clients().map(super::Clients::connections).unwrap_or_default(), self.ignored());
        let (sessions, activity) = (self.clients().map_or(0, super::Clients::count) as u64, self.activity.lock());
        let shares = self.front.iter().flat_map(|front| front.shares.iter()).map(|slot| {
            let (config, space) = (slot.config(), slot.space().unwrap_or_default());
            pb::ShareActivity {
                name: config.name.clone(),
                working: slot.is_working(),
                size_bytes: space.size_bytes,
                free_bytes: space.free_bytes,
                connections: connections.get(&config.share.get()).copied().unwrap_or_default(),
                traffic: activity.shares.get(&config.share.get()).map(|(_, sample)| *sample),
            }
        });
        let (cluster, node) = (self.config.cluster.clone(), self.config.node.get());
        pb::DescribeFileServerResponse {
            cluster,
            node,
            shares: shares.collect(),
            sessions,
            samples: activity.samples.clone().into(),
            ignored,
            catalog_backups: self.catalog_backups.lock().clone(),
        }
    }

    /// One sentence for each part of the node's files that the catalog has replaced.
    fn ignored(&self) -> Vec<String> {
        let (catalog, smb) = (self.applied(), self.config.smb.as_ref());
        let imported = Record::single(&catalog, Kind::Cluster).flag(key::FILES_IMPORTED);
        let mut ignored = Vec::new();
        for (what, mut records) in [("[[share]]", self.file_shares()), ("smb.addresses", self.file_addresses())] {
            records.retain(|record| imported || catalog.get(record.place()).is_some());
            let names: Vec<String> = records.iter().take(NAMED_MAX).map(|record| quoted(&record.name)).collect();
            let more = if records.len() > NAMED_MAX {
                format!(" and {}", count((records.len() - NAMED_MAX) as u64, "other"))
            } else {
                String::new()
            };
            ignored.extend(
                (!names.is_empty()).then(|| format!("{what} in the configuration is ignored for {}{more}", names.join(", "))),
            );
        }
        if imported {
            ignored.extend(smb.and_then(|smb| smb.users.as_ref()).map(|file| format!("smb.users ({}) is ignored", file.display())));
            ignored.extend(self.shares_outside_roots().into_iter().take(NAMED_MAX));
        }
        if catalog.count(Kind::Domain as u8) > 0 {
            ignored.extend(
                smb.and_then(|smb| smb.domain.as_ref())
                    .map(|_| "[smb.domain] in the configuration is ignored, but for sid_map".to_owned()),
            );
        }
        ignored
    }

    /// Carries out `CloseOwnOpen`.
    pub(super) async fn close_own(&self, open: OpenId) -> Option<String> {
        self.clients()?.close(open).await
    }

    /// Carries out `CloseOpen`, and returns the open's file. The table closes an open that waits for its client, and a node closes that of a session.
    pub(crate) async fn close(&self, open: OpenId) -> Result<String, Status> {
        let kept = async || {
            let name = move |state: &lease::State| Some(state.name_of(state.file_of_kept(open)?)?.to_string());
            self.coordinator.read(Consistency::Linearizable, name).await.map_err(|why| rpc::status::unavailable(&why))
        };
        if let Some(file) = kept().await? {
            self.require_rule_level().await?;
            self.enter(vec![Order::CloseKept(open)]).await.map_err(Status::deadline_exceeded)?;
            // If its client has just reconnected, a node has it below.
            return Ok(self.close_anywhere(open).await.unwrap_or(file));
        }
        self.close_anywhere(open).await
    }

    async fn close_anywhere(&self, open: OpenId) -> Result<String, Status> {
        if let Some(file) = self.close_own(open).await {
            return Ok(file);
        }
        let (members, others) = (self.members().await?, self.others.clone().within(CLOSE_WITHIN));
        let members = members.iter().filter(|member| member.node != self.config.node);
        let asked =
            members.map(|member| others.close_own_open(&member.member.address, pb::CloseOwnOpenRequest { open: open.get() }));
        join_all(asked).await.into_iter().flatten().map(|answer| answer.file).find(|file| !file.is_empty()).ok_or_else(|| {
            let open = lease::nfs3::LockId::name_of(open);
            Status::not_found(format!(
                "no node that has answered has the open {open}: tenure file who shows the opens of a file. For one of another SMB server, use tenure client evict"
            ))
        })
    }
}
