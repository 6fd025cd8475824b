//! The pages of shares, users, groups and the server.

use std::collections::BTreeMap;

use lease::case::fold;
use maud::{Markup, html};
use rpc::proto::v1 as pb;
use rpc::proto::v1::catalog_service_server::CatalogService as _;
use sha2::{Digest as _, Sha256};
use tenure_catalog::{Capacity, Draft, Kind, Record, key, quoted};
use tonic::{Request, Status};

use super::changes::ASKS_FIRST;
use super::form::{Action, url};
use super::frame::{Visit, hidden, link, text, warnings};
use super::listing::{Cell, Listing, Row};
use super::record_form::{form, password_inputs};
use super::{members, new_share, storage};

async fn read(visit: &Visit<'_>, kind: Kind, name: &str, page_token: String) -> Result<pb::ReadCatalogResponse, Status> {
    let request = pb::ReadCatalogRequest { kind: kind.name().to_owned(), name: name.to_owned(), page_token };
    Ok(visit.site.service.read_catalog(Request::new(request)).await?.into_inner())
}

/// One record, without its secrets.
pub(super) async fn named(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<Record, Status> {
    if kind.is_single() {
        return Ok(Record::single(&visit.site.node().newest().await?, kind).without_secrets());
    }
    let missing = || Status::not_found(format!("There is no {} {}.", kind.name(), quoted(name)));
    // The service takes an empty name to mean all records.
    if name.is_empty() {
        return Err(missing());
    }
    Ok(Record::of_message(kind, read(visit, kind, name, String::new()).await?.records.pop().ok_or_else(missing)?))
}

/// All records of a kind by name, without their secrets.
pub(super) async fn all(visit: &Visit<'_>, kind: Kind) -> Result<Vec<Record>, Status> {
    let mut records = Vec::new();
    let mut page_token = String::new();
    loop {
        let page = read(visit, kind, "", page_token).await?;
        records.extend(page.records.into_iter().map(|record| Record::of_message(kind, record)));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            tokio::task::block_in_place(|| records.sort_by_cached_key(|record| fold(&record.name)));
            return Ok(records);
        }
    }
}

/// A hash of a record's values. It tells a Remove that the record is no longer the one on its page.
pub(super) fn fingerprint(record: &Record) -> String {
    let values: Vec<&[String]> = record.kind.keys().iter().map(|(key, _)| record.list(key)).collect();
    tenure_catalog::hex(&Sha256::digest(format!("{values:?}")))
}

pub(super) async fn server_page(visit: &Visit<'_>) -> Result<Markup, Status> {
    Ok(html! {
        h1 { "Server" }
        p { "These settings count for all shares and nodes. " (link("/roles", "Roles")) " has the viewers and the help desk." }
        (form(visit, &named(visit, Kind::Server, "").await?, Action::Set))
    })
}

pub(super) async fn page(visit: &Visit<'_>, kind: Kind) -> Result<Markup, Status> {
    let Some(name) = visit.query.find("name") else { return list(visit, kind).await };
    let record = named(visit, kind, name).await?;
    let name = record.name.as_str();
    let content = if kind == Kind::Share {
        Box::pin(share_sections(visit, &record)).await
    } else if kind == Kind::User {
        html! { (form(visit, &record, Action::Set)) (password_reset(visit, name)) (sessions_of(visit, name)) }
    } else {
        html! { (form(visit, &record, Action::Set)) h2 { "Members" } (members::of_group(visit, &record)) }
    };
    // The plan of each removal has a risk, so the next page asks.
    let fields = [("kind", kind.name()), ("name", name), ("seen", &fingerprint(&record)), (ASKS_FIRST, "1")];
    Ok(html! {
        h1 { (text(name)) }
        (content)
        @if visit.is_administrator() {
            h2 { "Remove" }
            (visit.button(&format!("Remove this {}", kind.name()), Action::Remove, &fields))
        }
    })
}

async fn share_sections(visit: &Visit<'_>, share: &Record) -> Markup {
    let name = share.name.as_str();
    let connect = visit.site.node().connect_lines(share).await;
    html! {
        (warnings(&problems_of(visit, name).await))
        p.links {
            (link(&url("/traffic", &[("share", name)]), "Its traffic"))
            (link(&url("/files", &[("below", name)]), "Its open files"))
            (link(&url("/why", &[("path", name)]), "Who can open it?"))
            (link(&url("/changes", &[("find", &share.to_string())]), "Its changes"))
        }
        (new_share::connect_table(&connect))
        h2 { "Keys" }
        (form(visit, share, Action::Set))
        (storage::sections(visit, name).await)
    }
}

