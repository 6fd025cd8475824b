//! The gRPC services of `fence.proto`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;

use files::{Busy, LateChange};
use lease::{FenceOrder, FencePhase, Fencing, Incarnation, ServerId};
use raft::Consistency;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use rpc::proto::v1::fence_service_server::{FenceService, FenceServiceServer};
use rpc::proto::v1::storage_service_server::{StorageService, StorageServiceServer};
use storage::Storage;
use tenure_common::config::FenceCommands;
use tenure_sdk::convert;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::mounts::Mounts;
use super::{FenceNode, Table, millis, reach};

/// Files that an answer names. With more, the leader keeps all in quarantine.
const FILES_NAMED_MAX: usize = 1024;

type Answer<T> = Result<Response<T>, Status>;

#[derive(Debug, Clone)]
struct Service(Arc<FenceNode>);

impl FenceNode {
    /// The routes of the fence service, the storage service and the catalog's services.
    pub(crate) fn routes(self: &Arc<Self>) -> Routes {
        let service = Service(Arc::clone(self));
        self.catalog.routes().add_service(FenceServiceServer::new(service.clone())).add_service(StorageServiceServer::new(service))
    }

    pub(crate) async fn describe(&self) -> pb::DescribeFencingResponse {
        let Table { now, servers, .. } = self.table(Consistency::Stale).await.unwrap_or_default();
        let outcomes = self.outcomes.lock().clone();
        let pending = |fencing: &Fencing| {
            let mounts = Mounts::decode(&fencing.mounts)?;
            let (node, under_way) = (mounts.node, fencing.phase == FencePhase::UnderWay);
            let quarantine =
                fencing.quarantine.clone().or(under_way.then(|| lease::Quarantine { since: now, ..Default::default() }))?;
            let failure = outcomes.get(&node).filter(|last| under_way && last.number == fencing.fences && !last.succeeded);
            Some(pb::PendingFence {
                node: node.get(),
                under_way,
                waited_ms: millis(now.since(quarantine.since)),
                files: quarantine.files as u64,
                requests: quarantine.requests as u64,
                paths: quarantine.paths.iter().map(ToString::to_string).collect(),
                problem: failure.map(|last| last.text.clone()).unwrap_or_default(),
                lacks_fence: !mounts.are_all_fenced(),
            })
        };
        let (node, pending) = (self.coordinator.node().get(), servers.values().filter_map(pending).collect());
        let mut described =
            pb::DescribeFencingResponse { node, pending, outcomes: outcomes.into_values().collect(), ..Default::default() };
        if let Some((server, shares)) = &self.front {
            let declared = servers.get(server).and_then(|own| Mounts::decode(&own.mounts));
            for slot in shares.iter() {
                let storage = slot.config().inside.map_or_else(|| slot.storage(), |outer| shares.with_id(outer.get())?.storage());
                let protection = storage.and_then(|storage| self.protection(&storage, declared.as_ref()));
                described.shares.extend(protection.map(|share| pb::ShareProtection { name: slot.config().name.clone(), ..share }));
            }
            let (late_count, late) = shares.late_changes();
            (described.late_count, described.late) = (late_count, late.into_iter().map(late_change).collect());
        }
        described
    }

    /// None for a local disk.
    fn protection(&self, storage: &Storage, declared: Option<&Mounts>) -> Option<pb::ShareProtection> {
        let (mut protected, mut warning) = (false, String::new());
        let how = match (storage, declared) {
            (Storage::Local, _) => return None,
            (_, None) => FenceCommands::UNDECLARED.to_owned(),
            (Storage::Ceph(mount), Some(mounts)) if mounts.session_of(mount).is_some() => {
                protected = true;
                if let Some(problem) = self.ceph.problems.lock().get(&mount.client) {
                    warning = format!("the node's last call to Ceph has failed: {problem}");
                } else if !mount.is_fuse && !mount.recovers {
                    warning.push_str("the mount stays dead after an eviction: mount it with recover_session=clean");
                }
                format!("Ceph evicts client.{}", mount.client)
            }
            (_, Some(mounts)) if mounts.has_command => {
                protected = true;
                format!("the leader runs {}", self.commands.command.first().map_or("its command", String::as_str))
            }
            (Storage::Ceph(mount), Some(_)) => match self.ceph.problems.lock().get(&mount.client) {
                Some(problem) => {
                    format!(
                        "the node cannot evict its mount of CephFS (if it lacks the key, run tenure fence setup there as root): {problem}"
                    )
                }
                None => FenceCommands::SEARCHING.to_owned(),
            },
            (Storage::Gluster(_) | Storage::Other, Some(_)) => {
                self.commands.command_for(self.coordinator.node()).err().unwrap_or_default()
            }
        };
        Some(pb::ShareProtection { name: String::new(), protected, how, warning })
    }

