//! `tenure share`.

mod avahi;
mod snapshot;
mod usage;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::Kind;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::status::unfenced;

use self::avahi::ShareAvahi;
use super::catalog::{Edit, RecordAdd, RecordChange, RecordOne, RecordSet, record, records, remove, set, setting, submit};
use super::remote::{Remote, cluster};

/// How long a node may take to read from a share's storage. The node's own limit is shorter.
const STORAGE_WITHIN: Duration = Duration::from_secs(90);

/// The subcommands of `tenure share`.
#[derive(Debug, Subcommand)]
pub enum Share {
    /// Serve a folder that all nodes have mounted
    Add(ShareAdd),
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
    /// Show how much of its quota each share and each home has used
    #[command(alias = "quota")]
    Usage(usage::ShareUsage),
    /// Have clients write back their caches, and take a snapshot of a share
    Snapshot(RecordOne),
    /// List a share's snapshots
    Snapshots(RecordOne),
    /// Delete one snapshot of a share
    DeleteSnapshot(snapshot::DeleteSnapshot),
    /// Print the Avahi service file by which Macs find the shares for Time Machine
    Avahi(ShareAvahi),
}

/// The arguments of `tenure share add`.
#[derive(Debug, Args)]
pub struct ShareAdd {
    /// The folder, below one of the share_roots of every node
    #[arg(long, value_name = "DIR")]
    pub(crate) path: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) record: RecordAdd,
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
        Share::Add(asked) => {
            let (mut settings, named) = (asked.record.settings, asked.record.record);
            let path =
                asked.path.map(|path| path.to_str().map(|path| format!("path={path}")).ok_or("--path is no UTF-8 text".to_owned()));
            settings.extend(path.map(|path| setting(&path?)).transpose().map_err(Failure::Usage)?);
            if !settings.iter().any(|setting| Kind::Share.key(&setting.key).is_ok_and(|(key, _)| key == "path")) {
                return Err(Failure::Usage(
                    "name the share's folder, as in: tenure share add projects --path /srv/projects".to_owned(),
                ));
            }
            let (cluster, share) = (cluster(&named.how.remote)?, record(Kind::Share, &named.name, settings));
            let mut changed = submit(&cluster, Edit::Change(Change::Add(share)), named.how.manner()).await?;
            if !changed.dry_run {
                unfenced::warn(&cluster, &named.name, &mut changed.warnings).await;
            }
            print(&changed, named.how.remote.output)?;
            changed.end()
        }
        Share::Set(asked) => set(Kind::Share, &asked.record.name, asked.settings, &asked.record.how).await,
        Share::Remove(asked) => remove(Kind::Share, &asked.name, &asked.how).await,
        Share::List(remote) => records::list(Kind::Share, &remote).await,
        Share::Show(asked) => records::show_keys(Kind::Share, &asked.share.name, &asked.share.remote, !asked.all).await,
        Share::Usage(asked) => usage::show(&asked).await,
        Share::Snapshots(asked) => snapshot::list(&asked.name, &asked.remote).await,
        Share::DeleteSnapshot(asked) => snapshot::delete(&asked).await,
        Share::Snapshot(asked) => snapshot::take(&asked.name, &asked.remote).await,
        Share::Avahi(asked) => avahi::print(&asked).await,
    }
}
