//! Notices that a share was restored or moved, which gives all its files new inodes.
//!
//! The hidden directory has an empty file that nothing ever changes. No backup tool can bring back its inode number and its change time. When they are
//! not the recorded ones, a new generation of the share begins.

use std::os::fd::OwnedFd;

use parking_lot::RwLock;
use rustix::fs::{Mode, OFlags, XattrFlags, fgetxattr, fsetxattr, openat};
use rustix::io::Errno;
use xxhash_rust::xxh3::xxh3_64;

use super::error::Result;
use super::identity;

/// The file that nothing changes.
const ANCHOR: &str = "anchor";
/// On the hidden directory, in little-endian numbers of 8 bytes: a hash of the anchor's inode number and change time, then the generations, newest first.
const GENERATIONS_XATTR: &str = "user.tenure.generations";
/// Generations that are remembered. A file that no client has seen in any of them counts as a copy.
const GENERATIONS_MAX: usize = 24;

/// The generations of a share, newest first.
#[derive(Debug)]
pub(super) struct Generations(RwLock<Vec<u64>>);

impl Generations {
    /// Reads them, and begins a new one if the share is new, restored or moved. Nodes that do so at the same time write the same bytes.
    pub(super) fn open(hidden: &OwnedFd) -> Result<Generations> {
        let flags = OFlags::RDONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let facts = identity::synced_facts(openat(hidden, ANCHOR, flags, Mode::RUSR | Mode::WUSR)?)?;
        let anchor = hash(&[facts.stx_ino, identity::nanoseconds(facts.stx_ctime).cast_unsigned()]);
        let (recorded, mut all) = read(hidden)?;
        if recorded != Some(anchor) || all.is_empty() {
            all.insert(0, hash(&[anchor, hash(&all)]));
            all.truncate(GENERATIONS_MAX);
            fsetxattr(hidden, GENERATIONS_XATTR, &[bytes_of(&[anchor]), bytes_of(&all)].concat(), XattrFlags::empty())?;
        }
        Ok(Generations(RwLock::new(all)))
    }

    /// True if no node has ever stored ids in this share.
    pub(super) fn are_absent(hidden: &OwnedFd) -> bool {
        read(hidden).is_ok_and(|(_, all)| all.is_empty())
    }

    /// Reads them again, since another node may have begun one.
    pub(super) fn reload(&self, hidden: &OwnedFd) -> Result<()> {
        let (_, all) = read(hidden)?;
        if !all.is_empty() {
            *self.0.write() = all;
        }
        Ok(())
    }

    pub(super) fn current(&self) -> u64 {
        self.0.read().first().copied().unwrap_or_default()
    }

    /// The generations from which the share was restored or moved.
    pub(super) fn earlier(&self) -> Vec<u64> {
        self.0.read().iter().skip(1).copied().collect()
    }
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
pub(super) fn hash(numbers: &[u64]) -> u64 {
    xxh3_64(&bytes_of(numbers))
}

fn bytes_of(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}
