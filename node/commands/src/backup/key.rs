//! `tenure backup key`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tempfile::NamedTempFile;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print};

use crate::catalog::CHANGE_WITHIN;
use crate::remote::{Remote, cluster};

/// The arguments of `tenure backup key`.
#[derive(Debug, Args)]
pub struct KeyFile {
    /// The file to write, which must not exist
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Make a new key; the backups in older snapshots and copies still need the old one
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
struct Written {
    file: String,
}

impl Report for Written {
    fn for_people(&self) -> String {
        format!("The key is in {}. Keep it private, and away from this site: no backup of the catalog opens without it.", self.file)
    }
}

pub(super) async fn run(asked: &KeyFile) -> Result<(), Failure> {
    let path = &asked.file;
    let cannot_write = |error: std::io::Error| Failure::Refused(format!("cannot write {}: {error}", path.display()));
    if path.exists() {
        return Err(Failure::Usage(format!("{} already exists", path.display())));
    }
    // The file is made first, so that a wrong path does not replace the key.
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut part = NamedTempFile::new_in(folder).map_err(cannot_write)?;
    let cluster = cluster(&asked.remote)?;
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let request = pb::GetBackupKeyRequest { replace: asked.replace };
    let answer = cluster.repeating(|endpoint| patient.get_backup_key(endpoint, request)).await.map_err(Failure::unanswered)?;
    writeln!(part, "{}", answer.key).map_err(cannot_write)?;
    part.as_file().sync_all().map_err(cannot_write)?;
    part.persist_noclobber(path).map_err(|error| cannot_write(error.error))?;
    print(&Written { file: path.display().to_string() }, asked.remote.output)
}
