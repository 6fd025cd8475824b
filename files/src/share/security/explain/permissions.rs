//! Names the mode or the ACL entry that decides a user's access to a file. It also finds what the
//! host refuses to the node itself. No client can do that either, whatever its rights.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use identity::sid::OWNER_RIGHTS;
use identity::{Sid, Token};
use policy::list::{ALLOWED, DENIED, DENIED_CALLBACK, Entry, INHERIT_ONLY, entries};
use policy::{Descriptor, file};
use rustix::fs::{Access, AtFlags, CWD, accessat, stat};
use rustix::io::Errno;
use storage::{AclTag, Extra, Handle, Kind, Name, SmbPath, UnixRights};

use super::{Action, Reason};
use crate::base::AccessMask;
use crate::share::Share;
use crate::share::security::unix::{Actor, stored};

fn has_lost_acl(descriptor: &[u8]) -> bool {
    UnixRights::of_host_user(descriptor).is_some_and(|rights| rights.are_for_lost_acl())
}

fn by_lost_acl(name: &str) -> Reason {
    let advice = "Restore it with them, or run chmod u-s,-t on the host to give it the ACL that it inherits";
    Reason::new("mode", format!("By its mode on the host, {name} has lost its ACL in a copy without extended attributes. {advice}"))
}

impl Share {
    /// Names a path of the volume as its users see it.
    pub(super) fn shown(&self, names: &[Name]) -> String {
        match names.get(self.view.top.len()..) {
            None => "a folder above the share".to_owned(),
            Some([]) => "the share's top folder".to_owned(),
            Some(inside) => format!("'{}'", inside.iter().map(Name::host_text).collect::<Vec<_>>().join("/")),
        }
    }

    /// None if the user may traverse these folders, which lead from the root of the volume to `path`.
    pub(super) fn traverse_refusal(&self, token: &Token, path: &SmbPath, folders: &[Vec<u8>]) -> storage::Result<Option<Reason>> {
        let actor = self.actor(token)?;
        let traverses = |folder: &Vec<u8>| {
            let folder = std::slice::from_ref(folder);
            actor.as_ref().map_or_else(|| file::traverses(token, folder), |actor| actor.passes(folder))
        };
        let Some(depth) = folders.iter().position(|folder| !traverses(folder)) else { return Ok(None) };
        let name = self.shown(&path.names()[..depth.min(path.names().len())]);
        let reason = match &actor {
            Some(actor) => by_mode(actor, &UnixRights::decode(&folders[depth]), &name),
            None if has_lost_acl(&folders[depth]) => by_lost_acl(&name),
            None => by_acl(&Descriptor::kept(&folders[depth]), token, AccessMask::EXECUTE, &name),
        };
        Ok(Some(Reason { text: format!("The user may not traverse {name}. {}", reason.text), ..reason }))
    }

    /// The part of the permissions that has given or refused a right.
    pub(super) fn by_permissions(
        &self,
        token: &Token,
        handle: &Handle,
        right: AccessMask,
        is_allowed: bool,
    ) -> storage::Result<Reason> {
        let own = handle.extra(Extra::SecurityDescriptor)?;
        let path = handle.path();
        let above = handle.above();
        let parent = &path.names()[..path.names().len().saturating_sub(1)];
        let Some(actor) = self.actor(token)? else {
            return self.by_windows_permissions(token, handle, right, is_allowed);
        };
        if actor.uid == 0 {
            return Ok(Reason::new("key", "The user acts as root, as those in the share's key admins do"));
        }
        let rights = UnixRights::decode(&own);
        let name = self.shown(path.names());
        let folder = above.last().map(|folder| UnixRights::decode(folder)).filter(|_| right == AccessMask::DELETE);
        let is_refused_by_folder = folder.is_some() && !actor.may_unlink(above, rights.uid);
        let acl = stored(&rights, actor.lists_only).filter(|acl| acl.grants(&actor.token).contains(right) == is_allowed);
        Ok(match (acl, folder) {
            (Some(acl), _) if !is_refused_by_folder => by_acl(&acl, &actor.token, right, &name),
            (_, Some(folder)) => {
                let sticky = if folder.is_sticky() { ", in which only a file's owner may delete" } else { "" };
                let reason = by_mode(&actor, &folder, &self.shown(parent));
                Reason { text: format!("The folder decides{sticky}. {}", reason.text), ..reason }
            }
            (_, None) => by_mode(&actor, &rights, &name),
        })
    }

