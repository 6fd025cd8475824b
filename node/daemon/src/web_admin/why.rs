//! The page that says whether a user can open a file, and why. Without a user it lists who can.

use futures::{StreamExt as _, stream};
use lease::case::fold;
use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, key};
use tenure_common::status::file_path;
use tonic::Status;

use super::clients::url_of_opens;
use super::frame::{Visit, advice, failure, link, table, text};
use super::records;

const USERS_PER_PAGE: usize = 50;
const CHECKED_AT_ONCE: usize = 8;

pub(super) async fn page(visit: &Visit<'_>) -> Markup {
    let [user, path, address] = ["user", "path", "address"].map(|name| visit.query.get(name));
    let field = |name: &str, label: &str, help: &str| {
        html! { label { span { (label) } input name=(name) value=(visit.query.get(name)) required[name == "path"]; small { (help) } } }
    };
    html! {
        h1 { "Check access" }
        form.record autocapitalize="none" {
            div.fields {
                (field("user", "User", r"As ann or EXAMPLE\ann. Empty lists the users."))
                (field("path", "File or folder", r"As projects/plans/q3.xlsx, \\nas\projects\plans, P:\plans or /srv/projects/plans."))
                (field("address", "Client's IP address", "Only a share with the key hosts needs it."))
            }
            button.main { "Check" }
        }
        @if user.is_empty() && !path.is_empty() {
            (Box::pin(of_all_users(visit, path, address)).await.unwrap_or_else(|status| failure(status.message())))
        } @else if !path.is_empty() {
            @let request = pb::ExplainAccessRequest { user: user.into(), path: path.into(), address: address.into(), is_forwarded: false };
            @match Box::pin(visit.site.node().explain_access(request)).await {
                Ok(explained) => (verdicts(&explained, path)),
                Err(status) => (failure(status.message())),
            }
        }
    }
}

fn in_colour(verdict: &pb::AccessVerdict) -> Markup {
    let class = match verdict.verdict.as_str() {
        "yes" => "good",
        "no" => "bad",
        _ => "warning",
    };
    html! { strong class=(class) { (verdict.verdict) } }
}

/// The verdicts for one page of the catalog's users.
async fn of_all_users(visit: &Visit<'_>, path: &str, address: &str) -> Result<Markup, Status> {
    let node = visit.site.node();
    let (share, _) = node.share_and_path(path, "").await?;
    let mut users: Vec<String> = records::all(visit, Kind::User).await?.into_iter().map(|user| user.name).collect();
    let after = fold(visit.query.get("after"));
    users.retain(|user| fold(user) > after);
    let has_more = users.len() > USERS_PER_PAGE;
    users.truncate(USERS_PER_PAGE);
    let row = |user: String| async move {
        let mut cells = vec![link(&visit.url_with(&[("user", &user), ("after", "")]), &user)];
        let request = pb::ExplainAccessRequest { user, path: path.into(), address: address.into(), is_forwarded: false };
        match Box::pin(node.explain_access(request)).await {
            Ok(explained) => cells.extend(explained.verdicts.iter().map(in_colour)),
            Err(status) => cells.push(advice(status.message())),
        }
        cells
    };
    let rows: Vec<_> = stream::iter(users.clone()).map(row).buffered(CHECKED_AT_ONCE).collect().await;
    let lists = [key::ALLOW, key::READ, key::WRITE, key::DENY].into_iter().filter(|list| share.text(list).is_some());
    let lists: Vec<String> = lists.map(|list| format!("{list}={}", share.list(list).join(","))).collect();
    Ok(html! {
        h2 { "Who can open it" }
        p {
            "The " (text(&share.to_string()))
            @if lists.is_empty() { " admits every user" } @else { " has " code { (text(&lists.join(" "))) } }
            ". These are the users of the catalog. For one of a domain, type the name above."
        }
        (table(&["user~", "read", "write", "delete"], rows, "The catalog has no user."))
        @if has_more && let Some(last) = users.last() { p.pages { (link(&visit.url_with(&[("after", last)]), "The next users")) } }
    })
}

fn verdicts(explained: &pb::ExplainAccessResponse, path: &str) -> Markup {
    let opens = url_of_opens(&file_path::parse(path).map(|parsed| parsed.path).unwrap_or_default());
    let row = |verdict: &pb::AccessVerdict| {
        let reason = html! {
            (advice(&verdict.reason))
            @if ["open", "lock"].contains(&verdict.cause.as_str()) { " " (link(&opens, "Show its opens")) }
        };
        vec![text(&verdict.action), in_colour(verdict), reason]
    };
    html! {
        h2 { "Verdict" }
        (table(&["action", "allowed", "because~"], explained.verdicts.iter().map(row), ""))
        @for note in &explained.notes { p.small { (text(note)) } }
    }
}
