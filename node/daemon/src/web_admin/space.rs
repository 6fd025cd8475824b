//! The page that says who uses a share's space.

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, key};
use tenure_common::status::past::{Space, SpaceUse};
use tonic::Status;

use super::form::{Action, Fields, url};
use super::frame::{Page, Visit, failure, link, success, text};
use super::listing::{Cell, Listing, Row};
use super::records;

/// The page loads itself again so often while it waits for a scan.
const REFRESH_SECONDS: u32 = 3;

pub(super) async fn page(visit: &Visit<'_>) -> Result<Page, Status> {
    let share = visit.query.get("share");
    let mut shares = records::all(visit, Kind::Share).await?;
    shares.retain(|share| share.text(key::PATH).is_some());
    let request = pb::ReadSpaceUseRequest { share: share.to_owned(), scans: false };
    let space =
        if share.is_empty() { None } else { Some(Box::pin(visit.site.node().read_space_use(request)).await.map(Space::from)) };
    let content = html! {
        h1 { "Space" }
        form.filter {
            select name="share" aria-label="Share" {
                @for record in &shares {
                    option value=(record.name) selected[lease::case::same(&record.name, share)] { (text(&record.name)) }
                }
            }
            select name="by" aria-label="Grouping" {
                option value="" { "by user" }
                option value="folder" selected[visit.query.get("by") == "folder"] { "by top folder" }
            }
            button { "Show" }
        }
        @match &space {
            Some(Ok(space)) => (figures(visit, share, space)),
            Some(Err(status)) => (failure(status.message())),
            None => {}
        }
    };
    // A reload would take what is typed into the list's search, so only a page without a list has
    // one.
    let awaits_first = matches!(&space, Some(Ok(space)) if space.is_scanning && !space.has_scan());
    Ok(Page { content, refresh_seconds: awaits_first.then_some(REFRESH_SECONDS) })
}

fn figures(visit: &Visit<'_>, share: &str, space: &Space) -> Markup {
    let (noun, all) = if visit.query.get("by") == "folder" { ("folder", &space.folders) } else { ("user", &space.users) };
    let row = |used: &SpaceUse| Row {
        cells: vec![used.name.clone().into(), Cell::bytes(used.bytes), Cell::number(used.files)],
        url: None,
        item: (),
    };
    let listing = Listing { columns: &[&format!("{noun}~"), "used#", "files#", ""], noun, search: &[("find", "Name")] };
    html! {
        p { (text(&space.remarks().join(" "))) }
        div.links {
            @if space.is_scanning {
                (link(&visit.url_with(&[]), "Look again"))
            } @else {
                (visit.button("Scan now", Action::Scan, &[("share", share)]))
            }
            (link(&url("/shares", &[("name", share)]), "The share's quotas"))
        }
        @if space.has_scan() { (listing.show(visit, all.iter().map(row).collect(), |()| html! {})) }
    }
}

pub(super) async fn start_scan(visit: &Visit<'_>, form: &Fields) -> Result<Markup, Status> {
    visit.site.node().read_space_use(pb::ReadSpaceUseRequest { share: form.get("share").to_owned(), scans: true }).await?;
    Ok(success("Started a scan.", &[]))
}
