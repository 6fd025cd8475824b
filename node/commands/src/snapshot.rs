//! `tenure snapshot`: the lease table as a file, and a new cluster that begins with it.

use std::io::{Read as _, Write};
use std::path::{Path, PathBuf};
use std::task::Poll;
use std::time::Duration;

use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use raft::types::{ClusterId, Member};
use raft::{Backup, BackupError};
use serde::Serialize;
use tempfile::NamedTempFile;
use tenure_catalog::Draft;
use tenure_common::catalog_backup::{self, BackupKey, MAGIC};
use tenure_common::cluster_id::cluster_id;
use tenure_common::config::{Config, Overrides, Size};
use tenure_common::exit::Failure;
use tenure_common::output::{Format, Report, count, print};
use tenure_common::status::TableReport;
use tenure_sdk::Admin;

use super::remote::{Remote, cluster};

/// The subcommands of `tenure snapshot`.
#[derive(Debug, Subcommand)]
pub enum Snapshot {
    /// Save the lease table of the running cluster to a file
    Save(SnapshotSave),
    /// Check that a saved table is intact, and summarize its contents
    Verify {
        #[command(flatten)]
        saved: Saved,
        /// A table for people, or JSON for scripts
        #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
        output: Format,
    },
    /// Restore a saved table into an empty data folder, for the first node of a new cluster
    Restore(Box<SnapshotRestore>),
}

