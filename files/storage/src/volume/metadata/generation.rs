//! Notices that a share was restored or moved, which gives all its files new inodes.
//!
//! The hidden directory has an empty file that nothing ever changes. No backup tool can bring back its inode number and its change time. When they are
//! not the recorded ones, a new generation of the share begins.
//!
//! Nodes that open a share at the same time can see different change times, as on GlusterFS while the file is being made.
//! They still have to begin the same generation, or each would take the other's files for copies and give them new ids.

use std::os::fd::OwnedFd;

use parking_lot::RwLock;
use rustix::io::Errno;
use xxhash_rust::xxh3::xxh3_64;

use super::proof::{self, Proofs};
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, Mode, OFlags, XattrFlags, fgetxattr, fsetxattr, openat, readlinkat, symlinkat};
use crate::mount::folder::texts_of;

/// The file that nothing changes.
const ANCHOR: &str = "anchor";
/// On the hidden directory, in little-endian numbers of 8 bytes: a hash of the anchor's inode number and change time, then the generations, newest first.
const GENERATIONS_XATTR: &str = "user.tenure.generations";
const LINK_PREFIX: &str = "generation-after-";
/// Generations that are remembered. A file that no client has seen in any of them counts as a copy.
const GENERATIONS_MAX: usize = 24;

/// The generations of a share, newest first.
#[derive(Debug)]
pub(crate) struct Generations {
    all: RwLock<Vec<u64>>,
    anchor_inode: u64,
}

impl Generations {
    /// Reads them, and begins a new one if the share is new, restored or moved.
    pub(crate) fn open(hidden: &OwnedFd) -> Result<Generations> {
        let facts = identity::synced_facts(open_anchor(hidden)?)?;
        let anchor = hash(&[facts.stx_ino, identity::nanoseconds(facts.stx_ctime).cast_unsigned()]);
        let (recorded, mut all) = read(hidden)?;
        let is_new = recorded != Some(anchor) || all.is_empty();
        if is_new {
            let next = agree(hidden, &successor_link(facts.stx_ino, &all), hash(&[anchor, hash(&all)]))?;
            begin(&mut all, next);
            fsetxattr(hidden, GENERATIONS_XATTR, &[bytes_of(&[anchor]), bytes_of(&all)].concat(), XattrFlags::empty())?;
        }
        // A new generation may be a copy of another share, whose proof has the same name. Renew it,
        // so that the nodes notice if either is later copied over the other without attributes.
        if is_new || Proofs::of(hidden)?.is_empty() {
            proof::renew(hidden)?;
        }
        Ok(Generations { all: RwLock::new(with_successors(hidden, facts.stx_ino, all)?), anchor_inode: facts.stx_ino })
    }

    /// True if no node has ever stored ids in this share.
    pub(crate) fn are_absent(hidden: &OwnedFd) -> bool {
        read(hidden).is_ok_and(|(_, all)| all.is_empty())
    }

    /// True if a node has stored generations here, and their attribute is gone. The attributes of
    /// the share's files are then gone too.
    pub(crate) fn are_lost(hidden: &OwnedFd) -> Result<bool> {
        let names = texts_of(sys::list(hidden)?)?;
        let proofs = Proofs::among(hidden, &names)?;
        if proofs.is_one_bare() {
            return Ok(true);
        }
        let is_marked = !proofs.is_empty();
        let links: Vec<String> = names.into_iter().filter(|name| name.starts_with(LINK_PREFIX)).collect();
        if !is_marked && links.is_empty() {
            return Ok(false);
        }
        match read(hidden) {
            Ok((_, all)) if !all.is_empty() => return Ok(false),
            Ok(_) | Err(Error::Unsupported) => {}
            Err(error) => return Err(error),
        }
        if is_marked {
            return Ok(true);
        }
        // Older releases leave no proof. A copy of their share shows by its links, which are named
        // after the original's anchor. A node that opens a new share makes the first link before
        // the attribute, so that one link does not count.
        let first_link = match identity::synced_facts_at(hidden, &Name::file(ANCHOR)?) {
            Err(Error::NotFound) => return Ok(true),
            anchor => successor_link(anchor?.stx_ino, &[]),
        };
        Ok(links.iter().any(|link| *link != first_link))
    }

    /// Reads them again, since another node may have begun one.
    pub(crate) fn reload(&self, hidden: &OwnedFd) -> Result<()> {
        let (_, all) = read(hidden)?;
        if !all.is_empty() {
            let all = with_successors(hidden, self.anchor_inode, all)?;
            *self.all.write() = all;
        }
        Ok(())
    }

