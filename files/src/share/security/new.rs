//! The permissions of a new file.

use identity::Token;
use identity::unix::UnixId;
use policy::descriptor::{DACL_PROTECTED, SHOWS_NUMBERS};
use policy::model::bits::{SETGID, SETUID, STICKY};
use policy::model::from_host::mode_below;
use policy::model::to_host::HostFile;
use policy::unix_marks::stores_unix_rules;
use policy::{Descriptor, OwnerChange, UnixNumber, file};
use storage::Error::{AccessDenied, DescriptorTooLarge};
use storage::{Kind, NewFile, UnixChange, UnixRights};

use crate::base::{Error, FileType, Result};
use crate::share::Share;
use crate::share::security::unix::{Actor, stored};

pub(super) fn last_of(folders: &[Vec<u8>]) -> storage::Result<UnixRights> {
    Ok(UnixRights::decode(folders.last().ok_or(AccessDenied)?))
}

/// With Windows permissions, a file that has lost its own ACL has the one that it inherits.
fn windows_new(new: &Descriptor, folders: &[Vec<u8>], kind: Kind) -> NewFile {
    NewFile { relies_on_rights: !file::is_inherited(new, folders, kind), ..NewFile::with_descriptor(kind, new.to_keep()) }
}

/// A file that a user is about to make.
#[derive(Clone, Copy)]
pub(crate) struct Creation<'a> {
    pub(crate) token: &'a Token,
    /// The permissions of the folders above it, from the root on.
    pub(crate) folders: &'a [Vec<u8>],
    pub(crate) kind: Kind,
}

impl Share {
    /// The permissions of a file that an SMB client makes.
    pub(crate) fn new_file(&self, creation: Creation<'_>, asked: Option<Descriptor>) -> storage::Result<NewFile> {
        let Creation { token, folders, kind } = creation;
        if let Some(meant) = asked.as_ref().and_then(Descriptor::creation_by_numbers) {
            return self.new_file_by_numbers(creation, meant);
        }
        match self.actor(token)? {
            Some(actor) => self.unix_new(&actor, &last_of(folders)?, kind, asked, OwnerChange::default()),
            None => self.new_windows_file(creation, asked),
        }
    }

    /// A file that would be open to all gets the group and the mode of a folder that has a mode.
    /// Any user could otherwise take the file over, and get around that mode and its sticky bit.
    fn new_windows_file(&self, creation: Creation<'_>, asked: Option<Descriptor>) -> storage::Result<NewFile> {
        let Creation { token, folders, kind } = creation;
        let is_open = || file::passed_on(folders, kind).is_none_or(|acl| acl.binding_part_of(0o777) != 0);
        let has_no_acl = asked.as_ref().is_none_or(|asked| !asked.has_list());
        let Some(folder) = folders.last().filter(|folder| has_no_acl && stores_unix_rules(folder) && is_open()) else {
            return Ok(windows_new(&file::of_new(token, folders, kind, asked.as_ref()), folders, kind));
        };
        let folder = Descriptor::kept(folder).with_owners();
        let mode = 0o700 | folder.mode(Kind::Directory) & 0o077;
        let mut asked = asked.unwrap_or_default();
        if asked.group.is_empty() {
            asked.group = folder.group;
        }
        let new = self.inherited_within(file::of_new(token, folders, kind, Some(&asked)), folders, kind, mode)?;
        Ok(windows_new(&new, folders, kind))
    }

    /// The permissions of a file that an NFS client makes.
    pub(crate) fn new_posix_file(&self, creation: Creation<'_>, mode: Option<u32>) -> storage::Result<NewFile> {
        let Creation { token, folders, kind } = creation;
        if let Some(actor) = self.actor(token)? {
            let mode = mode.map(|mode| self.without_lent_ids(token, mode, kind));
            return self.unix_new(&actor, &last_of(folders)?, kind, None, OwnerChange { mode, ..OwnerChange::default() });
        }
        let own_group = || token.gids().first().map(|gid| self.sid_for(UnixId::Group(*gid)));
        let group = file::group_passed_on(folders).or_else(own_group).unwrap_or_default();
        let mut new = file::of_new(token, folders, kind, Some(&Descriptor { group, ..Descriptor::default() }));
        if let Some(mode) = mode {
            new = self.inherited_within(new, folders, kind, mode)?;
        }
        Ok(windows_new(&new, folders, kind))
    }

