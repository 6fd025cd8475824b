//! The ACL that a client reads and sets on a share with Unix permissions, and the POSIX ACLs of a
//! client of NFS 3.

use identity::unix::UnixId;
use identity::{Sid, Token};
use policy::descriptor::{MODE_LIMITS_X, SHOWS_NUMBERS};
use policy::model::bits::{SETGID, SETUID, STICKY, kind_of};
use policy::model::from_host::{Rendering, acl_of_host};
use policy::model::to_host::HostFile;
use policy::{Descriptor, Mapped, OwnerChange, UnixNumber, file, own_ids};
use storage::{Acl, Handle, Kind, UnixChange, UnixRights};

use crate::base::{Error, FileError, Result, SecurityInformation};
use crate::share::Share;
use crate::share::security::check::unix_rights;
use crate::share::security::unix::{Actor, stored};

impl Share {
    pub(super) fn sid_of(&self, actor: &Actor, id: UnixId) -> Sid {
        let is_own = actor.token.uid().is_some_and(|uid| id == UnixId::User(uid)) && !actor.token.is_anonymous();
        if is_own { actor.token.user().clone() } else { self.view.ids.as_ref().map_or_else(|| id.sid(), |ids| ids.sid(id)) }
    }

    /// The ids of the SIDs in a descriptor, as far as the catalog and the user's own token have them.
    pub(crate) fn known_ids(&self, actor: &Actor, descriptor: &Descriptor) -> Mapped {
        let mut mapped = self.view.ids.as_ref().map(|ids| ids.known(descriptor.sids())).unwrap_or_default();
        let own = actor.token.uid().map(UnixId::User).into_iter().chain(actor.token.gids().iter().copied().map(UnixId::Group));
        mapped.entry(actor.token.user().clone()).and_modify(|ids| *ids = own.collect());
        mapped
    }

    /// The stored list of a file, or else one that shows its Unix permissions.
    pub(super) fn unix_descriptor(&self, actor: &Actor, rights: &UnixRights) -> Descriptor {
        let kept = Descriptor::kept(&rights.descriptor);
        let numbers = kept.control & SHOWS_NUMBERS;
        let has_numeric_owner = numbers != 0 && UnixId::of(&kept.owner).is_some();
        let sid_of = |id: UnixId| if has_numeric_owner { id.sid() } else { self.sid_of(actor, id) };
        let mut shown = if let Some(stored) = stored(rights, actor.lists_only) {
            let or = |own: &Vec<u8>, id| if own.is_empty() { sid_of(id).as_bytes().to_vec() } else { own.clone() };
            Descriptor {
                owner: or(&stored.owner, UnixId::User(rights.uid)),
                group: or(&stored.group, UnixId::Group(rights.gid)),
                ..stored
            }
        } else {
            acl_of_host(rights, if self.view.uses_handles { Rendering::Exact } else { Rendering::AsSamba }, sid_of)
        };
        // The host's mode decides on `x`.
        shown.control = shown.control & !MODE_LIMITS_X | numbers;
        if numbers == 0 { shown } else { shown.with_unix_numbers(&[(UnixNumber::Mode, rights.mode & 0o7777)]) }
    }

    /// The change for a client that sets these parts of a file's descriptor.
    ///
    /// Only root gives a file away, or to a group that the user is not in.
    pub(crate) fn unix_change(
        &self,
        actor: &Actor,
        rights: &UnixRights,
        (parts, new): (SecurityInformation, Descriptor),
        mut mapped: Mapped,
    ) -> storage::Result<UnixChange> {
        let before = self.unix_descriptor(actor, rights);
        let mut after = before.clone();
        after.set(parts, new).ok_or(storage::Error::DescriptorTooLarge)?;
        mapped.extend(self.known_ids(actor, &after).into_iter().filter(|(_, ids)| !ids.is_empty()));
        let number = |sid: &Vec<u8>, old: &Vec<u8>, as_user: bool| {
            let ids = mapped.get(&Sid::decode(sid).filter(|_| sid != old)?)?;
            // A group can have a uid too. A member who makes it the owner must not give the file away.
            let counts = |id: &&UnixId| id.is_user() == as_user && (!as_user || actor.uid == 0 || ids[0].is_user());
            own_ids(ids).iter().find(counts).map(|id| id.number())
        };
        let (uid, gid) = (number(&after.owner, &before.owner, true), number(&after.group, &before.group, false));
        let mut change = UnixChange { uid, gid, ..UnixChange::default() };
        let may_own = after.owner == before.owner || actor.token.is(&after.owner);
        if actor.uid != 0 && (!may_own || change.gid.is_some_and(|gid| gid != rights.gid && !actor.token.gids().contains(&gid))) {
            return Err(storage::Error::AccessDenied);
        }
        // A client that sends back the list that it was shown leaves the Unix permissions alone.
        if stored(rights, actor.lists_only).is_some() || (&after.list, &after.system) != (&before.list, &before.system) {
            let (uid, gid) = (change.uid.unwrap_or(rights.uid), change.gid.unwrap_or(rights.gid));
            change.acls = (!actor.lists_only).then(|| HostFile { kind: kind_of(rights), uid, gid, mapped: &mapped }.acls(&after));
            change.descriptor = after.to_keep();
        }
        Ok(change)
    }

