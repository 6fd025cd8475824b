//! Keeps a rename from overtaking another client's deletion of the same file (docs/intents.md).
//!
//! A delete-on-close open deletes its file even under a new name. Without this module `rm a` and
//! `mv a b` could both succeed, and leave neither name.

use std::time::{Duration, Instant};

use lease::{FileKey, Intent, NameChange, OpenId, Rejection, State};

use super::{By, DELETION_POLL};
use crate::base::{Error, Result};
use crate::operations::Caller;
use crate::table::Service;

/// A program may keep a delete-on-close open for as long as it runs. So a rename goes ahead after
/// this time, as it does on Windows.
const CLOSE_AWAITED: Duration = Duration::from_secs(2);

/// The file of a rename that has to yield to a deletion.
pub(super) struct RenamedFile {
    file: FileKey,
    own_open: Option<OpenId>,
}

impl RenamedFile {
    /// Waits until no other client has the file open for its deletion. None if the change does not
    /// yield to a deletion, or if that open lasts.
    pub(super) async fn after_rivals(caller: &Caller<'_>, by: By, intent: &Intent) -> Option<RenamedFile> {
        // Over SMB only Linux and Macs have request keys. Like NFS clients, they rename a name and
        // not an open file.
        let acts_on_name = matches!(by, By::Nfs) || caller.request.key.is_some();
        if !acts_on_name || !matches!(intent.change, NameChange::Rename(_)) {
            return None;
        }
        let own_open = intent.through.map(|(_, open)| open);
        let begun = Instant::now();
        while begun.elapsed() < CLOSE_AWAITED {
            let file = intent.file.clone();
            let (_, has_rival) = caller.service.near.read(move |state| state.is_open_for_deletion(&file, own_open)).await?;
            if !has_rival {
                return Some(RenamedFile { file: intent.file.clone(), own_open });
            }
            tokio::time::sleep(DELETION_POLL).await;
        }
        None
    }

    /// Fails if a deletion has begun before the table granted the rename's intent. The rename then
    /// starts again, and the table refuses it once the file is marked.
    pub(super) async fn check_is_not_deleted(self, service: &Service) -> Result<()> {
        let read = move |state: &State| state.deletes(&self.file) || state.is_open_for_deletion(&self.file, self.own_open);
        let (_, will_be_deleted) = service.near.read(read).await.ok_or(Error::Unavailable)?;
        if will_be_deleted { Err(Error::Rejected(Rejection::BeingDeleted)) } else { Ok(()) }
    }
}
