//! `tenure share`.

mod add;
mod avahi;
mod snapshot;
mod space;
mod usage;
mod why;

use std::time::Duration;

use clap::{Args, Subcommand};
use tenure_catalog::Kind;
use tenure_common::exit::Failure;

use self::avahi::ShareAvahi;
use super::catalog::{RecordChange, RecordOne, RecordSet, records, remove, set};
use super::remote::Remote;

/// How long a node may take to read from a share's storage. The node's own limit is shorter.
pub(crate) const STORAGE_WITHIN: Duration = Duration::from_secs(90);

/// The subcommands of `tenure share`.
#[derive(Debug, Subcommand)]
pub enum Share {
    /// Serve a folder that all nodes have mounted, or make one for a team
    Add(add::ShareAdd),
    /// Change keys of a share, as in: tenure share set projects read_only=true allow+=staff
    Set(RecordSet),
    /// Disconnect a share's clients and stop serving it; its files stay as they are
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// List the shares
    #[command(alias = "ls")]
    List(Remote),
    /// Show the keys that are set for a share
    Show(ShareShow),
    /// Show whether a user can read, write and delete a file, and what decides that
    Why(why::ShareWhy),
    /// Show how much of its quota each share and each home has used
    #[command(alias = "quota")]
    Usage(usage::ShareUsage),
    /// Show who uses a share's space, by user and by top folder
    Space(space::ShareSpace),
    /// Have clients write back their caches, and take a snapshot of a share
    Snapshot(RecordOne),
    /// List a share's snapshots
    Snapshots(RecordOne),
    /// Delete one snapshot of a share
    DeleteSnapshot(snapshot::DeleteSnapshot),
    /// Print the Avahi service file by which Macs find the shares for Time Machine
    Avahi(ShareAvahi),
}

/// The arguments of `tenure share show`.
#[derive(Debug, Args)]
pub struct ShareShow {
    /// Also show the keys that have their default
    #[arg(long, short)]
    all: bool,
    #[command(flatten)]
    share: RecordOne,
}

/// `tenure share`.
pub(crate) async fn run(verb: Share) -> Result<(), Failure> {
    match verb {
        Share::Add(asked) => add::run(asked).await,
        Share::Why(asked) => why::run(&asked).await,
        Share::Set(asked) => set(Kind::Share, &asked.record.name, asked.settings, &asked.record.how).await,
        Share::Remove(asked) => remove(Kind::Share, &asked.name, &asked.how).await,
        Share::List(remote) => records::list(Kind::Share, &remote).await,
        Share::Show(asked) => records::show_keys(Kind::Share, &asked.share.name, &asked.share.remote, !asked.all).await,
        Share::Usage(asked) => usage::show(&asked).await,
        Share::Space(asked) => space::show(&asked).await,
        Share::Snapshots(asked) => snapshot::list(&asked.name, &asked.remote).await,
        Share::DeleteSnapshot(asked) => snapshot::delete(&asked).await,
        Share::Snapshot(asked) => snapshot::take(&asked.name, &asked.remote).await,
        Share::Avahi(asked) => avahi::print(&asked).await,
    }
}
