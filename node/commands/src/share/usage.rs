//! `tenure share usage`.

use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::Kind;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, print, table};
use tenure_common::status::tasks::Usage;
use tenure_sdk::{Admin, AdminError};

use crate::catalog::records;
use crate::remote::{Remote, cluster};

/// The shares that are measured at a time.
const AT_ONCE: usize = 8;

/// The arguments of `tenure share usage`.
#[derive(Debug, Args)]
pub struct ShareUsage {
    /// Only this share
    #[arg(value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
struct UsageReport {
    folders: Vec<Usage>,
}

impl Report for UsageReport {
    fn for_people(&self) -> String {
        if self.folders.is_empty() {
            return "There is no share or home yet.".to_owned();
        }
        let is_uncounted = self.folders.iter().any(|folder| folder.used_bytes.is_none() && folder.problem.is_none());
        let note = if is_uncounted {
            "\nNo scan has counted the folders with a dash yet: tenure share space NAME starts one."
        } else {
            ""
        };
        table(&["FOLDER", "USED#", "QUOTA#", "OF QUOTA#", "FREE#", ""], self.folders.iter().map(Usage::row)) + note
    }
}

pub(super) async fn show(asked: &ShareUsage) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?.keeping_connections();
    let (endpoint, _) = cluster.statuses().await.map_err(Failure::unanswered)?.pop().unwrap_or_default();
    let folders = match &asked.name {
        Some(name) => of_share(&cluster, &endpoint, name).await.map_err(Failure::unanswered)?,
        None => of_all(&cluster, &endpoint).await?,
    };
    let failed = folders.iter().filter(|folder| folder.problem.is_some()).count() as u64;
    print(&UsageReport { folders }, asked.remote.output)?;
    if failed == 0 { Ok(()) } else { Err(Failure::Refused(format!("cannot measure {}", count(failed, "folder")))) }
}

/// A share that no node can measure gets a row with the reason.
async fn of_all(cluster: &Admin, endpoint: &str) -> Result<Vec<Usage>, Failure> {
    let mut names: Vec<String> = records::read(cluster, Kind::Share, "").await?.into_iter().map(|(share, _)| share.name).collect();
    names.sort_by_cached_key(|name| lease::case::fold(name));
    let measure = async |name: String| match of_share(cluster, endpoint, &name).await {
        Err(refusal @ AdminError::Refused(_)) => {
            Ok(vec![Usage::of(&name, pb::FolderUsage { problem: Failure::from(refusal).to_string(), ..Default::default() })])
        }
        measured => measured.map_err(Failure::unanswered),
    };
    stream::iter(names).map(measure).buffered(AT_ONCE).try_concat().await
}

async fn of_share(cluster: &Admin, endpoint: &str, share: &str) -> Result<Vec<Usage>, AdminError> {
    let (patient, mut folders) = (cluster.clone().within(super::STORAGE_WITHIN), Vec::<Usage>::new());
    loop {
        let after = folders.last().and_then(|last| last.home.clone()).unwrap_or_default();
        let request = pb::ListShareUsageRequest { share: share.to_owned(), after, page_size: 0 };
        // The search for a node fetches the state of all shares, so it happens only after a
        // failure.
        let page = match patient.list_share_usage(endpoint, request.clone()).await {
            Err(AdminError::Unavailable(_) | AdminError::Unknown(_)) => {
                cluster.repeating(|other| patient.list_share_usage(other, request.clone())).await?
            }
            answer => answer?,
        };
        folders.extend(page.folders.into_iter().map(|folder| Usage::of(share, folder)));
        if !page.more {
            return Ok(folders);
        }
    }
}
