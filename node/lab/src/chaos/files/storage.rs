//! The folder in which a run works: a fresh one in the operator's storage, which each node may reach through a mount of its own.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::Access;
use tenure_common::exit::Failure;

use crate::chaos::args::ShareKind;

/// How long a mount may take to show what another one has written.
const SHOWN_WITHIN: Duration = Duration::from_secs(3);
/// How long the storage may take for all checks, and for the removal.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The folder of a run. Dropping it removes the folder.
#[derive(Debug)]
pub(super) struct Storage {
    /// The folder as each node reaches it. Empty once it is removed or kept.
    pub(super) views: Vec<PathBuf>,
}

/// Does file work on a thread, so that a mount that hangs cannot keep the command from ending.
async fn patiently<T: Send + 'static>(within: Duration, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    tokio::time::timeout(within, tokio::task::spawn_blocking(work)).await.ok()?.ok()
}

impl Storage {
    /// Makes the folder in `folders`, which are one for all nodes or one for each. With none it is a temporary folder.
    /// It gets a subfolder for each share.
    pub(super) async fn make(folders: &[PathBuf], nodes: usize, shares: Vec<ShareKind>) -> Result<Storage, Failure> {
        let folders = if folders.is_empty() { vec![std::env::temp_dir()] } else { folders.to_vec() };
        let named = folders.iter().map(|folder| folder.display().to_string()).collect::<Vec<_>>().join(", ");
        let made = patiently(ANSWER_WITHIN, move || Storage::make_now(&folders, nodes, &shares)).await;
        made.ok_or_else(|| Failure::Refused(format!("the storage of {named} does not answer: repair its mounts")))?
    }

    fn make_now(folders: &[PathBuf], nodes: usize, shares: &[ShareKind]) -> Result<Storage, Failure> {
        let real = folders.iter().map(|folder| usable(folder).map_err(|error| unusable(folder, &error)));
        let real = real.collect::<Result<Vec<_>, _>>()?;
        let name = format!("tenure-chaos-files-{:012x}", rand::random::<u64>() >> 16);
        let views: Vec<PathBuf> = real.iter().cycle().take(nodes).map(|folder| folder.join(&name)).collect();
        fs::DirBuilder::new().mode(0o700).create(&views[0]).map_err(|error| unusable(&folders[0], &error))?;
        let storage = Storage { views };
        for share in shares {
            fs::create_dir(storage.views[0].join(share.to_string())).map_err(|error| unusable(&folders[0], &error))?;
        }
        for (folder, view) in folders.iter().zip(&storage.views).skip(1) {
            if repeated(|| shares.iter().try_for_each(|share| fs::metadata(view.join(share.to_string())).map(drop))).is_err() {
                return Err(Failure::Usage(format!(
                    "--folder {} does not show what was made in {}: name one folder of one file system through each node's mount, \
                     as in --folder /mnt/m1/test --folder /mnt/m2/test --folder /mnt/m3/test",
                    folder.display(),
                    folders[0].display()
                )));
            }
        }
        Ok(storage)
    }

    /// Leaves the folder in place, and returns its path.
    pub(super) fn keep(mut self) -> PathBuf {
        std::mem::take(&mut self.views).swap_remove(0)
    }

    /// Removes the folder. The nodes must have ended. `within` has to grow with the run, as the folder does.
    pub(super) async fn remove(self, within: Duration) -> Result<(), Failure> {
        let folder = self.keep();
        let named = folder.display().to_string();
        let removed = patiently(ANSWER_WITHIN + within, move || remove(&folder)).await;
        let removed = removed.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
        removed.map_err(|error| Failure::Refused(format!("no rule was broken, but {named} cannot be removed: {error}")))
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        if let Some(folder) = self.views.first()
            && let Err(error) = remove(folder)
        {
            eprintln!("tenure: {} cannot be removed: {error}", folder.display());
        }
    }
}

/// The folder without symbolic links, if this user can write to it.
fn usable(folder: &Path) -> io::Result<PathBuf> {
    let real = folder.canonicalize()?;
    if !real.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    if real.to_str().is_none() {
        return Err(io::Error::other("a node's configuration cannot name a path that is not UTF-8"));
    }
    rustix::fs::access(&real, Access::WRITE_OK | Access::EXEC_OK)?;
    Ok(real)
}

fn unusable(folder: &Path, error: &io::Error) -> Failure {
    Failure::Usage(format!(
        "cannot work in {}: {error}. Name a folder that exists and that you can write to, as in --folder /mnt/cephfs/test",
        folder.display()
    ))
}

/// A mount can show names that the nodes have changed through other mounts late, so one failure is not final.
fn repeated(attempt: impl Fn() -> io::Result<()>) -> io::Result<()> {
    let until = Instant::now() + SHOWN_WITHIN;
    loop {
        match attempt() {
            Err(_) if Instant::now() < until => std::thread::sleep(RETRY_AFTER),
            done => return done,
        }
    }
}

fn remove(folder: &Path) -> io::Result<()> {
    repeated(|| fs::remove_dir_all(folder))
}
