//! Restores one file, link or folder.

use std::sync::Arc;

use lease::{FileId, Operation, Rejection};
use storage::{
    Attributes, Case, Kind, Link, Name, NewFile, NewSpecial, Object, Relocation, SmbPath, Special, SpecialKind, Times, with_remark,
};

use super::{NotRestored, Restore, RestoreOrder, Result};
use crate::base::event_queue::AuditEvent;
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Error};
use crate::operations::create::{PosixOpen, Wanted};
use crate::operations::names::{By, Entry};
use crate::operations::past::rights::{self, Comparison};
use crate::operations::recycle::cannot_keep;
use crate::operations::{Caller, Open};

/// The most copies of one name that can lie beside each other.
const BESIDE_MAX: u32 = 1000;
/// The bits of a mode that a write clears.
const SETUID_AND_SETGID: u32 = 0o6000;

/// One entry of a version, and where it is to go.
#[derive(Debug, Clone)]
pub(super) struct Item {
    pub(super) stored: SmbPath,
    pub(super) original: SmbPath,
    /// The folder that gets the copy.
    pub(super) folder: SmbPath,
    /// The version's folder has this name in another case too, so only the exact name means it.
    pub(super) is_exact: bool,
    /// False inside a new folder, which gets one event with its name at the end.
    pub(super) is_audited: bool,
}

/// The entry that has an item's name today.
pub(super) struct Present {
    pub(super) path: SmbPath,
    /// The kind is None for a special file.
    pub(super) kind: Option<Kind>,
    id: FileId,
    /// The kind of a special file, and the text of a symbolic link.
    special: Option<(SpecialKind, Vec<u8>)>,
}

pub(super) enum Original {
    File(Box<NewFile>),
    Special(Box<Special>),
}

impl Item {
    pub(super) fn name(&self) -> Result<&Name> {
        self.original.file_name().ok_or(NotRestored::WholeShare)
    }

    /// Returns a present entry's path, unless the entry's name differs in case.
    pub(super) fn if_spelled_alike(&self, present: SmbPath) -> Result<SmbPath> {
        match present.file_name() {
            Some(spelling) if spelling != self.name()? => Err(NotRestored::OtherSpelling(spelling.to_string())),
            Some(_) | None => Ok(present),
        }
    }

    fn case(&self) -> Case {
        if self.is_exact { Case::Exact } else { Case::Ignored }
    }

    /// The names that the copy may get, in the order of preference.
    fn names(&self) -> impl Iterator<Item = Result<Name>> {
        (0..BESIDE_MAX).map(|number| match number {
            0 => Ok(self.name()?.clone()),
            1 => Ok(with_remark(self.name()?, "restored")?),
            _ => Ok(with_remark(self.name()?, &format!("restored {number}"))?),
        })
    }
}

