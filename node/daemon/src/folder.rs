//! The data folder: opened, or refused with what to do about it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use raft::store::{DataDir, Identity, LogConfig, OpenError};
use raft::types::ClusterId;
use raft::{StartError, Store};
use tenure_common::config::Config;
use tenure_common::exit::Failure;

/// Opens the node's data folder. Blocks while the log is read.
pub(super) fn open(config: &Config, cluster: ClusterId) -> Result<(Store, DataDir), Failure> {
    let log = LogConfig { segment_bytes: config.segment, ..LogConfig::default() };
    let dir = DataDir::open(&config.data, Identity { cluster, node: config.node }).map_err(|error| refused(config, &error))?;
    let store = Store::open_in(dir.clone(), &log).map_err(|error| not_started(config, &error))?;
    if let Err(error) = close_to_others(&config.data) {
        tracing::warn!(%error, "cannot keep other users out of the data folder, whose log and snapshots have the secrets of the catalog");
    }
    Ok((store, dir))
}

/// Lets only their owner into the data folder and the folders in it. One that another user owns, such as a volume of Kubernetes, stays as it is.
fn close_to_others(data: &Path) -> io::Result<()> {
    let inside = std::fs::read_dir(data)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<PathBuf>>>()?;
    for folder in inside.iter().map(PathBuf::as_path).chain([data]).filter(|path| path.is_dir()) {
        let facts = folder.metadata()?;
        if facts.uid() == rustix::process::geteuid().as_raw() && facts.mode() & 0o077 != 0 {
            std::fs::set_permissions(folder, std::fs::Permissions::from_mode(facts.mode() & !0o077))?;
        }
    }
    Ok(())
}

/// Why the node did not start, and what to do.
pub(super) fn not_started(config: &Config, error: &StartError) -> Failure {
    match error {
        StartError::Config(error) => Failure::Usage(error.to_string()),
        StartError::Open(error) => refused(config, error),
        StartError::Store(_) | StartError::Log(_) | StartError::Load(_) | StartError::Consensus(_) => {
            Failure::Refused(format!("{} cannot start: {error}", config.node))
        }
    }
}

/// Why the node did not start on this folder, and what to do.
pub(super) fn refused(config: &Config, error: &OpenError) -> Failure {
    let node = config.node;
    let advice = match error {
        OpenError::InUse { .. } => format!("stop the other process, or give {node} a folder of its own (data)"),
        OpenError::Foreign { .. } => {
            format!(
                "the configuration says {node} of cluster '{}': correct node, cluster or data, and leave the folder as it is",
                config.cluster
            )
        }
        // Says by itself what to do.
        OpenError::Damaged { .. } => return Failure::Refused(format!("{node} must not serve: {error}")),
        OpenError::Format { .. } => "start the newer version of tenure again".to_owned(),
        OpenError::Io { source, .. } if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            "the disk is full: make room and start the node again; nothing that was acknowledged is lost".to_owned()
        }
        OpenError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            "let the user that runs tenure read and write the folder".to_owned()
        }
        OpenError::Io { .. } => "check that data names a folder on a disk that works".to_owned(),
    };
    Failure::Refused(format!("{node} cannot start: {error}; {advice}"))
}

/// The state of the data folder before a start. A node that is refused before it was part of a cluster leaves the folder as it was. Otherwise the
/// identity that it has written there would keep out the node that replaces it.
pub(super) struct Before {
    data: PathBuf,
    /// `None` if there was no folder.
    names: Option<BTreeSet<OsString>>,
}

impl Before {
    /// Looks at the folder, which the node has not opened yet.
    pub(super) fn look(data: &Path) -> Before {
        let entries = std::fs::read_dir(data).ok();
        let names = entries.map(|entries| entries.flatten().map(|entry| entry.file_name()).collect());
        Before { data: data.to_owned(), names }
    }

    /// Removes what has come since. The node has to have stopped.
    pub(super) fn restore(self) {
        if let Err(error) = self.remove_new() {
            tracing::warn!(%error, folder = %self.data.display(), "cannot restore the data folder to its earlier state; empty it before another node uses it");
        }
    }

    fn remove_new(&self) -> io::Result<()> {
        let Some(names) = &self.names else { return std::fs::remove_dir_all(&self.data) };
        for entry in std::fs::read_dir(&self.data)? {
            let entry = entry?;
            if names.contains(&entry.file_name()) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            } else {
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

/// A note in the data folder that this node, empty as it is, may speak Raft: it saw all other first members empty, or the cluster that it
/// joins did not know it. It is lost with the
/// disk, as it must be, and taken back once the log belongs to a cluster: a log that is empty after that was lost.
pub(super) struct ReadyNote(PathBuf);

impl ReadyNote {
    /// The note of this folder, whether or not it is there.
    pub(super) fn of(data: &Path) -> ReadyNote {
        ReadyNote(data.join("new-node"))
    }

    /// Whether it is there.
    pub(super) fn stands(&self) -> bool {
        self.0.exists()
    }

    /// Takes it back, if it is there.
    pub(super) fn take_back(&self) -> Result<(), Failure> {
        match std::fs::remove_file(&self.0) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Failure::Refused(format!("cannot remove {}: {error}", self.0.display())))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes it so that it outlasts a loss of power.
    pub(super) fn write(&self) -> Result<(), Failure> {
        let written = std::fs::File::create(&self.0).and_then(|mut file| {
            file.write_all(b"This node is new to its cluster.\n")?;
            file.sync_all()?;
            self.0.parent().map_or(Ok(()), |folder| std::fs::File::open(folder)?.sync_all())
        });
        written.map_err(|error| Failure::Refused(format!("cannot write {}: {error}", self.0.display())))
    }
}
