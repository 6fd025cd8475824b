//! `tenure group`.

use clap::Subcommand;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::Kind;
use tenure_common::exit::Failure;

use super::catalog::{RecordAdd, RecordChange, RecordOne, RecordSet, change_and_print, record, records, remove, set};
use super::remote::Remote;

/// The subcommands of `tenure group`.
#[derive(Debug, Subcommand)]
pub enum Group {
    /// Add a group, as in: tenure group add staff members=alice,bob
    Add(RecordAdd),
    /// Change a group, as in: tenure group set staff members+=carol
    Set(RecordSet),
    /// Remove a group from the catalog, from its members and from the lists of shares
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// List the groups
    #[command(alias = "ls")]
    List(Remote),
    /// Show a group and its members
    Show(RecordOne),
}

/// `tenure group`.
pub(crate) async fn run(verb: Group) -> Result<(), Failure> {
    match verb {
        Group::Add(asked) => {
            change_and_print(Change::Add(record(Kind::Group, &asked.record.name, asked.settings)), &asked.record.how, false).await
        }
        Group::Set(asked) => set(Kind::Group, &asked.record.name, asked.settings, &asked.record.how).await,
        Group::Remove(asked) => remove(Kind::Group, &asked.name, &asked.how).await,
        Group::List(remote) => records::list(Kind::Group, &remote).await,
        Group::Show(asked) => records::show(Kind::Group, &asked.name, &asked.remote).await,
    }
}