    pub(super) async fn await_calls(&self, request: pb::AwaitCallsRequest) -> pb::AwaitCallsResponse {
        let Some((_, shares)) = self.front.as_ref().filter(|(server, _)| server.get() == request.server) else {
            let is_settled = self.settle_former_server(ServerId::new(request.server)).await;
            return pb::AwaitCallsResponse { any_file: !is_settled, ..Default::default() };
        };
        let Busy { files, of_lost, volumes, longest } = shares.await_calls(request.lost_incarnation.map(Incarnation::new)).await;
        let is_ceph = |volume: &_| shares.of_volume(*volume).is_some_and(|slot| matches!(slot.storage(), Some(Storage::Ceph(_))));
        // The previous process may have left calls for any file, on a mount that may hang.
        let is_unsettled = !self.has_settled_restart.load(Ordering::Relaxed);
        let hang = shares.longest_hang_alone().filter(|_| is_unsettled);
        pb::AwaitCallsResponse {
            any_file: of_lost || is_unsettled || files.len() > FILES_NAMED_MAX,
            files: files.iter().take(FILES_NAMED_MAX).map(convert::file_key_to).collect(),
            longest_ms: millis(longest.max(hang.unwrap_or_default())),
            only_ceph: volumes.iter().all(is_ceph),
            works_elsewhere: hang.is_some() || volumes.iter().any(|volume| shares.hangs_alone(*volume)),
        }
    }

    /// The server of a node, as the newest table has it.
    async fn server_of(&self, node: NodeId) -> Result<(ServerId, Fencing, Mounts), Status> {
        let table = self.table(Consistency::Linearizable).await.map_err(|why| rpc::status::unavailable(&why))?;
        let mut all =
            table.servers.into_iter().filter_map(|(server, fencing)| Some((server, Mounts::decode(&fencing.mounts)?, fencing)));
        let (server, mounts, fencing) = all.find(|(_, mounts, _)| mounts.node == node).ok_or_else(|| {
            Status::failed_precondition(format!("{node} serves no share on a remote mount, so there is nothing to fence"))
        })?;
        Ok((server, fencing, mounts))
    }

    async fn test(&self, node: NodeId) -> Result<pb::TestFenceResponse, Status> {
        let (server, fencing, mounts) = self.server_of(node).await?;
        if !mounts.have_fence() {
            return Err(Status::failed_precondition(format!("{node} has no fence; tenure doctor says why")));
        }
        self.order(server, FenceOrder::Begin).await.map_err(Status::deadline_exceeded)?;
        Ok(pb::TestFenceResponse { number: fencing.fences + u64::from(fencing.phase != FencePhase::UnderWay) })
    }

    /// Carries out `ConfirmFence`.
    pub(crate) async fn confirm_audited(self: &Arc<Self>, node: NodeId, reason: String) -> Answer<pb::ConfirmFenceResponse> {
        let own = Arc::clone(self);
        self.catalog.audited((format!("confirm that {node} is off"), reason), move |_| async move { own.confirm(node).await }).await
    }

    async fn confirm(&self, node: NodeId) -> Result<pb::ConfirmFenceResponse, Status> {
        let (server, fencing, _) = self.server_of(node).await?;
        if fencing.quarantine.is_none() && fencing.phase != FencePhase::UnderWay {
            return Err(Status::failed_precondition(format!("nothing waits for a fence of {node}")));
        }
        for order in [FenceOrder::Begin, FenceOrder::Fenced] {
            self.order(server, order).await.map_err(Status::deadline_exceeded)?;
        }
        Ok(pb::ConfirmFenceResponse { files: fencing.quarantine.map_or(0, |quarantine| quarantine.files as u64) })
    }
}

fn late_change(LateChange { at, share, path, range }: LateChange) -> pb::LateChange {
    let (offset, length) = range.map_or((0, 0), |range| (range.offset, range.length));
    pb::LateChange { at: at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(), share, path, offset, length }
}

#[tonic::async_trait]
impl FenceService for Service {
    async fn describe_fencing(&self, _: Request<pb::DescribeFencingRequest>) -> Answer<pb::DescribeFencingResponse> {
        Ok(Response::new(self.0.describe().await))
    }

    async fn test_fence(&self, request: Request<pb::TestFenceRequest>) -> Answer<pb::TestFenceResponse> {
        let (pb::TestFenceRequest { node, reason }, own) = (request.into_inner(), Arc::clone(&self.0));
        let node = convert::node_id("node", node)?;
        self.0.catalog.audited((format!("test the fence of {node}"), reason), move |_| async move { own.test(node).await }).await
    }

    async fn confirm_fence(&self, request: Request<pb::ConfirmFenceRequest>) -> Answer<pb::ConfirmFenceResponse> {
        let pb::ConfirmFenceRequest { node, reason } = request.into_inner();
        self.0.confirm_audited(convert::node_id("node", node)?, reason).await
    }

    async fn await_calls(&self, request: Request<pb::AwaitCallsRequest>) -> Answer<pb::AwaitCallsResponse> {
        Ok(Response::new(self.0.await_calls(request.into_inner()).await))
    }
}

#[tonic::async_trait]
impl StorageService for Service {
    async fn try_storage(&self, request: Request<pb::TryStorageRequest>) -> Answer<pb::TryStorageResponse> {
        let Some((_, shares)) = &self.0.front else { return Ok(Response::new(pb::TryStorageResponse::default())) };
        Ok(Response::new(pb::TryStorageResponse { works: shares.try_storage(request.into_inner().share).await }))
    }

    async fn greet_ceph(&self, request: Request<pb::GreetCephRequest>) -> Answer<pb::GreetCephResponse> {
        let asked = request.into_inner().daemons;
        let daemons = reach::greet(asked.iter().filter_map(|daemon| daemon.parse().ok()).collect()).await;
        let has_slow_call = self.0.front.as_ref().is_some_and(|(_, shares)| reach::has_slow_call(shares));
        Ok(Response::new(pb::GreetCephResponse { daemons: daemons.iter().map(ToString::to_string).collect(), has_slow_call }))
    }
}
