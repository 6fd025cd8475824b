//! The page that finds a file in the recycle bins and the snapshots, and brings it back.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_common::output::Report as _;
use tenure_common::status::past::{Restored, Version, for_people, utc};
use tonic::Status;

use super::form::{Action, Fields, url};
use super::frame::{Visit, cells, failure, hidden, link, success, table, text, warnings};

/// The page asks for further versions until it has so many, or has taken this time.
const VERSIONS_MIN: usize = 200;
const SEARCH_FOR: Duration = Duration::from_secs(10);
const COLUMNS: [&str; 6] = ["file~", "written (UTC)@", "size#", "in~", "today", ""];

pub(super) async fn page(visit: &Visit<'_>) -> Markup {
    let [path, file] = ["path", "file"].map(|name| visit.query.get(name));
    let content = if !file.is_empty() {
        choice(visit, file).await
    } else if !path.trim().is_empty() {
        results(visit, path).await
    } else {
        Ok(html! {})
    };
    html! {
        h1 { "Restore" }
        @if file.is_empty() {
            form.record autocapitalize="none" {
                div.fields {
                    (visit.query_field("path", "Share, folder or file", r"As projects, projects/plans or \\nas\projects\plans. It may be gone."))
                    (visit.query_field("text", "Part of the name", "Empty shows the path's own versions, and its deleted files."))
                }
                button.main { "Search" }
            }
        }
        (content.unwrap_or_else(|status| failure(status.message())))
    }
}

/// The versions from a cursor on, and the last page without its versions.
async fn search(
    visit: &Visit<'_>,
    mut request: pb::SearchVersionsRequest,
) -> Result<(Vec<Version>, pb::SearchVersionsResponse), Status> {
    let mut versions = Vec::new();
    let mut problems = Vec::new();
    let mut ids = BTreeSet::new();
    let begun = Instant::now();
    loop {
        let mut page = Box::pin(visit.site.node().search_versions(request.clone())).await?;
        versions.extend(page.versions.drain(..).filter(|version| ids.insert(version.id.clone())).map(Version::from));
        problems.append(&mut page.problems);
        if page.next.is_empty() || versions.len() >= VERSIONS_MIN || begun.elapsed() > SEARCH_FOR {
            return Ok((versions, pb::SearchVersionsResponse { problems, ..page }));
        }
        request.after = page.next;
    }
}

async fn results(visit: &Visit<'_>, path: &str) -> Result<Markup, Status> {
    let [text, after] = ["text", "after"].map(|name| visit.query.get(name).to_owned());
    let (mut versions, end) = search(visit, pb::SearchVersionsRequest { path: path.to_owned(), text, after }).await?;
    Version::sort(&mut versions);
    let row = |version: &Version| {
        let mut row = cells(&version.row());
        let choice = visit.url_with(&[("file", &version.path), ("version", &version.id)]);
        row.push(html! { @if visit.may(Action::Restore) { (link(&choice, "Restore")) } });
        row
    };
    let has_searched_all = visit.query.get("after").is_empty() && end.next.is_empty() && end.problems.is_empty();
    let none = if has_searched_all {
        "No recycle bin and no snapshot has such a file."
    } else {
        "This part of the search has found nothing."
    };
    Ok(html! {
        (warnings(&end.problems))
        (table(&COLUMNS, versions.iter().map(row), none))
        @if !end.next.is_empty() {
            p.pages {
                span {
                    "The search has stopped in "
                    @match end.next_snapshot {
                        Some(seconds) => { "the snapshot of " (for_people(&utc(seconds))) "." }
                        None => "the recycle bins.",
                    }
                }
                (link(&visit.url_with(&[("after", &end.next)]), "Search further"))
            }
        }
    })
}

/// The form for one version.
async fn choice(visit: &Visit<'_>, file: &str) -> Result<Markup, Status> {
    let id = visit.query.get("version");
    let (versions, _) = search(visit, pb::SearchVersionsRequest { path: file.to_owned(), ..Default::default() }).await?;
    // A long search may not have reached the version. The restore itself then finds it.
    let version = versions.iter().find(|version| version.id == id);
    let typed = |name| visit.refused_form(Action::Restore).map_or("", |form| form.get(name));
    let option = |value: &str, label: &str, help: &str| {
        let is_checked = (typed("place") == "over") == (value == "over");
        html! { label.flag { input type="radio" name="place" value=(value) checked[is_checked]; span { (label) } small { (help) } } }
    };
    Ok(html! {
        @match version {
            Some(version) => (table(&COLUMNS[..5], [cells(&version.row())], "")),
            None => p { (text(file)) },
        }
        @if visit.may(Action::Restore) {
            form.record method="post" {
                (visit.form_fields(Action::Restore))
                (hidden("file", file))
                (hidden("version", id))
                div.fields {
                    (option("beside", "Keep the present one", "The version gets its own name if that is free, and else one with (restored)."))
                    (option("over", "Replace the present one", "Replaced files go to a recycle bin if the share has bins, and are lost otherwise."))
                    @if visit.is_administrator() {
                        label.flag {
                            input type="checkbox" name="old_rights" value="true" checked[!typed("old_rights").is_empty()];
                            span { "Allow old rights" }
                            small { "Also restore files whose old permissions give rights that today's do not." }
                        }
                    }
                }
                button.main { "Restore" }
            }
        }
        p.links {
            (link(&visit.url_with(&[("file", ""), ("version", "")]), "Back to the search"))
            (link(&url("/audit", &[("path", file)]), "Who has changed it?"))
        }
    })
}

pub(super) async fn carry_out(visit: &Visit<'_>, form: &Fields) -> Result<Markup, Status> {
    let allows_old_rights = !form.get("old_rights").is_empty();
    if allows_old_rights && !visit.is_administrator() {
        return Err(Status::permission_denied("Only an administrator can allow old rights. Nothing was changed."));
    }
    let [path, version] = ["file", "version"].map(|name| form.get(name).to_owned());
    let request =
        pb::RestoreFileRequest { path, version, replaces: form.get("place") == "over", allows_old_rights, ..Default::default() };
    let restored = Restored::from(visit.site.node().restore_file(request).await?);
    if restored.left_out == 0 {
        return Ok(success(&restored.for_people(), &[]));
    }
    Ok(html! { (failure(&restored.for_people())) (warnings(&restored.problems)) })
}