    /// It blocks.
    ///
    /// With Windows permissions, a folder shows a default ACL where its inheritable entries go
    /// before the umask. Only that keeps Linux from applying the umask itself.
    pub(crate) fn posix_acls(&self, handle: &Handle) -> storage::Result<PosixAcls> {
        if self.volume.is_unix() {
            return Ok(PosixAcls::of(&unix_rights(handle)?));
        }
        if handle.kind() != Kind::Directory {
            return Ok(PosixAcls::default());
        }
        let inherited = file::passed_on(&handle.with_above()?, Kind::Directory).filter(|acl| acl.binding_part_of(0o777) == 0);
        let default = inherited.map(|acl| Acl::of_mode(0o700 | acl.mode(Kind::Directory)));
        Ok(PosixAcls { access: Acl::default(), default: default.unwrap_or_default() })
    }

    /// Fails unless a user may give a file these ACLs. False if it has them already. It blocks.
    ///
    /// Linux sets the ACLs that a new file has just inherited. That must neither fail for a forced
    /// user, nor discard an inherited Windows ACL.
    pub(crate) fn check_posix_acls(&self, token: &Token, handle: &Handle, new: &PosixAcls) -> Result<bool> {
        if !self.volume.is_unix() {
            return Err(FileError::Unsupported.into());
        }
        let rights = unix_rights(handle)?;
        if PosixAcls::of(&rights).or_mode(rights.mode) == new.clone().or_mode(rights.mode) {
            return Ok(false);
        }
        if handle.kind() != Kind::Directory && !new.default.0.is_empty() {
            return Err(FileError::AccessDenied.into());
        }
        if self.acts_as_owner(token, rights.uid)? == Some(true) { Ok(true) } else { Err(Error::NotPrivileged) }
    }

    /// Makes a change that has been checked. It blocks.
    pub(crate) fn set_posix_acls(&self, token: &Token, handle: &Handle, new: PosixAcls) -> storage::Result<()> {
        let actor = self.actor(token)?.ok_or(storage::Error::Unsupported)?;
        handle.change_unix_rights(|rights| {
            let PosixAcls { access, default } = new.or_mode(rights.mode);
            // As with chmod(2), only a member of the group keeps the setgid bit.
            let kept = rights.mode & (SETUID | STICKY | if actor.acts_in(rights.gid) { SETGID } else { 0 });
            let mode = access.implied_mode().map(|mode| self.without_lent_ids(token, kept | mode, handle.kind()));
            // The file may have been given away since the check.
            let change = OwnerChange { mode: Some(rights.mode), ..OwnerChange::default() };
            self.check_unix_change(token, (rights.uid, rights.gid), change).map_err(|_| storage::Error::AccessDenied)?;
            Ok(UnixChange { mode, acls: Some((access, default)), is_exact: true, ..UnixChange::default() })
        })
    }
}

/// The two ACLs of a file, with their entries in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PosixAcls {
    /// Empty if the mode says it all.
    pub access: Acl,
    /// The ACL that a folder gives to new files.
    pub default: Acl,
}

impl PosixAcls {
    /// With the mode in place of an empty access ACL.
    #[must_use]
    pub fn or_mode(self, mode: u32) -> PosixAcls {
        PosixAcls { access: if self.access.0.is_empty() { Acl::of_mode(mode) } else { self.access }, ..self }
    }

    fn of(rights: &UnixRights) -> PosixAcls {
        PosixAcls { access: rights.access.clone(), default: rights.default.clone() }
    }
}
