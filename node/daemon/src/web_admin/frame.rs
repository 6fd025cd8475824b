//! The frame of all pages, and the parts that several pages have. The templates escape all text.

use identity::auth::PageRole;
use maud::{DOCTYPE, Markup, html};
use tenure_common::output::{clock, printable};

use super::Site;
use super::form::{Action, Fields, url};
use super::logons::Logon;
use super::page_words::in_page_words;
use crate::web::page;

const TABS: [(&str, &str); 14] = [
    ("/", "Overview"),
    ("/shares", "Shares"),
    ("/users", "Users"),
    ("/groups", "Groups"),
    ("/sessions", "Sessions"),
    ("/files", "Open files"),
    ("/why", "Check access"),
    ("/restore", "Restore"),
    ("/audit", "Audit"),
    ("/space", "Space"),
    ("/traffic", "Traffic"),
    ("/changes", "Changes"),
    ("/roles", "Roles"),
    ("/server", "Server"),
];

/// The content of a page.
pub(super) struct Page {
    pub(super) content: Markup,
    /// The browser loads the page again after so many seconds.
    pub(super) refresh_seconds: Option<u32>,
}

impl From<Markup> for Page {
    fn from(content: Markup) -> Page {
        Page { content, refresh_seconds: None }
    }
}

/// Text that users have chosen, with its hidden characters made visible.
pub(super) fn text(text: &str) -> Markup {
    html! { (printable(text)) }
}

/// A sentence of a service, which names pages in place of commands.
pub(super) fn advice(sentence: &str) -> Markup {
    text(&in_page_words(sentence))
}

pub(super) fn cells(row: &[String]) -> Vec<Markup> {
    row.iter().map(|cell| text(cell)).collect()
}

/// A table with columns as on the status page, or the sentence `if_empty`.
pub(super) fn table(columns: &[&str], rows: impl IntoIterator<Item = Vec<Markup>>, if_empty: &str) -> Markup {
    table_with_titles(columns, |title| html! { (title) }, rows, if_empty)
}

/// Like [`table`]. `heading` makes the head of a column from its title.
pub(super) fn table_with_titles(
    columns: &[&str],
    heading: impl Fn(&str) -> Markup,
    rows: impl IntoIterator<Item = Vec<Markup>>,
    if_empty: &str,
) -> Markup {
    let mut rows = rows.into_iter().peekable();
    if rows.peek().is_none() {
        return html! { p { (if_empty) } };
    }
    page::table(columns, heading, rows)
}

pub(super) fn link(url: &str, label: &str) -> Markup {
    html! { a href=(url) { (text(label)) } }
}

pub(super) fn hidden(name: &str, value: &str) -> Markup {
    html! { input type="hidden" name=(name) value=(value); }
}

/// The age of a page whose content can change by itself.
pub(super) fn as_of_now() -> Markup {
    html! { p.small { "As of " (clock(identity::domain::now() * 1000)) " UTC." } }
}

pub(super) fn failure(sentence: &str) -> Markup {
    html! { p.message.bad role="alert" { (advice(sentence)) } }
}

pub(super) fn success(sentence: &str, caveats: &[String]) -> Markup {
    html! {
        p.message.good role="status" { (text(sentence)) }
        (warnings(caveats))
    }
}

pub(super) fn warnings(sentences: &[String]) -> Markup {
    html! { @for sentence in sentences { p.message.warning { "Warning: " (advice(sentence)) } } }
}

pub(super) fn document(title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (title) }
                link rel="stylesheet" href="/style.css";
            }
            body { (body) }
        }
    }
}

