//! `tenure share snapshot`.

use std::time::Duration;

use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::quoted;

use crate::commands::remote::{Remote, cluster};
use crate::exit::Failure;
use crate::output::{self, Report, count, printable};

/// The node limits each of its steps. This is longer than all of them together.
const TAKEN_WITHIN: Duration = Duration::from_secs(3 * 3600);

#[derive(Debug, Serialize)]
struct Taken {
    name: String,
    share: String,
    node: String,
    /// The clients whose cached writes the snapshot may lack.
    late: Vec<Late>,
    warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Late {
    client: String,
    user: String,
    /// One of its files.
    path: String,
    files: u64,
}

impl Report for Taken {
    fn for_people(&self) -> String {
        let mut lines = vec![format!("{} has taken the snapshot {} of share {}.", self.node, self.name, quoted(&self.share))];
        if !self.late.is_empty() {
            let row = |late: &Late| vec![late.client.clone(), printable(&late.user), late.files.to_string(), printable(&late.path)];
            lines.push(format!(
                "It may lack the last writes of {} that did not answer in time:",
                count(self.late.len() as u64, "client")
            ));
            lines.push(output::table(&["CLIENT", "USER", "FILES", "ONE OF THEM"], self.late.iter().map(row)));
        }
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {}", printable(warning))));
        lines.join("\n")
    }
}

pub(crate) async fn take(share: &str, remote: &Remote) -> Result<(), Failure> {
    let (cluster, request) = (cluster(remote)?, pb::TakeSnapshotRequest { share: share.to_owned() });
    let patient = cluster.clone().within(TAKEN_WITHIN);
    let pb::TakeSnapshotResponse { name, share, node, late, warnings } =
        cluster.repeating(|endpoint| patient.take_snapshot(endpoint, request.clone())).await?;
    let late = late.into_iter().map(|pb::LateClient { client, user, path, files }| Late { client, user, path, files }).collect();
    output::print(&Taken { name, share, node, late, warnings }, remote.output)
}
