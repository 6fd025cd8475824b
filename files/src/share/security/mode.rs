//! The owner, group and mode that an NFS client sees and sets. With Windows permissions, the mode is computed from the access list.

use identity::sid::ADMINISTRATORS;
use identity::unix::{NOBODY, UnixId};
use identity::{Sid, Token};
use policy::descriptor::SHOWS_NUMBERS;
use policy::model::bits::{SETGID, SETUID};
use policy::model::chmod_by_acl::ChmodByAcl;
use policy::model::to_host::acls_for_chmod;
use policy::{Descriptor, OwnerChange, own_ids};
use storage::Error::DescriptorTooLarge;
use storage::{Extra, Handle, Kind, UnixChange, UnixRights};

use crate::base::{AccessMask, Error, Result};
use crate::share::Share;
use crate::share::security::check::unix_rights;
use crate::share::security::unix::stored;

impl Share {
    /// The uid, gid and mode of a file below these folders.
    pub(crate) fn owners_and_mode(&self, handle: &Handle, above: &[Vec<u8>]) -> storage::Result<(u32, u32, u32)> {
        if self.volume.is_unix() {
            return unix_rights(handle).map(|rights| (rights.uid, rights.gid, rights.mode & 0o7777));
        }
        Ok(self.owners_and_mode_in(&handle.extra(Extra::SecurityDescriptor)?, above, handle.kind()))
    }

    /// The uid, gid and mode that stand for a stored descriptor of Windows permissions.
    pub(crate) fn owners_and_mode_in(&self, stored: &[u8], above: &[Vec<u8>], kind: Kind) -> (u32, u32, u32) {
        let descriptor = Descriptor::kept(stored).completed(&self.config(), above, kind);
        let (uid, gid) = self.owners_in(&descriptor);
        (uid, gid, descriptor.mode(kind))
    }

    /// The uid of a descriptor's owner, and the gid of its group.
    pub(super) fn owners_in(&self, descriptor: &Descriptor) -> (u32, u32) {
        let uid = if descriptor.owner == ADMINISTRATORS { 0 } else { self.number_of(&descriptor.owner, true) };
        (uid, self.number_of(&descriptor.group, false))
    }

    /// The uid or the gid of a SID, or else that of nobody.
    pub(super) fn number_of(&self, sid: &[u8], as_user: bool) -> u32 {
        let ids = self.view.ids.as_ref().zip(Sid::decode(sid)).map(|(ids, sid)| ids.ids_in_catalog(&sid)).unwrap_or_default();
        let own = UnixId::of(sid).filter(|_| ids.is_empty() && self.view.ids.is_some());
        own_ids(&ids).iter().copied().chain(own).find(|id| id.is_user() == as_user).map_or(NOBODY, UnixId::number)
    }

    pub(super) fn sid_for(&self, id: UnixId) -> Vec<u8> {
        self.view.ids.as_ref().and_then(|ids| ids.sid_in_catalog(id)).unwrap_or_else(|| id.sid()).as_bytes().to_vec()
    }

    /// True if a user may do what Unix leaves to the owner of a file. None with Windows permissions.
    pub(crate) fn acts_as_owner(&self, token: &Token, uid: u32) -> storage::Result<Option<bool>> {
        Ok(self.actor(token)?.map(|actor| [0, uid].contains(&actor.uid)))
    }

