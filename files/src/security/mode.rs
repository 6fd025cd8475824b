//! The owner, group and mode that an NFS client sees and sets. With Windows permissions, the mode is computed from the access list.

use identity::sid::{ADMINISTRATORS, ANONYMOUS, AUTHENTICATED_USERS, CREATOR_OWNER, EVERYONE, NETWORK, USERS};
use identity::unix::{NOBODY, UnixId};
use identity::{Sid, Token};
use storage::{Extra, Handle, Kind, NewFile, UnixChange, UnixRights};

use super::check::unix_rights;
use super::descriptor::{DACL_PRESENT, DACL_PROTECTED, Descriptor};
use super::ids::own_ids;
use super::list::{self, ALLOWED, CONTAINER_INHERIT, Entry, INHERIT_ONLY, OBJECT_INHERIT, entries};
use super::unix::{EXECUTE, READ, WRITE, mask_of};
use crate::error::{Error, Result};
use crate::share::Share;
use crate::terms::AccessMask;

const SETGID: u32 = 0o2000;
/// The SIDs that stand for all users. They count as "others" in a mode.
const OF_ALL: [&[u8]; 5] = [&EVERYONE, &AUTHENTICATED_USERS, &USERS, &NETWORK, &ANONYMOUS];
/// The rights that an owner has under any mode.
const OF_OWNER: AccessMask = AccessMask::DELETE
    .union(AccessMask::WRITE_OWNER)
    .union(AccessMask::READ_ATTRIBUTES)
    .union(AccessMask::WRITE_ATTRIBUTES)
    .union(AccessMask::SYNCHRONIZE);

/// True if a mode keeps others from reading. Modes such as 0644 only come from the client's umask.
fn is_private(mode: u32) -> bool {
    mode & READ == 0
}

/// The rights that three bits of a mode give.
fn mask_at(mode: u32, shift: u32, kind: Kind) -> AccessMask {
    mask_of(mode >> shift & 7, kind == Kind::Directory).difference(AccessMask::WRITE_DAC | AccessMask::WRITE_OWNER)
}

/// The owner, group and mode that a client sets. Each part that is none stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct OwnerChange {
    pub(crate) uid: Option<u32>,
    pub(crate) gid: Option<u32>,
    pub(crate) mode: Option<u32>,
}

impl Share {
    /// The uid, gid and mode of a file below these folders.
    pub(crate) fn owners_and_mode(&self, handle: &Handle, above: &[Vec<u8>]) -> storage::Result<(u32, u32, u32)> {
        if self.volume.is_unix() {
            return unix_rights(handle).map(|rights| (rights.uid, rights.gid, rights.mode & 0o7777));
        }
        let descriptor =
            Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).completed(&self.config(), above, handle.kind());
        let bits = |sids: &[&Vec<u8>]| {
            let sids: Vec<Sid> = sids.iter().filter_map(|sid| Sid::decode(sid)).collect();
            let mask = descriptor.allows(&Token::of_user(UnixId::User(u32::MAX).sid(), &sids));
            // Windows lets everybody pass a folder.
            let passes =
                if handle.kind() == Kind::Directory { AccessMask::READ_DATA | AccessMask::EXECUTE } else { AccessMask::EXECUTE };
            let needs = [(READ, AccessMask::READ_DATA), (WRITE, AccessMask::WRITE_DATA), (EXECUTE, passes)];
            needs.into_iter().filter(|(_, need)| mask.intersects(*need)).map(|(bit, _)| bit).sum::<u32>()
        };
        let mode = bits(&[&descriptor.owner]) << 6 | bits(&[&descriptor.group]) << 3 | bits(&[]);
        let (uid, gid) = (self.number_of(&descriptor.owner, true), self.number_of(&descriptor.group, false));
        Ok((if descriptor.owner == ADMINISTRATORS { 0 } else { uid }, gid, mode))
    }

    /// The uid or the gid of a SID, or else that of nobody.
    fn number_of(&self, sid: &[u8], as_user: bool) -> u32 {
        let ids = self.view.ids.as_ref().zip(Sid::decode(sid)).map(|(ids, sid)| ids.ids_in_catalog(&sid)).unwrap_or_default();
        let own = UnixId::of(sid).filter(|_| ids.is_empty() && self.view.ids.is_some());
        own_ids(&ids).iter().copied().chain(own).find(|id| id.is_user() == as_user).map_or(NOBODY, UnixId::number)
    }

    fn sid_for(&self, id: UnixId) -> Vec<u8> {
        self.view.ids.as_ref().and_then(|ids| ids.sid_in_catalog(id)).unwrap_or_else(|| id.sid()).as_bytes().to_vec()
    }

    /// The permissions of a file that an NFS client makes. With Windows permissions it inherits its ACL, as far as a private mode allows.
    pub(crate) fn new_posix_file(
        &self,
        token: &Token,
        folders: &[Vec<u8>],
        kind: Kind,
        mode: Option<u32>,
    ) -> storage::Result<NewFile> {
        let Some(actor) = self.actor(token)? else {
            let group = token.gids().first().map(|gid| self.sid_for(UnixId::Group(*gid))).unwrap_or_default();
            let mut new = super::file::of_new(token, folders, kind, Some(&Descriptor { group, ..Descriptor::default() }));
            if let Some(mode) = mode.filter(|mode| is_private(*mode)) {
                new = new.completed(&self.config(), folders, kind);
                new.list = new.list_within_mode(mode, kind).ok_or(storage::Error::DescriptorTooLarge)?;
                new.control |= DACL_PRESENT | DACL_PROTECTED;
            }
            return Ok(NewFile::with_descriptor(kind, new.to_keep()));
        };
        let mut new = self.new_file(token, folders, kind, None)?;
        if let Some(mode) = mode.filter(|_| new.rights.descriptor.is_empty()) {
            let is_member = actor.uid == 0 || new.rights.gid.is_some_and(|gid| actor.token.gids().contains(&gid));
            new.mode = if is_member { mode } else { mode & !SETGID };
            new.rights.mode = new.rights.mode.and(Some(new.mode));
        }
        Ok(new)
    }

    /// The owners of a special file that a user makes in the last of these folders. None with Windows permissions.
    pub(crate) fn new_special_owners(&self, token: &Token, folders: &[Vec<u8>]) -> storage::Result<Option<(u32, u32)>> {
        let rights = self.new_file(token, folders, Kind::File, None)?.rights;
        Ok(rights.uid.zip(rights.gid))
    }

    /// The rights that the mode of a special file gives. With Windows permissions it has no owner, and is open to all.
    pub(crate) fn allowed_by_mode(&self, token: &Token, special: &storage::Special) -> storage::Result<AccessMask> {
        let rights = UnixRights { uid: special.owners.0, gid: special.owners.1, mode: special.mode, ..UnixRights::default() };
        Ok(self.actor(token)?.map_or(AccessMask::FILE_ALL, |actor| actor.allowed(&rights, &special.above)))
    }

    /// True if a user may do what Unix leaves to the owner of a file. None with Windows permissions.
    pub(crate) fn acts_as_owner(&self, token: &Token, uid: u32) -> storage::Result<Option<bool>> {
        Ok(self.actor(token)?.map(|actor| [0, uid].contains(&actor.uid)))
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
        if allowed.contains(needed) && may_assign { Ok(()) } else { Err(Error::NotPrivileged) }
    }

    /// Makes a change that has been checked. It blocks.
    pub(crate) fn change_owners(&self, token: &Token, handle: &Handle, change: OwnerChange) -> storage::Result<()> {
        let OwnerChange { uid, gid, mode } = change;
        if let Some(actor) = self.actor(token)? {
            return handle.change_mode_and_owners(|rights: UnixRights| {
                // The file may have been given away since the check.
                self.check_unix_change(token, (rights.uid, rights.gid), change).map_err(|_| storage::Error::AccessDenied)?;
                let is_member = actor.uid == 0 || actor.token.gids().contains(&gid.unwrap_or(rights.gid));
                let mode = mode.map(|mode| if is_member { mode } else { mode & !SETGID });
                Ok(UnixChange { uid, gid, mode, is_exact: true, ..UnixChange::default() })
            });
        }
        let above = handle.above_now()?;
        handle.change_extra(Extra::SecurityDescriptor, |kept| {
            let mut own = Descriptor::kept(&kept);
            own.owner = uid.map_or(own.owner, |uid| self.sid_for(UnixId::User(uid)));
            own.group = gid.map_or(own.group, |gid| self.sid_for(UnixId::Group(gid)));
            if let Some(mode) = mode {
                own = own.completed(&self.config(), &above, handle.kind());
                own.list = own.list_with_mode(mode, handle.kind()).ok_or(storage::Error::DescriptorTooLarge)?;
                own.control |= DACL_PRESENT;
            }
            Ok(own.to_keep())
        })
    }
}