    pub(crate) fn current(&self) -> u64 {
        self.all.read().first().copied().unwrap_or_default()
    }

    /// The generations from which the share was restored or moved.
    pub(crate) fn earlier(&self) -> Vec<u64> {
        self.all.read().iter().skip(1).copied().collect()
    }
}

/// Makes the anchor if it is not there. The creation is exclusive, because on GlusterFS a second one that succeeds sets the change time again.
fn open_anchor(hidden: &OwnedFd) -> Result<OwnedFd> {
    let open = |flags| openat(hidden, ANCHOR, OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC | flags, Mode::RUSR | Mode::WUSR);
    match open(OFlags::EXCL) {
        Err(Errno::EXIST) => Ok(open(OFlags::RDONLY)?),
        anchor => Ok(anchor?),
    }
}

fn begin(all: &mut Vec<u64>, next: u64) {
    all.insert(0, next);
    all.truncate(GENERATIONS_MAX);
}

/// The name of the symbolic link whose text is the generation after these. A restored anchor has another inode, so the links of a backup do not count.
fn successor_link(anchor_inode: u64, all: &[u64]) -> String {
    format!("{LINK_PREFIX}{:016x}", hash(&[anchor_inode, hash(all)]))
}

fn successor(hidden: &OwnedFd, link: &str) -> Result<Option<u64>> {
    match readlinkat(hidden, link, Vec::new()) {
        Ok(text) => Ok(text.to_str().ok().and_then(|text| u64::from_str_radix(text, 16).ok())),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

/// The generation that the first node has proposed. A symbolic link is made in one step together with its text, so only one node can be the first.
fn agree(hidden: &OwnedFd, link: &str, proposed: u64) -> Result<u64> {
    match symlinkat(format!("{proposed:016x}"), hidden, link) {
        // A full disk has to be served, so that clients can make room. PERM: the file system has no symbolic links.
        Ok(()) | Err(Errno::NOSPC | Errno::DQUOT | Errno::PERM | Errno::OPNOTSUPP | Errno::NOSYS) => Ok(proposed),
        Err(Errno::EXIST) => successor(hidden, link)?.ok_or(Error::Busy),
        Err(errno) => Err(errno.into()),
    }
}

/// Adds the generations that the attribute lacks, because a slow node has overwritten it with an older list.
fn with_successors(hidden: &OwnedFd, anchor_inode: u64, mut all: Vec<u64>) -> Result<Vec<u64>> {
    while let Some(next) = successor(hidden, &successor_link(anchor_inode, &all))?.filter(|next| !all.contains(next)) {
        begin(&mut all, next);
    }
    Ok(all)
}

fn read(hidden: &OwnedFd) -> Result<(Option<u64>, Vec<u64>)> {
    identity::synced_facts(hidden)?;
    let mut bytes = [0; 8 * (1 + GENERATIONS_MAX)];
    let length = match fgetxattr(hidden, GENERATIONS_XATTR, &mut bytes[..]) {
        Err(Errno::NODATA) => 0,
        length => length?,
    };
    let mut numbers = bytes.as_chunks().0.iter().take(length / 8).map(|number| u64::from_le_bytes(*number));
    Ok((numbers.next(), numbers.collect()))
}

/// Nodes store this hash, so every node and every version has to compute it alike.
pub(crate) fn hash(numbers: &[u64]) -> u64 {
    xxh3_64(&bytes_of(numbers))
}

fn bytes_of(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mount::folder::open_root;
    use crate::mount::xattr;

    #[test]
    fn a_copy_without_attributes_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let hidden = open_root(folder.path()).unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(false));
        Generations::open(&hidden).unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(false));
        let foreign = folder.path().join(format!("{}1", proof::PREFIX));
        std::fs::write(&foreign, "").unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(true), "a copy was unpacked over a share");
        std::fs::remove_file(foreign).unwrap();
        xattr::remove(&hidden, GENERATIONS_XATTR).unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(true));

        let names = texts_of(sys::list(&hidden).unwrap()).unwrap();
        std::fs::remove_file(folder.path().join(names.iter().find(|name| name.starts_with(proof::PREFIX)).unwrap())).unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(false), "another node is about to store the attribute");
        std::fs::write(folder.path().join("copy"), "").unwrap();
        std::fs::rename(folder.path().join("copy"), folder.path().join(ANCHOR)).unwrap();
        assert_eq!(Generations::are_lost(&hidden), Ok(true), "an older release has served the original");
    }
}