    /// The permissions of a file that is made on a mount with `modefromsid` or `idsfromsid`. An id
    /// counts only if the user could also give it to the file afterwards.
    fn new_file_by_numbers(&self, creation: Creation<'_>, meant: OwnerChange) -> storage::Result<NewFile> {
        let Creation { token, folders, kind } = creation;
        let sid = |id: Option<UnixId>| id.map(|id| id.sid().as_bytes().to_vec());
        if let Some(actor) = self.actor(token)? {
            // Many SMB users may act under one uid, or as root, so none of them makes a setuid
            // program.
            let mode = meant.mode.map(|mode| mode & !(SETUID | SETGID));
            let gid = meant.gid.filter(|_| self.config().unix.force_group.is_none());
            let mut new = self.unix_new(&actor, &last_of(folders)?, kind, None, OwnerChange { gid, mode, ..meant })?;
            let mut kept = Descriptor::kept(&new.rights.descriptor);
            kept.control |= SHOWS_NUMBERS;
            kept.owner = sid(meant.uid.and(new.rights.uid).map(UnixId::User)).unwrap_or(kept.owner);
            kept.group = sid(meant.gid.and(new.rights.gid).map(UnixId::Group)).unwrap_or(kept.group);
            new.rights.descriptor = kept.to_keep();
            return Ok(new);
        }
        let [owner, group] = [meant.uid.map(UnixId::User), meant.gid.map(UnixId::Group)]
            .map(|id| sid(id).filter(|sid| token.may_assign(sid)).unwrap_or_default());
        let mut new = file::of_new(token, folders, kind, Some(&Descriptor { owner, group, ..Descriptor::default() }));
        if let Some(mode) = meant.mode {
            new = self.inherited_within(new, folders, kind, mode)?.with_unix_numbers(&[(UnixNumber::Mode, mode)]);
        }
        Ok(windows_new(&new, folders, kind))
    }

    /// With Windows permissions: gives a new file an ACL of its own, which its mode limits.
    fn inherited_within(&self, new: Descriptor, folders: &[Vec<u8>], kind: Kind, mode: u32) -> storage::Result<Descriptor> {
        // As with mkdir(2), the setgid bit comes only from the folder above.
        let mode = mode & (STICKY | 0o777) | new.special_bits();
        let new = new.completed(&self.config(), folders, kind);
        let limited = if file::passed_on(folders, kind).is_some() { new.within_mode(mode, kind) } else { new.chmod(mode, kind) };
        let mut new = limited.ok_or(DescriptorTooLarge)?;
        // Explorer would otherwise open a private file up when it propagates a folder's ACL.
        if mode & 0o644 != 0o644 {
            new.control |= DACL_PROTECTED;
        }
        Ok(new)
    }

    /// Fails for a device, unless the user acts as root. A device would give its owner the hardware
    /// of every machine that mounts the file system.
    pub(crate) fn check_special_kind(&self, token: &Token, kind: storage::SpecialKind) -> Result<()> {
        let is_device = matches!(kind, storage::SpecialKind::Character(..) | storage::SpecialKind::Block(..));
        let is_refused = is_device && (self.acts_as_owner(token, 0)? != Some(true) || self.lends_ids_to(token));
        if is_refused { Err(Error::NotPrivileged) } else { Ok(()) }
    }

    /// The mode to ask for in the last of these folders. Inheritable permissions go before the
    /// umask (RFC 8275).
    pub(crate) fn mode_after_umask(&self, folders: &[Vec<u8>], new: FileType, mode: u32, umask: u32) -> storage::Result<u32> {
        if self.volume.is_unix() {
            return Ok(self.unix_mode_after_umask(&last_of(folders)?, new, mode, umask));
        }
        let inherited = match new {
            FileType::File => file::passed_on(folders, Kind::File),
            FileType::Folder => file::passed_on(folders, Kind::Directory),
            FileType::Special(_) => None,
        };
        Ok(mode & !inherited.map_or(umask, |acl| acl.binding_part_of(umask)))
    }

    fn unix_mode_after_umask(&self, folder: &UnixRights, new: FileType, mode: u32, umask: u32) -> u32 {
        let has_default = !folder.default.0.is_empty();
        let kind = match new {
            FileType::File => Kind::File,
            FileType::Folder => Kind::Directory,
            // A special file gets its mode from a chmod, which no default ACL would limit.
            FileType::Special(_) => return if has_default { mode_below(&folder.default, mode) } else { mode & !umask },
        };
        let inherited = stored(folder, self.config().unix.lists_only).and_then(|list| list.handed_down(kind, &[], &[]));
        if has_default || inherited.is_some() { mode } else { mode & !umask }
    }

    /// The mode that the share's keys give a new file.
    fn mode_by_keys(&self, folder: &UnixRights, kind: Kind) -> u32 {
        let (rules, is_folder) = (&self.config().unix, kind == Kind::Directory);
        // The owner of a file gets x if the mask has it, as under smbd. Windows runs no program
        // without it.
        let (all, (mask, forced)) = if is_folder { (0o777, rules.folder_mode) } else { (0o766, rules.file_mode) };
        if rules.inherit_mode { folder.mode & if is_folder { 0o777 } else { 0o666 } } else { all & mask | forced }
    }

