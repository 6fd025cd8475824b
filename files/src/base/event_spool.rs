//! Local copies of the audit events that are not safe in their share yet (docs/stored-data.md).
//!
//! An event is here before its client gets the answer. So it outlives a killed process, and the
//! next one stores it. Nothing here is synced, because no client may wait for a disk.

use std::collections::VecDeque;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use policy::ShareSpec;
use tokio::sync::{Semaphore, SemaphorePermit};

/// A file of this size takes no more events. The node deletes a file only once all its events are
/// stored, and on a busy share that time would otherwise never come.
const FILE_BYTES: usize = 1 << 20;
/// The backlogs of all shares have at most so many files, because the Raft log needs the same disk.
static BACKLOG_ROOM: Semaphore = Semaphore::const_new(1024);

/// The local files of one share.
#[derive(Debug)]
pub(crate) struct Spool {
    names: FileNames,
    present: Weak<SpoolFile>,
    present_bytes: usize,
    is_failing: bool,
    /// The files with events that are not in memory, the oldest first.
    backlog: VecDeque<(Arc<SpoolFile>, Option<SemaphorePermit<'static>>)>,
}

/// The parts of the paths of a spool's files.
#[derive(Debug, Clone)]
pub(crate) struct FileNames {
    folder: PathBuf,
    /// The start of the names of all the share's files.
    share_prefix: String,
    /// The end of the names of the files that this spool makes.
    own_suffix: String,
}

/// One local file. Each event in it keeps a reference to the file until the share has stored that
/// event, so the last reference tells when the file can go.
#[derive(Debug)]
pub(crate) struct SpoolFile {
    path: PathBuf,
    /// Only the file that takes further lines has a descriptor.
    file: Mutex<Option<File>>,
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

    pub(crate) async fn read(&self) -> io::Result<String> {
        let path = self.path.clone();
        let bytes = tokio::task::spawn_blocking(move || fs::read(path)).await??;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl FileNames {
    pub(crate) fn new(folder: &Path, share: &ShareSpec) -> FileNames {
        FileNames {
            folder: folder.to_owned(),
            share_prefix: format!("{}-{}-", share.share.get(), share.volume.get()),
            own_suffix: format!("-{}.tsv", rand::random::<u64>()),
        }
    }

    /// The files that earlier spools of this share have left. The call blocks.
    pub(crate) fn leftovers(&self) -> io::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut paths = Vec::new();
        for entry in entries {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name.starts_with(&self.share_prefix) && !name.ends_with(&self.own_suffix) {
                paths.push(self.folder.join(name));
            }
        }
        Ok(paths)
    }
}

impl Spool {
    pub(crate) fn new(names: FileNames) -> Spool {
        Spool { names, present: Weak::new(), present_bytes: 0, is_failing: false, backlog: VecDeque::new() }
    }

    /// Puts files from [`FileNames::leftovers`] at the front of the backlog.
    pub(crate) fn adopt(&mut self, mut paths: Vec<PathBuf>) {
        paths.sort();
        for path in paths.into_iter().rev() {
            let file = Arc::new(SpoolFile { path, file: Mutex::default() });
            self.backlog.push_front((file, BACKLOG_ROOM.try_acquire().ok()));
        }
    }

    /// Returns the file that has the line, or None after a failure.
    pub(crate) fn append(&mut self, micros: u64, line: &str) -> Option<Arc<SpoolFile>> {
        let appended = self.try_append(micros, line);
        if let Err(error) = &appended
            && !self.is_failing
        {
            let folder = self.names.folder.display();
            tracing::warn!(%folder, %error, "cannot keep a local copy of audit events, so a kill would lose the last ones");
        }
        self.is_failing = appended.is_err();
        appended.ok()
    }

    /// Puts an event into the backlog, where it waits only on the disk. Returns false if the
    /// backlog or the disk is full.
    pub(crate) fn defer(&mut self, micros: u64, line: &str) -> bool {
        let Ok(room) = BACKLOG_ROOM.try_acquire() else { return false };
        let Some(file) = self.append(micros, line) else { return false };
        if self.backlog.back().is_none_or(|(last, _)| !Arc::ptr_eq(last, &file)) {
            self.backlog.push_back((file, Some(room)));
        }
        true
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Takes the oldest file of the backlog, which then gets no further lines.
    pub(crate) fn next_of_backlog(&mut self) -> Option<Arc<SpoolFile>> {
        let (file, _) = self.backlog.pop_front()?;
        if self.present.as_ptr() == Arc::as_ptr(&file) {
            self.end_file(&file);
        }
        Some(file)
    }

    fn try_append(&mut self, micros: u64, line: &str) -> io::Result<Arc<SpoolFile>> {
        let present = match self.present.upgrade() {
            Some(present) => present,
            None => self.begin_file(micros)?,
        };
        let written = present.file.lock().as_mut().map_or(Err(ErrorKind::NotFound.into()), |file| file.write_all(line.as_bytes()));
        self.present_bytes += line.len();
        // A failed write may have left half a line, so the next event begins a new file.
        if written.is_err() || self.present_bytes >= FILE_BYTES {
            self.end_file(&present);
        }
        if let Err(error) = written {
            // A full disk would otherwise get an empty file for each event.
            present.release();
            return Err(error);
        }
        Ok(present)
    }

    fn begin_file(&mut self, micros: u64) -> io::Result<Arc<SpoolFile>> {
        let FileNames { folder, share_prefix, own_suffix } = &self.names;
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let path = folder.join(format!("{share_prefix}{micros}{own_suffix}"));
        let file = File::options().append(true).create_new(true).mode(0o600).open(&path)?;
        let present = Arc::new(SpoolFile { path, file: Mutex::new(Some(file)) });
        self.present = Arc::downgrade(&present);
        self.present_bytes = 0;
        Ok(present)
    }

    fn end_file(&mut self, present: &SpoolFile) {
        *present.file.lock() = None;
        self.present = Weak::new();
    }
}
