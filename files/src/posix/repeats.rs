//! Finds the changes of names that a lost node has made for a request which its client now repeats.

use std::sync::Arc;

use lease::{AskedChange, FileId, Folder, Intent, NameChange, NfsCommand, NfsRequest, Settlement};
use storage::Extra;
use tenure_boxed::boxed;
use tenure_sdk::StandingIntent;

use super::{FileType, Inode};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::service::Service;
use crate::share::Cost;
use crate::terms::{FileError, Name};

impl Service {
    /// The change that an earlier try of this request has made, or may have.
    #[boxed]
    pub async fn change_for(&self, request: NfsRequest) -> Result<Option<AskedChange>> {
        self.read_table(move |state| state.change_for(request)).await
    }

    /// Tells the table, together with the next request, that the client will not repeat this one.
    pub fn forget_change(&self, request: NfsRequest) {
        // The table forgets the change after a while anyway.
        drop(self.table.defer_nfs_command(&NfsCommand::Forget(request)));
    }
}

impl Caller<'_> {
    /// Tells the table which entry the client's request has made. It arrives before any other report of that entry.
    pub(crate) fn note_made(&mut self, file: FileId) -> Result<()> {
        self.waiter.note_made();
        let Some(request) = self.waiter.nfs_request() else { return Ok(()) };
        Ok(self.service.table.defer_nfs_command(&NfsCommand::Made { request, file }).map(drop)?)
    }
}

impl Inode {
    /// Tells the table that the client's request is about to make this entry of the folder. The result has to live until the entry is reported.
    pub(super) async fn intend_making(&self, caller: &mut Caller<'_>, name: &Name) -> Result<Option<StandingIntent>> {
        caller.check_client_stays()?;
        let Some(request) = caller.waiter.nfs_request() else { return Ok(None) };
        let (folder, path) = (Folder::from(self.key()), self.path().join(name).to_string().into());
        let intent = Intent::new(folder.key(), path, folder.id, NameChange::Make).of_folder(true).asked_by(Some(request));
        let pending = caller.service.table.begin_intent(Arc::new(intent))?;
        let sequence = pending.request().sequence;
        caller.answer_to(pending).await?;
        Ok(Some(caller.service.table.standing_intent(sequence)))
    }

    /// Announces an intent to create `name`, unless the name exists. A retry of the request would
    /// otherwise remove an entry that another client uses as a lock.
    pub(super) async fn intend_making_if_free(&self, caller: &mut Caller<'_>, name: &Name) -> Result<Option<StandingIntent>> {
        let is_taken = caller.waiter.nfs_request().is_some() && self.look_for(caller, name).await?.is_some();
        if is_taken { Ok(None) } else { self.intend_making(caller, name).await }
    }

    /// Ends the intent of a creation in this folder. A network file system may have made the entry
    /// before it failed. The intent then stays in doubt, so that a repeat can claim the entry.
    pub(super) fn settle_making<T>(&self, caller: &Caller<'_>, intent: Option<StandingIntent>, made: Result<T>) -> Result<T> {
        let may_be_made = match &made {
            Err(Error::File(FileError::Io(_))) => true,
            Err(Error::File(FileError::NotFound | FileError::PathNotFound)) => caller.service.may_miss_files_of(&self.share),
            Ok(_) | Err(_) => false,
        };
        if let Some(intent) = intent.filter(|_| may_be_made) {
            intent.settle(Settlement::Unknown);
        }
        made
    }

    /// True if an earlier try of the client's request has made this entry, which has to be of this type and have this target.
    ///
    /// An entry that a lost node has made and not reported may lack its owner and mode. No client was told that it has made it, so the service
    /// removes it, and the request makes it again.
    #[boxed]
    pub async fn is_of_earlier_try(&self, caller: &mut Caller<'_>, (kind, target): (FileType, &[u8])) -> Result<bool> {
        let is_alike = self.file_type() == kind && self.target().unwrap_or_default() == target;
        let Some(request) = caller.waiter.nfs_request().filter(|_| is_alike) else { return Ok(false) };
        let folder = self.entry.named().link().folder;
        let stand_in = Intent::id_of_name(folder, &self.path().to_string());
        match caller.service.change_for(request).await? {
            // The table records a new special file under an id that is derived from its name.
            Some(AskedChange::Done(file)) => return Ok(file == self.id() || file == stand_in),
            Some(AskedChange::InDoubt) => {}
            Some(_) | None => return Ok(false),
        }
        let file = self.key();
        let folder = Folder::beside(&file, folder);
        if caller.service.read_table(move |state| state.custodian_of(folder)).await?.is_some() {
            // A node reports its new files when it returns the folder.
            caller.service.recall_folders(folder.volume).await?;
        }
        caller.service.await_maker(&file, folder.id).await;
        // If a node was lost with the folder, the entry may be that of an SMB client. A needless
        // EEXIST does less harm than two owners of one lock file.
        let is_unused = move |state: &lease::State| {
            state.has_followed(request) && !state.has_heard_of(&file) && !state.may_have_unreported_changes_in(folder)
        };
        let is_unused = caller.service.read_table(is_unused).await?;
        if is_unused && (kind != FileType::File || self.attributes(caller).await?.stat.size == 0) {
            match self.remove(caller).await {
                // The request then finds the name as it is.
                Err(Error::File(FileError::NotFound | FileError::NotEmpty | FileError::AccessDenied)) => {}
                removed => removed?,
            }
        }
        Ok(false)
    }

    /// The verifier of the exclusive create that made this file. None for any other entry.
    #[boxed]
    pub async fn verifier(&self, caller: &mut Caller<'_>) -> Result<Option<[u8; 16]>> {
        if self.file_type() != FileType::File {
            return Ok(None);
        }
        self.run(caller, Cost::Long, |inode, _| Ok(inode.handle()?.extra(Extra::Maker)?.try_into().ok())).await
    }

    /// Gives a file that [an earlier try has made](Inode::is_of_earlier_try) the verifier of this try, so that its exclusive creation succeeds.
    #[boxed]
    pub async fn set_verifier(&self, caller: &mut Caller<'_>, verifier: [u8; 16]) -> Result<()> {
        self.run(caller, Cost::Long, move |inode, _| Ok(inode.handle()?.set_extra(Extra::Maker, &verifier)?)).await
    }
}
