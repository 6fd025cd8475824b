//! Renames, links and removals of both protocols. Each is one transaction (docs/intents.md).
//!
//! The caller finds the entries and checks the client's rights. The service then has the table hold them, and changes the storage if the names still
//! lead to them. If they do not, the caller starts again from the names.

mod hold;
mod special;

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{FileKey, Folder, Intent, NameChange, NewName, OpenId, Rejection};
use storage::{ChangedFolders, Handle, Kind, Link, Named, Permit, Relocation, Special};

use super::{Caller, recycle};
use crate::base::{Error, Event, Result};
use crate::share::{Share, security};

/// How long a request starts again while other clients keep changing its names.
const CONTENDED_FOR: Duration = Duration::from_secs(20);
/// The pause while another node deletes a file that is in the way.
const DELETION_POLL: Duration = Duration::from_millis(10);
/// So often the same entries have to fail before the error stands. A name can go to another file and come back.
const SAME_TRIES_MAX: u32 = 3;

/// A file, folder or special file.
#[derive(Debug, Clone)]
pub(crate) enum Entry {
    File(Arc<Handle>),
    Special(Arc<Special>),
}

/// The client that changes a name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum By {
    /// An SMB client, through this open in the table.
    Open(OpenId),
    /// Like `Open`, but the service makes the change only if the file has no other open.
    OnlyOpen(OpenId),
    /// An SMB client, whose open is of a special file or of another file.
    Smb,
    /// An SMB client, whose open the table does not know. The service makes the change only if nobody has the files open.
    Unopened,
    /// An NFS client. It expects every change of names on the disk before the answer (RFC 8881, 18.26.4).
    Nfs,
}

/// True if a change [without an open](By::Unopened) has changed nothing, and the request has to be tried with one.
pub(crate) fn is_for_open(error: &Error) -> bool {
    let has_moved = matches!(error, Error::File(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::Exists));
    has_moved || matches!(error, Error::Rejected(rejection) if *rejection != Rejection::Cancelled)
}

impl Entry {
    pub(crate) fn named(&self) -> Named<'_> {
        match self {
            Entry::File(handle) => Named::File(handle),
            Entry::Special(special) => Named::Special(special),
        }
    }
}

/// Decides whether a request starts again from its names. `P` is what the request has found for them.
#[derive(Debug)]
pub(crate) struct Retry<P> {
    begun: Instant,
    last: Option<(P, u32)>,
}

impl<P: PartialEq> Retry<P> {
    pub(crate) fn new() -> Retry<P> {
        Retry { begun: Instant::now(), last: None }
    }

    /// The result of the request, or none if it has to start again.
    pub(crate) async fn finish<T>(&mut self, found: P, result: Result<T>) -> Option<Result<T>> {
        match result {
            Err(Error::File(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::Exists)) => {
                let tries = 1 + self.last.take().filter(|(last, _)| *last == found).map_or(0, |(_, tries)| tries);
                self.last = Some((found, tries));
                if tries >= SAME_TRIES_MAX {
                    return Some(result);
                }
            }
            Err(Error::Rejected(Rejection::BeingDeleted)) => tokio::time::sleep(DELETION_POLL).await,
            result => return Some(result),
        }
        (self.begun.elapsed() > CONTENDED_FOR).then_some(Err(Error::Unavailable))
    }
}