    /// With Unix permissions: the owners, the mode and the ACL of a new file. A client has `asked`
    /// for an ACL, or has `meant` a mode and owners.
    pub(super) fn unix_new(
        &self,
        actor: &Actor,
        folder: &UnixRights,
        kind: Kind,
        asked: Option<Descriptor>,
        meant: OwnerChange,
    ) -> storage::Result<NewFile> {
        let uid = meant.uid.filter(|_| actor.uid == 0).unwrap_or(actor.uid);
        let own_gid = meant.gid.filter(|gid| actor.acts_in(*gid)).unwrap_or(actor.owners().1);
        let gid = if folder.passes_group_on() { folder.gid } else { own_gid };
        let owner = if uid == actor.uid { actor.token.user().clone() } else { self.sid_of(actor, UnixId::User(uid)) };
        let (owner, group) = (owner.as_bytes(), self.sid_of(actor, UnixId::Group(gid)));
        let asked = asked.filter(Descriptor::has_list);
        let (is_asked, has_default) = (asked.is_some(), !folder.default.0.is_empty());
        let list = asked.or_else(|| stored(folder, actor.lists_only)?.handed_down(kind, owner, group.as_bytes()));
        let by_keys = self.mode_by_keys(folder, kind);
        let mode = match meant.mode.map(|mode| if actor.acts_in(gid) { mode } else { mode & !SETGID }) {
            // The mode may be 0666, and the host may get no POSIX ACL. So the share's masks decide
            // whether the group and the others read and write.
            Some(mode) if list.is_some() && !has_default => mode & (by_keys | !0o066),
            Some(mode) => mode_below(&folder.default, mode),
            None if has_default && (self.config().unix.inherit_acls || list.is_some()) => 0o777,
            None => by_keys,
        };
        let exact = (!has_default || meant.mode.is_some()).then_some(mode);
        let mut rights = UnixChange { uid: Some(uid), gid: Some(gid), mode: exact, ..UnixChange::default() };
        // The kernel applies a default ACL, which has the folder's ACL already.
        let relies_on_rights = list.is_some() && (is_asked || !has_default || actor.lists_only);
        if let Some(mut list) = list {
            if list.owner.is_empty() {
                list.owner = owner.to_vec();
            }
            if let Some(mode) = meant.mode {
                list = list.within_mode(mode, kind).ok_or(DescriptorTooLarge)?;
            }
            if relies_on_rights && !actor.lists_only {
                rights.acls = Some(HostFile { kind, uid, gid, mapped: &self.known_ids(actor, &list) }.acls(&list));
            }
            rights.descriptor = list.to_keep();
        }
        Ok(NewFile { mode, rights, relies_on_rights })
    }

    /// True if the user acts under a uid or a gid that is not the user's own.
    pub(crate) fn lends_ids_to(&self, token: &Token) -> bool {
        let rules = &self.config().unix;
        rules.force_user.is_some() || rules.force_group.is_some() || rules.guest_only || token.is_anonymous()
    }

    /// The mode without the bits that would let a program keep such ids on the host.
    pub(crate) fn without_lent_ids(&self, token: &Token, mode: u32, kind: Kind) -> u32 {
        if kind == Kind::File && self.lends_ids_to(token) { mode & !(SETUID | SETGID) } else { mode }
    }

    /// The permissions of a file that a client makes with the POSIX extensions. With `idsfromsid`
    /// Linux has also `asked` for owners.
    pub(crate) fn new_smb_posix_file(
        &self,
        creation: Creation<'_>,
        mode: Option<u32>,
        asked: Option<&Descriptor>,
    ) -> storage::Result<NewFile> {
        let Creation { token, folders, kind } = creation;
        let Some(actor) = self.actor(token)? else { return self.new_posix_file(creation, mode) };
        let mode = mode.map(|mode| self.without_lent_ids(token, mode, kind));
        let owners = asked.and_then(Descriptor::creation_by_numbers).filter(|_| !self.lends_ids_to(token)).unwrap_or_default();
        self.unix_new(&actor, &last_of(folders)?, kind, None, OwnerChange { mode, ..owners })
    }

    /// The uid that a POSIX client sees for a special file. With Windows permissions the file has
    /// no owner and shows as the user's, because Linux lets only an owner set times.
    pub(crate) fn shown_owner_of_special(&self, token: &Token, uid: u32) -> u32 {
        if self.volume.is_unix() { uid } else { self.number_of(token.user().as_bytes(), true) }
    }
}
