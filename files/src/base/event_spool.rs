//! Local copies of the audit events that are not safe in their share yet (docs/stored-data.md).
//!
//! An event is here before its client gets the answer. So it outlives a killed process, and the
//! next one stores it. Nothing here is synced, because no client may wait for a disk.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use policy::ShareSpec;

/// A file of this size takes no more events. The node deletes a file only once all its events are
/// stored, and on a busy share that time would otherwise never come.
const FILE_BYTES: usize = 1 << 20;

/// The local files of one share.
#[derive(Debug, Clone)]
pub(crate) struct Spool {
    folder: PathBuf,
    /// The start of the names of all the share's files.
    share_prefix: String,
    /// The start of the names of the files that this value makes.
    own_prefix: String,
    present: Weak<SpoolFile>,
    present_bytes: usize,
    is_failing: bool,
}

/// One local file. Each event in it keeps a reference to the file until the share has stored that
/// event, so the last reference tells when the file can go.
#[derive(Debug)]
pub(crate) struct SpoolFile {
    path: PathBuf,
    /// A file from an earlier process takes no more lines, and so needs no descriptor.
    file: Option<File>,
}

impl SpoolFile {
    /// Gives up one event's reference, and deletes the file if that was the last. A reference that
    /// is only dropped deletes nothing, so the next process finds the events that were not stored.
    pub(crate) fn release(self: Arc<Self>) {
        if let Some(SpoolFile { path, .. }) = Arc::into_inner(self)
            && let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(path = %path.display(), %error, "cannot delete the local copy of audit events that are stored");
        }
    }
}

impl Spool {
    pub(crate) fn new(folder: &Path, share: &ShareSpec) -> Spool {
        let share_prefix = format!("{}-{}-", share.share.get(), share.volume.get());
        Spool {
            folder: folder.to_owned(),
            own_prefix: format!("{share_prefix}{}-", rand::random::<u64>()),
            share_prefix,
            present: Weak::new(),
            present_bytes: 0,
            is_failing: false,
        }
    }

    /// Returns the file that has the line. After a failure, only the memory has the event.
    pub(crate) fn append(&mut self, micros: u64, line: &str) -> Option<Arc<SpoolFile>> {
        let appended = self.try_append(micros, line);
        if let Err(error) = &appended {
            // The failed write may have left half a line, so the next event begins a new file.
            self.present = Weak::new();
            if !self.is_failing {
                tracing::warn!(folder = %self.folder.display(), %error, "cannot keep a local copy of audit events, so a kill would lose the last ones");
            }
        }
        self.is_failing = appended.is_err();
        appended.ok()
    }

    fn try_append(&mut self, micros: u64, line: &str) -> io::Result<Arc<SpoolFile>> {
        let present = match self.present.upgrade() {
            Some(present) => present,
            None => self.begin_file(micros)?,
        };
        if let Some(mut file) = present.file.as_ref()
            && let Err(error) = file.write_all(line.as_bytes())
        {
            // A full disk would otherwise get an empty file for each event.
            present.release();
            return Err(error);
        }
        self.present_bytes += line.len();
        if self.present_bytes >= FILE_BYTES {
            self.present = Weak::new();
        }
        Ok(present)
    }

    fn begin_file(&mut self, micros: u64) -> io::Result<Arc<SpoolFile>> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let path = self.folder.join(format!("{}{micros}.tsv", self.own_prefix));
        let file = File::options().append(true).create_new(true).mode(0o600).open(&path)?;
        let present = Arc::new(SpoolFile { path, file: Some(file) });
        self.present = Arc::downgrade(&present);
        self.present_bytes = 0;
        Ok(present)
    }

    /// The files that earlier writers to this share have left, each with its text. The call blocks.
    pub(crate) fn leftovers(&self) -> io::Result<Vec<(Arc<SpoolFile>, String)>> {
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut leftovers = Vec::new();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with(&self.share_prefix) && !name.starts_with(&self.own_prefix) {
                let path = entry.path();
                match fs::read(&path) {
                    Ok(bytes) => {
                        leftovers.push((Arc::new(SpoolFile { path, file: None }), String::from_utf8_lossy(&bytes).into_owned()))
                    }
                    Err(error) => {
                        tracing::warn!(path = %path.display(), %error, "cannot read a file with audit events that may not be stored")
                    }
                }
            }
        }
        Ok(leftovers)
    }
}
