//! `tenure change`: lists the last changes of the catalog, and takes one back.

use std::num::{NonZeroU64, NonZeroUsize};

use clap::{Args, Subcommand};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, clock, count, print, printable};

use super::catalog::{Changing, Edit, submit};
use super::remote::{Remote, cluster};

/// The subcommands of `tenure change`.
#[derive(Debug, Subcommand)]
pub enum Change {
    /// List the last changes of the catalog, with who has made them and when
    #[command(alias = "ls")]
    List(ChangeList),
    /// Give the records of one change their old values
    Undo(ChangeUndo),
}

/// The arguments of `tenure change list`.
#[derive(Debug, Args)]
pub struct ChangeList {
    /// How many changes to list; the cluster keeps 200
    #[arg(long, value_name = "COUNT", default_value = "20")]
    last: NonZeroUsize,
    #[command(flatten)]
    remote: Remote,
}

/// The arguments of `tenure change undo`.
#[derive(Debug, Args)]
pub struct ChangeUndo {
    /// The change's number, as tenure change list shows it
    #[arg(value_name = "NUMBER")]
    number: NonZeroU64,
    #[command(flatten)]
    how: Changing,
}

#[derive(Debug, Serialize)]
struct Listed {
    /// The oldest first.
    changes: Vec<Past>,
}

#[derive(Debug, Serialize)]
struct Past {
    number: u64,
    unix_seconds: u64,
    who: String,
    address: String,
    what: String,
    /// The first records with their old and new values.
    differences: Vec<String>,
    /// The number of all its records.
    records: u64,
    /// Why it cannot be undone.
    irreversible: Option<String>,
}

impl From<pb::PastChange> for Past {
    fn from(change: pb::PastChange) -> Past {
        let pb::PastChange { number, unix_seconds, who, address, what, differences, records, irreversible } = change;
        let irreversible = Some(irreversible).filter(|why| !why.is_empty());
        Past { number, unix_seconds, who, address, what, differences, records, irreversible }
    }
}

impl Past {
    fn for_people(&self) -> String {
        let Past { number, who, address, what, .. } = self;
        let head = format!("{number}  {} UTC  {who} at {address}: {what}", clock(self.unix_seconds * 1000));
        let unshown = self.records.saturating_sub(self.differences.len() as u64);
        let more = (unshown > 0).then(|| format!("and {} more, which the audit log has", count(unshown, "record")));
        let irreversible = self.irreversible.as_ref().map(|why| format!("It cannot be undone: {why}"));
        let details = self.differences.iter().cloned().chain(more).chain(irreversible);
        details.fold(printable(&head), |text, line| text + "\n    " + &printable(&line))
    }
}

impl Report for Listed {
    fn for_people(&self) -> String {
        if self.changes.is_empty() {
            return "The cluster has recorded no change of the catalog.".to_owned();
        }
        self.changes.iter().map(Past::for_people).collect::<Vec<_>>().join("\n")
    }
}

/// `tenure change`.
pub(crate) async fn run(verb: &Change) -> Result<(), Failure> {
    match verb {
        Change::List(ChangeList { last, remote }) => {
            let cluster = cluster(remote)?;
            let listed =
                cluster.repeating(|endpoint| cluster.list_catalog_changes(endpoint, pb::ListCatalogChangesRequest {})).await;
            let newest = listed.map_err(Failure::unanswered)?.changes.into_iter().take(last.get());
            print(&Listed { changes: newest.rev().map(Past::from).collect() }, remote.output)
        }
        Change::Undo(ChangeUndo { number, how }) => {
            let changed = submit(&cluster(&how.remote)?, Edit::Undo(number.get()), how.manner()).await?;
            print(&changed, how.remote.output)?;
            changed.end()
        }
    }
}
