//! `tenure share space`.

use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, size, table};
use tenure_common::status::past::{Space, SpaceUse};

use super::STORAGE_WITHIN;
use crate::remote::{Remote, answering_node, cluster};

const ASK_EVERY: Duration = Duration::from_millis(250);
/// A table shows the largest rows, and the JSON has all.
const ROWS_MAX: usize = 50;

/// The arguments of `tenure share space`.
#[derive(Debug, Args)]
pub struct ShareSpace {
    /// The share
    #[arg(value_name = "NAME")]
    name: String,
    /// Count the files now, and wait for the result
    #[arg(long)]
    scan: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
#[serde(transparent)]
struct SpaceReport(Space);

impl Report for SpaceReport {
    fn for_people(&self) -> String {
        let largest = |title: &str, all: &[SpaceUse]| {
            let rows = all.iter().take(ROWS_MAX).map(|row| vec![row.name.clone(), size(Some(row.bytes)), row.files.to_string()]);
            let rest = if all.len() > ROWS_MAX { format!("\n-o json has {} more.", all.len() - ROWS_MAX) } else { String::new() };
            table(&[title, "USED#", "FILES#"], rows) + &rest
        };
        let remarks = self.0.remarks().join(" ");
        if self.0.users.is_empty() {
            return if self.0.has_scan() { format!("The share has no file. {remarks}") } else { remarks };
        }
        [largest("USER", &self.0.users), largest("FOLDER", &self.0.folders), remarks].join("\n\n")
    }
}

pub(super) async fn show(asked: &ShareSpace) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?.keeping_connections();
    let patient = cluster.clone().within(STORAGE_WITHIN);
    let request = |scans| pb::ReadSpaceUseRequest { share: asked.name.clone(), scans };
    let endpoint = answering_node(&cluster).await?;
    let mut answer = patient.read_space_use(&endpoint, request(asked.scan)).await.map_err(Failure::unanswered)?;
    // Only the node that scans knows of the scan.
    while answer.is_scanning && (asked.scan || answer.scan.is_none()) {
        tokio::time::sleep(ASK_EVERY).await;
        answer = patient.read_space_use(&endpoint, request(false)).await.map_err(Failure::unanswered)?;
    }
    let has_failed = !answer.problem.is_empty();
    print(&SpaceReport(answer.into()), asked.remote.output)?;
    if has_failed { Err(Failure::Refused("the scan has failed".to_owned())) } else { Ok(()) }
}
