//! Each node saves the table with the catalog on a schedule, for `tenure restore` (docs/backup.md).

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft::store::SnapshotFile;
use raft::{Consistency, Coordinator};
use rpc::{EventKind, Events};
use tenure_common::config::Config;
use tokio::time::{Instant, sleep, sleep_until};

/// A change of the catalog is saved after this time, with those that follow it meanwhile. A save that has failed is repeated after it too.
const SOON: Duration = Duration::from_secs(60);
const EXTENSION: &str = ".snapshot";
const STAMP: &str = "%Y%m%dT%H%M%SZ";

/// Runs until the process ends.
pub(super) async fn keep(config: Config, coordinator: Coordinator, events: Events) {
    let (folder, every, kept) = (config.backup.folder_in(&config.data), config.backup.every.0, usize::from(config.backup.keep));
    let Some(mut catalog) = coordinator.catalog().await.ok().filter(|_| kept > 0) else { return };
    let (prefix, mut logged) = (format!("{}-", config.node), None);
    // A node that restarts more often than it saves would never save.
    let mut due = Instant::now() + if catalog.borrow().version() > 0 { SOON.min(every) } else { every };
    loop {
        tokio::select! {
            () = sleep_until(due) => {}
            Ok(()) = catalog.changed() => sleep(SOON.min(due.saturating_duration_since(Instant::now()))).await,
        }
        catalog.mark_unchanged();
        let saved = save(&coordinator, (folder.clone(), prefix.clone()), kept).await;
        due = Instant::now() + if saved.is_ok() { every } else { SOON.min(every) };
        match saved {
            Ok(file) => {
                tracing::debug!(file = %file.display(), "the node has saved the table");
                logged = None;
            }
            Err(why) if logged.as_ref() != Some(&why) => {
                let text = format!(
                    "{} cannot save the table in {}, and tries again: {}",
                    config.node,
                    folder.display(),
                    logged.insert(why)
                );
                tracing::warn!("{text}");
                events.tell(EventKind::Operator, text);
            }
            Err(_) => {}
        }
    }
}

/// A node that is cut off saves nothing, so that its older table replaces no newer one.
async fn save(coordinator: &Coordinator, (folder, prefix): (PathBuf, String), kept: usize) -> Result<PathBuf, String> {
    let written = coordinator.save(Consistency::Linearizable).await.map_err(|why| why.to_string())?;
    let table = written.await.map_err(|error| error.to_string())?;
    // The folder may be on a mount that hangs, so Raft's blocking threads are not used.
    storage::Threads::new(1).run(move || store(&table, &folder, &prefix, kept)).await.map_err(|error| error.to_string())
}

fn store(table: &SnapshotFile, folder: &Path, prefix: &str, kept: usize) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let (unfinished, mut saved) = (format!(".{prefix}"), Vec::new());
    for entry in std::fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.starts_with(&unfinished) {
            std::fs::remove_file(folder.join(name))?;
        } else if name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(EXTENSION)).is_some_and(is_stamp) {
            saved.push(folder.join(name));
        }
    }
    let mut part = tempfile::Builder::new().prefix(&unfinished).tempfile_in(folder)?;
    table.chunks().try_for_each(|piece| part.write_all(&piece?))?;
    part.as_file().sync_all()?;
    let path = folder.join(format!("{prefix}{}{EXTENSION}", chrono::Utc::now().format(STAMP)));
    part.persist(&path)?;
    std::fs::File::open(folder)?.sync_all()?;
    saved.retain(|old| *old != path);
    saved.sort_unstable();
    saved.iter().rev().skip(kept - 1).try_for_each(std::fs::remove_file).map(|()| path)
}

/// The node removes no file that an operator has put there.
fn is_stamp(text: &str) -> bool {
    chrono::NaiveDateTime::parse_from_str(text, STAMP).is_ok()
}
