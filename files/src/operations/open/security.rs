//! Reads and sets the security descriptor of an open file (MS-FSA 2.1.5.14, 2.1.5.17), and checks
//! the open again after a change of the catalog.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use identity::Token;
use lease::{Aspect, Operation};
use policy::{Descriptor, OwnerChange};
use storage::{Extra, Handle};
use tenure_boxed::boxed;

use super::Open;
use crate::base::{AccessMask, CompletionFilter, Cost, CreateOptions, Error, Event, Result, SecurityInformation};
use crate::operations::Caller;

/// The parts that WRITE_OWNER allows to set.
const OF_OWNER: SecurityInformation =
    SecurityInformation::OWNER.union(SecurityInformation::GROUP).union(SecurityInformation::LABEL);

impl Open {
    /// These parts of the file's descriptor, in the self-relative form of MS-DTYP 2.4.6.
    #[boxed]
    pub async fn security(&self, caller: &mut Caller<'_>, parts: SecurityInformation) -> Result<Vec<u8>> {
        let mut needed = AccessMask::empty();
        needed.set(AccessMask::READ_CONTROL, parts.intersects(OF_OWNER | SecurityInformation::DACL));
        needed.set(AccessMask::ACCESS_SYSTEM_SECURITY, parts.contains(SecurityInformation::SACL));
        self.require(needed)?;
        if self.special.is_some() {
            let special = self.find_special(caller).await?;
            return Ok(self.share.descriptor_of_special(&caller.token, &special)?.encode(parts));
        }
        if self.has_posix_extensions() {
            // Right after an open, Linux 6.12 can learn the mode and the owners only from here.
            let attributes = self.unix_attributes(caller).await?;
            return Ok(self
                .descriptor(caller, false)
                .await?
                .for_posix(attributes.uid, attributes.gid, attributes.mode)
                .encode(parts));
        }
        let with_mode = self.has_mode_entries(caller) && parts.contains(SecurityInformation::DACL);
        Ok(self.descriptor(caller, with_mode).await?.encode(parts))
    }

    /// The file's descriptor. It has the SIDs of the domain for the uids and gids that the host knows.
    pub(crate) async fn descriptor(&self, caller: &mut Caller<'_>, with_mode: bool) -> Result<Descriptor> {
        let (share, token) = (Arc::clone(&self.share), Arc::clone(&caller.token));
        let read = move |handle: &Handle| {
            let descriptor = share.descriptor(&token, handle)?;
            Ok(if with_mode {
                descriptor.with_mode_entries(share.owners_and_mode(handle, &handle.above_now()?)?)
            } else {
                descriptor
            })
        };
        let descriptor = self.run(caller, Cost::Long, read.clone()).await?;
        match self.share.view.ids.as_ref().filter(|_| self.share.volume.is_unix()) {
            Some(ids) if Box::pin(caller.wait_for_storage(ids.learn_sids(descriptor.sids()))).await => {
                Ok(self.run(caller, Cost::Long, read).await?)
            }
            Some(_) | None => Ok(descriptor),
        }
    }

    pub(super) fn has_mode_entries(&self, caller: &Caller<'_>) -> bool {
        caller.request.needs.sends_mode_with_acl && self.share.config().mac_modes
    }

    pub(super) async fn mode(&self, caller: &mut Caller<'_>) -> Result<u32> {
        let share = Arc::clone(&self.share);
        Ok(self.run(caller, Cost::Long, move |handle| share.owners_and_mode(handle, &handle.above_now()?)).await?.2)
    }

    /// Sets the mode that an entry of an ACL has carried. False if the file has this mode already.
    pub(super) async fn set_mode_of_entry(&self, caller: &mut Caller<'_>, mode: u32) -> Result<bool> {
        let (share, token, before) = (Arc::clone(&self.share), Arc::clone(&caller.token), self.mode(caller).await?);
        if before & 0o777 == mode {
            return Ok(false);
        }
        // Such an entry cannot set the other bits, and a folder's setgid bit must stay.
        let kept = if self.handle.file_kind() == storage::Kind::Directory { before & !0o777 } else { 0 };
        let change = OwnerChange { mode: Some(kept | mode), ..OwnerChange::default() };
        self.change_permissions(caller, move |handle| share.change_owners(&token, handle, change)).await.map(|()| true)
    }

