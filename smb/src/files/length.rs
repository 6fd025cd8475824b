//! Keeps paths within what the lease table takes.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::error::{Error, Result};
use super::handle::Handle;
use super::name::Name;
use super::path::SmbPath;
use super::short::short_name;
use super::stat::Kind;
use super::tree;
use super::volume::Volume;

/// How long the move of a folder looks for the longest path in it. Clients give a request up after a minute.
const SEARCH_MAX: Duration = Duration::from_secs(2);

impl Volume {
    /// Checks a path before something is made under it.
    ///
    /// # Errors
    /// [`Error::TooLong`].
    pub fn check_length(&self, path: &SmbPath) -> Result<()> {
        if path.to_string().len() > self.path_bytes_max() { Err(Error::TooLong) } else { Ok(()) }
    }
}

impl Handle {
    /// Checks that the file, and everything in it if it is a folder, would be within the limit under this path.
    ///
    /// A folder that is too large to search in time may move. Files in it that pass the limit are opened by [`table_path`](Handle::table_path).
    ///
    /// # Errors
    /// [`Error::TooLong`].
    pub fn check_move(&self, to: &SmbPath) -> Result<()> {
        self.volume.check_length(to)?;
        let (bytes, bytes_max, begun) = (to.to_string().len(), self.volume.path_bytes_max(), Instant::now());
        if self.kind() != Kind::Directory || bytes <= self.path().to_string().len() {
            return Ok(());
        }
        tree::walk(&self.file, |_, _, more| {
            if bytes + more > bytes_max {
                return Err(Error::TooLong);
            }
            Ok(if begun.elapsed() < SEARCH_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })
    }

    /// The path by which the lease table knows the file, and another node opens it again. A path that is too long for the table is given in short names.
    pub fn table_path(&self) -> Arc<str> {
        let path = self.path();
        let text = path.to_string();
        if text.len() <= self.volume.path_bytes_max() {
            return text.into();
        }
        let shortened = |name: &Name| {
            let short = short_name(name.as_str()).filter(|short| short.len() < name.as_str().len());
            short.and_then(|short| Name::file(&short).ok()).unwrap_or_else(|| name.clone())
        };
        SmbPath::of_names(path.names().iter().map(shortened).collect(), self.stream_name()).to_string().into()
    }
}
