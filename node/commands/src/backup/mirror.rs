//! `tenure backup restore-mirror` (docs/second-site.md).

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use serde::Serialize;
use storage::History;
use storage::mirror::{Mirrored, UnfinishedCopy};
use tenure_common::exit::Failure;
use tenure_common::output::{Format, Report, clock, print, printable};

use crate::consent::{Consent, confirmed};

/// The arguments of `tenure backup restore-mirror`.
#[derive(Debug, Args)]
pub struct RestoreMirror {
    /// The folder into which cephfs-mirror copies the share
    #[arg(value_name = "FOLDER")]
    mirror: PathBuf,
    /// Restore into this new or empty folder, and leave the mirror as it is
    #[arg(long, value_name = "FOLDER")]
    into: Option<PathBuf>,
    /// Restore this snapshot; by default, the newest that has arrived with its ACLs
    #[arg(long, value_name = "NAME")]
    snapshot: Option<String>,
    /// Do not ask for confirmation; required without a terminal
    #[arg(long, short)]
    yes: bool,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    output: Format,
}

#[derive(Debug, Serialize)]
struct Restored {
    folder: String,
    snapshot: String,
    unix_seconds: i64,
    /// The files and folders that have their attributes again.
    entries: u64,
    /// The files and folders that only administrators can use.
    closed: u64,
    missing: u64,
}

impl Report for Restored {
    fn for_people(&self) -> String {
        let Restored { folder, snapshot, unix_seconds, entries, .. } = self;
        let time = time_of(*unix_seconds);
        format!("{folder} has the snapshot {snapshot} of {time}, with the ACLs and attributes of {entries} files and folders.")
    }
}

fn time_of(unix_seconds: i64) -> String {
    format!("{} UTC", clock(u64::try_from(unix_seconds).unwrap_or(0).saturating_mul(1000)))
}

fn shown(path: &Path) -> String {
    printable(&path.display().to_string())
}

fn cannot_use(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("cannot use {}: {error}", shown(path)))
}

/// It can be repeated if it fails or is killed. No node serves the folder in between.
pub(super) fn run(asked: &RestoreMirror) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Err(Failure::Refused("only root can restore the owners of all files. Nothing was changed".to_owned()));
    }
    let mirror = asked.mirror.canonicalize().map_err(|error| cannot_use(&asked.mirror, error))?;
    let snapshot = Mirrored::find(&mirror, asked.snapshot.as_deref()).map_err(|error| cannot_use(&mirror, error))?;
    let snapshot = snapshot.ok_or_else(|| {
        Failure::Refused(format!(
            "{} has no {}snapshot with a whole list of its ACLs. The share needs mirrored=true at the first site, and the mirror \
             has to copy one more snapshot. Nothing was changed",
            shown(&mirror),
            if asked.snapshot.is_some() { "such " } else { "" }
        ))
    })?;
    let folder = match &asked.into {
        Some(into) => empty_folder(into, &mirror)?,
        None => mirror_itself(mirror, &snapshot, asked.yes)?,
    };
    let unfinished = |why: String| {
        Failure::Refused(format!("{why}. No node serves {} like this: mend that, and run the command again", shown(&folder)))
    };
    let copy = UnfinishedCopy::begin(&folder).map_err(|error| cannot_use(&folder, error))?;
    copy_files(&snapshot.path, &folder).map_err(unfinished)?;
    let mut note = |path: &Path, what: &str| eprintln!("{} {what}", shown(&folder.join(path)));
    let done = copy.finish(&snapshot, &mut note).map_err(|error| unfinished(format!("cannot restore the attributes: {error}")))?;
    let restored = Restored {
        folder: shown(&folder),
        snapshot: printable(&snapshot.name),
        unix_seconds: snapshot.seconds,
        entries: done.entries,
        closed: done.closed,
        missing: done.missing,
    };
    print(&restored, asked.output)?;
    if done.closed == 0 && done.missing == 0 {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "nodes can serve the folder, but of the entries above {} are closed and {} are missing",
        done.closed, done.missing
    )))
}

/// Makes the folder for `--into`. The restore deletes what the snapshot lacks, so it takes no
/// other.
fn empty_folder(into: &Path, mirror: &Path) -> Result<PathBuf, Failure> {
    let absolute = std::path::absolute(into).map_err(|error| cannot_use(into, error))?;
    let existing = absolute.ancestors().find_map(|above| above.canonicalize().ok()).unwrap_or_default();
    if existing.starts_with(mirror) {
        return Err(Failure::Usage(format!("{} lies in the mirror: name a folder beside it", shown(into))));
    }
    std::fs::create_dir_all(into).map_err(|error| cannot_use(into, error))?;
    let folder = into.canonicalize().map_err(|error| cannot_use(into, error))?;
    let is_empty = std::fs::read_dir(&folder).map_err(|error| cannot_use(into, error))?.next().is_none();
    if is_empty || UnfinishedCopy::is_at(&folder).map_err(|error| cannot_use(into, error))? {
        return Ok(folder);
    }
    Err(Failure::Refused(format!("{} is not empty. Nothing was changed", shown(into))))
}

/// Checks and confirms a restore into the mirror's own folder. It refuses a folder that has its
/// attributes: nodes may have served that, and the restore would undo the clients' work there.
fn mirror_itself(mirror: PathBuf, snapshot: &Mirrored, yes: bool) -> Result<PathBuf, Failure> {
    if !History::has_lost_attributes(&mirror).map_err(|error| cannot_use(&mirror, error))? {
        return Err(Failure::Refused(format!(
            "{} has its extended attributes, so it is a share or is restored already. Nothing was changed",
            shown(&mirror)
        )));
    }
    let what = format!(
        "This sets {} back to the snapshot of {}. No mirror may write there any more.",
        shown(&mirror),
        time_of(snapshot.seconds)
    );
    confirmed(&Consent { yes, reason: String::new() }, &what)?;
    Ok(mirror)
}

/// Makes the folder equal to the snapshot. In the mirror's own folder that undoes only the changes
/// since, which may be those of a transfer that has stopped halfway.
fn copy_files(snapshot: &Path, folder: &Path) -> Result<(), String> {
    let mut rsync = Command::new("rsync");
    rsync.args(["--archive", "--delete", "--numeric-ids", "--sparse", "--one-file-system"]);
    // Without this, rsync compares the times in whole seconds.
    rsync.arg("--modify-window=-1");
    rsync.args(UnfinishedCopy::kept_paths().map(|path| format!("--exclude={path}")));
    // A final slash means the content of the folder.
    rsync.arg(snapshot.join("")).arg(folder).stdout(std::io::stderr());
    let ended = rsync.status().map_err(|error| format!("cannot start rsync, which has to be installed: {error}"))?;
    if ended.success() { Ok(()) } else { Err(format!("rsync has failed ({ended})")) }
}
