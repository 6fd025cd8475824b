//! Keeps the repeat of a rename or a removal from a newer file, if a lost node may have answered
//! its first try early (docs/repeats.md).

use std::sync::Arc;

use lease::{FileKey, Folder, ForeignAccess, Intent, NameChange, Rejection, RepeatCommand, RequestKey};
use storage::SmbPath;
use tenure_boxed::boxed;

use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::repeats::RepeatedChange;
use crate::share::Share;

impl Share {
    /// Like [`was_done_before`](Share::was_done_before), for a request of Linux' SMB client. It is
    /// also true if the table cannot know the outcome, and the change could destroy a newer file.
    #[doc(hidden)]
    #[boxed]
    pub async fn counts_as_done(self: &Arc<Self>, caller: &mut Caller<'_>, change: &RepeatedChange) -> Result<bool> {
        let Some(key) = caller.waiter.request_key() else { return Ok(false) };
        let (RepeatedChange::Removal(path) | RepeatedChange::Rename(path, _)) = change else {
            return self.was_done_before(caller).await;
        };
        caller.enter(self)?;
        let Some(folder) = self.folder_with_early_change(caller, key, path).await? else {
            return self.was_done_before(caller).await;
        };
        await_last_custodian(caller, folder).await?;
        if self.was_done_before(caller).await? {
            return Ok(true);
        }
        let table_path: Arc<str> = self.spelled(caller, path.clone()).await?.to_string().into();
        match self.entry_at(caller, path.clone()).await? {
            Some((file, _)) => {
                caller.service.await_maker(&FileKey { file, ..folder.key() }, folder.id).await;
                let name = Arc::clone(&table_path);
                if !caller.service.read_table(move |state| state.is_named_since_custody(folder, file, &name)).await? {
                    return Ok(false);
                }
                tracing::warn!(
                    share = self.config().name,
                    path = &*table_path,
                    "a client's rename or removal succeeds without an action: the client's lost node may have made that change, and another client has used the name again"
                );
            }
            None if self.has_made(caller, change.clone()).await? => {}
            // The request must not look the name up again, because a newer file may get it.
            None => return Err(storage::Error::NotFound.into()),
        }
        // The record answers a further repeat. Only its key and its folder matter.
        let done = Intent::new(folder.key(), table_path, folder.id, NameChange::Remove).with_key(Some(key));
        caller.waiter.note_key_sent();
        caller.service.ask_about_repeat(RepeatCommand::NoteDone(done.into())).await?;
        Ok(true)
    }

    /// The folder of `path`, if another node may have answered a change of this client early there.
    async fn folder_with_early_change(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        key: RequestKey,
        path: &SmbPath,
    ) -> Result<Option<Folder>> {
        let volume = self.volume.id();
        let server = caller.service.table.id();
        let find = move |state: &lease::State| state.folders_with_early_changes(key.client, volume, server);
        let folders = caller.service.read_since_start(caller.session, find).await?;
        if folders.is_empty() {
            return Ok(None);
        }
        match self.entry_at(caller, path.parent().unwrap_or_default()).await {
            Ok(parent) => Ok(parent.map(|(id, _)| Folder { volume, id }).filter(|folder| folders.contains(folder))),
            Err(Error::File(storage::Error::NotFound | storage::Error::PathNotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Waits until the folder's custodian has returned it, or is lost and fenced. Its change could
/// otherwise land after this node has looked at the name.
async fn await_last_custodian(caller: &mut Caller<'_>, folder: Folder) -> Result<()> {
    let service = Arc::clone(&caller.service);
    let recall = ForeignAccess { parent: Some(folder.id), ..ForeignAccess::recalling_folders(folder.volume) };
    let cancel = caller.waiter.cancellation();
    let recalled = caller.wait_for_storage(cancel.run_until_cancelled(service.table.foreign_access(&recall))).await;
    Ok(recalled.ok_or(Error::Rejected(Rejection::Cancelled))??)
}
