//! The pages of sessions and of open files.

use rpc::proto::v1 as pb;
use rpc::proto::v1::management_service_server::ManagementService as _;
use tenure_common::status::sessions;
use tenure_common::status::tasks::OpenFile;
use tonic::{Request, Status};

use super::html::{Html, ROWS_MAX, Visit, cells, failure, html, more, table, warnings};

pub(super) const LOSES_CACHE: &str = "Changes that the client has only cached are lost.";
/// The filter looks through so many sessions.
const SESSIONS_MAX: usize = 100_000;

pub(super) async fn sessions(visit: &Visit<'_>) -> Result<Html, Status> {
    let all = sessions::of_nodes(&visit.site.node().others, &visit.site.surveyor.addresses().await?, SESSIONS_MAX).await;
    let found: Vec<_> = all.rows().filter(|row| row.iter().any(|cell| visit.matches_filter(cell))).take(ROWS_MAX + 1).collect();
    let row = |row: &Vec<String>| {
        let [user, address, node, shares, dialect, _signing, _cipher, opens, age] = &row[..] else { return Vec::new() };
        // An NFS client is a machine that many users share, and a guest has no name.
        let end = (!dialect.starts_with("NFS") && !user.is_empty()).then(|| {
            let consequence = format!("This ends all sessions of this user from this machine. {LOSES_CACHE}");
            visit.guarded_button("End", &consequence, "end-sessions", &[("user", user), ("address", address)])
        });
        [cells([user, address, node, shares, dialect, opens, age].map(String::clone).into()), vec![end.unwrap_or_default()]]
            .concat()
    };
    let silent: Vec<String> =
        all.unanswered.iter().map(|node| format!("{node} does not answer, so its sessions are missing")).collect();
    let columns = ["user~", "address", "node", "shares~", "dialect", "opens#", "for#", ""];
    let listed = table(&columns, found.iter().take(ROWS_MAX).map(row), "Found no session.");
    let filter = visit.filter(&[("find", "User, address or share")]);
    Ok(html!("<h1>Sessions</h1>{}{}{}{}", warnings(&silent), filter, listed, more(found.len() > ROWS_MAX || all.more)))
}

pub(super) async fn open_files(visit: &Visit<'_>) -> Result<Html, Status> {
    let [user, below] = ["user", "below"].map(|name| visit.query.get(name).trim().to_owned());
    let request = pb::ListOpenFilesRequest { after: 0, page_size: u32::try_from(ROWS_MAX).unwrap_or(0), user, below };
    let row = |open: pb::OpenFileEntry| {
        let close = visit.guarded_button("Close", LOSES_CACHE, "close", &[("open", &open.id.to_string())]);
        // The file takes the place of the id, which only commands need.
        let mut row = OpenFile::of(open).row();
        row.swap_remove(0);
        [cells(row), vec![close]].concat()
    };
    let listed = match visit.site.service.list_open_files(Request::new(request)).await.map(tonic::Response::into_inner) {
        Ok(page) => {
            let columns = ["file~", "user~", "address", "node", "protocol", "access", ""];
            html!(
                "{}{}{}",
                warnings(&page.problems),
                table(&columns, page.opens.into_iter().map(row), "Found no open file."),
                more(page.more)
            )
        }
        Err(status) => failure(status.message()),
    };
    Ok(html!("<h1>Open files</h1>{}{}", visit.filter(&[("user", "User"), ("below", "Share or share/folder")]), listed))
}
