//! Keeps requests from a new file or folder until it has its owner and ACL, and removes one whose
//! node was lost before that (docs/intents.md).

use std::sync::Arc;
use std::time::Duration;

use lease::{FileKey, Folder, ForeignAccess, LogTime, LostMaker, Rejection, ServerId, State};
use storage::{CreationState, Handle};

use super::Caller;
use crate::base::{Cost, Error, Event, Result};
use crate::share::Share;
use crate::table::Service;

/// How often the service asks the table about the origin of a file.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A server's first renewal may have been on its way when the server died. The second proves that
/// it lives.
const RENEWALS_AWAITED: usize = 2;

/// The table's knowledge of a file that looks unfinished, and that no living node makes.
enum Origin {
    /// A client has opened the file, so a user has set its sticky bit.
    InUse,
    LostNode(LostMaker),
    /// These servers make files in its folder, and are registered until these times. One of them
    /// may have died a moment ago.
    PossibleMakers(Vec<(ServerId, LogTime)>),
}

fn origin_of(state: &State, file: &FileKey, folder: Folder) -> Origin {
    if state.has_heard_of(file) {
        return Origin::InUse;
    }
    match state.lost_maker_in(folder) {
        Some(maker) => Origin::LostNode(maker),
        None => Origin::PossibleMakers(state.makers_in(folder)),
    }
}

impl Share {
    /// Waits until a file that looks unfinished is finished or removed, or proves to be a user's.
    /// The caller then has to look its name up again.
    pub(crate) async fn await_finished(self: &Arc<Self>, caller: &mut Caller<'_>, handle: Arc<Handle>) -> Result<()> {
        let service = Arc::clone(&caller.service);
        let cancel = caller.request.cancellation.clone();
        let decided = cancel.run_until_cancelled(service.decide_unfinished(self, handle));
        caller.wait_for_storage(decided).await.ok_or(Error::Rejected(Rejection::Cancelled))?
    }
}

impl Service {
    /// Removes the unfinished files from a folder in which a lost node was making files.
    pub(crate) async fn remove_unfinished_in(self: &Arc<Self>, share: &Arc<Share>, folder: Handle) -> Result<()> {
        let files = share.run(Cost::Long, move || folder.volume().unfinished_in(&folder.path())).await?;
        for handle in files {
            self.decide_unfinished(share, Arc::new(handle)).await?;
        }
        Ok(())
    }

    async fn decide_unfinished(self: &Arc<Self>, share: &Arc<Share>, handle: Arc<Handle>) -> Result<()> {
        let folder = Folder::beside(&handle.key(), handle.parent());
        loop {
            let file = Arc::clone(&handle);
            match share.run(Cost::Long, move || file.await_creation()).await? {
                CreationState::Ended => return Ok(()),
                // A program on the host can have the folder's lock too.
                CreationState::UnderWay if self.read_table(move |state| state.is_created_in(folder)).await? => {}
                CreationState::UnderWay | CreationState::NoMaker => break,
            }
        }
        if self.is_of_lost_node(&handle).await? {
            self.remove_unfinished(share, handle).await?;
        }
        Ok(())
    }

    /// Waits until the file's lost maker is fenced, or until each node that makes files in its
    /// folder has proved to be alive.
    async fn is_of_lost_node(&self, handle: &Handle) -> Result<bool> {
        let folder = Folder::beside(&handle.key(), handle.parent());
        let mut awaited: Option<Vec<(ServerId, LogTime)>> = None;
        let mut renewals = 0;
        while renewals < RENEWALS_AWAITED {
            let file = handle.key();
            match self.read_table(move |state| origin_of(state, &file, folder)).await? {
                Origin::InUse => return Ok(false),
                Origin::LostNode(LostMaker::Fenced) => return Ok(true),
                Origin::LostNode(LostMaker::AwaitsFence) => {}
                Origin::PossibleMakers(mut makers) => {
                    makers.retain(|(server, _)| *server != self.table.id());
                    if makers.is_empty() {
                        return Ok(false);
                    }
                    let awaited = awaited.get_or_insert_with(|| makers.clone());
                    if !awaited.iter().any(|unrenewed| makers.contains(unrenewed)) {
                        renewals += 1;
                        *awaited = makers;
                    }
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(false)
    }

    async fn remove_unfinished(self: &Arc<Self>, share: &Arc<Share>, handle: Arc<Handle>) -> Result<()> {
        let folder = Folder::beside(&handle.key(), handle.parent());
        let path = handle.path();
        let kind = handle.kind();
        let service = Arc::clone(self);
        let remove = move || {
            let _call = service.fencing.calls.begin_name_change(handle.volume(), || handle.table_path());
            handle.remove_unfinished(&|| service.allows())
        };
        if !share.run(Cost::Long, remove).await? {
            return Ok(());
        }
        tracing::info!(share = share.config().name, %path, "removed an empty file or folder that a lost node has not finished");
        // A listing may have shown the file.
        share.changes.tell(&[Event::unlinked(path, kind)]);
        Ok(self.table.foreign_access(&ForeignAccess::changing_folder(folder)).await?)
    }
}