/// A saved table, or a backup of the catalog with its key.
#[derive(Debug, Args)]
pub struct Saved {
    /// A saved table; with --key, a backup of the catalog or the folder of the share that has it
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// The file that tenure backup key has written
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

impl Saved {
    pub(crate) fn open(&self) -> Result<Backup, Failure> {
        let path = if self.file.is_dir() { storage::catalog_backup_in(&self.file) } else { self.file.clone() };
        let refused = |path: &Path, why: &dyn std::fmt::Display| Failure::Refused(format!("{}: {why}", path.display()));
        let Some(key_file) = &self.key else {
            let mut start = [0; MAGIC.len()];
            // `open` reports a file that cannot be read.
            if std::fs::File::open(&path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *MAGIC {
                return Err(Failure::Usage(format!("{} is encrypted: name the file of its key with --key", path.display())));
            }
            return open(&path);
        };
        let text = std::fs::read(key_file).and_then(rpc::text::decode).map_err(|error| refused(key_file, &error))?;
        let key = BackupKey::parse(&text).ok_or_else(|| refused(key_file, &"it is no file of tenure backup key"))?;
        let bytes = std::fs::read(&path).map_err(|error| refused(&path, &error))?;
        catalog_backup::open(bytes, &key).map_err(|why| refused(&path, &why))
    }
}

/// The arguments of `tenure snapshot save`.
#[derive(Debug, Args)]
pub struct SnapshotSave {
    /// The file to write, which must not exist
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Save the table of a single node, even if it is behind or cut off; use this when the majority is lost
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure snapshot restore`.
#[derive(Debug, Args)]
pub struct SnapshotRestore {
    #[command(flatten)]
    pub(crate) saved: Saved,
    /// Configuration of the new node (TOML); the cluster name must differ from the old one
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

/// What a snapshot holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct SnapshotReport {
    /// Where it lies.
    file: String,
    /// Its size.
    bytes: u64,
    /// The id of the cluster that it is of.
    cluster: String,
    /// The last position of the log that it covers.
    index: u64,
    /// Log time, in milliseconds.
    log_time_ms: u64,
    /// The level of the lease rules that it follows.
    rule_level: u32,
    /// The hash of the table, as `tenure state hash` prints it.
    hash: String,
    /// What the table holds.
    table: TableReport,
}

impl SnapshotReport {
    fn new(path: &Path, backup: &Backup) -> SnapshotReport {
        let (state, counts) = (backup.state(), backup.state().counts());
        let number = |of: usize| u64::try_from(of).unwrap_or(u64::MAX);
        SnapshotReport {
            file: path.display().to_string(),
            bytes: backup.size(),
            cluster: backup.cluster().to_string(),
            index: backup.meta().last_log_id.map_or(0, |id| id.index),
            log_time_ms: state.now().as_millis(),
            rule_level: state.rule_level(),
            hash: state.hash().to_string(),
            table: TableReport {
                leases: number(counts.leases),
                breaks_in_flight: number(counts.breaking),
                parked_opens: number(counts.parked),
                opens: number(counts.opens),
                used_freely: number(counts.free_reads + counts.free_writes),
                files: number(counts.files),
                sessions: number(counts.sessions),
                clients: number(counts.clients),
                servers: number(counts.servers),
            },
        }
    }
}

impl Report for SnapshotReport {
    fn for_people(&self) -> String {
        let SnapshotReport { file, bytes, cluster, index, rule_level, hash, table, .. } = self;
        format!(
            "{file} is intact: {} of {} on {}, as of position {index} of the log\ncluster {cluster}, table {hash}, lease rules of \
             level {rule_level}, {}",
            count(table.leases, "lease"),
            count(table.clients, "client"),
            count(table.files, "file"),
            Size(*bytes),
        )
    }
}

/// A data folder that a cluster can begin with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Restored {
    /// What it was made of.
    snapshot: SnapshotReport,
    /// The node that is the cluster's only member.
    node: String,
    /// Its data folder.
    data: String,
}

impl Report for Restored {
    fn for_people(&self) -> String {
        let Restored { snapshot, node, data } = self;
        format!(
            "Restored into {data} for {node}, the only member of a cluster with {} on {}\nStart {node} now (tenure serve), then \
             the others with join set to its address, and the SMB servers last",
            count(snapshot.table.leases, "lease"),
            count(snapshot.table.files, "file"),
        )
    }
}

/// Reads a file and builds its table: nothing less shows that it can be used.
pub(super) fn verify(saved: &Saved) -> Result<SnapshotReport, Failure> {
    saved.open().map(|backup| SnapshotReport::new(&saved.file, &backup))
}

fn open(path: &Path) -> Result<Backup, Failure> {
    Backup::open(path).map_err(|error| Failure::Refused(format!("{}: {error}", path.display())))
}

/// Has a node write its table, and keeps it under this name if it has arrived whole. Only its owner may read it: it names files and users.
pub(super) async fn save(cluster: &Admin, asked: &SnapshotSave) -> Result<SnapshotReport, Failure> {
    let path = &asked.file;
    let cannot_write = |error: &std::io::Error| Failure::Refused(format!("cannot write {}: {error}", path.display()));
    if path.exists() {
        return Err(Failure::Usage(format!("{} already exists", path.display())));
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut part = NamedTempFile::new_in(folder).map_err(|error| cannot_write(&error))?;
    let mut pieces = cluster.save(asked.stale).await.map_err(Failure::unanswered)?;
    // Shows itself on a terminal only.
    let style = ProgressStyle::with_template("{bar:40} {bytes} of {total_bytes}").expect("a template");
    let progress = ProgressBar::no_length().with_style(style);
    while let Some(piece) =
        pieces.message().await.map_err(|status| Failure::Unavailable(format!("the transfer was interrupted: {status}")))?
    {
        part.write_all(&piece.piece).map_err(|error| cannot_write(&error))?;
        progress.set_length(piece.size);
        progress.inc(piece.piece.len() as u64);
    }
    progress.finish_and_clear();
    part.as_file().sync_all().map_err(|error| cannot_write(&error))?;
    let report = SnapshotReport::new(path, &open(part.path())?);
    part.persist_noclobber(path).map_err(|error| cannot_write(&error.error))?;
    Ok(report)
}

/// Says on standard error why nothing happens, and for how long. What is printed for scripts stays as it is.
fn tell_wait(wait: Duration) {
    let seconds = wait.as_millis().div_ceil(1000);
    // If the message cannot be printed, the command waits all the same.
    let _unread = writeln!(
        std::io::stderr().lock(),
        "waiting {seconds} s: the SMB servers of the old cluster may have let their clients write for that long after the table \
         was saved"
    );
}

/// Makes the data folder of a configuration that of the first member of a new cluster with this table.
pub(super) async fn restore(asked: SnapshotRestore) -> Result<Restored, Failure> {
    let SnapshotRestore { saved, config, overrides, output: _ } = asked;
    let config = Config::load(config.as_deref(), overrides).map_err(|error| Failure::Usage(error.to_string()))?;
    if config.members.len() != 1 {
        return Err(Failure::Usage(format!(
            "a restored cluster starts with one node: members must name only {}, and the other nodes join it later",
            config.node
        )));
    }
    let mut backup = saved.open()?;
    let snapshot = SnapshotReport::new(&saved.file, &backup);
    let mut draft = Draft::new(backup.state().catalog().clone());
    draft.note_restored_shares();
    change_catalog(&mut backup, draft)?;
    let cluster: ClusterId = cluster_id(&config.cluster, config.restore_id);
    let identity = raft::store::Identity { cluster, node: config.node };
    let member = Member { address: config.advertise.clone() };
    restore_into(backup, &config.data, identity, member).await?;
    Ok(Restored { snapshot, node: config.node.to_string(), data: config.data.display().to_string() })
}

/// Makes a change in the catalog of a table that is about to be restored.
pub(crate) fn change_catalog(backup: &mut Backup, draft: Draft) -> Result<(), Failure> {
    let id = rand::random();
    let Some(change) = draft.into_change(id) else { return Ok(()) };
    backup.apply_orders(&change.into_orders().unwrap_or_default());
    if backup.state().catalog().has_made(id) {
        return Ok(());
    }
    Err(Failure::Refused("the saved catalog does not take the change".to_owned()))
}

/// Makes an empty folder the data folder of a cluster's only member.
pub(crate) async fn restore_into(
    backup: Backup,
    data: &Path,
    identity: raft::store::Identity,
    member: Member,
) -> Result<(), Failure> {
    let wait = backup.servers_last();
    let mut restoring = backup.restore(data, identity, member);
    // A saved table that cannot be restored is refused at once, and then there is nothing to wait for.
    let begun = futures::poll!(&mut restoring);
    let restored = if let Poll::Ready(restored) = begun {
        restored
    } else {
        tell_wait(wait);
        restoring.await
    };
    restored.map_err(|error| match error {
        BackupError::SameCluster | BackupError::NotEmpty(_) => Failure::Usage(error.to_string()),
        BackupError::Unusable(_) | BackupError::Open(_) | BackupError::Write(_) => Failure::Refused(error.to_string()),
    })
}

/// `tenure snapshot`.
pub(crate) async fn run(verb: Snapshot) -> Result<(), Failure> {
    match verb {
        Snapshot::Save(asked) => print(&save(&cluster(&asked.remote)?, &asked).await?, asked.remote.output),
        Snapshot::Verify { saved, output } => print(&verify(&saved)?, output),
        Snapshot::Restore(asked) => {
            let output = asked.output;
            print(&restore(*asked).await?, output)
        }
    }
}
