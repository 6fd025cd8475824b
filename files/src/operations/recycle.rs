//! Recycle bins: a deletion moves a file to `.recycle/USER` at the top of its share (docs/recycle.md).

mod expiry;
mod renames;

use std::sync::Arc;

use identity::Token;
use policy::BINS;
use storage::{ChangedFolders, Handle, Kind, Link, Name, Pattern, Permit, SmbPath, ToBin, numbered};

pub(crate) use self::renames::cannot_keep;
use super::Caller;
use crate::base::notify::Changes;
use crate::base::{AccessMask, Cost, Error, Event, Result};
use crate::share::Share;
use crate::share::security::{self, OwnFolder};

/// If other entries have the name of that folder or of a bin, the node tries this many numbered names.
const NAMES_MAX: u32 = 20;

/// The name of a user's bin: `alice`, `alice@example` for a user of a domain, `guests`, or `uid-1000` for NFS.
fn bin_name(token: &Token, user: Option<&str>) -> storage::Result<Name> {
    let text = match (user, token.uid()) {
        _ if token.is_anonymous() => "guests".to_owned(),
        (Some(user), _) => {
            user.split_once('\\').map_or_else(|| user.to_owned(), |(domain, user)| format!("{user}@{domain}")).to_lowercase()
        }
        (None, Some(uid)) => format!("uid-{uid}"),
        (None, None) => String::new(),
    };
    Name::file(&text).or_else(|_| Name::file(&token.user().to_string()))
}

impl Share {
    /// Decides where a file goes that this client asks to delete. It comes before the table hears of the deletion, which any node may then carry out.
    pub(crate) async fn prepare_deletion(self: &Arc<Self>, caller: &mut Caller<'_>, handle: &Arc<Handle>) -> Result<()> {
        if !caller.service.settings.recycles(self.volume.id()) || handle.kind() != Kind::File || handle.stream_name().is_some() {
            return Ok(());
        }
        match Box::pin(self.mark_for_bin(caller, handle)).await {
            // Users have to be able to make room.
            Err(Error::File(storage::Error::DiskFull)) => {
                tracing::warn!(share = self.config().name, path = %handle.path(), "a deletion is final, because there is no room for the recycle bin");
                let handle = Arc::clone(handle);
                Ok(caller.run(self, Cost::Long, move || handle.mark_for_bin(None)).await?)
            }
            // Another client has deleted the file meanwhile.
            Ok(()) | Err(Error::File(storage::Error::NotFound)) => Ok(()),
            Err(error) => {
                tracing::warn!(share = self.config().name, path = %handle.path(), %error, "a deletion is refused, because the file cannot go to the recycle bin");
                Err(error)
            }
        }
    }

    async fn mark_for_bin(self: &Arc<Self>, caller: &mut Caller<'_>, handle: &Arc<Handle>) -> Result<()> {
        let (config, looked, marked) = (self.config(), Arc::clone(handle), Arc::clone(handle));
        // The bin of the user who has asked first counts.
        if caller.service.deletes(&handle.key()).await == Some(true) {
            return Ok(());
        }
        let path = handle.path().seen_from(&self.view.top).unwrap_or_default();
        let as_known = move || {
            let name = path.file_name().map(|name| looked.name_for_bin(name)).transpose()?;
            let known = path.parent().zip(name).map(|(folder, name)| folder.join(&name)).unwrap_or_default();
            Ok((!looked.is_in_bin()?).then_some(known))
        };
        let Some(path) = caller.run(self, Cost::Long, as_known).await? else { return Ok(()) };
        let is_exception = |pattern: &Pattern| path.names().iter().any(|name| pattern.matches(&name.host_text()));
        let recycles = config.recycle.as_ref().is_some_and(|recycling| !recycling.except.iter().any(is_exception));
        let bin = if recycles { Some(self.bin_of(caller).await?) } else { None };
        Ok(caller.run(self, Cost::Long, move || marked.mark_for_bin(bin.as_ref())).await?)
    }

    async fn bin_of(self: &Arc<Self>, caller: &mut Caller<'_>) -> Result<Handle> {
        let can_enter = |share: &Share, token: &Token, folder: &Handle| {
            Ok(share.allowed(token, folder, folder.above())?.contains(AccessMask::READ_DATA | AccessMask::EXECUTE))
        };
        let bins = self.first_usable(caller, (self.top(), Name::file(BINS)?), OwnFolder::Common, can_enter).await?;
        let name = bin_name(&caller.token, caller.request.user.as_deref())?;
        self.first_usable(caller, (bins.path(), name), OwnFolder::Bin, Share::claims_bin).await
    }

    /// The folder of this name, or the first with a number behind it, for which `is_usable` holds. The node makes it if it is missing.
    async fn first_usable(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        (parent, name): (SmbPath, Name),
        purpose: OwnFolder,
        is_usable: fn(&Share, &Token, &Handle) -> storage::Result<bool>,
    ) -> Result<Handle> {
        let (service, token) = (Arc::clone(&caller.service), Arc::clone(&caller.token));
        for number in 1..=NAMES_MAX {
            let path = parent.join(&numbered(&name, number)?);
            let Some(folder) = caller.wait_for_storage(self.provide_folder((&service, &token), &path, purpose)).await? else {
                continue;
            };
            let (share, token) = (Arc::clone(self), Arc::clone(&token));
            if let Some(folder) =
                caller.run(self, Cost::Long, move || Ok(is_usable(&share, &token, &folder)?.then_some(folder))).await?
            {
                return Ok(folder);
            }
        }
        Err(storage::Error::AccessDenied.into())
    }
}

/// Takes the name from a file, a folder or a stream that has lost its last open, and tells the watchers. It blocks.
pub(crate) fn delete(changes: &Changes, handle: &Handle, recycles: bool, permit: Permit<'_>) -> storage::Result<ChangedFolders> {
    if recycles && let Some(changed) = move_to_bin(changes, handle, None, permit)? {
        return Ok(changed);
    }
    handle.unlink_if(permit).inspect(|_| changes.tell(&[Event::removed(handle)]))
}

/// Moves a file to the bin that it is marked for. None if its deletion is final. It blocks.
///
/// Without `link` it takes the name that the file has now, and also tells the watchers of that name.
pub(crate) fn move_to_bin(
    changes: &Changes,
    handle: &Handle,
    link: Option<&Link>,
    permit: Permit<'_>,
) -> storage::Result<Option<ChangedFolders>> {
    let Some(bin) = handle.marked_bin()? else { return Ok(None) };
    let from = link.map_or_else(|| handle.present_link(), |link| Ok(link.clone()))?;
    let (folders, to) = match put_into(&bin, handle, &from, false, permit) {
        Err(storage::Error::DiskFull) => {
            tracing::warn!(path = %from.path, "a deletion is final, because there is no room for the recycle bin");
            return Ok(None);
        }
        moved => moved?,
    };
    let left = link.is_none().then(|| Event::unlinked(from.path, Kind::File));
    changes.tell(&left.into_iter().chain([Event::linked(to.path)]).collect::<Vec<_>>());
    Ok(Some(folders))
}

/// Moves or links a file into a bin, with the permissions that it and its folders have. It blocks.
fn put_into(
    bin: &Handle,
    file: &Handle,
    from: &Link,
    as_link: bool,
    permit: Permit<'_>,
) -> storage::Result<(ChangedFolders, Link)> {
    security::take_along(file)?;
    let above = file.above_now()?;
    let folders = if file.volume().is_unix() { above } else { policy::file::with_inherited_acls(&above) };
    file.move_to_bin(ToBin { bin, from, folders: &folders, as_link }, permit)
}