/// `next` is the page that the user has asked for, and `typed` a form that was sent to it.
pub(super) fn logon_page(message: &Markup, user: &str, next: &str, typed: &str) -> Markup {
    let body = html! {
        main.logon {
            h1 { "Tenure" }
            (message)
            form.fields method="post" action="/logon" {
                (hidden("next", next))
                (hidden("typed", typed))
                label { "User " input name="user" value=(user) autocomplete="username" autocapitalize="none" required autofocus; }
                label { "Password " input name="password" type="password" autocomplete="current-password" required; }
                button.main { "Log on" }
            }
            p { a href="/password" { "Change your own password" } }
        }
    };
    document("Log on to Tenure", &body)
}

/// One request for a page, of a user who is logged on.
pub(super) struct Visit<'a> {
    pub(super) site: &'a Site,
    pub(super) logon: &'a Logon,
    pub(super) path: &'a str,
    pub(super) query: &'a Fields,
    /// A form that was refused or cancelled. The page shows its values again.
    pub(super) refused: Option<&'a Fields>,
}

impl Visit<'_> {
    pub(super) fn is_administrator(&self) -> bool {
        self.logon.role == PageRole::Administrator
    }

    /// The gate refuses any other form, so the pages offer none.
    pub(super) fn may(&self, action: Action) -> bool {
        self.logon.role >= action.needs()
    }

    /// The address of this page, with these fields of its query replaced. An empty value removes one.
    pub(super) fn url_with(&self, changed: &[(&str, &str)]) -> String {
        let kept = self.query.iter().filter(|(name, _)| changed.iter().all(|(other, _)| other != name));
        let query: Vec<_> = kept.chain(changed.iter().copied()).filter(|(_, value)| !value.is_empty()).collect();
        url(self.path, &query)
    }

    /// A field of a search form, with the value from the page's query.
    pub(super) fn query_field(&self, name: &str, label: &str, help: &str) -> Markup {
        html! { label { span { (label) } input name=(name) value=(self.query.get(name)); small { (help) } } }
    }

    /// The refused form, if it has this action.
    pub(super) fn refused_form(&self, action: Action) -> Option<&Fields> {
        self.refused.filter(|form| form.action() == Some(action))
    }

    /// The hidden fields that every form needs.
    pub(super) fn form_fields(&self, action: Action) -> Markup {
        html! {
            (hidden("action", action.into()))
            (hidden("token", &self.logon.form_token()))
            (hidden("random", &rand::random::<u64>().to_string()))
        }
    }

    /// A button that sends an action with these fields.
    pub(super) fn button(&self, label: &str, action: Action, fields: &[(&str, &str)]) -> Markup {
        html! {
            @if self.may(action) {
                form method="post" {
                    (self.form_fields(action))
                    @for (name, value) in fields { (hidden(name, value)) }
                    button { (label) }
                }
            }
        }
    }

    /// A [button](Visit::button) that first shows its consequence and asks to confirm.
    pub(super) fn guarded_button(&self, label: &str, consequence: &str, action: Action, fields: &[(&str, &str)]) -> Markup {
        html! {
            @if self.may(action) {
                details.guard {
                    summary { (label) }
                    p { (consequence) }
                    (self.button("Confirm", action, fields))
                }
            }
        }
    }

    /// The whole page, with the result of an action above its content.
    pub(super) fn frame(&self, message: &Markup, content: &Markup) -> Markup {
        let config = &self.site.node().config;
        let (current, title) = TABS.into_iter().find(|(path, _)| *path == self.path).unwrap_or(TABS[0]);
        let role = match self.logon.role {
            PageRole::Viewer => ", who can only read,",
            PageRole::HelpDesk => " of the help desk,",
            PageRole::Administrator => "",
        };
        let body = html! {
            header {
                strong { (config.cluster) }
                span.small { (text(&self.logon.name)) (role) " through " (config.node) }
                form method="post" { (self.form_fields(Action::LogOff)) button { "Log off" } }
            }
            nav {
                @for (path, label) in TABS {
                    a href=(path) aria-current=(if path == current { "page" } else { "false" }) { (label) }
                }
            }
            main { (message) (content) }
        };
        document(&format!("{}: {title}", config.cluster), &body)
    }
}
