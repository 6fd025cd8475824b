//! A share that is served: its settings and its files.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lease::FileKey;
use smb_files::{self as files, Abilities, Setting, SmbPath, Volume};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

use crate::budget::{self, Descriptors};
use crate::config::ShareConfig;
use crate::life::Life;
use crate::notify::{Changes, Event};

/// Names that listings hold at a time in all: of 255 characters each they have half a gigabyte.
const LISTED_MAX: usize = 1 << 20;

/// A share.
#[derive(Debug)]
pub(crate) struct Share {
    pub(crate) config: ShareConfig,
    pub(crate) volume: Volume,
    /// Who wants to hear what changes in it.
    pub(crate) changes: Changes,
    /// Room for names of directories that clients are in the midst of listing. Who has none reads the directory again for each request.
    pub(crate) listed: Arc<Semaphore>,
    _descriptors: Descriptors,
}

impl Share {
    /// Opens a share that only processes of this machine serve.
    pub(crate) fn open_alone(config: ShareConfig) -> files::Result<Share> {
        let mount = Arc::new(Abilities::of(&config.path)?.mount());
        let volume = Volume::open_in(
            &config.path,
            config.volume,
            Setting { mount, cluster: None, follow_symlinks: config.follow_symlinks },
        )?;
        Ok(Share::new(config, volume))
    }

    pub(crate) fn new(config: ShareConfig, volume: Volume) -> Share {
        let changes = match volume.journal() {
            Ok(journal) => Changes::shared(journal),
            Err(error) => {
                tracing::warn!(share = config.name, %error, "cannot open the change journal; clients miss other nodes' changes");
                Changes::default()
            }
        };
        Share {
            config,
            volume,
            changes,
            listed: Arc::new(Semaphore::new(LISTED_MAX)),
            _descriptors: Descriptors::in_use(budget::OF_SHARE),
        }
    }

    /// Deletes a file that was to be deleted and has lost its last open, unless its name means another by now; then says so.
    pub(crate) async fn delete(&self, life: &Arc<Life>, file: FileKey, name: &str) {
        if !life.allows() {
            // Another server is told to.
            return;
        }
        let (volume, path, wanted) = (self.volume.clone(), name.to_owned(), file.clone());
        let read_only = self.config.read_only;
        let deleted = blocking(move || {
            if read_only {
                // The open that asked for the deletion is older than this setting.
                return Err(files::Error::WriteProtected);
            }
            // Whoever has the name now is not meant.
            let handle = volume.open_known(&SmbPath::parse(&path)?, &wanted)?;
            if handle.has_other_names()? {
                // Nor can it be known which of its names was.
                return Err(files::Error::NotFound);
            }
            handle.unlink()?;
            Ok(Event::removed(&handle))
        });
        match deleted.await {
            Ok(event) => self.changes.tell(&[event]),
            Err(files::Error::NotFound | files::Error::PathNotFound) => {}
            Err(error) => tracing::warn!(%file, name, %error, "cannot delete a file that has lost its last open; the file remains"),
        }
        if let Err(error) = life.table.report_deleted(file).await {
            tracing::debug!(name, %error, "cannot report a deletion to the cluster; another server may be asked to repeat it");
        }
    }
}

tokio::task_local! {
    /// Whether the host may be asked on this thread.
    static AT_ONCE: Cell<bool>;
}

/// Polls a request for the first time. If it is the only one of its client it asks the host without changing threads.
pub(crate) fn at_once<T>(alone: bool, poll: impl FnOnce() -> T) -> T {
    let alone = alone && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
    AT_ONCE.sync_scope(Cell::new(alone), poll)
}

/// Says that what follows takes as long as a disk does, or longer: then the client's other requests are not held up by it.
pub(crate) fn takes_long() {
    // Outside of a first poll nothing is done at once.
    AT_ONCE.try_with(|at_once| at_once.set(false)).ok();
}

/// Threads of the runtime that wait for the host at this moment.
static WAITING: AtomicUsize = AtomicUsize::new(0);

/// Held by a thread of the runtime while it waits for the host.
struct Waiting;

impl Waiting {
    /// None if no other thread of the runtime would be left: the node has to go on when the host keeps a file waiting.
    fn begin() -> Option<Waiting> {
        let others = Handle::current().metrics().num_workers().saturating_sub(1);
        let one_more = |waiting| (waiting < others).then_some(waiting + 1);
        WAITING.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more).ok().map(|_| Waiting)
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        WAITING.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Does something with files that the host mostly has in memory: on this thread as long as it does, since to wake another one would take as long.
pub(crate) async fn shortly<T: Send + 'static>(
    volume: &Volume,
    work: impl FnOnce() -> files::Result<T> + Send + 'static,
) -> files::Result<T> {
    if volume.answers_at_once()
        && let Some(_waiting) = Waiting::begin()
    {
        return volume.time(work);
    }
    let volume = volume.clone();
    blocking(move || volume.time(work)).await
}

/// Runs the work as [`shortly`] does if it is known to be `short`, and otherwise as [`blocking`] does.
pub(crate) async fn shortly_if<T: Send + 'static>(
    short: bool,
    volume: &Volume,
    work: impl FnOnce() -> files::Result<T> + Send + 'static,
) -> files::Result<T> {
    if short { shortly(volume, work).await } else { blocking(work).await }
}

/// Does something with files, which may take as long as a disk does.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> files::Result<T> + Send + 'static) -> files::Result<T> {
    if AT_ONCE.try_with(Cell::get).unwrap_or_default() {
        return tokio::task::block_in_place(work);
    }
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use lease::VolumeId;

    use super::{Volume, shortly};

    #[tokio::test]
    async fn the_only_thread_of_a_runtime_never_waits_for_the_host() {
        let folder = tempfile::tempdir().expect("a folder");
        let volume = Volume::open(folder.path(), VolumeId::new(1)).expect("a volume");
        let asked_by = shortly(&volume, || Ok(thread::current().id())).await.expect("an answer");
        assert_ne!(asked_by, thread::current().id());
    }
}
