//! `tenure file list`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, table};
use tenure_common::status::tasks::OpenFile;

use crate::remote::{Remote, cluster};

/// How long a node may take to collect one page from all nodes.
const PAGE_WITHIN: Duration = Duration::from_secs(20);

/// The arguments of `tenure file list`.
#[derive(Debug, Args)]
pub struct FileList {
    /// Only this share or folder, as projects/plans, a UNC path, or the path on a drive or on a
    /// node
    #[arg(value_name = "PATH")]
    below: Option<String>,
    /// Only this user's files
    #[arg(long, short, value_name = "NAME")]
    user: Option<String>,
    /// Only files whose path contains this text, in any case
    #[arg(long, value_name = "TEXT")]
    find: Option<String>,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    limit: usize,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Default, Serialize)]
struct OpenFiles {
    opens: Vec<OpenFile>,
    /// True if the limit has cut the list short.
    more: bool,
    /// One sentence for each node whose opens are missing.
    problems: BTreeSet<String>,
}

impl Report for OpenFiles {
    fn for_people(&self) -> String {
        let mut text = match &self.opens[..] {
            [] if !self.more => "Found no open file.".to_owned(),
            opens => table(&["OPEN", "USER", "ADDRESS", "NODE", "PROTOCOL", "ACCESS", "FILE"], opens.iter().map(OpenFile::row)),
        };
        text.extend(self.more.then_some("\nThere are more: --limit shows them."));
        text
    }
}

pub(super) async fn run(asked: &FileList) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?.keeping_connections();
    let (patient, mut all) = (cluster.clone().within(PAGE_WITHIN), OpenFiles::default());
    let [user, below] = [&asked.user, &asked.below].map(|text| text.clone().unwrap_or_default());
    let mut request = pb::ListOpenFilesRequest { after: 0, page_size: u32::try_from(asked.limit).unwrap_or(0), user, below };
    loop {
        let text = asked.find.clone().unwrap_or_default();
        let search = pb::SearchOpenFilesRequest { page: Some(request.clone()), text, is_forwarded: false };
        let found = cluster.repeating(|endpoint| patient.search_open_files(endpoint, search.clone())).await;
        let page = found.map_err(Failure::unanswered)?.page.unwrap_or_default();
        request.after = page.opens.last().map_or(u64::MAX, |last| last.id);
        all.opens.extend(page.opens.into_iter().map(OpenFile::of));
        all.problems.extend(page.problems);
        all.more = page.more || all.opens.len() > asked.limit;
        if !page.more || all.opens.len() >= asked.limit {
            break;
        }
    }
    all.opens.truncate(asked.limit);
    print(&all, asked.remote.output)?;
    Failure::if_incomplete(Vec::from_iter(all.problems))
}
