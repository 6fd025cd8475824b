//! The parts of a share's page that come from its storage: its usage and its snapshots.

use std::time::Duration;

use rpc::proto::v1 as pb;
use rpc::proto::v1::management_service_server::ManagementService as _;
use tenure_common::status::tasks::{Usage, time_of};
use tokio::time::timeout;
use tonic::{Request, Status};

use super::form::url;
use super::html::{Html, ROWS_MAX, Visit, cells, html, link, more, table};

/// An administrator has to reach a share's settings even while its storage hangs.
const STORAGE_WITHIN: Duration = Duration::from_secs(8);

pub(super) async fn sections(visit: &Visit<'_>, share: &str) -> Html {
    let (usage, snapshots) = tokio::join!(or_reason(usage(visit, share)), or_reason(snapshots(visit, share)));
    html!(
        "<h2>Usage</h2>{}<h2>Snapshots</h2>{}{}",
        usage,
        visit.button("Take a snapshot", "take-snapshot", &[("share", share)]),
        snapshots
    )
}

async fn or_reason(section: impl Future<Output = Result<Html, Status>>) -> Html {
    let shown = timeout(STORAGE_WITHIN, section).await.unwrap_or_else(|_| Err(Status::unavailable("The storage does not answer.")));
    shown.unwrap_or_else(|status| html!(r#"<p class="bad">{}</p>"#, status.message()))
}

async fn usage(visit: &Visit<'_>, share: &str) -> Result<Html, Status> {
    let request = pb::ListShareUsageRequest {
        share: share.to_owned(),
        after: visit.query.get("after").to_owned(),
        page_size: u32::try_from(ROWS_MAX).unwrap_or(0),
    };
    let pb::ListShareUsageResponse { folders, more } =
        visit.site.service.list_share_usage(Request::new(request)).await?.into_inner();
    let next = folders
        .last()
        .filter(|_| more)
        .map(|last| link(&url("/shares", &[("name", share), ("after", &last.home)]), "The next homes"));
    let rows = folders.into_iter().map(|folder| cells(Usage::of(share, folder).row()));
    Ok(html!(
        "{}{}",
        table(&["folder~", "used#", "quota#", "of quota#", "free#", ""], rows, "There is no home yet."),
        next.unwrap_or_default()
    ))
}

async fn snapshots(visit: &Visit<'_>, share: &str) -> Result<Html, Status> {
    let request = pb::ListShareSnapshotsRequest { share: share.to_owned() };
    let mut all = visit.site.service.list_share_snapshots(Request::new(request)).await?.into_inner().snapshots;
    let filter = if all.len() > ROWS_MAX { visit.filter(&[("find", "Name or date")]) } else { Html::default() };
    all.retain(|snapshot| visit.matches_filter(&snapshot.name) || visit.matches_filter(&time_of(snapshot)));
    let row = |snapshot: &pb::ShareSnapshot| {
        let fields = [("share", share), ("snapshot", &snapshot.name), ("time", &snapshot.unix_seconds.to_string())];
        let delete = visit.guarded_button("Delete", "Its versions are lost for good.", "delete-snapshot", &fields);
        [cells(vec![time_of(snapshot), snapshot.name.clone()]), vec![delete]].concat()
    };
    let listed = table(&["taken (UTC)@", "name~", ""], all.iter().take(ROWS_MAX).map(row), "Found no snapshot.");
    Ok(html!("{}{}{}", filter, listed, more(all.len() > ROWS_MAX)))
}
