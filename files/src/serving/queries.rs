//! Answers the questions that the node's gRPC services have about its shares and users. `tenure
//! doctor` compares the nodes by these answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use policy::ShareConfig;
use rpc::NearShares;
use rpc::proto::v1 as pb;

use super::find;
use super::shares::{Running, Shares};
use super::slot::{Slot, State};
use super::users::UserBuckets;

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

impl Shares {
    /// The space of each share. `connections` has the clients of each share by its id.
    pub fn summary(&self, connections: &BTreeMap<u64, u64>) -> pb::SummarizeSharesResponse {
        let shares = self.iter().map(|slot| pb::ShareSummary {
            name: slot.config().name.clone(),
            space: slot.space(),
            read_only: slot.config().read_only || slot.served_now().is_some_and(|share| share.volume.is_read_only()),
            connections: connections.get(&slot.config().share.get()).copied().unwrap_or_default(),
        });
        let has_internal_session = self.service().is_some_and(|service| service.has_own_session());
        pb::SummarizeSharesResponse { shares: shares.collect(), sessions: 0, has_internal_session }
    }

    pub(super) async fn description(&self) -> pb::DescribeSharesResponse {
        let shares = self.iter().map(|slot| slot.description()).collect();
        pb::DescribeSharesResponse { serves_smb: true, shares, user_differences: self.user_differences().await.unwrap_or_default() }
    }

    /// None until the SMB server has started.
    pub(super) async fn user_buckets(&self) -> Option<UserBuckets> {
        let users = self.running.get()?.ids.users.clone();
        tokio::task::spawn_blocking(move || UserBuckets::of(&users)).await.ok()
    }

    /// Each pair of nodes is compared once, by the node with the earlier name. A member that does not answer is left out.
    async fn user_differences(&self) -> Option<Vec<String>> {
        let (Running { node, others, .. }, members, own) = (self.running.get()?, self.members()?, &self.user_buckets().await?);
        let compared = members.iter().filter(|member| member.name > *node && member.status.is_some()).map(|member| async move {
            own.difference(&member.name, &others.compare_users(&member.address, own.request()).await.ok()?)
        });
        Some(join_all(compared).await.into_iter().flatten().collect())
    }
}

impl Slot {
    fn description(&self) -> pb::ShareDescription {
        let spec = self.config();
        let ShareConfig {
            name,
            path,
            volume: _,
            share,
            anonymous,
            read_only,
            follow_symlinks,
            hide_if_denied,
            early_answers: _,
            continuously_available,
            scale_out,
        } = &spec.config;
        let settings = [
            ("id", share.get().to_string()),
            ("path", path.display().to_string()),
            ("anonymous", anonymous.to_string()),
            ("read_only", read_only.to_string()),
            ("follow_symlinks", follow_symlinks.to_string()),
            ("hide_if_denied", hide_if_denied.to_string()),
            ("early_answers", spec.answers_early().to_string()),
            ("continuously_available", continuously_available.to_string()),
            ("scale_out", scale_out.to_string()),
        ];
        let settings = settings.into_iter().chain(spec.further_settings.clone()).map(|(key, value)| (key.to_owned(), value));
        pb::ShareDescription { name: name.clone(), settings: settings.collect(), space: self.space() }
    }
}
