//! `tenure file versions` and `tenure file restore`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, print, printable, table};
use tenure_common::status::past::{Restored, Version};
use tenure_sdk::AdminError;

use crate::consent::{Consent, confirmed};
use crate::remote::{Remote, answering_node, cluster};
use crate::share::STORAGE_WITHIN;

/// The search stops after so many versions. A part of a name finds far fewer.
const VERSIONS_MAX: usize = 100_000;
const RESTORE_WITHIN: Duration = Duration::from_secs(7 * 24 * 3600);

/// The arguments of `tenure file versions`.
#[derive(Debug, Args)]
pub struct FileVersions {
    /// A share, folder or file, as projects/plans or a UNC path; it may be gone
    #[arg(value_name = "PATH")]
    path: String,
    /// Parts of a name, to search all below the path
    #[arg(long, value_name = "TEXT")]
    find: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

/// The arguments of `tenure file restore`.
#[derive(Debug, Args)]
pub struct FileRestore {
    /// The file or folder, as tenure file versions shows it
    #[arg(value_name = "PATH")]
    path: String,
    /// The id of a version; by default the newest
    #[arg(long = "version", value_name = "ID")]
    id: Option<String>,
    /// Replace the present files; by default the version gets another name if its own is taken
    #[arg(long)]
    replace: bool,
    /// Also restore files whose old permissions give rights that today's do not
    #[arg(long)]
    old_rights: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Default, Serialize)]
struct Versions {
    versions: Vec<Version>,
    /// The reasons why versions may be missing.
    problems: Vec<String>,
}

impl Report for Versions {
    fn for_people(&self) -> String {
        if self.versions.is_empty() {
            return "Found no version in a recycle bin or a snapshot. --find searches the names below the path.".to_owned();
        }
        let row = |version: &Version| [vec![version.id.clone()], version.row()].concat();
        table(&["VERSION", "PATH", "WRITTEN (UTC)", "SIZE#", "IN", "TODAY"], self.versions.iter().map(row))
    }
}

/// Prints each problem, and fails with a sentence that sums them up.
pub(crate) fn fail_with(problems: &[String], summary: String) -> Result<(), Failure> {
    for problem in problems {
        eprintln!("tenure: {}", printable(problem));
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure::Refused(summary)) }
}

pub(super) async fn list(asked: &FileVersions) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?.keeping_connections();
    let patient = cluster.clone().within(STORAGE_WITHIN);
    let mut request =
        pb::SearchVersionsRequest { path: asked.path.clone(), text: asked.find.clone().unwrap_or_default(), after: String::new() };
    let mut found = Versions::default();
    let mut ids = BTreeSet::new();
    loop {
        let page =
            cluster.repeating(|endpoint| patient.search_versions(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
        found.versions.extend(page.versions.into_iter().filter(|version| ids.insert(version.id.clone())).map(Version::from));
        found.problems.extend(page.problems);
        request.after = page.next;
        if request.after.is_empty() {
            break;
        }
        if found.versions.len() >= VERSIONS_MAX {
            found
                .problems
                .push(format!("the search has stopped after {VERSIONS_MAX} versions: name a folder, or more of the name"));
            break;
        }
    }
    Version::sort(&mut found.versions);
    print(&found, asked.remote.output)?;
    fail_with(&found.problems, "versions may be missing".to_owned())
}

pub(super) async fn restore(asked: &FileRestore) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?;
    if asked.replace {
        confirmed(
            &asked.consent,
            "This replaces the present files. They go to a recycle bin if the share has bins, and are lost otherwise.",
        )?;
    }
    let request = pb::RestoreFileRequest {
        path: asked.path.clone(),
        version: asked.id.clone().unwrap_or_default(),
        replaces: asked.replace,
        allows_old_rights: asked.old_rights,
        reason: asked.consent.reason.clone(),
        ..Default::default()
    };
    // The command asks once, because a repeat would make a second copy.
    let endpoint = answering_node(&cluster).await?;
    let restored = match cluster.clone().within(RESTORE_WITHIN).restore_file(&endpoint, request).await {
        Err(AdminError::Unknown(why)) => {
            let advice = "Look for it, and for names with 'restoring-' or 'unfinished restore', before you restore again";
            return Err(Failure::Unavailable(format!(
                "the version may be restored in whole or in part. {advice}. The cause: {why}"
            )));
        }
        answer => Restored::from(answer?),
    };
    print(&restored, asked.remote.output)?;
    fail_with(&restored.problems, format!("the restore has left out {}", count(restored.left_out, "file")))
}