impl Restore<'_> {
    pub(super) async fn present_entry(&self, item: &Item) -> Result<Option<Present>> {
        let volume = self.today.volume.clone();
        let name = item.name()?.clone();
        let Item { folder, is_exact, .. } = item.clone();
        let find = move || {
            let Object::File(folder) = volume.open_exact(&folder)? else { return Err(storage::Error::PathNotFound) };
            let Some(name) = (if is_exact { Some(name) } else { folder.name_in_any_case(&name)? }) else { return Ok(None) };
            let path = folder.path().join(&name);
            match folder.entry(&name) {
                Ok(Object::File(file)) => Ok(Some(Present { path, kind: Some(file.kind()), id: file.id(), special: None })),
                Ok(Object::Special(special)) => {
                    Ok(Some(Present { path, kind: None, id: special.id, special: Some((special.kind, special.target)) }))
                }
                Err(storage::Error::NotFound) => Ok(None),
                Err(error) => Err(error),
            }
        };
        Ok(self.today.run(Cost::Long, find).await?)
    }

    /// Reads what an item's copy is made from. Fails if the copy would give rights.
    pub(super) async fn read_version(&self, item: &Item) -> Result<Original> {
        let today = Arc::clone(&self.today);
        let source = Arc::clone(&self.source);
        let path = self.in_source(&item.stored)?;
        let original = item.original.clone();
        let RestoreOrder { replaces, allows_old_rights, .. } = self.order;
        let bins = super::bins_in(item.stored.names(), &self.neighbours);
        let depth_in_bin = bins.map(|bins| item.stored.names().len().saturating_sub(bins + 2));
        let read = move || {
            let version = match source.volume.open_exact(&path)? {
                Object::File(version) => version,
                // The node never puts a special file into a bin.
                Object::Special(_) if bins.is_some() && !allows_old_rights => return Ok(Err(NotRestored::Planted)),
                Object::Special(special) => return Ok(Ok(Original::Special(special))),
            };
            if !allows_old_rights {
                if depth_in_bin.map_or(Ok(false), |depth| rights::is_planted(&version, depth))? {
                    return Ok(Err(NotRestored::Planted));
                }
                let comparison = Comparison { version: &version, original: &original, depth_in_bin, replaces };
                if comparison.has_lost_protection(&today)? {
                    return Ok(Err(NotRestored::WiderFolder));
                }
                if comparison.gives_more_than(&today)? {
                    return Ok(Err(NotRestored::WiderRights));
                }
            }
            Ok(Ok(Original::File(Box::new(rights::of_copy(&today.config(), &version)?))))
        };
        self.today.run(Cost::Long, read).await?
    }

    async fn open_version(&self, caller: &mut Caller<'_>, item: &Item) -> Result<Arc<Open>> {
        let wanted = Wanted::new(item.stored.clone(), AccessMask::FILE_GENERIC_READ, CreateDisposition::Open);
        let created = match self.version.snapshot {
            Some(seconds) => self.today.open_version(caller, wanted, seconds).await,
            None => self.today.open(caller, wanted).await,
        };
        Ok(created?.open)
    }

    /// Restores a file or a special file. Returns its new path, and the bytes of its data.
    pub(super) async fn restore_entry(&self, item: &Item) -> Result<(SmbPath, u64)> {
        let caller = &mut self.caller();
        let (path, bytes) = match self.read_version(item).await? {
            Original::Special(special) => (Box::pin(self.restore_special(caller, item, &special)).await?, 0),
            Original::File(permissions) => {
                let version = self.open_version(caller, item).await?;
                let restored = Box::pin(self.restore_file(caller, item, &version, permissions)).await;
                let released = version.release(caller).await;
                restored.and_then(|restored| released.map(|()| restored).map_err(NotRestored::Unconfirmed))?
            }
        };
        Ok((path, bytes))
    }

    /// The share's audit log gets a restore whatever its keys say.
    fn audit(&self, item: &Item, path: &SmbPath) {
        if !item.is_audited {
            return;
        }
        self.named.registration.events.push(AuditEvent {
            action: "restore".to_owned(),
            result: "ok".to_owned(),
            user: self.order.operator.to_owned(),
            address: self.order.address.to_owned(),
            path: item.original.for_operators(),
            to: if *path == item.original { String::new() } else { path.for_operators() },
            ..AuditEvent::default()
        });
    }

    async fn restore_file(
        &self,
        caller: &mut Caller<'_>,
        item: &Item,
        version: &Open,
        permissions: Box<NewFile>,
    ) -> Result<(SmbPath, u64)> {
        let rights = permissions.rights.clone();
        let path = item.folder.join(&Name::file(&format!("restoring-{:016x}.tmp", rand::random::<u64>()))?);
        let wanted =
            Wanted { permissions: Some(permissions), ..Wanted::new(path.clone(), AccessMask::FILE_ALL, CreateDisposition::Create) };
        let copy = self.today.open(caller, wanted).await?.open;
        let restored = async {
            if version.stat(caller).await?.attributes.contains(Attributes::SPARSE) {
                copy.set_sparse(caller, true).await?;
            }
            // With the mark, another node deletes the half copy if this one is lost. The mark has
            // to end before the streams are copied, because it refuses their opens.
            mark_for_deletion(caller, &copy, true).await?;
            let bytes = copy.copy_data(caller, version).await?;
            mark_for_deletion(caller, &copy, false).await?;
            copy_metadata(caller, version, &copy).await?;
            if rights.mode.is_some_and(|mode| mode & SETUID_AND_SETGID != 0) {
                copy.change_permissions(caller, move |handle| handle.change_unix_rights(|_| Ok(rights))).await?;
            }
            copy.run(caller, Cost::Long, storage::Handle::flush_with_attributes).await?;
            Ok((self.give_name(caller, item, &copy, self.order.replaces).await?, bytes))
        };
        let restored: Result<_> = restored.await;
        if restored.is_err()
            && let Err(error) = discard(caller, &copy, path).await
        {
            tracing::warn!(path = %copy.path(), %error, "the unfinished copy of a failed restore may stay in its folder");
        }
        let released = copy.release(caller).await;
        restored.and_then(|restored| released.map(|()| restored).map_err(NotRestored::Unconfirmed))
    }

    /// Renames a finished copy to its item's name, or to a name beside that.
    async fn give_name(&self, caller: &mut Caller<'_>, item: &Item, copy: &Open, replaces: bool) -> Result<SmbPath> {
        let former = if replaces { self.present_entry(item).await? } else { None };
        if former.as_ref().is_some_and(|present| present.kind != Some(Kind::File)) {
            return Err(NotRestored::OtherKind(item.name()?.to_string()));
        }
        let config = self.named.config();
        let top = item.folder.names().get(..config.top.len()).unwrap_or(item.folder.names());
        let with_bins = self.named.for_node(top.to_vec());
        for name in item.names() {
            let from = copy.run(caller, Cost::Long, storage::Handle::present_link).await?;
            let path = match &former {
                Some(present) => item.if_spelled_alike(present.path.clone())?,
                None => item.folder.join(&name?),
            };
            let to = Link { folder: from.folder, path: path.clone() };
            let planned = Relocation { from, to, replaces: former.as_ref().map(|present| present.id), posix: item.is_exact };
            let by = By::Open(copy.record(caller).await?);
            match with_bins.rename_entry(caller, by, Entry::File(Arc::clone(&copy.handle)), planned).await {
                Err(Error::File(storage::Error::Exists)) if !replaces => continue,
                Err(Error::Rejected(Rejection::AccessDenied | Rejection::SharingViolation)) if former.is_some() => {
                    return Err(NotRestored::InUse);
                }
                Err(Error::File(error)) if former.is_some() && config.recycle.is_some() && cannot_keep(error) => {
                    return Err(NotRestored::NoRoomInBin);
                }
                renamed => renamed?,
            }
            self.audit(item, &path);
            let synced = copy.run(caller, Cost::Long, storage::Handle::flush_with_names).await;
            return synced.map(|()| path).map_err(|error| NotRestored::Unconfirmed(error.into()));
        }
        Err(storage::Error::Exists.into())
    }

    /// A special file replaces nothing, because it cannot be made under another name first.
    async fn restore_special(&self, caller: &mut Caller<'_>, item: &Item, version: &Special) -> Result<SmbPath> {
        if let Some(present) = self.present_entry(item).await?
            && self.order.replaces
            && present.special == Some((version.kind, version.target.clone()))
        {
            return Ok(present.path);
        }
        let volume = self.today.volume.clone();
        let folder = item.folder.clone();
        let folder = self.today.run(Cost::Long, move || Ok(volume.open_exact(&folder)?.id())).await?;
        let owners = version.has_owner.then_some(version.owners);
        let new = NewSpecial { kind: version.kind, target: version.target.clone(), owners, mode: Some(version.mode) };
        for name in item.names() {
            let link = Link { folder, path: item.folder.join(&name?) };
            match self.today.add_special(caller, By::Nfs, link, new.clone(), item.case()).await {
                Err(Error::File(storage::Error::Exists)) => {}
                made => return Ok(made.inspect(|made| self.audit(item, &made.path))?.path),
            }
        }
        Err(storage::Error::Exists.into())
    }

    /// Makes an empty folder with the permissions of an item's version.
    pub(super) async fn make_folder(&self, item: &Item, path: &SmbPath) -> Result<()> {
        let Original::File(permissions) = self.read_version(item).await? else { return Err(storage::Error::NotDirectory.into()) };
        let wanted = Wanted {
            options: CreateOptions::DIRECTORY_FILE,
            permissions: Some(permissions),
            posix: item.is_exact.then(PosixOpen::default),
            ..Wanted::new(path.clone(), AccessMask::READ_ATTRIBUTES, CreateDisposition::Create)
        };
        let caller = &mut self.caller();
        Ok(self.today.open(caller, wanted).await?.open.release(caller).await?)
    }

    async fn open_folder(&self, caller: &mut Caller<'_>, path: &SmbPath, access: AccessMask) -> Result<Arc<Open>> {
        let wanted =
            Wanted { options: CreateOptions::DIRECTORY_FILE, ..Wanted::new(path.clone(), access, CreateDisposition::Open) };
        Ok(self.today.open(caller, wanted).await?.open)
    }

    pub(super) async fn copy_metadata_of_folder(&self, item: &Item, path: &SmbPath) -> Result<()> {
        let caller = &mut self.caller();
        let version = self.open_version(caller, item).await?;
        let copied = async {
            let copy = self.open_folder(caller, path, AccessMask::FILE_GENERIC_WRITE).await?;
            let copied = copy_metadata(caller, &version, &copy).await;
            Ok(copied.and(copy.release(caller).await)?)
        };
        let copied: Result<()> = copied.await;
        copied.and(version.release(caller).await.map_err(Into::into))
    }

    /// Gives a restored folder its name. Returns its path.
    pub(super) async fn name_folder(&self, item: &Item, unfinished: &SmbPath) -> Result<SmbPath> {
        let caller = &mut self.caller();
        let folder = self.open_folder(caller, unfinished, AccessMask::DELETE).await?;
        let named = self.give_name(caller, item, &folder, false).await;
        let released = folder.release(caller).await;
        let path = named?;
        released.map(|()| path).map_err(NotRestored::Unconfirmed)
    }
}

