//! Reads and changes the catalog of a running cluster, through the API.

use std::fmt::Write as _;
use std::time::Duration;

use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, Record, quoted};
use tenure_sdk::Admin;

use crate::exit::Failure;
use crate::output::{Report, count, printable};

/// How long a node that has taken a change may work on it: it repeats the change after the loss of the leader, and waits for all nodes.
pub const CHANGE_WITHIN: Duration = Duration::from_secs(120);

/// The result of a change, or of its dry run.
#[derive(Debug, Serialize)]
pub struct Changed {
    pub dry_run: bool,
    /// The version of the catalog afterwards.
    version: u64,
    /// The first thousand.
    pub differences: Vec<Difference>,
    differences_count: u64,
    /// The answer to an earlier try was lost, so its differences are unknown.
    repeated: bool,
    pub warnings: Vec<String>,
    /// Nodes that may still serve clients without the change.
    lagging: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Difference {
    /// `added`, `changed` or `removed`.
    pub change: String,
    kind: String,
    pub name: String,
    keys: Vec<String>,
}

impl Report for Changed {
    fn for_people(&self) -> String {
        let mut text = String::new();
        for Difference { change, kind, name, keys } in &self.differences {
            let name = if name.is_empty() { String::new() } else { format!(" {}", quoted(name)) };
            writeln!(text, "{}{change} {kind}{name}", if self.dry_run { "to be " } else { "" }).expect("writing to a string");
            text.extend(keys.iter().map(|key| format!("    {}\n", printable(key))));
        }
        let more = self.differences_count - self.differences.len() as u64;
        text.extend((more > 0).then(|| format!("and {} more\n", count(more, "record"))));
        text.extend(self.warnings.iter().map(|warning| format!("warning: {}\n", printable(warning))));
        text + match (self.differences_count, self.repeated, self.dry_run) {
            (_, true, _) => "The change was made.",
            (0, ..) => "No record differs.",
            (_, _, true) => "This was a dry run: nothing was changed.",
            _ if self.lagging.is_empty() => "Every serving node follows the change.",
            _ => "The catalog has the change.",
        }
    }
}

impl Changed {
    /// A sentence that names the users and shares which go. None if there are none.
    pub fn removals(&self) -> Option<String> {
        const NAMED_MAX: usize = 20;
        let goes =
            |one: &&Difference| one.change == "removed" && [Kind::Share, Kind::User].iter().any(|kind| kind.name() == one.kind);
        let all: Vec<String> =
            self.differences.iter().filter(goes).map(|one| format!("{} {}", one.kind, quoted(&one.name))).collect();
        let more = if all.len() > NAMED_MAX { " and more, which --dry-run shows" } else { "" };
        (!all.is_empty())
            .then(|| format!("This removes {}{more}, and disconnects their clients.", all[..all.len().min(NAMED_MAX)].join(", ")))
    }

    /// Fails if a node may still serve without the change.
    pub fn end(&self) -> Result<(), Failure> {
        if self.lagging.is_empty() {
            return Ok(());
        }
        Err(Failure::Unavailable(format!(
            "{} has not confirmed the change, and may still serve clients without it: run tenure doctor",
            self.lagging.join(" and ")
        )))
    }
}

/// Makes a change through any node. It is repeated under one id, so the loss of a node or of the leader does not make it twice.
pub async fn make_change(cluster: &Admin, change: Change, dry_run: bool) -> Result<Changed, Failure> {
    let request = pb::ChangeCatalogRequest { id: rand::random_range(1..=u64::MAX), dry_run, change: Some(change) };
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let answer = cluster.repeating(|endpoint| patient.change_catalog(endpoint, request.clone())).await?;
    let pb::ChangeCatalogResponse { version, differences, differences_count, warnings, lagging, repeated } = answer;
    let differences =
        differences.into_iter().map(|pb::CatalogDifference { change, kind, name, keys }| Difference { change, kind, name, keys });
    Ok(Changed { dry_run, version, differences: differences.collect(), differences_count, repeated, warnings, lagging })
}

/// The records of a kind, or the one with this name.
pub async fn read(cluster: &Admin, kind: Kind, name: &str) -> Result<Vec<(Record, bool)>, Failure> {
    let mut request = pb::ReadCatalogRequest { kind: kind.name().to_owned(), name: name.to_owned(), page_token: String::new() };
    let mut records = Vec::new();
    loop {
        let page =
            cluster.repeating(|endpoint| cluster.read_catalog(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
        records.extend(
            page.records
                .into_iter()
                .map(|record| (page.from_files.contains(&record.name), Record::of_message(kind, record)))
                .map(|(from_file, record)| (record, from_file)),
        );
        if page.next_page_token.is_empty() {
            return Ok(records);
        }
        request.page_token = page.next_page_token;
    }
}
