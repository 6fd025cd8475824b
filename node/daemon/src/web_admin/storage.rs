//! The parts of a share's page that come from its storage: its usage and its snapshots.

use std::time::Duration;

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use rpc::proto::v1::management_service_server::ManagementService as _;
use tenure_common::status::tasks::{Usage, time_of};
use tokio::time::timeout;
use tonic::{Request, Status};

use super::form::{Action, url};
use super::frame::{Visit, cells, link, table, text};
use super::listing::{Listing, Row};

/// An administrator has to reach a share's settings even while its storage hangs.
const STORAGE_WITHIN: Duration = Duration::from_secs(8);
/// Each home costs calls to the storage, so a page measures only so many.
const HOMES_PER_PAGE: u32 = 200;

pub(super) async fn sections(visit: &Visit<'_>, share: &str) -> Markup {
    let (usage, snapshots) = tokio::join!(or_reason(usage(visit, share)), or_reason(snapshots(visit, share)));
    html! {
        h2 { "Usage" }
        (usage)
        p.links {
            (link(&url("/space", &[("share", share)]), "Who uses the space?"))
            (link(&url("/audit", &[("path", share)]), "Who has changed what?"))
            (link(&url("/restore", &[("path", share)]), "Restore a file"))
        }
        h2 { "Snapshots" }
        (visit.button("Take a snapshot", Action::TakeSnapshot, &[("share", share)]))
        (snapshots)
    }
}

async fn or_reason(section: impl Future<Output = Result<Markup, Status>>) -> Markup {
    let shown = timeout(STORAGE_WITHIN, section).await.unwrap_or_else(|_| Err(Status::unavailable("The storage does not answer.")));
    shown.unwrap_or_else(|status| html! { p.small { (text(status.message())) } })
}

async fn usage(visit: &Visit<'_>, share: &str) -> Result<Markup, Status> {
    let request = pb::ListShareUsageRequest {
        share: share.to_owned(),
        after: visit.query.get("after").to_owned(),
        page_size: HOMES_PER_PAGE,
    };
    let pb::ListShareUsageResponse { folders, more } =
        visit.site.service.list_share_usage(Request::new(request)).await?.into_inner();
    let last_home = folders.last().map(|last| last.home.clone()).unwrap_or_default();
    let rows = folders.into_iter().map(|folder| cells(&Usage::of(share, folder).row()));
    Ok(html! {
        (table(&["folder~", "used#", "quota#", "of quota#", "free#", "remark~"], rows, "There is no home yet."))
        @if more { p.pages { (link(&url("/shares", &[("name", share), ("after", &last_home)]), "The next homes")) } }
    })
}

async fn snapshots(visit: &Visit<'_>, share: &str) -> Result<Markup, Status> {
    let request = pb::ListShareSnapshotsRequest { share: share.to_owned() };
    let all = visit.site.service.list_share_snapshots(Request::new(request)).await?.into_inner().snapshots;
    let row = |snapshot: pb::ShareSnapshot| Row {
        cells: vec![time_of(&snapshot).into(), snapshot.name.clone().into()],
        url: None,
        item: snapshot,
    };
    let delete_button = |snapshot: &pb::ShareSnapshot| {
        let fields = [("share", share), ("snapshot", &snapshot.name), ("time", &snapshot.unix_seconds.to_string())];
        visit.guarded_button("Delete", "Its versions are lost for good.", Action::DeleteSnapshot, &fields)
    };
    let listing = Listing { columns: &["taken (UTC)@", "name~", ""], noun: "snapshot", search: &[("find", "Name or date")] };
    Ok(listing.show(visit, all.into_iter().map(row).collect(), delete_button))
}