/// Has a copy deleted at its close. A rename that has failed may have been made, so a copy stays
/// unless it still has its first path.
async fn discard(caller: &mut Caller<'_>, copy: &Open, first_path: SmbPath) -> crate::base::Result<()> {
    if copy.run(caller, Cost::Long, move |handle| handle.is_at(&first_path)).await? {
        mark_for_deletion(caller, copy, true).await?;
    }
    Ok(())
}

/// Unlike a client's deletion, this one passes no recycle bin.
async fn mark_for_deletion(caller: &mut Caller<'_>, copy: &Open, delete: bool) -> crate::base::Result<()> {
    copy.ask(caller, &Operation::Dispose { delete }).await?;
    copy.set_deleting(delete);
    Ok(())
}

/// Copies the streams, the extended attributes, the attributes and the times.
async fn copy_metadata(caller: &mut Caller<'_>, version: &Open, copy: &Open) -> crate::base::Result<()> {
    copy.copy_streams(caller, version).await?;
    let details = version.details(caller, false, true).await?;
    if !details.extended.is_empty() {
        copy.set_extended(caller, details.extended).await?;
    }
    let stat = details.stat;
    let times = Times { created: Some(stat.created), accessed: Some(stat.accessed), written: Some(stat.written), changed: None };
    copy.set_attributes(caller, Some(stat.attributes), times, None).await
}
