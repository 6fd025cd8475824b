//! Builds the pages. Text becomes [`Html`] only by being escaped, so users' text stays text.

use std::fmt;

use tenure_common::output::html::escaped;
use tenure_common::status::ClusterReport;

use super::Site;
use super::form::Fields;
use super::logons::Logon;
use crate::web::page;

/// The rows of one table. A filter or a link leads to the others.
pub(super) const ROWS_MAX: usize = 200;
const TABS: [(&str, &str); 7] = [
    ("/", "Overview"),
    ("/shares", "Shares"),
    ("/users", "Users"),
    ("/groups", "Groups"),
    ("/sessions", "Sessions"),
    ("/files", "Open files"),
    ("/changes", "Changes"),
];

#[derive(Debug, Clone, Default)]
pub(super) struct Html(String);

impl<T: AsRef<str>> From<T> for Html {
    fn from(text: T) -> Html {
        Html(escaped(text.as_ref()))
    }
}

impl FromIterator<Html> for Html {
    fn from_iter<I: IntoIterator<Item = Html>>(parts: I) -> Html {
        Html(parts.into_iter().map(|part| part.0).collect())
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Html {
    /// For [`html!`] alone.
    pub(super) fn of_template(markup: fmt::Arguments<'_>) -> Html {
        Html(markup.to_string())
    }
}

/// Like `format!`, but escapes each argument that is not [`Html`] yet. `concat!` keeps the template
/// from capturing variables, which would not be escaped.
macro_rules! html {
    ($template:literal $(, $argument:expr)* $(,)?) => {
        Html::of_template(format_args!(concat!($template, "") $(, Html::from($argument))*))
    };
}
pub(super) use html;

pub(super) fn cells(row: Vec<String>) -> Vec<Html> {
    row.into_iter().map(|cell| tenure_common::output::printable(&cell).into()).collect()
}

/// A table with columns as on the status page, or the sentence `if_empty`.
pub(super) fn table(columns: &[&'static str], rows: impl IntoIterator<Item = Vec<Html>>, if_empty: &str) -> Html {
    let (mut rows, mut markup) = (rows.into_iter().peekable(), String::new());
    if rows.peek().is_none() {
        return html!("<p>{}</p>", if_empty);
    }
    page::table_of_html(&mut markup, columns, rows.map(|row| row.into_iter().map(|cell| cell.0).collect()));
    Html(markup)
}

pub(super) fn notices(report: &ClusterReport) -> Html {
    let mut markup = String::new();
    page::notices(&mut markup, report);
    Html(markup)
}

pub(super) fn link(url: &str, text: &str) -> Html {
    html!(r#"<a href="{}">{}</a>"#, url, text)
}

pub(super) fn hidden(name: &str, value: &str) -> Html {
    html!(r#"<input type="hidden" name="{}" value="{}">"#, name, value)
}

pub(super) fn failure(sentence: &str) -> Html {
    html!(r#"<p class="message bad" role="alert">{}</p>"#, sentence)
}

pub(super) fn warnings(sentences: &[String]) -> Html {
    sentences.iter().map(|sentence| html!(r#"<p class="message warning">Warning: {}</p>"#, sentence)).collect()
}

/// Says that a table has only its first rows.
pub(super) fn more(is_cut: bool) -> Html {
    if is_cut {
        html!(r#"<p class="small">These are the first {}. The filter finds the others.</p>"#, ROWS_MAX.to_string())
    } else {
        Html::default()
    }
}

pub(super) fn document(title: &str, body: Html) -> Html {
    html!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{}</title><link rel="stylesheet" href="/style.css"></head>
<body>{}</body></html>
"#,
        title,
        body
    )
}

pub(super) fn logon_page(message: Html, user: &str) -> Html {
    let body = html!(
        r#"<main class="logon"><h1>Tenure</h1>{}<form method="post" action="/logon" class="fields">
<label>Administrator <input name="user" value="{}" autocomplete="username" autocapitalize="none" required autofocus></label>
<label>Password <input name="password" type="password" autocomplete="current-password" required></label>
<button class="main">Log on</button></form></main>"#,
        message,
        user
    );
    document("Log on to Tenure", body)
}

/// One request of an administrator for a page.
pub(super) struct Visit<'a> {
    pub(super) site: &'a Site,
    pub(super) logon: &'a Logon,
    pub(super) path: &'a str,
    pub(super) query: &'a Fields,
    /// A form that was refused. The page shows its values again.
    pub(super) refused: Option<&'a Fields>,
}

impl Visit<'_> {
    /// The hidden fields that every form needs.
    pub(super) fn form_fields(&self, action: &str) -> Html {
        let random = rand::random::<u64>().to_string();
        [hidden("action", action), hidden("token", &self.logon.form_token()), hidden("random", &random)].into_iter().collect()
    }

    /// A button that sends an action with these fields.
    pub(super) fn button(&self, label: &str, action: &str, fields: &[(&str, &str)]) -> Html {
        let fields: Html = fields.iter().map(|(name, value)| hidden(name, value)).collect();
        html!(r#"<form method="post">{}{}<button>{}</button></form>"#, self.form_fields(action), fields, label)
    }

    /// A [button](Visit::button) that first shows its consequence and asks to confirm.
    pub(super) fn guarded_button(&self, label: &str, consequence: &str, action: &str, fields: &[(&str, &str)]) -> Html {
        let button = self.button("Confirm", action, fields);
        html!(r#"<details class="guard"><summary>{}</summary><p>{}</p>{}</details>"#, label, consequence, button)
    }

    /// A form that narrows the page's table. Each field has a name and a label.
    pub(super) fn filter(&self, fields: &[(&str, &str)]) -> Html {
        let input = |(name, label): &(&str, &str)| {
            html!(
                r#"<input type="search" name="{0}" value="{1}" placeholder="{2}" aria-label="{2}">"#,
                name,
                self.query.get(name),
                label
            )
        };
        let record: Html = self.query.find("name").into_iter().map(|name| hidden("name", name)).collect();
        html!(r#"<form class="filter">{}{}<button>Filter</button></form>"#, record, fields.iter().map(input).collect::<Html>())
    }

    /// True if the text contains that of the filter `find`, in any case.
    pub(super) fn matches_filter(&self, text: &str) -> bool {
        lease::case::fold(text).contains(&lease::case::fold(self.query.get("find").trim()))
    }

    /// The whole page, with the result of an action above its content.
    pub(super) fn frame(&self, message: Html, content: Html) -> Html {
        let tab = |(path, title): &(&str, &str)| {
            html!(r#"<a href="{}" aria-current="{}">{}</a>"#, path, if *path == self.path { "page" } else { "false" }, title)
        };
        let (config, title) =
            (&self.site.node().config, TABS.iter().find(|(path, _)| *path == self.path).map_or("", |(_, title)| title));
        let body = html!(
            r#"<header><strong>{}</strong><span class="small">{} through {}</span>{}</header><nav>{}</nav><main>{}{}</main>"#,
            &config.cluster,
            &self.logon.name,
            config.node.to_string(),
            self.button("Log off", "log-off", &[]),
            TABS.iter().map(tab).collect::<Html>(),
            message,
            content
        );
        document(&format!("{}: {title}", config.cluster), body)
    }
}
