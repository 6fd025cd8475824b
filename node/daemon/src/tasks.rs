//! The gRPC services of `management.proto`. The commands and the pages in the browser both call
//! them.

mod clients;
mod explain;
mod help_desk;
mod own_password;
mod past;
mod paths;
mod spellings;

use std::sync::Arc;
use std::time::Duration;

use raft::MemberStatus;
use raft::types::NodeId;
use rpc::AuditedCommand;
use rpc::proto::v1 as pb;
use rpc::proto::v1::admin_service_server::AdminService as _;
use rpc::proto::v1::management_service_server::ManagementService;
use rpc::proto::v1::node_task_service_server::NodeTaskService;
use rpc::proto::v1::run_task_request::Task;
use rpc::proto::v1::run_task_response::Done;
use tenure_catalog::{Kind, Record, key, quoted};
use tenure_sdk::AdminError;
use tonic::{Code, Request, Response, Status};

use super::catalog::CatalogNode;
use super::catalog::service::{Answer, Service};
use super::clients::Clients;
use super::share_snapshots::SNAPSHOT_WITHIN;

/// How long the storage may take for one page of a share's usage.
const STORAGE_WITHIN: Duration = Duration::from_secs(60);
/// How long another node may take for a task that reads from the storage, or for a drain.
const TASK_WITHIN: Duration = Duration::from_secs(70);

/// The failure of a call to another node.
pub(crate) fn status_of(error: AdminError) -> Status {
    match error {
        AdminError::Unavailable(why) => Status::unavailable(why),
        AdminError::Unknown(why) => Status::deadline_exceeded(why),
        AdminError::Refused(why) | AdminError::Invalid(why) => Status::failed_precondition(why),
    }
}

fn wrong_answer() -> Status {
    Status::internal("a node has answered another task than it was given")
}

impl CatalogNode {
    pub(super) fn summarize_shares(&self) -> pb::SummarizeSharesResponse {
        let connections = self.clients().map(Clients::connections).unwrap_or_default();
        let summary = self.front().map(|front| front.shares.summary(&connections)).unwrap_or_default();
        pb::SummarizeSharesResponse { sessions: self.clients().map_or(0, Clients::count) as u64, ..summary }
    }

    /// Does this node's part of a task. None if the node does not serve the task's share.
    async fn run_own(&self, task: Task) -> Result<Option<Done>, Status> {
        Ok(match task {
            Task::ListUsage(request) => self.own_usage(&request).await?.map(Done::Usage),
            Task::ListSnapshots(request) => self.list_own_snapshots(&request.share).await?.map(Done::Snapshots),
            Task::DeleteSnapshot(request) => self.delete_own_snapshot(&request).await?.map(Done::Deleted),
            Task::SearchVersions(request) => self.search_own_versions(&request).await?.map(Done::Versions),
            Task::Restore(request) => self.restore_here(&request).await?.map(Done::Restored),
            Task::SearchAudit(request) => self.search_own_events(&request).await?.map(Done::Events),
            Task::ReadSpaceUse(request) => self.own_space_use(&request).await?.map(Done::SpaceUse),
            // Only nodes of commit b4a1d849 send this task, so the next release can drop it.
            Task::ListOpens(request) => Some(Done::Opens(self.own_open_files(&self.search(request, "")).await?)),
            Task::Drain(request) => {
                // One node may drain another only for an administrator in a browser.
                if Record::all(&self.applied(), Kind::WebLogon).all(|logon| logon.flag(key::IS_NO_ADMINISTRATOR)) {
                    return Err(Status::permission_denied("no administrator is logged on in a browser"));
                }
                let (service, caller) = (rpc::own_admin_service(self.coordinator.clone(), &self.options), rpc::caller());
                let (name, from) =
                    (format!("of a browser, through {}", caller.names()), caller.address.unwrap_or(self.config.listen));
                let drained = rpc::as_administrator(&name, from, service.drain_node(Request::new(request))).await?;
                Some(Done::Drained(drained.into_inner()))
            }
        })
    }

    /// Has a member do its part of a task.
    async fn run_at(&self, member: &MemberStatus, task: Task, within: Duration) -> Result<Option<Done>, Status> {
        if member.node == self.config.node {
            return Box::pin(self.run_own(task)).await;
        }
        let others = self.others.clone().within(within);
        let answer = others.run_task(&member.member.address, pb::RunTaskRequest { task: Some(task) }).await;
        answer.map(|answer| answer.done).map_err(status_of)
    }

    /// Has this node do a task on a share, or else the first member that serves the share.
    /// The task has to be safe to repeat. Also returns the member that has done it.
    async fn run_where_served(&self, task: Task) -> Result<(Done, MemberStatus), Status> {
        let mut members = self.members().await?;
        members.sort_by_key(|member| member.node != self.config.node);
        let mut silent = String::new();
        for member in &members {
            match self.run_at(member, task.clone(), TASK_WITHIN).await {
                Ok(Some(done)) => return Ok((done, member.clone())),
                Ok(None) => {}
                Err(status) if status.code() == Code::Unavailable && member.node != self.config.node => {
                    silent = format!(" ({})", status.message());
                }
                Err(status) => return Err(status),
            }
        }
        Err(Status::failed_precondition(format!("no node serves the share now{silent}: tenure doctor says why")))
    }

