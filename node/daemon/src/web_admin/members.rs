//! The members of a group, and the page of the roles. Each is added and removed by itself.

use lease::case;
use maud::{Markup, html};
use tenure_catalog::key::Key;
use tenure_catalog::{ADMINISTRATORS, Kind, Record, key};
use tonic::Status;

use super::changes::{ALWAYS, ASKS_FIRST};
use super::form::{Action, url};
use super::frame::{Visit, hidden, link, table, text};
use super::listing::{Listing, Row};
use super::records;

/// A form with one field, whose name is `account`.
fn add_form(visit: &Visit<'_>, action: Action, group: &str, [label, button]: [&str; 2]) -> Markup {
    let typed = visit.refused_form(action).map_or("", |form| form.get("account"));
    html! {
        @if visit.is_administrator() {
            form.filter method="post" autocapitalize="none" {
                (visit.form_fields(action))
                (hidden("group", group))
                (hidden(ASKS_FIRST, "1"))
                input name="account" value=(typed) placeholder=(label) aria-label=(label) required;
                button { (button) }
            }
        }
    }
}

fn remove_button(visit: &Visit<'_>, action: Action, group: &str, account: &str) -> Markup {
    // The plan shows the shares that the account loses, where it may be at work now.
    visit.button("Remove", action, &[("group", group), ("account", account), (ASKS_FIRST, ALWAYS)])
}

/// Lists users, each with the group's name as that user's record has it.
fn listed<'a>(visit: &Visit<'_>, members: impl Iterator<Item = (&'a str, &'a str)>) -> Markup {
    let catalog = visit.site.node().applied();
    let state = |user: &str| match Record::find(&catalog, Kind::User, user) {
        Some(user) if user.flag(key::DISABLED) => "disabled",
        Some(user) if user.text("password_hash").is_none() => "no password",
        Some(_) | None => "",
    };
    let row = |(user, group): (&'a str, &'a str)| Row {
        cells: vec![user.to_owned().into(), state(user).to_owned().into()],
        url: Some(url("/users", &[("name", user)])),
        item: (user, group),
    };
    let listing = Listing { columns: &["user~", "state", ""], noun: "member", search: &[("find", "Member's name")] };
    listing.show(visit, members.map(row).collect(), |(user, group)| remove_button(visit, Action::RemoveMember, group, user))
}

pub(super) fn of_group(visit: &Visit<'_>, group: &Record) -> Markup {
    html! {
        (add_form(visit, Action::AddMember, &group.name, ["User to add", "Add member"]))
        (listed(visit, group.list("members").iter().map(|user| (user.as_str(), group.name.as_str()))))
    }
}

pub(super) async fn roles_page(visit: &Visit<'_>) -> Result<Markup, Status> {
    let (name, sid) = ADMINISTRATORS;
    let users = records::all(visit, Kind::User).await?;
    let administrators = users.iter().filter_map(|user| {
        let group = user.list("groups").iter().find(|group| case::same(group, name) || *group == sid)?;
        Some((user.name.as_str(), group.as_str()))
    });
    let catalog = visit.site.node().applied();
    let domain = Record::find(&catalog, Kind::Domain, "");
    let server = Record::single(&catalog, Kind::Server);
    let holders = |role: &Key, remove: Action, if_empty: &str| {
        let row = |account: &String| {
            let page = [(Kind::User, "/users"), (Kind::Group, "/groups")]
                .into_iter()
                .find(|(kind, _)| Record::find(&catalog, *kind, account).is_some());
            let name = page.map_or_else(|| text(account), |(_, path)| link(&url(path, &[("name", account)]), account));
            vec![name, remove_button(visit, remove, "", account)]
        };
        table(&["user or group~", ""], server.list(role).iter().map(row), if_empty)
    };
    Ok(html! {
        h1 { "Roles" }
        h2 { "Administrators" }
        p { "They can change everything here, and take over any file of a share with Windows permissions." }
        @if let Some(of_domain) = domain.as_ref().map(|domain| domain.list("administrators")) {
            p { "So can the domain's own administrators" @for name in of_domain { ", and " (text(name)) } "." }
        }
        (add_form(visit, Action::AddMember, name, ["User to add", "Add administrator"]))
        (listed(visit, administrators))
        h2 { "Help desk" }
        p { "They can read every page, close a file, and set the password of a user who has no role. Whoever sets a password can log on with it, so Changes lists each." }
        (add_form(visit, Action::AddToHelpDesk, "", [r"User or group, as support or EXAMPLE\support", "Add to the help desk"]))
        (holders(key::HELP_DESK, Action::RemoveFromHelpDesk, "There is no help desk."))
        h2 { "Viewers" }
        p { "They can read every page, and so learn the names and permissions of files. They can change nothing, and read no file's content." }
        (add_form(visit, Action::AddViewer, "", [r"User or group, as support or EXAMPLE\support", "Add viewer"]))
        (holders(key::VIEWERS, Action::RemoveViewer, "There is no viewer."))
    })
}
