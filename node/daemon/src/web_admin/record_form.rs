//! The form that adds or changes a share, a user, a group or the server. Its fields follow from the
//! catalog's keys.

use maud::{Markup, html};
use tenure_catalog::key::Flag;
use tenure_catalog::{Kind, Record, Type};
use tonic::Status;

use super::changes::{ALWAYS, ASKS_FIRST, CANCEL};
use super::form::{Action, Fields, url};
use super::frame::{Visit, hidden};
use super::key_help::{GROUPS, KeyGroup};

/// The key, label and help of each field of a user.
const OF_USER: [[&str; 3]; 5] = [
    ["password", "New password", ""],
    ["groups", "Groups", "Separate them with commas."],
    ["uid", "Unix user id", "NFS and shares with Unix permissions need it."],
    ["gid", "Unix group id", "The user's primary group."],
    ["disabled", "Cannot log on", "The user keeps the password, the groups and the files."],
];
const OF_SERVER: [[&str; 3]; 4] = [
    ["encrypt", "Require encryption", "For all shares. It keeps out SMB 2, guests and anonymous clients."],
    ["prefer_encryption", "Prefer encryption", "For all shares. Clients that cannot encrypt still get in."],
    ["min_dialect", "Oldest SMB dialect", "`2.0.2`, which is the default, `2.1`, `3.0`, `3.0.2` or `3.1.1`."],
    [
        "unknown_users_as_guests",
        "Unknown users are guests",
        "They can use shares with `anonymous`. A wrong password is still refused.",
    ],
];
const GID: [&str; 3] = ["gid", "Unix group id", "Shares for Linux need it."];
/// A group's own page changes its members one by one.
const FIRST_MEMBERS: [&str; 3] = ["members", "First members", "Separate them with commas."];
/// The fields for a new password and for its repetition.
pub(super) const PASSWORD_FIELDS: [&str; 2] = ["key.password", "repeated"];
/// A cancelled plan comes back without its password, and with this field.
pub(super) const HAD_PASSWORD: &str = "had_password";

/// The fields of a key: one for the typed value, and one for the value that the form has shown.
pub(super) fn field_names(key: &str) -> [String; 2] {
    [format!("key.{key}"), format!("was.{key}")]
}

/// True for both fields of a key whose value the administrator has left as it was.
pub(super) fn is_untouched(form: &Fields, field: &str) -> bool {
    field.strip_prefix("key.").or_else(|| field.strip_prefix("was.")).is_some_and(|key| typed_value(form, key).is_none())
}

pub(super) fn shown_value(record: &Record, key: &'static str, of_type: Type) -> String {
    Flag::of(key, of_type).map_or_else(|| record.list(key).join(", "), |flag| record.flag(&flag).to_string())
}

/// The form for [`Action::Add`] or [`Action::Set`].
pub(super) fn form(visit: &Visit<'_>, record: &Record, action: Action) -> Markup {
    let is_new = action == Action::Add;
    let refused = visit.refused_form(action);
    let is_share = record.kind == Kind::Share;
    let fields: &[[&str; 3]] = match (record.kind == Kind::User, is_new) {
        (true, _) => &OF_USER,
        (false, _) if record.kind == Kind::Server => &OF_SERVER,
        (false, true) => &[GID, FIRST_MEMBERS],
        (false, false) => &[GID],
    };
    let shows_plan = is_share || record.kind == Kind::Server;
    let target = if is_new || record.name.is_empty() { visit.path.to_owned() } else { url(visit.path, &[("name", &record.name)]) };
    let submit = if is_new {
        "Add"
    } else if shows_plan {
        "Show the plan"
    } else {
        "Save"
    };
    html! {
        form.record method="post" action=(target) autocapitalize="none" {
            (visit.form_fields(action))
            (hidden("kind", record.kind.name()))
            (hidden(ASKS_FIRST, if shows_plan { ALWAYS } else { "1" }))
            @if !is_new { (hidden("name", &record.name)) }
            fieldset disabled[!visit.is_administrator()] {
                @if is_share {
                    @for (place, group) in GROUPS.iter().enumerate() { (key_group(record, group, place == 0, refused)) }
                } @else {
                    div.fields {
                        @if is_new {
                            label { span { "Name" } input name="name" value=(refused.map_or("", |form| form.get("name"))) required; }
                        }
                        @for [key, label, help] in fields.iter().filter(|[key, ..]| visit.is_administrator() || *key != "password") { (Field { key, label, help, default: "", is_new }.input(record, refused)) }
                    }
                }
            }
            @if visit.is_administrator() { button.main { (submit) } }
        }
    }
}

