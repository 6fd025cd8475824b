//! `tenure audit`.

use std::io::Write as _;

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, table};
use tenure_common::status::audit::{Event, csv, time_range};

use crate::file::versions::fail_with;
use crate::remote::{Remote, cluster};
use crate::share::STORAGE_WITHIN;

const DEFAULT_LIMIT: usize = 100;

/// The arguments of `tenure audit`.
#[derive(Debug, Args)]
pub struct Audit {
    /// A share, folder or file, as projects/plans or a UNC path; by default all shares
    #[arg(value_name = "PATH")]
    path: Option<String>,
    /// Parts of the path
    #[arg(long, value_name = "TEXT")]
    find: Option<String>,
    /// A user's name or uid
    #[arg(long, short, value_name = "NAME")]
    user: Option<String>,
    /// create, write, rename, link, permissions, delete, undelete or restore; commas separate
    /// several
    #[arg(long, value_name = "ACTION")]
    action: Option<String>,
    /// From this time on, as 2027-01-08, '2027-01-08 14:05' in UTC, or an age such as 2h or 7d
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Up to this time
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Show only the newest events; by default 100, and all with --csv
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Print CSV for a spreadsheet
    #[arg(long, conflicts_with = "output")]
    csv: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Default, Serialize)]
struct Found {
    /// The newest is first.
    events: Vec<Event>,
    /// True if older events may match too.
    more: bool,
    /// The reasons why events may be missing.
    problems: Vec<String>,
}

impl Report for Found {
    fn for_people(&self) -> String {
        if self.events.is_empty() {
            return "Found no event. Only a share with the key audit_keep records them.".to_owned();
        }
        let more = if self.more { "\nOlder events match too: raise --limit, or narrow the search." } else { "" };
        table(&["TIME (UTC)", "USER", "ACTION", "FILE", "FROM"], self.events.iter().map(Event::row)) + more
    }
}

pub(crate) async fn run(asked: &Audit) -> Result<(), Failure> {
    let [path, text, user, action, since, until] =
        [&asked.path, &asked.find, &asked.user, &asked.action, &asked.since, &asked.until]
            .map(|text| text.clone().unwrap_or_default());
    let (since_micros, before_micros) = time_range(&since, &until).map_err(Failure::Usage)?;
    let mut request = pb::SearchAuditRequest { path, text, user, action, since_micros, before_micros, page_size: 0 };
    let mut left = asked.limit.map_or(if asked.csv { usize::MAX } else { DEFAULT_LIMIT }, |limit| limit as usize);

    let cluster = cluster(&asked.remote)?.keeping_connections();
    let patient = cluster.clone().within(STORAGE_WITHIN);
    let mut found = Found { more: true, ..Found::default() };
    let mut is_first = true;
    while found.more && left > 0 {
        request.page_size = u32::try_from(left).unwrap_or(0);
        let page =
            cluster.repeating(|endpoint| patient.search_audit(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
        request.before_micros = page.events.last().map_or(0, |oldest| oldest.unix_micros);
        found.more = page.more || page.events.len() > left;
        let events: Vec<Event> = page.events.into_iter().take(left).map(Event::from).collect();
        left -= events.len();
        let new: Vec<String> = page.problems.into_iter().filter(|problem| !found.problems.contains(problem)).collect();
        found.problems.extend(new);
        if !asked.csv {
            found.events.extend(events);
            continue;
        }
        match std::io::stdout().write_all(&csv(&events, std::mem::take(&mut is_first))) {
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => return Ok(()),
            written => written.map_err(|error| Failure::Refused(format!("cannot print: {error}")))?,
        }
    }
    if !asked.csv {
        print(&found, asked.remote.output)?;
    }
    fail_with(&found.problems, "events may be missing".to_owned())
}
