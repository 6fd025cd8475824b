//! The page that says who has changed or deleted which file, and its export.

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_common::status::audit::{Event, csv, time_range};
use tonic::Status;

use super::form::{Fields, url};
use super::frame::{Visit, cells, failure, link, table, warnings};
use crate::catalog::CatalogNode;

const EVENTS_PER_PAGE: u32 = 100;
/// The node holds an export in memory, so that a browser gets all of it or an error.
const EXPORT_BYTES_MAX: usize = 16 << 20;
const FIELDS: [&str; 6] = ["path", "text", "user", "kind", "since", "until"];
const ACTIONS: [(&str, &str); 8] = [
    ("", "any"),
    ("delete,rename", "delete or rename"),
    ("delete", "delete"),
    ("rename", "rename"),
    ("create", "create"),
    ("write", "write"),
    ("permissions", "permissions"),
    ("restore", "restore"),
];

fn request_in(query: &Fields) -> Result<pb::SearchAuditRequest, Status> {
    let [path, text, user, action, since, until] = FIELDS.map(|name| query.get(name).to_owned());
    let (since_micros, before_micros) = time_range(&since, &until).map_err(Status::invalid_argument)?;
    Ok(pb::SearchAuditRequest { path, text, user, action, since_micros, before_micros, page_size: 0 })
}

pub(super) async fn page(visit: &Visit<'_>) -> Markup {
    html! {
        h1 { "Audit" }
        form.record autocapitalize="none" {
            div.fields {
                (visit.query_field("path", "Share, folder or file", r"As projects/plans or \\nas\projects\plans. Empty searches all shares."))
                (visit.query_field("text", "Part of the path", "As budget xlsx."))
                (visit.query_field("user", "User", "A name or a uid."))
                label {
                    span { "Action" }
                    select name="kind" {
                        @for (value, label) in ACTIONS { option value=(value) selected[value == visit.query.get("kind")] { (label) } }
                    }
                }
                (visit.query_field("since", "From", "As 2027-01-08, 2027-01-08 14:05 in UTC, or an age such as 7d."))
                (visit.query_field("until", "Until", "Empty means now."))
            }
            button.main { "Search" }
        }
        (Box::pin(results(visit)).await.unwrap_or_else(|status| failure(status.message())))
    }
}

async fn results(visit: &Visit<'_>) -> Result<Markup, Status> {
    let mut request = pb::SearchAuditRequest { page_size: EVENTS_PER_PAGE, ..request_in(visit.query)? };
    request.before_micros = visit.query.get("before").parse().unwrap_or(request.before_micros);
    let page = visit.site.node().search_audit(request).await?;
    let older = if page.more { page.events.last().map(|oldest| oldest.unix_micros.to_string()) } else { None };
    let row = |event: Event| {
        let mut row = cells(&event.row());
        row.push(html! { @if event.is_deletion() { (link(&url("/restore", &[("path", &event.path)]), "Versions")) } });
        row
    };
    let has_events = !page.events.is_empty();
    let columns = ["time (UTC)@", "user", "action", "file~", "from", ""];
    let none = "Found no event. Only a share with the key audit_keep records them.";
    Ok(html! {
        (warnings(&page.problems))
        (table(&columns, page.events.into_iter().map(Event::from).map(row), none))
        p.pages {
            @if let Some(older) = older { (link(&visit.url_with(&[("before", &older)]), "Older events")) }
            @if has_events { (link(&url("/audit.csv", &FIELDS.map(|name| (name, visit.query.get(name)))), "Export as CSV")) }
        }
    })
}

/// All events of a search as CSV. Each reason why events may be missing gets a last row.
pub(super) async fn export(node: &CatalogNode, query: &Fields) -> Result<Vec<u8>, Status> {
    let mut request = request_in(query)?;
    let mut lines = csv(&[], true);
    let mut problems = std::collections::BTreeSet::new();
    loop {
        let page = node.search_audit(request.clone()).await?;
        request.before_micros = page.events.last().map_or(0, |oldest| oldest.unix_micros);
        lines.extend(csv(&page.events.into_iter().map(Event::from).collect::<Vec<_>>(), false));
        problems.extend(page.problems);
        if lines.len() > EXPORT_BYTES_MAX {
            let most = EXPORT_BYTES_MAX >> 20;
            return Err(Status::invalid_argument(format!(
                "The export would have more than {most} MiB. Narrow the search, or export each day alone."
            )));
        }
        if !page.more {
            break;
        }
    }
    let gap = |result| Event::from(pb::AuditEvent { action: "gap".to_owned(), result, ..Default::default() });
    lines.extend(csv(&problems.into_iter().map(gap).collect::<Vec<_>>(), false));
    Ok(lines)
}