    /// Like [`acts_as_owner`](Share::acts_as_owner), for a user with these rights to a file. None
    /// if a Windows ACL alone decides. It blocks.
    pub(crate) fn acts_as_owner_of(&self, token: &Token, handle: &Handle, allowed: AccessMask) -> storage::Result<Option<bool>> {
        if self.volume.is_unix() {
            return self.acts_as_owner(token, unix_rights(handle)?.uid);
        }
        let has_unix_rules = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).has_unix_rules();
        Ok(has_unix_rules.then_some(allowed.contains(AccessMask::WRITE_DAC)))
    }

    /// Fails unless the kernel would let a user make this change to a file of these owners.
    pub(crate) fn check_unix_change(&self, token: &Token, (uid, gid): (u32, u32), change: OwnerChange) -> Result<()> {
        let actor = self.actor(token)?.ok_or(Error::NotPrivileged)?;
        let is_allowed = actor.uid == uid
            && change.uid.is_none_or(|new| new == uid)
            && change.gid.is_none_or(|new| new == gid || actor.token.gids().contains(&new));
        if actor.uid == 0 || is_allowed || change == OwnerChange::default() { Ok(()) } else { Err(Error::NotPrivileged) }
    }

    /// Fails unless a user with these rights to a file may make this change. It blocks.
    pub(crate) fn check_owner_change(
        &self,
        token: &Token,
        handle: &Handle,
        allowed: AccessMask,
        change: OwnerChange,
    ) -> Result<()> {
        if self.volume.is_unix() {
            return self.check_unix_change(token, unix_rights(handle).map(|rights| (rights.uid, rights.gid))?, change);
        }
        let mut needed = AccessMask::empty();
        needed.set(AccessMask::WRITE_DAC, change.mode.is_some());
        needed.set(AccessMask::WRITE_OWNER, change.uid.is_some() || change.gid.is_some());
        let may_assign = change.uid.is_none_or(|uid| token.may_assign(&self.sid_for(UnixId::User(uid))));
        let may_join = match change.gid {
            Some(gid) if !token.gids().contains(&gid) => {
                let group = self.sid_for(UnixId::Group(gid));
                let present = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).with_owners();
                token.may_assign(&group) || self.owners_in(&present).1 == gid
            }
            Some(_) | None => true,
        };
        if allowed.contains(needed) && may_assign && may_join { Ok(()) } else { Err(Error::NotPrivileged) }
    }

    /// Makes a change that has been checked. It blocks.
    pub(crate) fn change_owners(&self, token: &Token, handle: &Handle, change: OwnerChange) -> storage::Result<()> {
        let OwnerChange { uid, gid, mode } = change;
        if let Some(actor) = self.actor(token)? {
            return handle.change_unix_rights(|rights: UnixRights| {
                // The file may have been given away since the check.
                self.check_unix_change(token, (rights.uid, rights.gid), change).map_err(|_| storage::Error::AccessDenied)?;
                let is_member = actor.acts_in(gid.unwrap_or(rights.gid));
                let mode = mode.map(|mode| if is_member { mode } else { mode & !SETGID });
                let mode = mode.map(|mode| self.without_lent_ids(token, mode, handle.file_kind()));
                let acls = mode.and_then(|mode| acls_for_chmod(&rights, mode));
                Ok(UnixChange { uid, gid, mode, acls, is_exact: true, ..UnixChange::default() })
            });
        }
        let above = handle.above_now()?;
        handle.change_extra(Extra::SecurityDescriptor, |kept| {
            let mut own = Descriptor::to_change(&kept, &self.config(), &above, handle.kind()).with_owners();
            let owner = uid.map_or_else(|| own.owner.clone(), |uid| self.sid_for(UnixId::User(uid)));
            let group = gid.map_or_else(|| own.group.clone(), |gid| self.sid_for(UnixId::Group(gid)));
            own = own.chown(owner, group).ok_or(DescriptorTooLarge)?;
            if let Some(mode) = mode {
                let mode = if token.may_assign(&own.group) { mode } else { mode & !SETGID };
                own = own.completed(&self.config(), &above, handle.kind()).chmod(mode, handle.kind()).ok_or(DescriptorTooLarge)?;
            }
            Ok(own.to_keep())
        })
    }

    /// Carries out a chmod that came as an ACL, through an open that may change that. It blocks.
    pub(crate) fn chmod_by_acl(&self, token: &Token, handle: &Handle, chmod: ChmodByAcl, sent: &Descriptor) -> storage::Result<()> {
        let kind = handle.file_kind();
        let applied = |present| chmod.applied(present, sent, kind).ok_or(DescriptorTooLarge);
        let Some(actor) = self.actor(token)? else {
            let above = handle.above_now()?;
            let change = |kept: Vec<u8>| Ok(applied(Descriptor::kept(&kept).completed(&self.config(), &above, kind))?.to_keep());
            return handle.change_extra(Extra::SecurityDescriptor, change);
        };
        handle.change_unix_rights(|rights| {
            let (present, is_by_sid) = (self.unix_descriptor(&actor, &rights), matches!(chmod, ChmodByAcl::ModeFromSid(_)));
            let needs_no_acl = is_by_sid && stored(&rights, actor.lists_only).is_none();
            let mut kept =
                if needs_no_acl { Descriptor { owner: present.owner, ..Descriptor::default() } } else { applied(present)? };
            kept.control |= if is_by_sid { SHOWS_NUMBERS } else { 0 };
            let mut mode = chmod.mode();
            if kind == Kind::File || !actor.acts_in(rights.gid) {
                mode &= !(SETUID | SETGID);
            }
            // The client may not have seen a folder's setgid bit.
            mode |= if kind == Kind::Directory { rights.mode & SETGID } else { 0 };
            Ok(UnixChange {
                mode: Some(mode),
                acls: acls_for_chmod(&rights, mode),
                is_exact: true,
                descriptor: kept.to_keep(),
                ..UnixChange::default()
            })
        })
    }
}