    /// Asks only one member, because `snapshots.remove` keeps running if its node is killed.
    async fn delete_snapshot(&self, request: pb::DeleteShareSnapshotRequest) -> Result<pb::DeleteShareSnapshotResponse, Status> {
        let listing = Task::ListSnapshots(pb::ListShareSnapshotsRequest { share: request.share.clone() });
        let (_, member) = self.run_where_served(listing).await?;
        match self.run_at(&member, Task::DeleteSnapshot(request), SNAPSHOT_WITHIN).await {
            Ok(Some(Done::Deleted(deleted))) => Ok(deleted),
            Ok(Some(_)) => Err(wrong_answer()),
            Ok(None) => Err(Status::failed_precondition(format!("{} has just stopped serving the share: try again", member.node))),
            // Callers take DEADLINE_EXCEEDED to mean that the outcome is unknown.
            Err(status) if status.code() == Code::Unavailable => Err(Status::deadline_exceeded(status.message())),
            Err(status) => Err(status),
        }
    }

    async fn own_usage(&self, request: &pb::ListShareUsageRequest) -> Result<Option<pb::ListShareUsageResponse>, Status> {
        let record = self.share_named(&request.share).await?;
        let Some(front) = self.front() else { return Ok(None) };
        let slot = front.shares.named(&record.name).filter(|slot| slot.is_working());
        let Some(share) = slot.and_then(|slot| slot.served_now()) else { return Ok(None) };
        let why = match tokio::time::timeout(STORAGE_WITHIN, front.shares.usage(&share, request)).await {
            Ok(Ok(page)) => return Ok(Some(page)),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the file system does not answer".to_owned(),
        };
        Err(Status::failed_precondition(format!("{} cannot measure {record}: {why}", self.config.node)))
    }

    /// Drains or resumes any member, for an administrator in a browser. The caller audits it.
    pub(super) async fn drain_member(self: &Arc<Self>, request: pb::DrainNodeRequest) -> Result<pb::DrainNodeResponse, Status> {
        let node = NodeId::new(request.node);
        let member = self.members().await?.into_iter().find(|member| member.node == node);
        let member = member.ok_or_else(|| Status::not_found(format!("{node} is not a member")))?;
        let done = self.run_at(&member, Task::Drain(request), TASK_WITHIN).await?;
        if let Some(Done::Drained(drained)) = done { Ok(drained) } else { Err(wrong_answer()) }
    }
}

#[tonic::async_trait]
impl ManagementService for Service {
    async fn summarize_shares(&self, _: Request<pb::SummarizeSharesRequest>) -> Answer<pb::SummarizeSharesResponse> {
        Ok(Response::new(self.0.summarize_shares()))
    }

    async fn list_share_usage(&self, request: Request<pb::ListShareUsageRequest>) -> Answer<pb::ListShareUsageResponse> {
        let (done, _) = self.0.run_where_served(Task::ListUsage(request.into_inner())).await?;
        if let Done::Usage(page) = done { Ok(Response::new(page)) } else { Err(wrong_answer()) }
    }

    async fn list_share_snapshots(
        &self,
        request: Request<pb::ListShareSnapshotsRequest>,
    ) -> Answer<pb::ListShareSnapshotsResponse> {
        let (done, _) = self.0.run_where_served(Task::ListSnapshots(request.into_inner())).await?;
        if let Done::Snapshots(all) = done { Ok(Response::new(all)) } else { Err(wrong_answer()) }
    }

    async fn delete_share_snapshot(
        &self,
        request: Request<pb::DeleteShareSnapshotRequest>,
    ) -> Answer<pb::DeleteShareSnapshotResponse> {
        let request = request.into_inner();
        let what = format!("delete the snapshot {} of share {}", quoted(&request.name), quoted(&request.share));
        AuditedCommand::new(&self.0.options.events, &request.reason)?.begun(&what);
        self.0.audited((what, request.reason.clone()), |node| async move { node.delete_snapshot(request).await }).await
    }

    async fn list_open_files(&self, request: Request<pb::ListOpenFilesRequest>) -> Answer<pb::ListOpenFilesResponse> {
        self.0.open_files(request.into_inner(), "").await.map(Response::new)
    }

    async fn end_user_sessions(&self, request: Request<pb::EndUserSessionsRequest>) -> Answer<pb::EndUserSessionsResponse> {
        let pb::EndUserSessionsRequest { user, address, reason } = request.into_inner();
        let from = if address.is_empty() { String::new() } else { format!(" from {}", quoted(&address)) };
        let what = format!("end the sessions of {}{from}", quoted(&user));
        AuditedCommand::new(&self.0.options.events, &reason)?.begun(&what);
        self.0.audited((what, reason), |node| async move { node.end_user(user.trim(), address.trim()).await }).await
    }

    async fn set_web_admin(&self, request: Request<pb::SetWebAdminRequest>) -> Answer<pb::SetWebAdminResponse> {
        let request = request.into_inner();
        let what = format!("turn administration in the browser {}", if request.enabled { "on" } else { "off" });
        self.0.audited((what, String::new()), |node| async move { node.set_web_admin(&request).await }).await
    }

    async fn describe_web_admin(&self, _: Request<pb::DescribeWebAdminRequest>) -> Answer<pb::DescribeWebAdminResponse> {
        self.0.describe_web_admin().await.map(Response::new)
    }
}

#[tonic::async_trait]
impl NodeTaskService for Service {
    async fn run_task(&self, request: Request<pb::RunTaskRequest>) -> Answer<pb::RunTaskResponse> {
        let task = request.into_inner().task.ok_or_else(|| Status::invalid_argument("task: this version does not know it"))?;
        // The task goes on if the calling node dies, so that no command on snapshots is killed.
        let node = Arc::clone(&self.0);
        let done = rpc::for_caller(Box::pin(async move { node.run_own(task).await })).await?;
        Ok(Response::new(pb::RunTaskResponse { done }))
    }
}
