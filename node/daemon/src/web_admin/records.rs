//! The pages of shares, users and groups. Their forms follow from the catalog's keys.

use rpc::proto::v1 as pb;
use rpc::proto::v1::catalog_service_server::CatalogService as _;
use tenure_catalog::key::Flag;
use tenure_catalog::{Kind, Record, Type, quoted};
use tonic::{Request, Status};

use super::changes::ASKS_FIRST;
use super::form::{Fields, url};
use super::html::{Html, ROWS_MAX, Visit, cells, hidden, html, link, more, table};
use super::storage;

/// The keys that a form always shows, each with a label.
const USUAL: [(Kind, &str, &str); 17] = [
    (Kind::Share, "path", "Folder on the nodes"),
    (Kind::Share, "comment", "Description"),
    (Kind::Share, "allow", "Users and groups; empty means all"),
    (Kind::Share, "read", "Those who may only read"),
    (Kind::Share, "size", "Quota, such as 2TB"),
    (Kind::Share, "nfs", "NFS clients, such as 10.0.0.0/24"),
    (Kind::Share, "snapshot_every", "Snapshot interval, such as 1h"),
    (Kind::Share, "snapshot_keep", "Snapshots to keep"),
    (Kind::Share, "read_only", "Read-only"),
    (Kind::Share, "continuously_available", "Copies survive a power cut"),
    (Kind::User, "password", "New password"),
    (Kind::User, "groups", "Groups, with commas"),
    (Kind::User, "uid", "Unix user id"),
    (Kind::User, "gid", "Unix group id"),
    (Kind::User, "disabled", "Cannot log on"),
    (Kind::Group, "members", "Users, with commas"),
    (Kind::Group, "gid", "Unix group id"),
];
/// No form has these keys. Another id or SID would cut a record off from its files.
const FIXED: [&str; 3] = ["id", "sid", "password_hash"];
/// The fields for a new password and for its repetition.
pub(super) const PASSWORD_FIELDS: [&str; 2] = ["key.password", "repeated"];

/// The fields of a key: one for the typed value, and one for the value that the form has shown.
pub(super) fn field_names(key: &str) -> [String; 2] {
    [format!("key.{key}"), format!("was.{key}")]
}

pub(super) fn shown_value(record: &Record, key: &'static str, of_type: Type) -> String {
    Flag::of(key, of_type).map_or_else(|| record.list(key).join(", "), |flag| record.flag(&flag).to_string())
}

async fn read(visit: &Visit<'_>, kind: Kind, name: &str, page_token: String) -> Result<pb::ReadCatalogResponse, Status> {
    let request = pb::ReadCatalogRequest { kind: kind.name().to_owned(), name: name.to_owned(), page_token };
    Ok(visit.site.service.read_catalog(Request::new(request)).await?.into_inner())
}