/// The reasons why nodes do not serve a share, and their warnings on it.
async fn problems_of(visit: &Visit<'_>, share: &str) -> Vec<String> {
    let report = match visit.site.surveyor.survey().await {
        Ok(report) => report,
        Err(status) => return vec![format!("the share's state is unknown: {}", status.message())],
    };
    let mut problems = Vec::new();
    for member in &report.members {
        for own in member.shares.iter().filter(|own| own.name == share && !own.problems.is_empty()) {
            let verb = if own.served { "serves it, but" } else { "does not serve it:" };
            problems.push(format!("{} {verb} {}", member.node, own.problems.join("; ")));
        }
    }
    problems
}

/// The help desk's form. An administrator has these fields in the user's whole form.
fn password_reset(visit: &Visit<'_>, user: &str) -> Markup {
    if !visit.may(Action::ResetPassword) || visit.is_administrator() {
        return html! {};
    }
    html! {
        h2 { "Forgotten password" }
        @if let Err(refusal) = Draft::new(visit.site.node().applied()).check_ordinary_user(user) {
            p { (text(&refusal.to_string())) "." }
        } @else {
            p { "The user can then choose their own at " (link("/password", "/password")) "." }
            form.record method="post" {
                (visit.form_fields(Action::ResetPassword))
                (hidden("name", user))
                div.fields { (password_inputs("New password", true)) }
                button.main { "Set the password" }
            }
        }
    }
}

fn sessions_of(visit: &Visit<'_>, user: &str) -> Markup {
    html! {
        h2 { "Sessions" }
        p.links {
            (link(&url("/sessions", &[("find", user)]), "This user's sessions"))
            (link(&url("/files", &[("user", user)]), "This user's open files"))
            (link(&url("/why", &[("user", user)]), "What can this user open?"))
        }
        (visit.guarded_button("End all sessions", super::clients::LOSES_CACHE, Action::EndSessions, &[("user", user)]))
    }
}

/// The number of each group's members, by the group's folded name.
fn member_counts(users: &[Record]) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for group in users.iter().flat_map(|user| user.list("groups")) {
        *counts.entry(fold(group)).or_default() += 1;
    }
    counts
}

async fn list(visit: &Visit<'_>, kind: Kind) -> Result<Markup, Status> {
    let records = all(visit, kind).await?;
    let member_counts = if kind == Kind::Group { member_counts(&all(visit, Kind::User).await?) } else { BTreeMap::new() };
    let states = if kind == Kind::Share { visit.site.surveyor.survey().await?.shares } else { Vec::new() };
    let served_by: BTreeMap<&str, String> = states.iter().map(|share| (share.name.as_str(), share.served_in_words())).collect();
    let (title, columns): (_, &[&str]) = if kind == Kind::Share {
        // With the empty column, the table counts as one that needs a wide screen.
        ("Shares", &["name~", "path~", "allow~", "size#", "served by", "comment~", ""])
    } else if kind == Kind::User {
        ("Users", &["name~", "groups~", "uid#", "state"])
    } else {
        ("Groups", &["name~", "members#", "gid#"])
    };
    let row = |record: &Record| {
        let value = |key: &str| Cell::from(record.list(key).join(", "));
        let id = |key: &str| record.parsed(key).map(Cell::number).unwrap_or_default();
        let mut cells = vec![record.name.clone().into()];
        if kind == Kind::Share {
            // The size is shown as it was set, because 1GB would read 954 MiB.
            let as_set = |Capacity(bytes)| Cell::amount(bytes, record.list(key::SIZE).concat());
            let quota = record.parsed(key::SIZE).map(as_set).unwrap_or_default();
            let served = served_by.get(record.name.as_str()).map_or("no node", String::as_str).to_owned();
            cells.extend([value(key::PATH), value(key::ALLOW), quota, served.into(), value(key::COMMENT)]);
        } else if kind == Kind::User {
            let state = if record.flag(key::DISABLED) { "disabled" } else { "" };
            cells.extend([value("groups"), id("uid"), state.to_owned().into()]);
        } else {
            let members = member_counts.get(&fold(&record.name)).copied().unwrap_or(0);
            cells.extend([Cell::number(members), id("gid")]);
        }
        Row { cells, url: Some(url(visit.path, &[("name", &record.name)])), item: () }
    };
    let rows = tokio::task::block_in_place(|| records.iter().map(row).collect());
    let listing = Listing { columns, noun: kind.name(), search: &[("find", "Text in any column")] };
    Ok(html! {
        h1 { (title) }
        @if visit.is_administrator() {
            details.add open[visit.refused.is_some()] {
                summary { "Add a " (kind.name()) }
                @if kind == Kind::Share { (new_share::form(visit).await?) } @else { (form(visit, &Record::new(kind, ""), Action::Add)) }
            }
        }
        (listing.show(visit, rows, |()| html! {}))
    })
}
