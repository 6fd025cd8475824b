//! Marks a file for deletion at its last close, or takes that back (MS-FSA 2.1.5.15.3).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::Operation;
use storage::{Attributes, Kind};
use tenure_boxed::boxed;

use super::Open;
use crate::base::{AccessMask, Cost, Error, FileError, Result};
use crate::operations::Caller;

impl Open {
    /// Fails unless the client may mark the file for deletion, or the symbolic link through which it has opened the file.
    pub fn check_deleting(&self) -> Result<()> {
        if self.link.lock().is_some() { Ok(()) } else { self.require(AccessMask::DELETE) }
    }

    /// Sets whether the file is deleted at its last close. A read-only file is refused, unless `even_read_only` and the open may set attributes.
    #[boxed]
    pub async fn set_disposition(&self, caller: &mut Caller<'_>, delete: bool, even_read_only: bool) -> Result<()> {
        caller.audit_open(self, if delete { "delete" } else { "undelete" }, None);
        if let Some((_, deletes)) = self.link.lock().as_mut() {
            *deletes = delete;
            return Ok(());
        }
        self.require(AccessMask::DELETE)?;
        if delete {
            self.check_deletion_through_link(caller)?;
        }
        if self.special.is_some() {
            self.set_deleting(delete);
            return Ok(());
        }
        if delete {
            self.require_writable(caller)?;
            self.check_deletable(caller, even_read_only && self.access.contains(AccessMask::WRITE_ATTRIBUTES)).await?;
            self.share.prepare_deletion(caller, &self.handle).await?;
            caller.service.tell_looks_at(&self.key).await;
            if !caller.request.has_sent_key {
                caller.note_deletion(&self.share, &self.handle)?;
            }
        }
        self.ask(caller, &if delete { self.before_deletion() } else { Operation::Dispose { delete } }).await?;
        self.set_deleting(delete);
        if delete {
            // The table has to know of the deletion, so that another node deletes the file if this
            // one is lost before the close. One of several hard links stays in that case.
            self.record(caller).await.inspect_err(|_| caller.waiter.disconnect())?;
        }
        if delete && self.kind() == Kind::Directory {
            self.share.changes.tell_deletion(self.key.file);
        }
        Ok(())
    }

    /// The operation that has other clients close their cached handles before a deletion.
    ///
    /// The table marks a whole file. So a file with hard links gets no mark, which would refuse the
    /// opens of its other names. `SetSecurity` breaks the same leases, and leaves nothing behind.
    pub(super) fn before_deletion(&self) -> Operation {
        let has_other_names = self.linked && !self.had_one_link_when_marked.load(Ordering::Relaxed);
        if has_other_names { Operation::SetSecurity } else { Operation::Dispose { delete: true } }
    }

    async fn check_deletable(&self, caller: &mut Caller<'_>, even_read_only: bool) -> Result<()> {
        // A directory has to be read, and may be large.
        let (share, token) = (Arc::clone(&self.share), Arc::clone(&caller.token));
        let sees_specials = share.shows_specials(self.has_posix_extensions());
        let known = self.run(caller, Cost::short_if(self.kind() == Kind::File), move |handle| {
            share.check_unlink(&token, handle)?;
            let stat = handle.stat()?;
            let empty =
                handle.kind() == Kind::File || handle.is_empty()? || super::hidden::clear_vetoed(&share, &token, handle, false)?;
            if !empty {
                // This only writes a hint to the log, so its failure must not change the answer.
                handle.log_if_looks_empty(sees_specials).ok();
            }
            Ok((stat, empty, handle.path().is_root() && handle.stream_name().is_none()))
        });
        let (stat, empty, root) = known.await?;
        self.had_one_link_when_marked.store(stat.links == 1, Ordering::Relaxed);
        if root || stat.attributes.contains(Attributes::READONLY) && !even_read_only {
            return Err(Error::CannotDelete);
        }
        if empty { Ok(()) } else { Err(FileError::NotEmpty.into()) }
    }
}
