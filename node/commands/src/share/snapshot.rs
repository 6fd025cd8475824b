//! `tenure share snapshot`, `snapshots` and `delete-snapshot`.

use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::quoted;
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report, count, printable};
use tenure_common::status::tasks::time_of;
use tenure_sdk::AdminError;

use crate::catalog::RecordOne;
use crate::consent::{Consent, confirmed};
use crate::remote::{Remote, cluster};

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

#[derive(Debug, Serialize)]
struct Listed {
    /// The newest is first.
    snapshots: Vec<Snapshot>,
}

#[derive(Debug, Serialize)]
struct Snapshot {
    name: String,
    unix_seconds: i64,
    #[serde(skip)]
    time: String,
}

impl Report for Listed {
    fn for_people(&self) -> String {
        if self.snapshots.is_empty() {
            return "The share has no snapshot: tenure share snapshot takes one.".to_owned();
        }
        output::table(&["TAKEN (UTC)", "NAME"], self.snapshots.iter().map(|one| vec![one.time.clone(), one.name.clone()]))
    }
}

pub(crate) async fn list(share: &str, remote: &Remote) -> Result<(), Failure> {
    let (cluster, request) = (cluster(remote)?, pb::ListShareSnapshotsRequest { share: share.to_owned() });
    let patient = cluster.clone().within(super::STORAGE_WITHIN);
    let listed =
        cluster.repeating(|endpoint| patient.list_share_snapshots(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
    let snapshots =
        listed.snapshots.into_iter().map(|one| Snapshot { time: time_of(&one), unix_seconds: one.unix_seconds, name: one.name });
    output::print(&Listed { snapshots: snapshots.collect() }, remote.output)
}

/// The arguments of `tenure share delete-snapshot`.
#[derive(Debug, Args)]
pub struct DeleteSnapshot {
    #[command(flatten)]
    share: RecordOne,
    /// The snapshot's name, as tenure share snapshots shows it
    #[arg(value_name = "SNAPSHOT")]
    snapshot: String,
    #[command(flatten)]
    consent: Consent,
}

#[derive(Debug, Serialize)]
struct Deleted {
    name: String,
    share: String,
}

impl Report for Deleted {
    fn for_people(&self) -> String {
        format!("The snapshot {} of share {} is deleted.", quoted(&self.name), quoted(&self.share))
    }
}

pub(crate) async fn delete(asked: &DeleteSnapshot) -> Result<(), Failure> {
    let (share, name, remote) = (asked.share.name.clone(), asked.snapshot.clone(), &asked.share.remote);
    confirmed(&asked.consent, &format!("This deletes the snapshot {} of share {} for good.", quoted(&name), quoted(&share)))?;
    let (cluster, request) = (
        cluster(remote)?,
        pb::DeleteShareSnapshotRequest { share, name, reason: asked.consent.reason.clone(), unix_seconds: None },
    );
    let (endpoint, _) = cluster.statuses().await.map_err(Failure::unanswered)?.pop().unwrap_or_default();
    // A retry could run `snapshots.remove` twice, because that keeps running if its node is killed.
    cluster.within(TAKEN_WITHIN).delete_share_snapshot(&endpoint, request.clone()).await.map_err(|error| match error {
        AdminError::Unavailable(why) | AdminError::Unknown(why) => {
            Failure::Unavailable(format!("the snapshot may or may not be deleted ({why}): check with tenure share snapshots"))
        }
        AdminError::Refused(_) | AdminError::Invalid(_) => error.into(),
    })?;
    output::print(&Deleted { name: request.name, share: request.share }, remote.output)
}
