//! What the server may do without asking.

use std::time::Instant;

use lease::{FileKey, OpenId, Operation};

use super::Server;

impl Server {
    /// Whether the server may do this through an open without asking. Returns the moment from which [`FREE_USE`](lease::limits::FREE_USE) counts: a file has to
    /// be changed before that is over, or the server asks again. When it is changed, the server asks once more, as about every change.
    pub fn uses_freely(&self, open: OpenId, operation: &Operation) -> Option<Instant> {
        let now = Instant::now();
        let since = self.inner.free.lock().opens.uses(open, operation, now)?;
        self.inner.fence.borrow().allows(now).then_some(since)
    }

    /// Whether the server may write through an open without asking: then nobody else caches anything of the file, not even a handle.
    pub fn writes_freely(&self, open: OpenId) -> bool {
        let now = Instant::now();
        let writes = self.inner.free.lock().opens.writes_freely(open, now);
        writes && self.inner.fence.borrow().allows(now)
    }

    /// True if the server may write this file through some open without asking.
    #[doc(hidden)]
    pub fn writes_file_freely(&self, file: &FileKey) -> bool {
        let opens = self.inner.free.lock().opens.of_file(file);
        opens.into_iter().any(|open| self.writes_freely(open))
    }

    /// How many opens the server may use without asking.
    pub fn free_opens(&self) -> usize {
        self.inner.free.lock().opens.len()
    }
}
