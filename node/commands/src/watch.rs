//! `tenure watch`: what happens in the cluster, as it happens.

use std::time::Duration;

use clap::Args;
use rpc::proto::v1::{EventKind, WatchEventsResponse};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Format, clock, line};
use tenure_sdk::Admin;

use super::remote::{Remote, cluster};

/// How long to wait before other nodes are asked.
const AGAIN_AFTER: Duration = Duration::from_millis(500);

/// The arguments of `tenure watch`.
#[derive(Debug, Args)]
pub struct Watch {
    /// Print recent events, and exit
    #[arg(long)]
    pub(crate) past: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct EventReport {
    /// When, in milliseconds since 1970 by the clock of the node that tells it.
    unix_ms: u64,
    /// What it is about: `leader`, `member`, `server`, `break`, `operator` or `node`.
    kind: String,
    /// What happened.
    text: String,
}

impl EventReport {
    pub(super) fn new(event: &WatchEventsResponse) -> EventReport {
        let kind = event.kind().as_str_name().trim_start_matches("EVENT_KIND_").to_ascii_lowercase();
        debug_assert!(event.kind() != EventKind::Unspecified, "every event is about something");
        EventReport { unix_ms: event.unix_ms, kind, text: event.text.clone() }
    }

    /// The same without what names files and people.
    pub(super) fn without_names(self) -> EventReport {
        let named = ["break", "operator"].contains(&self.kind.as_str());
        EventReport { text: if named { String::new() } else { self.text }, ..self }
    }

    pub(super) fn line(&self, format: Format) -> String {
        match format {
            Format::Json => serde_json::to_string(self).expect("an event can be written as JSON"),
            Format::Table => format!("{}Z  {}", clock(self.unix_ms), self.text),
        }
    }
}

/// Prints what one node tells; when it goes, another is asked.
pub(super) async fn watch(cluster: &Admin, asked: &Watch) -> Result<(), Failure> {
    let mut told = 0;
    loop {
        let mut events = cluster.newest_events(asked.past).await.map_err(Failure::unanswered)?;
        let before = told;
        while let Ok(Some(event)) = events.message().await {
            // Another node has seen most of it too.
            if event.unix_ms > before {
                told = told.max(event.unix_ms);
                line(&EventReport::new(&event).line(asked.remote.output))?;
            }
        }
        if asked.past {
            return Ok(());
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

/// `tenure watch`.
pub(crate) async fn run(asked: &Watch) -> Result<(), Failure> {
    watch(&cluster(&asked.remote)?, asked).await
}