/// One record, without its secrets.
pub(super) async fn named(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<Record, Status> {
    let found = read(visit, kind, name, String::new()).await?.records.pop().filter(|_| !name.is_empty());
    Ok(Record::of_message(kind, found.ok_or_else(|| Status::not_found(format!("There is no {} {}.", kind.name(), quoted(name))))?))
}

pub(super) async fn page(visit: &Visit<'_>, kind: Kind) -> Result<Html, Status> {
    let Some(name) = visit.query.find("name") else { return list(visit, kind).await };
    let record = named(visit, kind, name).await?;
    let further = if kind == Kind::Share {
        Box::pin(storage::sections(visit, &record.name)).await
    } else if kind == Kind::User {
        sessions_of(visit, &record.name)
    } else {
        Html::default()
    };
    // The plan of each removal has a risk, so the next page asks.
    let fields = [("kind", kind.name()), ("name", &record.name), (ASKS_FIRST, "1")];
    let remove = visit.button(&format!("Remove this {}", kind.name()), "remove", &fields);
    Ok(html!("<h1>{}</h1>{}{}<h2>Remove</h2>{}", &record.name, form(visit, &record, "set"), further, remove))
}

fn sessions_of(visit: &Visit<'_>, user: &str) -> Html {
    let end = visit.guarded_button("End all sessions", super::clients::LOSES_CACHE, "end-sessions", &[("user", user)]);
    let (sessions, files) = (url("/sessions", &[("find", user)]), url("/files", &[("user", user)]));
    html!("<h2>Sessions</h2><p>Show this user's {} or {}.</p>{}", link(&sessions, "sessions"), link(&files, "open files"), end)
}

async fn list(visit: &Visit<'_>, kind: Kind) -> Result<Html, Status> {
    let (mut records, mut page_token) = (Vec::new(), String::new());
    loop {
        let page = read(visit, kind, "", page_token).await?;
        records.extend(
            page.records
                .into_iter()
                .filter(|record| visit.matches_filter(&record.name))
                .map(|record| Record::of_message(kind, record)),
        );
        records.sort_by_cached_key(|record| lease::case::fold(&record.name));
        records.truncate(ROWS_MAX + 1);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let (title, columns): (_, &[&str]) = if kind == Kind::Share {
        ("Shares", &["name~", "path~", "size", "comment~"])
    } else if kind == Kind::User {
        ("Users", &["name~", "groups~", "uid", "disabled"])
    } else {
        ("Groups", &["name~", "gid"])
    };
    let row = |record: &Record| {
        let values = cells(columns[1..].iter().map(|key| record.list(key.trim_end_matches('~')).join(", ")).collect());
        [vec![link(&url(visit.path, &[("name", &record.name)]), &record.name)], values].concat()
    };
    Ok(html!(
        r#"<h1>{}</h1><details class="add" {}><summary>Add a {}</summary>{}</details>{}{}{}"#,
        title,
        if visit.refused.is_some() { "open" } else { "" },
        kind.name(),
        form(visit, &Record::new(kind, ""), "add"),
        visit.filter(&[("find", "Name")]),
        table(columns, records.iter().take(ROWS_MAX).map(row), &format!("Found no {}.", kind.name())),
        more(records.len() > ROWS_MAX)
    ))
}

/// The form that adds or changes a record.
fn form(visit: &Visit<'_>, record: &Record, action: &str) -> Html {
    let (is_new, refused) = (action == "add", visit.refused.filter(|form| form.get("action") == action));
    let (mut usual, mut others) = (Vec::new(), Vec::new());
    for (key, of_type) in record.kind.keys().iter().filter(|(key, _)| !FIXED.contains(key)) {
        let place = USUAL.iter().position(|(kind, usual, _)| (*kind, usual) == (record.kind, key));
        let field = Field { key, of_type: *of_type, label: place.map_or("", |place| USUAL[place].2), is_new }.html(record, refused);
        if place.is_some() || !record.list(key).is_empty() {
            usual.push((matches!(of_type, Type::Flag(_)), place.unwrap_or(USUAL.len()), field));
        } else if !is_new || !matches!(of_type, Type::Flag(_)) {
            // The cluster chooses some flags of a new share, so a box could show the wrong state.
            others.push(field);
        }
    }
    usual.sort_by_key(|(is_flag, place, _)| (*is_flag, *place));
    let others = (!others.is_empty())
        .then(|| html!(r#"<details><summary>More keys</summary><div class="fields">{}</div></details>"#, Html::from_iter(others)));
    let typed_name = refused.map_or("", |form| form.get("name"));
    let name = if is_new {
        html!(r#"<label>Name <input name="name" value="{}" required></label>"#, typed_name)
    } else {
        hidden("name", &record.name)
    };
    html!(
        r#"<form method="post" action="{}" class="record" autocomplete="off" autocapitalize="none">{}{}<div class="fields">{}{}</div>{}<button class="main">{}</button></form>"#,
        if is_new { visit.path.to_owned() } else { url(visit.path, &[("name", &record.name)]) },
        visit.form_fields(action),
        Html::from_iter([hidden("kind", record.kind.name()), hidden(ASKS_FIRST, "1")]),
        name,
        usual.into_iter().map(|(.., field)| field).collect::<Html>(),
        others.unwrap_or_default(),
        if is_new { "Add" } else { "Save" }
    )
}

pub(super) fn password_inputs(label: &str, is_required: bool) -> Html {
    let required = if is_required { "required" } else { "" };
    let input = |(label, name): (&str, &str)| {
        html!(r#"<label>{} <input type="password" name="{}" autocomplete="new-password" {}></label>"#, label, name, required)
    };
    [label, "The password again"].into_iter().zip(PASSWORD_FIELDS).map(input).collect()
}

/// The input for one key.
struct Field {
    key: &'static str,
    of_type: Type,
    label: &'static str,
    /// True in the form that adds a record.
    is_new: bool,
}

impl Field {
    fn html(&self, record: &Record, refused: Option<&Fields>) -> Html {
        let ([name, former], present) = (field_names(self.key), shown_value(record, self.key, self.of_type));
        // An untouched field gets the present value, or a second try would undo another's change.
        let value = refused.and_then(|form| form.find(&name).filter(|typed| *typed != form.get(&former))).unwrap_or(&present);
        let label = html!("<span>{} <code>{}</code></span>", self.label, self.key);
        let required = if self.key == "path" { "required" } else { "" };
        let input = if let Type::Flag(_) = self.of_type {
            let (unchecked, checked) = (hidden(&name, "false"), if value == "true" { "checked" } else { "" });
            html!(
                r#"{}<label class="flag"><input type="checkbox" name="{}" value="true" {}>{}</label>"#,
                unchecked,
                &name,
                checked,
                label
            )
        } else if let Type::Choice(words) = self.of_type {
            let option = |word: &&str| html!("<option {}>{}</option>", if *word == value { "selected" } else { "" }, word);
            let options: Html = words.iter().map(option).collect();
            html!(r#"<label>{}<select name="{}"><option value="">default</option>{}</select></label>"#, label, &name, options)
        } else if self.of_type == Type::Password {
            password_inputs(self.label, self.is_new)
        } else {
            html!(r#"<label>{}<input name="{}" value="{}" {}></label>"#, label, &name, value, required)
        };
        html!("{}{}", hidden(&former, &present), input)
    }
}
