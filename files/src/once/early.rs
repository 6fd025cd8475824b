//! Stops a repeated rename or removal from acting on a newer file, if a lost node may have answered
//! its first try early (docs/repeats.md).

use std::sync::Arc;

use lease::{FileId, FileKey, Folder, ForeignAccess, Intent, NameChange, Rejection, RepeatCommand, RequestKey};
use storage::{Case, Named, SmbPath};
use tenure_boxed::boxed;

use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::repeats::RepeatedChange;
use crate::share::{Cost, Share};

/// The folder in which a path ends, and the entry that has the path.
struct Place {
    folder: FileId,
    entry: Option<Found>,
}

#[derive(Clone, Copy)]
enum Found {
    /// A file or a folder.
    File(FileId),
    Special(FileId),
}

impl Share {
    /// Like [`was_done_before`](Share::was_done_before), for a request of an SMB client. It is
    /// also true if the table cannot know the outcome, and the change could destroy a newer file.
    #[boxed]
    pub async fn counts_as_done(self: &Arc<Self>, caller: &mut Caller<'_>, change: &RepeatedChange) -> Result<bool> {
        let Some(key) = caller.waiter.request_key() else { return Ok(false) };
        let (RepeatedChange::Removal(path) | RepeatedChange::Rename(path, _)) = change else {
            return self.was_done_before(caller).await;
        };
        caller.enter(self)?;
        let Some(folder) = self.guarded_folder_of(caller, key, path).await? else {
            return self.was_done_before(caller).await;
        };
        recall_folder(caller, folder).await?;
        if self.was_done_before(caller).await? {
            return Ok(true);
        }
        let spelled = self.spelled(caller, path.clone()).await?;
        let table_path: Arc<str> = spelled.to_string().into();
        match self.locate(caller, &spelled).await?.entry {
            Some(entry) => {
                if !self.is_newer_entry(caller, folder, entry, &spelled).await? {
                    return Ok(false);
                }
                tracing::warn!(
                    share = self.config().name,
                    path = &*table_path,
                    "a client's rename or removal succeeds without an action: the client's lost node may have made that change, and another client has used the name again"
                );
            }
            // A fenced mount reports existing files as missing, so its answer proves no removal.
            None if !caller.service.may_miss_files_of(self)
                && self.looks_done_by_custodian(caller, folder, &table_path, change).await? => {}
            // The request must not look the name up again, because a newer file may get it.
            None => return Err(storage::Error::NotFound.into()),
        }
        // The record answers a further repeat. Only its key and its folder matter.
        let done = Intent::new(folder.key(), table_path, folder.id, NameChange::Remove).with_key(Some(key));
        caller.waiter.note_key_sent();
        caller.service.ask_about_repeat(RepeatCommand::NoteDone(done.into())).await?;
        Ok(true)
    }

    /// True if no other node has removed the missing old name. For a rename, the new name must
    /// exist or have existed.
    async fn looks_done_by_custodian(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        folder: Folder,
        old_path: &Arc<str>,
        change: &RepeatedChange,
    ) -> Result<bool> {
        let old_path = Arc::clone(old_path);
        if caller.await_table(move |state| state.was_removed_by_other_server(folder, &old_path)).await? {
            return Ok(false);
        }
        let RepeatedChange::Rename(_, new) = change else { return Ok(true) };
        Ok(self.entry_at(caller, new.clone()).await?.is_some() || self.was_removed_lately(caller, new.clone()).await?)
    }

    /// The folder of `path`, if another node may have answered a change of this client early there.
    async fn guarded_folder_of(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        key: RequestKey,
        path: &SmbPath,
    ) -> Result<Option<Folder>> {
        let volume = self.volume.id();
        let server = caller.service.table.id();
        let find = move |state: &lease::State| state.guarded_folders(key.client, volume, server);
        let folders = caller.service.read_since_start(caller.session, find).await?;
        if folders.is_empty() {
            return Ok(None);
        }
        let spelled = self.spelled(caller, path.clone()).await?;
        match self.locate(caller, &spelled).await {
            Ok(place) => Ok(folders.into_iter().find(|folder| folder.id == place.folder)),
            // The request itself gets the error in the form that its client expects.
            Err(Error::File(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::AccessDenied)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// True if another client may have given the entry this path after the custodian's last change.
    async fn is_newer_entry(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        folder: Folder,
        entry: Found,
        path: &SmbPath,
    ) -> Result<bool> {
        let file = match entry {
            Found::File(file) => file,
            Found::Special(special) => {
                let path = path.to_string();
                let ids = [special, Intent::id_of_name(folder.id, &path)];
                // Windows makes a link by replacing an empty file, which removes that file's name.
                let is_newer = move |state: &lease::State| {
                    ids.iter().any(|id| state.was_given_by_other_server(folder, *id, &path))
                        || state.was_removed_by_other_server(folder, &path) != Some(false)
                };
                return caller.service.read_table(is_newer).await;
            }
        };
        // The table hears of a new file only once it is finished.
        let volume = self.volume.clone();
        let asked = path.clone();
        let entry = caller.run(self, Cost::Long, move || volume.open_for_request(&asked, Case::Ignored)).await?.into_handle();
        if entry.looked_unfinished() {
            self.await_finished(caller, Arc::new(entry)).await?;
        }
        caller.service.await_maker(&FileKey { file, ..folder.key() }, folder.id).await;
        let path = path.to_string();
        caller.service.read_table(move |state| state.was_given_by_other_server(folder, file, &path)).await
    }

    /// Looks a path of the volume up.
    async fn locate(self: &Arc<Self>, caller: &mut Caller<'_>, path: &SmbPath) -> Result<Place> {
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let path = path.clone();
        let locate = move || {
            share.check_passing(&token, &path)?;
            if let Some(special) = share.special_at(&path, Case::Ignored)? {
                return Ok(Place { folder: Named::Special(&special).link().folder, entry: Some(Found::Special(special.id)) });
            }
            let looked = share.volume.lookup(&path)?;
            Ok(Place { folder: looked.parent, entry: looked.found.map(|found| Found::File(found.id)) })
        };
        Ok(caller.run(self, Cost::Long, locate).await?)
    }
}

/// Waits until the folder's custodian has returned it, or is lost and fenced. Its change could
/// otherwise land after this node has looked at the name.
async fn recall_folder(caller: &mut Caller<'_>, folder: Folder) -> Result<()> {
    let service = Arc::clone(&caller.service);
    let recall = ForeignAccess { parent: Some(folder.id), ..ForeignAccess::recalling_folders(folder.volume) };
    let cancel = caller.waiter.cancellation();
    let recalled = caller.wait_for_storage(cancel.run_until_cancelled(service.table.foreign_access(&recall))).await;
    Ok(recalled.ok_or(Error::Rejected(Rejection::Cancelled))??)
}
