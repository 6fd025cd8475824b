//! The past of a share's files: their versions, the clients' changes, and the use of space.
//!
//! The node that is asked resolves the operator's path, and passes it on as `share\folder\file`.
//! Any node that serves the share then does the work, because all of it is on the storage.

use std::sync::Arc;
use std::time::Duration;

use files::{NotRestored, RestoreOrder, Share, Shares, Slot};
use futures::{StreamExt as _, stream};
use rpc::AuditedCommand;
use rpc::proto::v1 as pb;
use rpc::proto::v1::run_task_request::Task;
use rpc::proto::v1::run_task_response::Done;
use tenure_catalog::{key, quoted};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::{STORAGE_WITHIN, wrong_answer};
use crate::catalog::CatalogNode;
use crate::share_snapshots::outermost_id;

/// How long another node may take for a restore. A folder can have terabytes.
const RESTORE_WITHIN: Duration = Duration::from_secs(7 * 24 * 3600);
const SHARES_AT_ONCE: usize = 4;
/// The events in one page of all shares, unless the request asks for fewer.
const PAGE_EVENTS_MAX: u32 = 5000;

/// A share that this node serves, and a path in it.
struct Served<'a> {
    shares: &'a Shares,
    slot: Arc<Slot>,
    share: Arc<Share>,
    path: &'a str,
}

fn invalid(why: impl Into<String>) -> Status {
    Status::invalid_argument(why)
}

fn too_slow(_: tokio::time::error::Elapsed) -> Status {
    Status::failed_precondition("the storage has not answered within a minute: narrow the search, or see whether the share hangs")
}

impl CatalogNode {
    async fn resolved(&self, written: &str) -> Result<String, Status> {
        let (share, path) = self.share_and_path(written, "").await?;
        Ok(format!("{}\\{path}", share.name))
    }

    /// None if this node does not serve the share of a resolved path.
    async fn served<'a>(&'a self, resolved: &'a str) -> Result<Option<Served<'a>>, Status> {
        let (name, path) = resolved.split_once('\\').unwrap_or((resolved, ""));
        let record = self.share_named(name).await?;
        let find = || {
            let shares = &*self.front()?.shares;
            let slot = shares.named(&record.name).filter(|slot| slot.is_working())?;
            Some(Served { shares, share: slot.served_now()?, slot, path })
        };
        Ok(find())
    }

    /// Carries out `SearchVersions`.
    pub(crate) async fn search_versions(&self, request: pb::SearchVersionsRequest) -> Result<pb::SearchVersionsResponse, Status> {
        let request = pb::SearchVersionsRequest { path: self.resolved(&request.path).await?, ..request };
        let (done, _) = self.run_where_served(Task::SearchVersions(request)).await?;
        if let Done::Versions(page) = done { Ok(page) } else { Err(wrong_answer()) }
    }

    pub(super) async fn search_own_versions(
        &self,
        request: &pb::SearchVersionsRequest,
    ) -> Result<Option<pb::SearchVersionsResponse>, Status> {
        let Some(Served { shares, share, path, .. }) = self.served(&request.path).await? else { return Ok(None) };
        let page = timeout(STORAGE_WITHIN, shares.search_versions(&share, path, request)).await.map_err(too_slow)?;
        let unread = |error| Status::failed_precondition(format!("{} cannot search the share: {error}", self.config.node));
        page.map_err(|why| invalid(why.to_string()))?.map(Some).map_err(unread)
    }

    /// Carries out `RestoreFile`, to its end even if the caller leaves.
    pub(crate) async fn restore_file(self: &Arc<Self>, request: pb::RestoreFileRequest) -> Result<pb::RestoreFileResponse, Status> {
        let place = if request.replaces { "over" } else { "beside" };
        let rights = if request.allows_old_rights { ", with old rights" } else { "" };
        let what = format!("restore {} {place} the present one{rights}", quoted(&request.path));
        AuditedCommand::new(&self.options.events, &request.reason)?.begun(&what);
        let command = (what, request.reason.clone());
        let restored = self.audited(command, |node| async move { Box::pin(node.restore_anywhere(request)).await });
        Ok(restored.await?.into_inner())
    }

    /// Asks only one member, because a second would make a second copy.
    async fn restore_anywhere(&self, request: pb::RestoreFileRequest) -> Result<pb::RestoreFileResponse, Status> {
        let path = self.resolved(&request.path).await?;
        let share = path.split('\\').next().unwrap_or_default().to_owned();
        let (_, member) = self.run_where_served(Task::ListSnapshots(pb::ListShareSnapshotsRequest { share })).await?;
        let operator = rpc::calling_person().unwrap_or_else(rpc::caller_name);
        let address = rpc::caller().address.map(|address| address.to_string()).unwrap_or_default();
        let request = pb::RestoreFileRequest { path, operator, address, ..request };
        match self.run_at(&member, Task::Restore(request), RESTORE_WITHIN).await {
            Ok(Some(Done::Restored(restored))) => Ok(restored),
            Ok(Some(_)) => Err(wrong_answer()),
            Ok(None) => Err(Status::failed_precondition(format!("{} has just stopped serving the share: try again", member.node))),
            // Callers take DEADLINE_EXCEEDED to mean that the outcome is unknown.
            Err(status) if status.code() == Code::Unavailable => Err(Status::deadline_exceeded(status.message())),
            Err(status) => Err(status),
        }
    }