impl Descriptor {
    /// The inherited ACL of a new file, cut down to a mode as a default ACL is: the group's bits limit each named user and group.
    fn list_within_mode(&self, mode: u32, kind: Kind) -> Option<Vec<u8>> {
        let cut = entries(&self.list).filter_map(|entry| {
            if entry.kind != ALLOWED || entry.sid == CREATOR_OWNER {
                return Some(entry);
            }
            let mask = entry.mask.mapped() & mask_at(mode, if OF_ALL.contains(&entry.sid) { 0 } else { 3 }, kind);
            (entry.sid != self.owner && !mask.is_empty()).then_some(Entry { mask, ..entry })
        });
        let flags = if kind == Kind::Directory { OBJECT_INHERIT | CONTAINER_INHERIT } else { 0 };
        list::encode(cut.chain([Entry::allowed(&self.owner, mask_at(mode, 6, kind) | OF_OWNER, flags)]))
    }

    /// The ACL with new entries for the owner, the group and everyone. Named users and groups stay, and so does what a folder hands down.
    fn list_with_mode(&self, mode: u32, kind: Kind) -> Option<Vec<u8>> {
        let is_folder = kind == Kind::Directory;
        let classes = [&self.owner[..], &self.group, &EVERYONE];
        let is_class = |entry: &Entry<'_>| {
            classes.contains(&entry.sid) || is_private(mode) && entry.kind == ALLOWED && OF_ALL.contains(&entry.sid)
        };
        let stays = |entry: &Entry<'_>| !is_class(entry) || is_folder && entry.flags & (OBJECT_INHERIT | CONTAINER_INHERIT) != 0;
        let others = entries(&self.list).filter(stays);
        let others =
            others.map(|entry| if is_class(&entry) { Entry { flags: entry.flags | INHERIT_ONLY, ..entry } } else { entry });
        let mask = |shift| mask_at(mode, shift, kind);
        // A file without a group has the group of all users, which must get no more than everyone.
        let masks = [mask(6) | OF_OWNER, mask(if self.group == USERS { 0 } else { 3 }), mask(0)];
        let own =
            classes.into_iter().zip(masks).filter(|(_, mask)| !mask.is_empty()).map(|(sid, mask)| Entry::allowed(sid, mask, 0));
        list::encode(others.chain(own))
    }
}
