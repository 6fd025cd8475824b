//! A note in the data folder that keeps a node drained through a restart.
//!
//! The note is not in the catalog, because a starting node has to know it before it has caught up.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

use tonic::Status;

use crate::server::ServeOptions;

const NAME: &str = "drained";

fn write(data: &Path) -> io::Result<()> {
    let mut file = File::create(data.join(NAME))?;
    file.write_all(b"This node stays drained until tenure node resume.\n")?;
    file.sync_all()?;
    File::open(data)?.sync_all()
}

/// A Resume would not remove a note of which the node does not know.
fn write_or_leave_none(data: &Path) -> io::Result<()> {
    write(data).or_else(|error| remove(data).and(Err(error)))
}

fn remove(data: &Path) -> io::Result<()> {
    match fs::remove_file(data.join(NAME)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => File::open(data)?.sync_all(),
    }
}

impl ServeOptions {
    /// Drains the node if its data folder has the note. Call this before the node serves.
    ///
    /// # Errors
    /// The data folder cannot be read.
    pub async fn restore_drain(&self) -> io::Result<()> {
        let Some(data) = &self.data else { return Ok(()) };
        if !data.join(NAME).try_exists()? {
            return Ok(());
        }
        tracing::warn!("the node stays drained until tenure node resume");
        self.readiness.set_drained_until_resume(true);
        self.readiness.drain(true);
        if let Some(pool) = &self.pool {
            pool.drain(true).await;
        }
        Ok(())
    }

    /// Writes or removes the note, so that the change outlasts a loss of power.
    pub(crate) async fn note_drain(&self, until_resume: bool) -> Result<(), Status> {
        if until_resume == self.readiness.is_drained_until_resume() {
            return Ok(());
        }
        let node = self.node;
        let data = self.data.clone().ok_or_else(|| Status::failed_precondition(format!("{node} has no data folder")))?;
        let noted =
            tokio::task::spawn_blocking(move || if until_resume { write_or_leave_none(&data) } else { remove(&data) }).await;
        noted.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            Status::failed_precondition(format!("{node} cannot change the file '{NAME}' in its data folder: {error}"))
        })?;
        self.readiness.set_drained_until_resume(until_resume);
        Ok(())
    }
}