impl Share {
    /// Moves an entry to another name.
    pub(crate) async fn rename_entry(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        by: By,
        entry: Entry,
        planned: Relocation,
    ) -> Result<()> {
        let kind = entry.named().kind();
        if kind == Kind::Directory {
            caller.service.tell_looks_in(self.volume.id()).await;
        }
        self.doubt_if_put_into_bin(caller, &entry, &planned).await?;
        let mut replaced = None;
        if caller.service.settings.recycles(self.volume.id()) {
            Box::pin(self.prepare_rename_for_bins(caller, &entry, &planned)).await?;
            replaced = Box::pin(self.mark_replaced(caller, &planned)).await?;
        }
        let change = NameChange::Rename(self.prepare_name(caller, by, &planned).await);
        let intent = self.intent(&entry, &planned.from, change);
        if !matches!(by, By::Nfs) {
            caller.await_transient_opens_in_way_of(&intent).await;
        }
        let rename = move |share: &Share, permit: Permit<'_>| {
            let change = || relocate(&entry, &planned, |entry| share.volume.rename_exactly(entry, &planned, permit));
            let changed = share.keeping_replaced(replaced.as_deref(), permit, change)?;
            let Relocation { from, to, .. } = planned;
            if kind == Kind::Directory {
                share.changes.moved(from.path.clone(), to.path.clone());
            }
            if let Some(replaced) = planned.replaces.filter(|_| kind == Kind::Directory) {
                share.changes.tell_deletion(replaced);
            }
            share.changes.tell(&Event::renamed(kind, from.path, to.path));
            Ok(changed)
        };
        self.change_names(caller, by, intent, Box::new(rename)).await
    }

    /// Gives an entry one more name.
    pub(crate) async fn link_entry(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        by: By,
        entry: Entry,
        planned: Relocation,
    ) -> Result<()> {
        self.doubt_if_put_into_bin(caller, &entry, &planned).await?;
        let recycles = caller.service.settings.recycles(self.volume.id()) && planned.replaces != Some(entry.named().id());
        let replaced = if recycles { Box::pin(self.mark_replaced(caller, &planned)).await? } else { None };
        let change = NameChange::Link(self.prepare_name(caller, by, &planned).await);
        let intent = self.intent(&entry, &planned.from, change);
        if !matches!(by, By::Nfs) {
            caller.await_transient_opens_in_way_of(&intent).await;
        }
        let link = move |share: &Share, permit: Permit<'_>| {
            let change = || relocate(&entry, &planned, |entry| share.volume.link_exactly(entry, &planned, permit));
            let changed = share.keeping_replaced(replaced.as_deref(), permit, change)?;
            share.changes.tell(&[Event::linked(planned.to.path)]);
            Ok(changed)
        };
        self.change_names(caller, by, intent, Box::new(link)).await
    }

    /// Removes the name by which an entry was found. Clients that have the file open keep it.
    pub(crate) async fn remove_entry(self: &Arc<Self>, caller: &mut Caller<'_>, by: By, entry: Entry, link: Link) -> Result<()> {
        let (intent, service) = (self.intent(&entry, &link, NameChange::Remove), Arc::clone(&caller.service));
        Box::pin(caller.wait_for_storage(service.await_brick_locks(self, &intent.file))).await;
        let recycles = caller.service.settings.recycles(self.volume.id());
        let remove = move |share: &Share, permit: Permit<'_>| {
            let moved = match &entry {
                Entry::File(handle) if recycles => recycle::move_to_bin(&share.changes, handle, Some(&link), permit)?,
                Entry::File(_) | Entry::Special(_) => None,
            };
            let named = entry.named();
            let changed = moved.map_or_else(|| share.volume.remove_exactly(named, &link, permit), Ok)?;
            share.changes.tell(&[Event::unlinked(link.path, named.kind())]);
            match (&entry, by) {
                _ if named.kind() == Kind::Directory => share.changes.tell_deletion(named.id()),
                (Entry::File(handle), By::Open(_)) => handle.note_names_changed(),
                _ => {}
            }
            Ok(changed)
        };
        self.change_names(caller, by, intent, Box::new(remove)).await
    }

    /// Puts a new special file in the place of an empty entry.
    pub(crate) async fn replace_entry(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        by: By,
        entry: Entry,
        link: Link,
        new: storage::NewSpecial,
    ) -> Result<()> {
        let intent = self.intent(&entry, &link, NameChange::Remove);
        let replace = move |share: &Share, permit: Permit<'_>| {
            let changed = share.volume.replace_by_special(entry.named(), &link, &new, permit)?;
            share.changes.tell(&[Event::unlinked(link.path.clone(), entry.named().kind()), Event::linked(link.path)]);
            Ok(changed)
        };
        self.change_names(caller, by, intent, Box::new(replace)).await
    }

    pub(crate) fn intent(&self, entry: &Entry, link: &Link, change: NameChange) -> Intent {
        let named = entry.named();
        let file = FileKey { volume: self.volume.id(), file: named.id(), stream: None };
        let path = if let Entry::File(handle) = entry { handle.table_path() } else { link.path.to_string().into() };
        Intent::new(file, path, link.folder, change).of_folder(named.kind() == Kind::Directory)
    }

    /// Has the table know the opens of the file that gives way, and borrows the folder for an early answer.
    async fn prepare_name(&self, caller: &Caller<'_>, by: By, Relocation { to, replaces, .. }: &Relocation) -> NewName {
        let folder = Folder { volume: self.volume.id(), id: to.folder };
        if let Some(file) = *replaces {
            let replaced = FileKey { file, ..folder.key() };
            caller.service.tell_looks_at(&replaced).await;
        }
        let name = NewName::new(to.path.to_string().into(), to.folder, *replaces);
        if let By::Open(open) = by {
            caller.service.prepare_rename(self, open, folder, &name).await;
        }
        name
    }
}

/// Renames or links an entry. A file takes its inherited ACL along into another folder, and gets the archive attribute (MS-FSA 2.1.5.15.12).
fn relocate(
    entry: &Entry,
    planned: &Relocation,
    change: impl FnOnce(Named<'_>) -> storage::Result<ChangedFolders>,
) -> storage::Result<ChangedFolders> {
    let Entry::File(handle) = entry else { return change(entry.named()) };
    if planned.from.folder != planned.to.folder {
        security::take_along(handle)?;
    }
    let changed = change(entry.named())?;
    if handle.kind() == Kind::File {
        handle.note_names_changed();
    }
    Ok(changed)
}
