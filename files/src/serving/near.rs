//! Answers the questions that the node's gRPC services have about its shares.

use std::sync::Arc;

use futures::future::BoxFuture;
use rpc::NearShares;
use rpc::proto::v1 as pb;

use super::find;
use super::shares::Shares;
use super::slot::{Slot, State};

impl NearShares for Shares {
    fn statuses(&self) -> Vec<pb::ShareStatus> {
        let status = |slot: Arc<Slot>| {
            let State { served, undecided: _, hangs, confirmed, established, mut problems, file_system, space: _ } =
                slot.state.borrow().clone();
            if let Some((_, hang)) = self.hang_of(&slot) {
                problems.retain(|problem| problem != rpc::HANGS);
                problems.push(hang);
            }
            if slot.config().inside.is_none() {
                problems.extend(self.fencing.damage.lock().warnings(slot.config().volume));
            }
            if served.is_some() {
                problems.extend(slot.registration.warnings.lock().values().cloned());
                problems.extend(slot.config().schedule_problem.iter().map(|why| format!("its schedule of snapshots fails: {why}")));
            }
            let (id, name) = (slot.config().share.get(), slot.config().name.clone());
            pb::ShareStatus { id, name, served: served.is_some(), hangs, confirmed, established, problems, file_system }
        };
        self.iter().map(status).collect()
    }

    fn are_awaited(&self) -> bool {
        self.settings.source.get().is_some_and(|source| !source.has_caught_up())
    }

    fn custody(&self) -> lease::CustodyCounts {
        self.service().and_then(|service| service.table.with_custodian(|custodian, _| custodian.counts())).unwrap_or_default()
    }

    fn await_changes(&self, request: pb::AwaitChangesRequest) -> BoxFuture<'_, pb::AwaitChangesResponse> {
        Box::pin(self.signals.answer(request))
    }

    fn find(&self, request: pb::FindFileRequest) -> BoxFuture<'_, pb::FindFileResponse> {
        Box::pin(find::find(self, request))
    }

    fn all_work(&self) -> bool {
        // Before its first incarnation, the node may not know the catalog's shares yet.
        self.service().is_some() && self.iter().all(|slot| slot.is_working())
    }

    fn probe(&self, request: pb::ProbeShareRequest) -> BoxFuture<'_, Result<pb::ProbeShareResponse, String>> {
        Box::pin(async move { self.slot(request.share)?.answer_probe(request).await })
    }

    fn take_probe_turn(&self, request: pb::TakeProbeTurnRequest) -> BoxFuture<'_, Result<pb::TakeProbeTurnResponse, String>> {
        Box::pin(async move { self.slot(request.share)?.take_turn(request).await })
    }

    fn describe(&self) -> BoxFuture<'_, pb::DescribeSharesResponse> {
        Box::pin(self.description())
    }

    fn compare_users(&self, request: pb::CompareUsersRequest) -> BoxFuture<'_, Result<pb::CompareUsersResponse, String>> {
        Box::pin(async move { Ok(self.user_buckets().await.ok_or("the node's SMB server has not started yet")?.answer(&request)) })
    }
}