    /// Sets these parts of the descriptor. It holds for what is opened from then on.
    #[boxed]
    pub async fn set_security(&self, caller: &mut Caller<'_>, parts: SecurityInformation, descriptor: &[u8]) -> Result<()> {
        caller.audit_open(self, "permissions", None);
        let mut needed = AccessMask::empty();
        needed.set(AccessMask::WRITE_OWNER, parts.intersects(OF_OWNER));
        needed.set(AccessMask::WRITE_DAC, parts.contains(SecurityInformation::DACL));
        needed.set(AccessMask::ACCESS_SYSTEM_SECURITY, parts.contains(SecurityInformation::SACL));
        self.require(needed)?;
        let mut new = Descriptor::asked(descriptor).ok_or(Error::InvalidDescriptor)?;
        if parts.contains(SecurityInformation::GROUP) && new.is_of_bin() && !caller.token.is_administrator() {
            return Err(storage::Error::AccessDenied.into());
        }
        if self.special.is_some() {
            return Box::pin(self.change_special(caller, new.posix_change(parts), storage::Times::default())).await;
        }
        if !caller.request.needs.sends_mode_with_acl && Box::pin(self.set_as_chmod_or_chown(caller, parts, &new)).await? {
            return Ok(());
        }
        if self.has_posix_extensions() {
            // A program sends back the entries that only carry the mode.
            new.take_mode_entries();
        }
        let mode = (caller.request.needs.sends_mode_with_acl && parts.contains(SecurityInformation::DACL))
            .then(|| new.take_mode_entries())
            .flatten();
        let Some(mode) = mode else { return self.set_descriptor(caller, parts, new).await };
        // This client sends the mode with every list.
        // With a chmod it sends only the entries that it understands, which may be none.
        let has_modes = self.has_mode_entries(caller);
        if has_modes && Box::pin(self.set_mode_of_entry(caller, mode)).await? || !new.has_entries() {
            return Ok(());
        }
        Box::pin(self.set_descriptor(caller, parts, new)).await?;
        if has_modes { Box::pin(self.set_mode_of_entry(caller, mode)).await.map(drop) } else { Ok(()) }
    }

    /// Carries out the chown or chmod that a descriptor stands for. False for any other
    /// descriptor.
    async fn set_as_chmod_or_chown(&self, caller: &mut Caller<'_>, parts: SecurityInformation, sent: &Descriptor) -> Result<bool> {
        let (share, token, access) = (Arc::clone(&self.share), Arc::clone(&caller.token), self.access);
        let owners = if self.has_posix_extensions() { sent.posix_change(parts) } else { sent.owners_by_number(parts) };
        if owners != OwnerChange::default() {
            let chown = move |handle: &Handle| match share.check_owner_change(&token, handle, access, owners) {
                Ok(()) => share.change_owners(&token, handle, owners),
                Err(Error::File(error)) => Err(error),
                Err(_) => Err(storage::Error::AccessDenied),
            };
            return self.change_permissions(caller, chown).await.map(|()| true);
        }
        let chmod = match sent.chmod_by_acl(self.handle.file_kind()).filter(|_| parts == SecurityInformation::DACL) {
            Some(chmod) if !chmod.is_edit_of(&self.descriptor(caller, false).await?, sent) => chmod,
            Some(_) | None => return Ok(false),
        };
        let sent = sent.clone();
        self.change_permissions(caller, move |handle| share.chmod_by_acl(&token, handle, chmod, &sent)).await.map(|()| true)
    }

    /// Changes the owners, the mode or the ACL of a file or folder, for either protocol.
    pub(crate) async fn change_permissions(
        &self,
        caller: &mut Caller<'_>,
        set: impl FnOnce(&Handle) -> storage::Result<()> + Send + 'static,
    ) -> Result<()> {
        let (share, token) = (Arc::clone(&self.share), Arc::clone(&caller.token));
        let set = move |handle: &Handle| {
            share.refuse_if_bin(handle)?;
            share.refuse_if_parent_of_bins(&token, handle)?;
            handle.with_new_change_time(set)
        };
        self.alter(caller, &Operation::SetSecurity, Aspect::Permissions, Box::new(set)).await?;
        self.share.changes.tell(&[Event::modified(&self.handle, CompletionFilter::SECURITY)]);
        Ok(())
    }

