//! `tenure file close`.

use std::time::Duration;

use clap::Args;
use lease::OpenId;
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
    /// The open's id from tenure file list or tenure file who, such as o5
    #[arg(value_name = "OPEN", value_parser = open)]
    pub(crate) open: OpenId,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

fn open(text: &str) -> Result<OpenId, String> {
    let number = text.trim().trim_start_matches(['o', 'O']).parse();
    number.map(OpenId::new).map_err(|_| "write the id of an open as tenure file who FILE shows it, such as o5".to_owned())
}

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