    pub(super) async fn restore_here(&self, request: &pb::RestoreFileRequest) -> Result<Option<pb::RestoreFileResponse>, Status> {
        let Some(Served { shares, share, path, .. }) = self.served(&request.path).await? else { return Ok(None) };
        let order = RestoreOrder {
            version: request.version.trim(),
            replaces: request.replaces,
            allows_old_rights: request.allows_old_rights,
            operator: &request.operator,
            address: &request.address,
        };
        let shown = quoted(&request.path.trim_end_matches('\\').replace('\\', "/"));
        shares.restore(&share, path, order).await.map(Some).map_err(|cause| match cause {
            NotRestored::Failed(files::Error::Unavailable) | NotRestored::Unconfirmed(_) => {
                Status::deadline_exceeded(format!("{shown} may be restored: {cause}"))
            }
            NotRestored::Unfinished { .. } => Status::failed_precondition(format!("{shown} is restored only in part: {cause}")),
            NotRestored::WholeShare
            | NotRestored::NoVersion
            | NotRestored::ReadOnly
            | NotRestored::WiderRights
            | NotRestored::WiderFolder
            | NotRestored::Planted
            | NotRestored::InUse
            | NotRestored::OtherSpelling(_)
            | NotRestored::NoRoomInBin
            | NotRestored::Unsearched(_)
            | NotRestored::OtherKind(_)
            | NotRestored::Failed(_) => Status::failed_precondition(format!("{shown} is not restored: {cause}")),
        })
    }

    /// Carries out `SearchAudit`. Without a path it searches all shares.
    pub(crate) async fn search_audit(&self, request: pb::SearchAuditRequest) -> Result<pb::SearchAuditResponse, Status> {
        let page_size = if request.page_size == 0 { PAGE_EVENTS_MAX } else { request.page_size.min(PAGE_EVENTS_MAX) };
        let search = async |path: String| {
            let task = Task::SearchAudit(pb::SearchAuditRequest { path, page_size, ..request.clone() });
            if let (Done::Events(page), _) = self.run_where_served(task).await? { Ok(page) } else { Err(wrong_answer()) }
        };
        if !request.path.trim().is_empty() {
            return search(self.resolved(&request.path).await?).await;
        }

        // A share has the events of those inside it.
        let mut shares = self.all_shares().await?;
        shares.retain(|share| share.text(key::PATH).is_some() && share.parsed(key::ID) == Some(outermost_id(share)));
        let names = shares.into_iter().map(|share| share.name);
        let mut pages = stream::iter(names).map(async |name| (search(name.clone()).await, name)).buffered(SHARES_AT_ONCE);
        let mut all = pb::SearchAuditResponse::default();
        while let Some((page, name)) = pages.next().await {
            match page {
                Ok(page) => {
                    all.events.extend(page.events);
                    all.more |= Shares::cut_to_page(&mut all.events, page_size as usize) || page.more;
                    all.problems.extend(page.problems);
                }
                Err(status) if status.code() == Code::InvalidArgument => return Err(status),
                Err(status) => all.problems.push(format!("share {} is not searched: {}", quoted(&name), status.message())),
            }
        }
        Ok(all)
    }

    pub(super) async fn search_own_events(
        &self,
        request: &pb::SearchAuditRequest,
    ) -> Result<Option<pb::SearchAuditResponse>, Status> {
        let Some(Served { shares, share, path, .. }) = self.served(&request.path).await? else { return Ok(None) };
        timeout(STORAGE_WITHIN, shares.search_audit(&share, path, request))
            .await
            .map_err(too_slow)?
            .map(Some)
            .map_err(|why| invalid(why.to_string()))
    }

    /// Carries out `ReadSpaceUse`.
    pub(crate) async fn read_space_use(&self, request: pb::ReadSpaceUseRequest) -> Result<pb::ReadSpaceUseResponse, Status> {
        let (share, path) = self.share_and_path(&request.share, "").await?;
        if !path.is_empty() {
            return Err(invalid(format!("a scan covers a whole share: name only {}", quoted(&share.name))));
        }
        let (done, _) = self.run_where_served(Task::ReadSpaceUse(pb::ReadSpaceUseRequest { share: share.name, ..request })).await?;
        if let Done::SpaceUse(usage) = done { Ok(usage) } else { Err(wrong_answer()) }
    }

    pub(super) async fn own_space_use(
        &self,
        request: &pb::ReadSpaceUseRequest,
    ) -> Result<Option<pb::ReadSpaceUseResponse>, Status> {
        let Some(Served { shares, slot, share, .. }) = self.served(&request.share).await? else { return Ok(None) };
        let usage = timeout(STORAGE_WITHIN, shares.space_use(&slot, &share, request.scans)).await.map_err(too_slow)?;
        usage
            .map(Some)
            .map_err(|error| Status::failed_precondition(format!("{} cannot read the last scan: {error}", self.config.node)))
    }
}
