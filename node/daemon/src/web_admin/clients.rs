//! The pages of sessions and of open files.

use std::time::Duration;

use lease::Catalog;
use maud::{Markup, html};
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record, key};
use tenure_common::output::roughly;
use tenure_common::status::sessions::{self, SessionReport, SessionsReport};
use tenure_common::status::tasks::OpenFile;
use tonic::Status;

use super::form::{Action, url};
use super::frame::{Visit, failure, warnings};
use super::listing::{Cell, Listing, Row};

pub(super) const LOSES_CACHE: &str = "Changes that the client has only cached are lost.";
/// The search looks through so many sessions.
const SESSIONS_MAX: usize = 100_000;

/// The sessions of the node with this name, or else of all nodes.
pub(super) async fn sessions_at(visit: &Visit<'_>, node: Option<&str>) -> Result<SessionsReport, Status> {
    let mut addresses = visit.site.surveyor.addresses().await?;
    addresses.retain(|id, _| node.is_none_or(|node| NodeId::new(*id).to_string() == node));
    Ok(sessions::of_nodes(&visit.site.node().others, &addresses, SESSIONS_MAX).await)
}

fn missing_sessions(report: &SessionsReport) -> Markup {
    let silent = report.unanswered.iter().map(|node| format!("{node} does not answer, so its sessions are missing"));
    let cut = report.more.then(|| format!("only the first {SESSIONS_MAX} sessions are listed"));
    warnings(&silent.chain(cut).collect::<Vec<_>>())
}

pub(super) async fn session_list(visit: &Visit<'_>, node: Option<&str>) -> Result<Markup, Status> {
    let report = sessions_at(visit, node).await?;
    let row = |session: SessionReport| {
        let SessionReport { user, address, node, shares, dialect, opens, age_seconds, .. } = session;
        // An NFS client is a machine that many users share, and a guest has no name.
        let ending = (!dialect.starts_with("NFS") && !user.is_empty()).then(|| (user.clone(), address.clone()));
        let url = (!user.is_empty()).then(|| url("/files", &[("user", &user)]));
        let mut cells = Vec::from([user, address, node, shares.join(", "), dialect].map(Cell::from));
        cells.push(Cell::number(opens));
        cells.push(Cell::amount(age_seconds, roughly(Duration::from_secs(age_seconds))));
        Row { cells, url, item: ending }
    };
    let end_button = |ending: &Option<(String, String)>| {
        let Some((user, address)) = ending else { return html! {} };
        let consequence = format!("This ends all sessions of this user from this machine. {LOSES_CACHE}");
        visit.guarded_button("End", &consequence, Action::EndSessions, &[("user", user), ("address", address)])
    };
    let listing = Listing {
        columns: &["user~", "address", "node", "shares~", "dialect", "opens#", "for#", ""],
        noun: "session",
        search: &[("find", "User, address or share")],
    };
    Ok(html! { (missing_sessions(&report)) (listing.show(visit, report.sessions.into_iter().map(row).collect(), end_button)) })
}

pub(super) async fn sessions(visit: &Visit<'_>) -> Result<Markup, Status> {
    let node = visit.query.find("node");
    Ok(html! { h1 { "Sessions" @if let Some(node) = node { " of " (node) } } (session_list(visit, node).await?) })
}

/// The list of a file's opens. It searches by the last name alone, because an open may be listed
/// under a nested share.
pub(super) fn url_of_opens(path: &str) -> String {
    let name = path.rsplit(['/', '\\']).find(|name| !name.is_empty()).unwrap_or(path);
    url("/files", &[("file", name)])
}

/// Drops the user's folder: the list's `homes/ann/a.txt` is `homes/a.txt` to a client.
fn path_for_clients(catalog: &Catalog, listed: &str) -> String {
    let mut names = listed.split('/');
    let share = names.next().unwrap_or_default();
    let path = Record::find(catalog, Kind::Share, share).and_then(|share| share.parsed::<String>(key::PATH)).unwrap_or_default();
    let home_depth = path.split('/').skip_while(|name| !name.contains("%U") && !name.contains("%D")).count();
    [share].into_iter().chain(names.skip(home_depth)).collect::<Vec<_>>().join("/")
}

pub(super) async fn open_files(visit: &Visit<'_>) -> Markup {
    let [user, below] = ["user", "below"].map(|name| visit.query.get(name).trim().to_owned());
    let request = pb::ListOpenFilesRequest { after: 0, page_size: 0, user, below };
    let catalog = visit.site.node().applied();
    let row = |open: pb::OpenFileEntry| {
        let item = open.id;
        let mut texts = OpenFile::of(open).row();
        // The file comes first, and the open's id last.
        let last = texts.len() - 1;
        texts.swap(0, last);
        let url = Some(url("/why", &[("path", &path_for_clients(&catalog, &texts[0]))]));
        Row { cells: texts.into_iter().map(Cell::from).collect(), url, item }
    };
    let close_button = |open: &u64| visit.guarded_button("Close", LOSES_CACHE, Action::Close, &[("open", &open.to_string())]);
    let listing = Listing {
        columns: &["file~", "user~", "address", "node", "protocol", "access", "open", ""],
        noun: "open file",
        search: &[("file", "Part of the file's name"), ("user", "User"), ("below", "Share, or the path of a folder")],
    };
    html! {
        h1 { "Open files" }
        @match visit.site.node().open_files(request, visit.query.get("file")).await {
            Ok(page) => {
                (warnings(&page.problems))
                @if page.more { p.small { "These are the " (page.opens.len()) " oldest opens. The search looks through all." } }
                (listing.show(visit, page.opens.into_iter().map(row).collect(), close_button))
            }
            Err(status) => { (listing.search_form(visit)) (failure(status.message())) }
        }
    }
}
