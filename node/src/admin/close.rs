//! `tenure file close`.

use std::time::Duration;

use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::Admin;

use crate::cli::files::FileClose;
use crate::exit::Failure;
use crate::output::{Report, printable};

/// How long one node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// An open that an operator has closed.
#[derive(Debug, Serialize)]
pub(crate) struct Closed {
    open: String,
    file: String,
}

impl Report for Closed {
    fn for_people(&self) -> String {
        format!("The open {} of {} is closed.", self.open, printable(&self.file))
    }
}

/// See `tenure file close`.
pub(crate) async fn close(cluster: &Admin, asked: &FileClose) -> Result<Closed, Failure> {
    let open = asked.open;
    crate::consent::confirmed(
        &asked.consent,
        &format!("This closes {open}, and its client loses the changes that it has only cached."),
    )?;
    let request = pb::CloseOpenRequest { open: open.get(), reason: asked.consent.reason.clone() };
    let patient = cluster.clone().within(asked.remote.timeout.0 + ANSWER_WITHIN * 5);
    let closed = cluster.repeating(|endpoint| patient.close_open(endpoint, request.clone())).await?;
    Ok(Closed { open: open.to_string(), file: closed.file })
}
