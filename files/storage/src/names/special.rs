//! Symbolic links, pipes, sockets and devices, which the node never opens or follows.

use std::os::fd::OwnedFd;

use lease::FileId;
use xxhash_rust::xxh3::xxh3_64;

use super::directory::Directory;
use crate::base::error::{Error, Result};
use crate::base::formats::acl::Acl;
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{FileType, Mode, OFlags, Statx, openat, readlinkat};
use crate::mount::folder::path_of;
use crate::volume::metadata::special_rights::SpecialRights;
use crate::volume::metadata::unix::access_acl_at;

/// The kinds of special files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecialKind {
    /// A symbolic link.
    Symlink,
    /// A named pipe.
    Pipe,
    /// A Unix socket.
    Socket,
    /// A character device, with its major and minor number.
    Character(u32, u32),
    /// A block device, with its major and minor number.
    Block(u32, u32),
}

/// A special file as it was when it was looked up.
#[derive(Debug, Clone)]
pub struct Special {
    /// It follows from the inode number and the target, because a special file cannot have extended attributes.
    pub id: FileId,
    /// Its folder.
    pub parent: FileId,
    /// Its path in the volume.
    pub path: SmbPath,
    /// The security descriptors of the folders above it.
    pub above: Vec<Vec<u8>>,
    /// Its kind.
    pub kind: SpecialKind,
    /// Its mode, without the bits of the type.
    pub mode: u32,
    /// The POSIX ACL of the file. It is empty on a share with Windows permissions.
    pub acl: Acl,
    /// The text of a symbolic link.
    pub target: Vec<u8>,
    /// Its uid and gid.
    pub owners: (u32, u32),
    /// False with Windows permissions if it belongs to the node's user, and the node has stored no
    /// other owner.
    pub has_owner: bool,
    /// Its size and times.
    pub stat: Stat,
    pub(crate) inode: u64,
}

impl Special {
    /// Describes an entry that has just had these attributes. None for a file or a folder.
    pub(crate) fn of_entry(parent: &Directory, names: &[Name], name: &Name, facts: &Statx) -> Result<Option<Special>> {
        let kind = match identity::file_type(facts) {
            FileType::RegularFile | FileType::Directory => return Ok(None),
            FileType::Symlink => SpecialKind::Symlink,
            FileType::Fifo => SpecialKind::Pipe,
            FileType::Socket => SpecialKind::Socket,
            FileType::CharacterDevice => SpecialKind::Character(facts.stx_rdev_major, facts.stx_rdev_minor),
            FileType::BlockDevice => SpecialKind::Block(facts.stx_rdev_major, facts.stx_rdev_minor),
            FileType::Unknown => return Err(Error::NotFound),
        };
        let target = match (kind == SpecialKind::Symlink).then(|| readlinkat(parent, name.on_host(), Vec::new())) {
            // Another client has just replaced the link by a file.
            Some(Err(rustix::io::Errno::INVAL)) => return Err(Error::NotFound),
            target => target.transpose()?.unwrap_or_default().into_bytes(),
        };
        let id = identity::id_of(facts.stx_ino, xxh3_64(&target).wrapping_add((facts.stx_mode >> 12).into()).cast_signed());
        let volume = parent.volume();
        let is_owned_on_host = volume.is_unix() || !volume.node_user().owns(facts);
        let stored = if is_owned_on_host { None } else { volume.stored_special_rights(id)? };
        let (uid, gid, mode) = identity::owners_and_mode(facts);
        let rights = stored.unwrap_or(SpecialRights { uid, gid, mode });
        let may_have_acl = volume.is_unix() && kind != SpecialKind::Symlink;
        let acl = if may_have_acl { access_acl_at(&path_of(parent).join(name.on_host()))? } else { Acl::default() };
        Ok(Some(Special {
            id,
            parent: parent.id,
            path: SmbPath::of_names([names, std::slice::from_ref(name)].concat(), None),
            above: parent.descriptors.clone(),
            kind,
            mode: rights.mode,
            acl,
            target,
            owners: (rights.uid, rights.gid),
            has_owner: is_owned_on_host || stored.is_some(),
            stat: Stat::new(Kind::File, facts, None),
            inode: facts.stx_ino,
        }))
    }

    /// Fails unless this entry is the special file. The answer comes past all caches.
    pub(crate) fn check_at(&self, parent: &Directory, name: &Name) -> Result<Statx> {
        let facts = parent.entry_now(name)?;
        self.check(&facts).map(|()| facts)
    }

    pub(crate) fn check(&self, facts: &Statx) -> Result<()> {
        let kind = identity::file_type(facts);
        let is_special = ![FileType::RegularFile, FileType::Directory].contains(&kind);
        let is_same =
            is_special && facts.stx_ino == self.inode && (kind == FileType::Symlink) == (self.kind == SpecialKind::Symlink);
        if is_same { Ok(()) } else { Err(Error::NotFound) }
    }
}

pub(super) fn open_special(parent: &Directory, name: &Name) -> Result<OwnedFd> {
    Ok(openat(parent, name.on_host(), OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}
