//! A change to the names of a folder, which keeps the node's caches of them right.

use super::directory::Directory;
use crate::base::error::Result;
use crate::volume::cache::name_cache::OwnChange;
use crate::volume::locks::Exclusive;

/// A change to the names of a folder, under the lock that keeps other servers from changing them.
pub(crate) struct Changing<'a> {
    directory: &'a Directory,
    remembered: Option<OwnChange>,
    held: Exclusive<'a>,
    /// The cached names have been brought up to date.
    is_noted: bool,
}

impl<'a> Changing<'a> {
    /// Begins a change to a folder whose lock the caller has got.
    pub(crate) fn begin(directory: &'a Directory, held: Exclusive<'a>) -> Changing<'a> {
        let remembered = directory.volume().memory().name_cache.begin_change(&directory.fd, directory.id);
        Changing { directory, remembered, held, is_noted: false }
    }

    /// Ends a change that has succeeded, and that the directory has noted. After any other end, the node forgets the names that it has cached.
    pub(crate) fn finish(mut self) {
        self.is_noted = true;
    }

    /// True if this change goes on although another holder still has the folder's lock.
    pub(crate) fn is_contended(&self) -> bool {
        self.held.is_contended()
    }

    /// See [`Exclusive::confirm`].
    pub(crate) fn confirm(&self) -> Result<()> {
        self.held.confirm()
    }
}

impl Drop for Changing<'_> {
    fn drop(&mut self) {
        if !self.is_noted {
            self.directory.forget_names();
        }
        if let Some(remembered) = self.remembered.take() {
            remembered.end(&self.directory.fd);
        }
    }
}