/// A group of keys is folded unless it is the first, or a refused form has changed one of its keys.
fn key_group(share: &Record, group: &KeyGroup, is_first: bool, refused: Option<&Fields>) -> Markup {
    // Another id would cut a share off from its open files.
    let keys = || group.keys.iter().filter(|help| help.key != "id");
    let set: Vec<&str> = keys().filter(|help| !share.list(&help.key).is_empty()).map(|help| help.key.as_str()).collect();
    let was_edited = refused.is_some_and(|form| keys().any(|help| typed_value(form, &help.key).is_some()));
    html! {
        details.keys open[is_first || was_edited] {
            summary { (group.title) @if !set.is_empty() { " " span.small { "set: " (set.join(", ")) } } }
            div.fields {
                @for help in keys() {
                    (Field { key: &help.key, label: &help.label, help: &help.help, default: &help.default, is_new: false }.input(share, refused))
                }
            }
        }
    }
}

/// The value of a field that the administrator has changed.
fn typed_value<'a>(form: &'a Fields, key: &str) -> Option<&'a str> {
    let [name, former] = field_names(key);
    form.find(&name).filter(|typed| *typed != form.get(&former))
}

/// The new password of a form, which has it twice.
pub(super) fn new_password_in(form: &Fields) -> Result<&str, Status> {
    let [typed, repeated] = PASSWORD_FIELDS.map(|field| form.get(field));
    if typed.trim().is_empty() || typed != repeated {
        return Err(Status::invalid_argument("The two passwords differ or are blank. Nothing was changed."));
    }
    Ok(typed)
}

pub(super) fn password_inputs(label: &str, is_required: bool) -> Markup {
    html! {
        @for (label, name) in [label, "The password again"].into_iter().zip(PASSWORD_FIELDS) {
            label { span { (label) } input type="password" name=(name) autocomplete="new-password" required[is_required]; }
        }
    }
}

/// The input for one key.
struct Field<'a> {
    key: &'a str,
    label: &'a str,
    help: &'a str,
    /// Empty if the key is unset by default.
    default: &'a str,
    /// True in the form that adds a record.
    is_new: bool,
}

impl Field<'_> {
    fn input(&self, record: &Record, refused: Option<&Fields>) -> Markup {
        let Ok((key, of_type)) = record.kind.key(self.key) else { return html! {} };
        let [name, former] = field_names(key);
        let present = shown_value(record, key, of_type);
        // An untouched field gets the present value, or a second try would undo another's change.
        let value = refused.and_then(|form| typed_value(form, key)).unwrap_or(&present);
        // After a refusal the administrator has been told of each conflict, but not after Cancel.
        let cancelled = refused.filter(|form| form.find(CANCEL).is_some() && typed_value(form, key).is_some());
        let seen = cancelled.map_or(present.as_str(), |form| form.get(&former));
        let label = html! { span { (self.label) " " code { (key) } } };
        let default = match self.default {
            "true" => "on",
            "false" => "off",
            other => other,
        };
        let help = html! {
            small {
                @for (place, part) in self.help.split('`').enumerate() {
                    @if place % 2 == 1 { code { (part) } } @else { (part) }
                }
                @if !default.is_empty() { " Default: " (default) "." }
            }
        };
        html! {
            (hidden(&former, seen))
            @if let Type::Flag(_) = of_type {
                (hidden(&name, "false"))
                label.flag { input type="checkbox" name=(name) value="true" checked[value == "true"]; (label) (help) }
            } @else if let Type::Choice(words) = of_type {
                label {
                    (label)
                    select name=(name) {
                        option value="" { "default" }
                        @for word in words { option selected[*word == value] { (word) } }
                    }
                    (help)
                }
            } @else if of_type == Type::Password {
                // The page cannot show the typed password again, so it requires it. Otherwise the
                // next Save would skip it.
                @if refused.is_some_and(|form| !form.get(&name).is_empty() || form.find(HAD_PASSWORD).is_some()) {
                    (password_inputs("Type the new password once more", true))
                } @else {
                    (password_inputs(self.label, self.is_new))
                }
            } @else {
                label { (label) input name=(name) value=(value); (help) }
            }
        }
    }
}
