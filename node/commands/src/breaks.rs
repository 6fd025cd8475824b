//! `tenure break top`: the files that clients take from each other most.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, roughly, table};
use tenure_common::status::leases::file_name;
use tenure_sdk::Admin;

use super::remote::{Remote, cluster};

/// The subcommands of `tenure break`.
#[derive(Debug, Subcommand)]
pub enum Break {
    /// List the files with the most breaks since the answering node started
    Top(BreakTop),
}

/// The arguments of `tenure break top`.
#[derive(Debug, Args)]
pub struct BreakTop {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "20", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See `tenure break top`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ContendedReport {
    /// The files, the worst first.
    files: Vec<ContendedFile>,
}

/// A file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct ContendedFile {
    /// The file, as `vol1/<id>`.
    file: String,
    /// Its path, for display.
    name: String,
    /// How often clients were told to give something up.
    breaks: u64,
    /// How often they did not answer in time.
    timeouts: u64,
    /// How long ago the last time was, in milliseconds.
    last_ago_ms: u64,
}

/// What one node has counted since it was started: every node carries out everything.
pub(super) async fn top(cluster: &Admin, limit: u32) -> Result<ContendedReport, Failure> {
    let answer = cluster.contended(limit).await.map_err(Failure::unanswered)?;
    let files = answer.files.into_iter().map(|entry| ContendedFile {
        file: entry.file.as_ref().map(file_name).unwrap_or_default(),
        name: entry.name,
        breaks: entry.breaks,
        timeouts: entry.timeouts,
        last_ago_ms: entry.last_ago_ms,
    });
    Ok(ContendedReport { files: files.collect() })
}

impl Report for ContendedReport {
    fn for_people(&self) -> String {
        if self.files.is_empty() {
            return "No breaks since the node was started".to_owned();
        }
        let rows = self.files.iter().map(|file| {
            let last = format!("{} ago", roughly(Duration::from_millis(file.last_ago_ms)));
            vec![file.name.clone(), file.breaks.to_string(), file.timeouts.to_string(), last, file.file.clone()]
        });
        table(&["FILE", "BREAKS#", "TIMED OUT#", "LAST", "ID"], rows)
    }
}

/// `tenure break`.
pub(crate) async fn run(verb: &Break) -> Result<(), Failure> {
    let Break::Top(asked) = verb;
    print(&top(&cluster(&asked.remote)?, asked.limit).await?, asked.remote.output)
}