    pub(crate) async fn set_descriptor(&self, caller: &mut Caller<'_>, parts: SecurityInformation, new: Descriptor) -> Result<()> {
        if self.share.volume.is_unix() {
            return Box::pin(self.set_unix_rights(caller, parts, new)).await;
        }
        let stays = if parts.contains(SecurityInformation::OWNER) { self.owner_that_stays(caller, &new).await? } else { None };
        let is_of_nfs = self.is_posix;
        let config = self.share.config();
        let set = move |handle: &Handle| {
            let above = handle.above_now()?;
            handle.change_extra(Extra::SecurityDescriptor, |kept| {
                let mut kept = Descriptor::to_change(&kept, &config, &above, handle.file_kind());
                if stays.is_some_and(|owner| !kept.is_owned_by(&owner)) {
                    // Another user has become the owner meanwhile.
                    return Err(storage::Error::AccessDenied);
                }
                kept.set(parts, new).ok_or(storage::Error::DescriptorTooLarge)?;
                if is_of_nfs {
                    kept.mark_as_set_over_nfs(handle.file_kind());
                }
                Ok(kept.to_keep())
            })
        };
        self.change_permissions(caller, set).await
    }

    /// Sets the owner, the group and the POSIX ACLs that come nearest to the descriptor, and stores its list beside them.
    async fn set_unix_rights(&self, caller: &mut Caller<'_>, parts: SecurityInformation, new: Descriptor) -> Result<()> {
        let (share, actor) = (Arc::clone(&self.share), self.share.actor(&caller.token)?.ok_or(storage::Error::AccessDenied)?);
        if parts.contains(SecurityInformation::OWNER) && new.owner().is_none() {
            return Err(Error::InvalidOwner);
        }
        let before = self.descriptor(caller, false).await?;
        // The entries that stay need their ids too.
        let mut mapped = share.known_ids(&actor, &before);
        mapped.extend(share.known_ids(&actor, &new));
        if let Some(ids) = &share.view.ids {
            caller.wait_for_storage(ids.complete(&mut mapped)).await.map_err(|why| {
                tracing::warn!(share = share.config().name, why, "cannot set an access list without the Unix ids of its users");
                Error::Unavailable
            })?;
        }
        let set =
            move |handle: &Handle| handle.change_unix_rights(|rights| share.unix_change(&actor, &rights, (parts, new), mapped));
        self.change_permissions(caller, set).await
    }

    /// Looks at the owner who is set. Tools that change a list send the owner of the file back with it: one to whom the client could not give the file
    /// may only stay, and is returned.
    async fn owner_that_stays(&self, caller: &mut Caller<'_>, new: &Descriptor) -> Result<Option<Vec<u8>>> {
        let owner = new.owner().ok_or(Error::InvalidOwner)?;
        if caller.token.may_assign(owner) {
            return Ok(None);
        }
        let kept = self.run(caller, Cost::Short, |handle| handle.extra(Extra::SecurityDescriptor)).await?;
        if Descriptor::kept(&kept).is_owned_by(owner) { Ok(Some(owner.to_vec())) } else { Err(Error::InvalidOwner) }
    }

    /// True if this user would no longer get the open's rights. A user who may only read the share
    /// keeps an open for writing, unless that has taken a lock.
    #[boxed]
    pub async fn has_lost_rights(&self, token: Arc<Token>) -> bool {
        let has_locked = self.has_locked.load(Ordering::Relaxed);
        if has_locked && self.access.contains(AccessMask::WRITE_DATA) && self.share.config().is_read_only_for(&token) {
            return true;
        }
        let is_for_backup = self.options.contains(CreateOptions::OPEN_FOR_BACKUP_INTENT);
        if is_for_backup && token.is_administrator() && !self.share.volume.is_unix() {
            return false;
        }
        let inode = self.inode();
        let user = Arc::clone(&token);
        self.share.denies_now(&token, &self.handle.path(), self.access, move || inode.allowed(&user)).await
    }
}