    fn by_windows_permissions(
        &self,
        token: &Token,
        handle: &Handle,
        right: AccessMask,
        is_allowed: bool,
    ) -> storage::Result<Reason> {
        let config = self.config();
        let own = handle.extra(Extra::SecurityDescriptor)?;
        let path = handle.path();
        let above = handle.above();
        let descriptor = Descriptor::kept(&own).completed(&config, above, handle.file_kind());
        let folder_at = |depth: usize| Descriptor::kept(&above[depth]).completed(&config, &above[..depth], Kind::Directory);
        let name_at = |depth: usize| self.shown(&path.names()[..depth.min(path.names().len())]);
        if has_lost_acl(&own) && !is_allowed {
            return Ok(by_lost_acl(&self.shown(path.names())));
        }
        if let Some(depth) = file::closing_folder(&config, token, &descriptor, above).filter(|_| !is_allowed) {
            let reason = by_acl(&folder_at(depth), token, AccessMask::EXECUTE, &name_at(depth));
            return Ok(Reason { text: format!("The user may not traverse {}. {}", name_at(depth), reason.text), ..reason });
        }
        if let Some(depth) = above.len().checked_sub(1).filter(|_| right == AccessMask::DELETE) {
            let folder = folder_at(depth);
            if !file::passes_sticky(token, &folder, &descriptor) {
                return Ok(Reason::new("mode", format!("The sticky bit of {} lets only a file's owner delete", name_at(depth))));
            }
            if descriptor.grants(token).contains(right) != is_allowed {
                return Ok(by_acl(&folder, token, AccessMask::DELETE_CHILD, &name_at(depth)));
            }
        }
        if let Some(UnixRights { uid, gid, mode, .. }) = UnixRights::of_host_user(&own)
            && Descriptor::kept(&own).grants(token).contains(right) == is_allowed
        {
            let name = self.shown(path.names());
            let facts = format!("belongs to uid {uid} and gid {gid}, and has the mode {:04o}", mode & 0o7777);
            return Ok(Reason::new("mode", format!("On the host, {name} {facts}, which binds until it gets an ACL")));
        }
        let stored = handle.with_above()?;
        let Some(depth) = stored.iter().rposition(|bytes| Descriptor::kept(bytes).has_list()) else {
            return Ok(Reason::new("key", "The share's keys admit the user, and no ACL is set here or on a folder above"));
        };
        let mut name = self.shown(path.names());
        if depth < path.names().len() {
            name = format!("{name}, inherited from {},", name_at(depth));
        }
        Ok(by_acl(&descriptor, token, right, &name))
    }

    /// None if the node's own user may do this. It asks without opening the file, because an open
    /// for writing would show as a write on the host. This function blocks.
    pub(super) fn host_refusal(&self, path: &SmbPath, action: Action) -> storage::Result<Option<Reason>> {
        let names = path.names();
        match action {
            Action::Read => self.refusal_of(names, Access::READ_OK),
            Action::Write => self.refusal_of(names, Access::WRITE_OK),
            // The mode of the file does not matter for its deletion, but its immutability does.
            Action::Delete => match self.refusal_of(names, Access::WRITE_OK)? {
                Some(reason) if reason.cause == "attribute" => Ok(Some(reason)),
                Some(_) | None => self.refusal_of(&names[..names.len().saturating_sub(1)], Access::WRITE_OK),
            },
        }
    }

