//! `tenure file close`.

use std::time::Duration;

use clap::Args;
use lease::OpenId;
use lease::nfs3::LockId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, printable};
use tenure_sdk::Admin;

use crate::consent::Consent;
use crate::remote::Remote;

/// How long one node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The arguments of `tenure file close`.
#[derive(Debug, Args)]
pub struct FileClose {
    /// The open's id from tenure file list or tenure file who, such as o5; or the id of an NFS 3 lock, such as l00c0ffee1234
    #[arg(value_name = "OPEN", value_parser = open)]
    pub(crate) open: OpenId,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

fn open(text: &str) -> Result<OpenId, String> {
    if let Some(locks) = LockId::parse(text.trim()) {
        return Ok(locks.as_open());
    }
    let number = text.trim().trim_start_matches(['o', 'O']).parse();
    number
        .map(OpenId::new)
        .map_err(|_| "write the id of an open as tenure file who FILE shows it, such as o5, or that of an NFS 3 lock".to_owned())
}

/// An open that an operator has closed.
#[derive(Debug, Serialize)]
pub(crate) struct Closed {
    open: String,
    file: String,
}

impl Report for Closed {
    fn for_people(&self) -> String {
        if LockId::parse(&self.open).is_some() {
            return format!("The locks {} on {} are freed.", self.open, printable(&self.file));
        }
        format!("The open {} of {} is closed.", self.open, printable(&self.file))
    }
}

/// See `tenure file close`.
pub(crate) async fn close(cluster: &Admin, asked: &FileClose) -> Result<Closed, Failure> {
    let open = asked.open;
    let consequence = match LockId::in_open(open) {
        Some(locks) => format!("This frees {locks}. If its program still runs, it does not learn that others can lock the file."),
        None => format!("This closes {open}, and its client loses the changes that it has only cached."),
    };
    crate::consent::confirmed(&asked.consent, &consequence)?;
    let request = pb::CloseOpenRequest { open: open.get(), reason: asked.consent.reason.clone() };
    let patient = cluster.clone().within(asked.remote.timeout.0 + ANSWER_WITHIN * 5);
    let closed = cluster.repeating(|endpoint| patient.close_open(endpoint, request.clone())).await?;
    Ok(Closed { open: LockId::name_of(open), file: closed.file })
}
