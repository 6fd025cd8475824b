//! `tenure bundle`: what somebody who is to help with a cluster asks for first.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use clap::Args;
use futures::future::join_all;
use raft::types::NodeId;
use serde::Serialize;
use serde_json::{Value, json};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, line, print};
use tenure_common::status::nodes;
use tenure_common::status::survey::survey;
use tenure_sdk::{Admin, AdminError};

use super::doctor;
use super::remote::{Remote, cluster};
use super::server;
use super::watch::EventReport;

/// The arguments of `tenure bundle`.
#[derive(Debug, Args)]
pub struct Bundle {
    /// The file to write, which must not exist, or - for standard output; it will hold ids and addresses, but no file or user names
    #[arg(value_name = "FILE", default_value = "tenure-bundle.json")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// A file was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Written {
    file: String,
}

impl Report for Written {
    fn for_people(&self) -> String {
        format!(
            "Wrote the state of the cluster to {}. Send it together with the logs of the nodes (journalctl -u tenure)",
            self.file
        )
    }
}

/// Asks for everything that can be had, and writes it down with what could not.
pub(super) async fn write(cluster: &Admin, asked: &Bundle) -> Result<Written, Failure> {
    let name = asked.file.display();
    // Before anything is asked: it may not be possible.
    let file = File::create_new(&asked.file).map_err(|error| Failure::Usage(format!("cannot write {name}: {error}")))?;
    let bundle = gather(cluster, asked).await;
    let written = bundle.and_then(|bundle| {
        serde_json::to_writer_pretty(&file, &bundle).map_err(|error| Failure::Refused(format!("cannot write {name}: {error}")))
    });
    if written.is_err() {
        // An empty file would only mislead; if it cannot be removed, it stays.
        std::fs::remove_file(&asked.file).ok();
    }
    written.map(|()| Written { file: name.to_string() })
}

async fn gather(cluster: &Admin, asked: &Bundle) -> Result<Value, Failure> {
    let timeout = asked.remote.timeout.0;
    let status = survey(cluster, timeout).await?;
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let told = addresses.iter().map(|(node, address)| async move {
        let past = past(cluster, address).await.unwrap_or_else(|error| json!({ "error": error.to_string() }));
        (NodeId::new(*node).to_string(), past)
    });
    // All at once: one that does not answer takes all the time that there is.
    let events: BTreeMap<String, Value> = join_all(told).await.into_iter().collect();
    let value = |report: Result<Value, Failure>| report.unwrap_or_else(|failure| json!({ "error": failure.to_string() }));
    Ok(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "doctor": value(doctor::examine(cluster).await.map(|diagnosis| json!(diagnosis))),
        "servers": value(server::list(cluster, timeout).await.map(|servers| json!(servers))),
        "events": events,
        "status": status,
    }))
}

/// What has happened lately, as one node has seen it. Of breaks and of what operators did only that they were: they name files and people.
async fn past(cluster: &Admin, address: &str) -> Result<Value, AdminError> {
    let mut stream = cluster.events(address, true).await?;
    let mut events = Vec::new();
    while let Ok(Some(event)) = stream.message().await {
        events.push(EventReport::new(&event).without_names());
    }
    Ok(json!(events))
}

/// `tenure bundle`.
pub(crate) async fn run(asked: &Bundle) -> Result<(), Failure> {
    if asked.file.as_os_str() == "-" {
        return line(&format!("{:#}", gather(&cluster(&asked.remote)?, asked).await?));
    }
    print(&write(&cluster(&asked.remote)?, asked).await?, asked.remote.output)
}
