//! The form that gives a team a share, and the lines with which its clients connect.

use std::path::Path;

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Purpose};
use tonic::Status;

use super::changes::ASKS_FIRST;
use super::form::Action;
use super::frame::{Visit, hidden, text};
use super::records;

/// The groups that the form suggests. An administrator can type any other.
const SUGGESTED_GROUPS_MAX: usize = 1000;

pub(super) async fn form(visit: &Visit<'_>) -> Result<Markup, Status> {
    let groups = records::all(visit, Kind::Group).await?;
    let parents = visit.site.node().parents_for_shares();
    let refused = visit.refused_form(Action::CreateShare);
    let typed = |name: &str| refused.map_or("", |form| form.get(name));
    let default_parent = parents.default.as_deref().and_then(Path::to_str).unwrap_or_default();
    let parent = refused.map_or(default_parent, |form| form.get("parent"));
    let chosen = typed("purpose").parse().unwrap_or(Purpose::Office);
    let field = |name: &str, label: &str, help: &str| html! { label { span { (label) } input name=(name) value=(typed(name)); small { (help) } } };
    Ok(html! {
        form.record method="post" action=(visit.path) autocapitalize="none" {
            (visit.form_fields(Action::CreateShare))
            (hidden(ASKS_FIRST, "1"))
            div.fields {
                label {
                    span { "Name" }
                    input name="name" value=(typed("name")) required;
                    small { "Clients connect to this name, and the new folder gets it." }
                }
                label {
                    span { "Group" }
                    input name="group" value=(typed("group")) list="groups";
                    small { r"Only its members can connect, as staff or EXAMPLE\staff. Empty admits every user." }
                }
                label {
                    span { "Make the folder in" }
                    input name="parent" value=(parent) list="parents";
                    small { "A folder on the storage that all nodes have mounted." }
                }
            }
            fieldset.fields {
                legend { "Purpose" }
                @for purpose in Purpose::ALL {
                    label.flag {
                        input type="radio" name="purpose" value=(purpose.name()) checked[purpose == chosen];
                        span { (purpose.label()) }
                        small { (purpose.help()) }
                    }
                }
            }
            div.fields {
                (field("key.comment", "Description", "Clients see it in the list of shares."))
                (field("key.size", "Quota", "Such as 2TB. With a folder for each user, it is each user's."))
                (field("key.nfs", "NFS clients", "The networks that may mount it, such as 10.0.0.0/24."))
                (field("key.path", "Another folder", "A whole path, to share existing files or to name the folder differently."))
            }
            datalist #groups { @for group in groups.iter().take(SUGGESTED_GROUPS_MAX) { option value=(group.name) {} } }
            datalist #parents { @for parent in &parents.all { option value=(parent.display()) {} } }
            button.main { "Add" }
        }
    })
}

pub(super) fn connect_table(lines: &[pb::ConnectLine]) -> Markup {
    html! {
        dl.connect {
            @for line in lines { div { dt { "From " (line.system) } dd { code { (text(&line.line)) } } } }
        }
    }
}
