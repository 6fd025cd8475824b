//! The page that says whether a user can open a file, and why.

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_common::status::file_path;

use super::clients::url_of_opens;
use super::frame::{Visit, failure, link, table, text};

pub(super) async fn page(visit: &Visit<'_>) -> Markup {
    let [user, path, address] = ["user", "path", "address"].map(|name| visit.query.get(name));
    let field = |name: &str, label: &str, help: &str| {
        html! { label { span { (label) } input name=(name) value=(visit.query.get(name)) required[name != "address"]; small { (help) } } }
    };
    html! {
        h1 { "Check access" }
        form.record autocapitalize="none" {
            div.fields {
                (field("user", "User", r"As ann or EXAMPLE\ann."))
                (field("path", "File or folder", r"As projects/plans/q3.xlsx or \\nas\projects\plans."))
                (field("address", "Client's IP address", "Only a share with the key hosts needs it."))
            }
            button.main { "Check" }
        }
        @if !user.is_empty() && !path.is_empty() {
            @let request = pb::ExplainAccessRequest { user: user.into(), path: path.into(), address: address.into(), is_forwarded: false };
            @match Box::pin(visit.site.node().explain_access(request)).await {
                Ok(explained) => (verdicts(&explained, path)),
                Err(status) => (failure(status.message())),
            }
        }
    }
}

fn verdicts(explained: &pb::ExplainAccessResponse, path: &str) -> Markup {
    let opens = url_of_opens(&file_path::parse(path).map(|parsed| parsed.path).unwrap_or_default());
    let row = |verdict: &pb::AccessVerdict| {
        let class = match verdict.verdict.as_str() {
            "yes" => "good",
            "no" => "bad",
            _ => "warning",
        };
        let reason = html! {
            (text(&verdict.reason))
            @if ["open", "lock"].contains(&verdict.cause.as_str()) { " " (link(&opens, "Show its opens")) }
        };
        vec![text(&verdict.action), html! { strong class=(class) { (verdict.verdict) } }, reason]
    };
    html! {
        h2 { "Verdict" }
        (table(&["action", "allowed", "because~"], explained.verdicts.iter().map(row), ""))
        @for note in &explained.notes { p.small { (text(note)) } }
    }
}
