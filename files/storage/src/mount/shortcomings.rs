//! Calls that a mount accepts without the expected effect. A node serves such a mount, and warns its operator.

use std::fs::File;
use std::os::fd::OwnedFd;

use super::Mount;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{AtFlags, Gid, Mode, Uid, fchmod, fchown, mkdirat, renameat, unlinkat};

/// The uid and gid that the probe gives its file.
const OTHER_OWNER: u32 = 65534;
const FOLDER_NAMES: [&str; 2] = ["folder", "renamed-folder"];

/// The results of those calls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Shortcomings {
    /// The mount ignores or refuses chown(2) or chmod(2) by root.
    ignores_owners: bool,
    /// A folder has another inode number after a rename, as on mergerfs.
    renumbers: bool,
}

impl Shortcomings {
    /// Tries the calls on a file and in the folder of a probe.
    pub(super) fn of(folder: &OwnedFd, file: &File) -> Result<Shortcomings> {
        let ignores_owners = rustix::process::geteuid().is_root() && !keeps_owners(file)?;
        Ok(Shortcomings { ignores_owners, renumbers: renumbers(folder)? })
    }
}

fn keeps_owners(file: &File) -> Result<bool> {
    let set = fchown(file, Some(Uid::from_raw(OTHER_OWNER)), Some(Gid::from_raw(OTHER_OWNER)))
        .and_then(|()| fchmod(file, Mode::from_raw_mode(0o641)))
        .map_err(Error::from);
    // The mount has tried to charge that owner's quota.
    if set == Err(Error::DiskFull) {
        return Ok(true);
    }
    let facts = identity::synced_facts(file)?;
    Ok(works(set)? && (facts.stx_uid, facts.stx_gid, facts.stx_mode & 0o777) == (OTHER_OWNER, OTHER_OWNER, 0o641))
}

fn renumbers(parent: &OwnedFd) -> Result<bool> {
    let [first, second] = FOLDER_NAMES;
    let inode = |name| Ok::<_, Error>(identity::synced_facts_at(parent, &Name::file(name)?)?.stx_ino);
    mkdirat(parent, first, Mode::RWXU)?;
    let before = inode(first);
    let renamed = renameat(parent, first, parent, second);
    let after = inode(second);
    unlinkat(parent, if renamed.is_ok() { second } else { first }, AtFlags::REMOVEDIR)?;
    Ok(renamed.is_ok() && before? != after?)
}

impl Mount {
    /// A sentence for operators on each shortcoming that matters to a share. Owners matter only with Unix permissions.
    pub fn warnings(&self, is_unix: bool) -> Vec<&'static str> {
        let Shortcomings { ignores_owners, renumbers } = *self.shortcomings.read();
        let all = [
            (
                ignores_owners && is_unix,
                "its mount ignores or refuses chown or chmod, so clients cannot make files or set permissions; mount it without \
                 options that fix the owner or the mode, or set permissions = \"windows\"",
            ),
            (
                renumbers,
                "its mount gives a folder another inode number when the folder is renamed, so leases, share modes and NFS handles \
                 do not follow the folder; if the mount is of mergerfs, give it inodecalc=devino-hash",
            ),
        ];
        all.into_iter().filter_map(|(applies, warning)| applies.then_some(warning)).collect()
    }

    /// True if the mount accepts a chown or a chmod, and does not carry it out.
    pub fn ignores_owners(&self) -> bool {
        self.shortcomings.read().ignores_owners
    }

    pub(crate) fn renumbers(&self) -> bool {
        self.shortcomings.read().renumbers
    }
}

/// False if the file system lacks a call. Any other error leaves that unknown, and is returned.
pub(super) fn works(result: Result<()>) -> Result<bool> {
    match result {
        Ok(()) => Ok(true),
        Err(Error::Unsupported | Error::InvalidParameter | Error::AccessDenied) => Ok(false),
        Err(error) => Err(error),
    }
}