    fn refusal_of(&self, names: &[Name], needed: Access) -> storage::Result<Option<Reason>> {
        let below: PathBuf = names.iter().map(|name| OsStr::from_bytes(name.host_bytes())).collect();
        let on_host = self.config().path.join(below);
        let name = self.shown(names);
        Ok(Some(match accessat(CWD, &on_host, needed, AtFlags::EACCESS) {
            Ok(()) => return Ok(None),
            Err(Errno::ROFS) => Reason::new("path", format!("The node has mounted the file system of {name} read-only")),
            Err(Errno::PERM) => Reason::new("attribute", format!("On the host, {name} is immutable, which chattr -i ends")),
            Err(Errno::ACCESS) => {
                let facts = stat(&on_host).map_err(std::io::Error::from)?;
                let own_uid = rustix::process::geteuid().as_raw();
                let permissions = format!("belongs to uid {} and has the mode {:04o}", facts.st_uid, facts.st_mode & 0o7777);
                Reason::new(
                    "mode",
                    format!("On the host, {name} {permissions}. That keeps out the node, which runs as uid {own_uid}"),
                )
            }
            Err(error) => return Err(std::io::Error::from(error).into()),
        }))
    }
}

/// Names the first ACE that matches the user and the right, because the access check stops there.
fn by_acl(acl: &Descriptor, token: &Token, right: AccessMask, name: &str) -> Reason {
    if acl.list.is_empty() {
        return Reason::new("acl", format!("The ACL of {name} is null, which allows everything"));
    }
    let is_about_user = |entry: &Entry<'_>| token.is(entry.sid) || entry.sid == OWNER_RIGHTS && token.is(&acl.owner);
    let about_right = || {
        entries(&acl.list)
            .filter(|entry| matches!(entry.kind, ALLOWED | DENIED | DENIED_CALLBACK))
            .filter(|entry| entry.flags & INHERIT_ONLY == 0 && entry.mask.contains(right))
    };
    if let Some(entry) = about_right().find(is_about_user) {
        let verb = if entry.kind == ALLOWED { "allows" } else { "denies" };
        return Reason::new("acl", format!("The ACL of {name} {verb} it in the entry for")).naming(Sid::decode(entry.sid));
    }
    let others: Vec<Sid> = about_right().filter(|entry| entry.kind == ALLOWED).filter_map(|entry| Sid::decode(entry.sid)).collect();
    let whom = if others.is_empty() { "to nobody" } else { "only to" };
    Reason::new("acl", format!("The ACL of {name} allows it {whom}")).naming(others)
}

/// Names the entries of the mode or the POSIX ACL that Linux applies to the user.
fn by_mode(actor: &Actor, rights: &UnixRights, name: &str) -> Reason {
    // Linux takes the first of these classes that has the user: owner, named user, groups, others.
    let class = |tag: AclTag| match tag {
        AclTag::Owner => 0,
        AclTag::User(_) => 1,
        AclTag::OwningGroup | AclTag::Group(_) => 2,
        AclTag::Mask | AclTag::Other => 3,
    };
    let mut own: Vec<(AclTag, u32)> =
        rights.entries().filter(|(tag, _)| rights.is_about(*tag, actor.uid, actor.token.gids())).collect();
    let first_class = own.iter().map(|(tag, _)| class(*tag)).min();
    own.retain(|(tag, _)| Some(class(*tag)) == first_class);
    let described = |(tag, bits): &(AclTag, u32)| {
        let letters: String =
            [(4, 'r'), (2, 'w'), (1, 'x')].iter().map(|(bit, letter)| if bits & bit == 0 { '-' } else { *letter }).collect();
        match tag {
            AclTag::Owner => format!("{letters} as its owner"),
            AclTag::User(uid) => format!("{letters} by the entry user:{uid}"),
            AclTag::OwningGroup => format!("{letters} as a member of its group"),
            AclTag::Group(gid) => format!("{letters} by the entry group:{gid}"),
            AclTag::Mask | AclTag::Other => format!("{letters} as one of the others"),
        }
    };
    let gets = own.iter().map(described).collect::<Vec<_>>().join(" and ");
    let (cause, acl) = if rights.access.0.is_empty() { ("mode", "") } else { ("acl", ", with a POSIX ACL") };
    let UnixRights { uid, gid, mode, .. } = rights;
    let facts = format!("The mode of {name} is {:04o}{acl}, its owner is uid {uid}, and its group is gid {gid}", mode & 0o7777);
    Reason::new(cause, format!("{facts}. The user has uid {}, and gets {gets}", actor.uid))
}
