//! Flushes an open that has lost its session. Linux reconnects a durable handle before a read or a
//! write, but not before a FLUSH.

use std::sync::Arc;
use std::time::Duration;

use lease::{LeftWrites, OpenId, Rejection, SessionId};
use rustix::io::Errno;
use storage::{Handle, Kind, Listing, Object, Pattern};
use tenure_boxed::boxed;

use super::{Caller, Open};
use crate::base::{Cost, Error, Result};
use crate::share::Share;
use crate::table::Service;

/// An orphan's file was changed within this time. It is twice the time for which the table knows
/// of orphans, because the clocks of the node and the storage can differ.
const CHANGED_WITHIN: Duration = lease::limits::DURABLE_TIMEOUT_MAX.saturating_mul(2);

impl Share {
    /// Has the result that a reconnect and a FLUSH would have, but leaves the open to its client.
    ///
    /// # Errors
    /// [`Error::Unavailable`] while the writes are in doubt, so that the client asks again.
    #[boxed]
    pub async fn flush_left_open(&self, caller: &mut Caller<'_>, open: OpenId) -> Result<()> {
        caller.enter(self)?;
        let (service, session) = (Arc::clone(&caller.service), caller.session);
        if service.fencing.unstored.is_leaving(open) {
            return Err(Error::Unavailable);
        }
        let (file, path, sync): (_, _, fn(&Handle) -> _) =
            match service.read_table(move |state| state.left_writes(session, open)).await? {
                Some(LeftWrites::InFile(file, path)) => (file, path, Handle::flush),
                Some(LeftWrites::InFolder(folder, path)) => (folder, path, flush_changed_files),
                Some(LeftWrites::Lost) => {
                    tracing::error!(share = self.config().name, %open, "answered writes may be lost; their client gets an error");
                    return Err(storage::Error::from(Errno::IO).into());
                }
                // Another request of the client may have reconnected the open just now.
                None if caller.waiter.open(open).is_none() => return Err(Error::Rejected(Rejection::NoSuchOpen)),
                Some(LeftWrites::InDoubt) | None => return Err(Error::Unavailable),
            };
        if file.volume != self.volume.id() || self.is_read_only_for(&caller.token) {
            return Err(Error::Rejected(Rejection::NoSuchOpen));
        }
        let handle = caller.wait_for_storage(service.open_known(&self.volume, &file, vec![path])).await?;
        caller.run(self, Cost::Long, move || sync(&handle)).await?;
        // On CephFS the open has waited for the old mount, which may have been evicted meanwhile.
        match service.read_table(move |state| state.left_writes(session, open)).await? {
            Some(LeftWrites::InFile(..) | LeftWrites::InFolder(..)) => Ok(()),
            Some(LeftWrites::InDoubt | LeftWrites::Lost) | None => Err(Error::Unavailable),
        }
    }
}

/// Syncs each file of a folder that an orphan may have written.
fn flush_changed_files(folder: &Handle) -> storage::Result<()> {
    let mut listing = Listing::new(Pattern::parse("*")?);
    while let Some(entry) = listing.next_entry(folder)? {
        let is_recent = entry.stat.changed.elapsed().unwrap_or_default() < CHANGED_WITHIN;
        match listing.last_name().filter(|_| entry.stat.kind == Kind::File && is_recent).map(|name| folder.entry(name)) {
            Some(Ok(Object::File(file))) => file.with_write_access()?.flush()?,
            None | Some(Ok(Object::Special(_)) | Err(storage::Error::NotFound)) => {}
            Some(Err(error)) => return Err(error),
        }
    }
    folder.flush()
}

impl Service {
    /// Ends the use of an open that [`Share::borrow_open`] has returned. The table keeps the open.
    #[boxed]
    pub async fn give_back(&self, session: SessionId, open: &Open) {
        open.closed.cancel();
        self.end_loan(session, open.id).await;
    }
}
