//! Looks for permissions in a folder that a share with Windows permissions would ignore.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::ntacl;
use crate::error::{Error, Result};
use crate::metadata::xattr;
use crate::names::hidden_folder;

/// The most entries that a survey looks at, those nearest to the top first.
pub const SURVEY_ENTRIES_MAX: usize = 100_000;

/// The result of a survey.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Survey {
    /// No entry has such permissions.
    Nothing,
    /// None of the entries that the survey has reached has.
    Unfinished,
    /// This entry has an access list of Samba.
    SambaList(PathBuf),
    /// This entry belongs to another user than the node's, and others may not read it.
    Closed {
        /// The entry.
        path: PathBuf,
        /// Its owner.
        uid: u32,
        /// Its mode.
        mode: u32,
    },
}

impl Survey {
    /// Looks at a folder for at most this time, and changes nothing. An empty folder has nothing to protect.
    pub fn of(top: &Path, within: Duration) -> Result<Survey> {
        Survey::without(top, None, within)
    }

    /// Looks at a folder, except for its folder of snapshots, which no client can open.
    pub fn without(top: &Path, snapshots: Option<&Path>, within: Duration) -> Result<Survey> {
        let (begun, mut folders, mut count) = (Instant::now(), VecDeque::from([top.to_owned()]), 0);
        while let Some(folder) = folders.pop_front() {
            let entries = match std::fs::read_dir(&folder) {
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) && folder != top => {
                    continue;
                }
                entries => entries?,
            };
            for entry in entries {
                let entry = entry?;
                if entry.file_name() == hidden_folder::HIDDEN || snapshots.is_some_and(|folder| folder.starts_with(entry.path())) {
                    continue;
                }
                count += 1;
                let itself = if count == 1 { look_at(&top.join("."))? } else { None };
                if let Some(found) = look_at(&entry.path())?.or(itself) {
                    return Ok(found);
                }
                if count >= SURVEY_ENTRIES_MAX || begun.elapsed() > within {
                    return Ok(Survey::Unfinished);
                }
                folders.extend(entry.file_type()?.is_dir().then(|| entry.path()));
            }
        }
        Ok(Survey::Nothing)
    }
}

fn look_at(path: &Path) -> Result<Option<Survey>> {
    let look = || -> Result<Option<Survey>> {
        let facts = path.symlink_metadata()?;
        let (uid, mode) = (facts.uid(), facts.mode() & 0o7777);
        // mkfs makes this folder for root alone, and no client has used it.
        if !facts.is_file() && !facts.is_dir() || path.ends_with("lost+found") {
            return Ok(None);
        }
        if uid != rustix::process::geteuid().as_raw() && mode & 0o004 == 0 {
            return Ok(Some(Survey::Closed { path: path.to_owned(), uid, mode }));
        }
        let names = xattr::Names::at(path)?;
        Ok(ntacl::XATTRS.iter().any(|name| names.has(name)).then(|| Survey::SambaList(path.to_owned())))
    };
    match look() {
        // It is gone, or the node cannot reach it, and then no client can.
        Err(Error::NotFound | Error::AccessDenied | Error::InvalidName) => Ok(None),
        found => found,
    }
}
