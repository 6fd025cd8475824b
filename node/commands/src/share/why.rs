//! `tenure share why`.

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, printable};

use super::STORAGE_WITHIN;
use crate::remote::{Remote, cluster};

/// The arguments of `tenure share why`.
#[derive(Debug, Args)]
pub struct ShareWhy {
    /// The file or folder, as projects/plans/q3.xlsx, a UNC path, an smb:// address, or the path on
    /// a drive or on a node
    #[arg(value_name = "PATH")]
    path: String,
    /// The user, as ann or 'EXAMPLE\ann'
    #[arg(long, short, value_name = "NAME")]
    user: String,
    /// The client's IP address, to check the share's key hosts too
    #[arg(long, value_name = "IP")]
    from: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
struct Explained {
    verdicts: Vec<Verdict>,
    notes: Vec<String>,
}

/// See `AccessVerdict` in `help_desk.proto`.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_field_names, reason = "the JSON has the names of the API")]
struct Verdict {
    action: String,
    verdict: String,
    cause: String,
    reason: String,
}

impl Report for Explained {
    fn for_people(&self) -> String {
        let line = |Verdict { action, verdict, reason, .. }: &Verdict| format!("{action:<7} {verdict:<7} {}", printable(reason));
        let notes = self.notes.iter().map(|note| printable(note));
        self.verdicts.iter().map(line).chain(notes).collect::<Vec<_>>().join("\n")
    }
}

pub(super) async fn run(asked: &ShareWhy) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?;
    let patient = cluster.clone().within(STORAGE_WITHIN);
    let request = pb::ExplainAccessRequest {
        user: asked.user.clone(),
        path: asked.path.clone(),
        address: asked.from.clone().unwrap_or_default(),
        is_forwarded: false,
    };
    let answer =
        cluster.repeating(|endpoint| patient.explain_access(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
    let verdict = |pb::AccessVerdict { action, verdict, cause, reason }| Verdict { action, verdict, cause, reason };
    print(&Explained { verdicts: answer.verdicts.into_iter().map(verdict).collect(), notes: answer.notes }, asked.remote.output)
}
