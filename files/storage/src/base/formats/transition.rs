//! Makes the change of a stored ACL one step for clients, wherever its node dies.
//!
//! The host takes the POSIX ACLs, the owners, the mode and the stored ACL in a call each. So the
//! node first replaces the file's stamp by a record of both ACLs. The old one counts until the Unix
//! permissions change, and the new one from then on. The change's last call writes a stamp again.

use xxhash_rust::xxh3::xxh3_64;

use super::acl::Acl;
use super::ntacl;
use super::unix_rights::{StoredAcl, UnixChange, UnixRights};
use crate::base::error::{Error, Result};

/// The record of a change that has begun. It is longer than any stamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Transition {
    /// The stamp of the Unix permissions before the change.
    pub(crate) before: [u8; 32],
    pub(crate) was_cancelled: bool,
    /// The [outline](outline_of) of the Unix permissions after each call of the change.
    pub(crate) steps: Vec<[u8; 8]>,
    /// Each is a descriptor, or a reference to one.
    pub(crate) old: Vec<u8>,
    pub(crate) new: Vec<u8>,
}

impl Transition {
    pub(crate) fn stored_acl_of(self, now: &UnixRights) -> StoredAcl {
        if ntacl::is_hash_of(&self.before, now) {
            StoredAcl { descriptor: self.old, is_cancelled: self.was_cancelled }
        } else if self.steps.contains(&outline_of(now)) {
            StoredAcl { descriptor: self.new, is_cancelled: false }
        } else {
            // A later chmod or chown ends the stored ACL, as it does with a stamp.
            StoredAcl { descriptor: self.old, is_cancelled: true }
        }
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let steps = u8::try_from(self.steps.len()).map_err(|_| Error::InvalidParameter)?;
        let old_bytes = u16::try_from(self.old.len()).map_err(|_| Error::DescriptorTooLarge)?;
        let head = [&self.before[..], &[self.was_cancelled.into(), steps], &old_bytes.to_le_bytes()].concat();
        Ok([&head, self.steps.as_flattened(), &self.old, &self.new].concat())
    }

    /// None for a stamp.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Transition> {
        let (before, rest) = bytes.split_first_chunk()?;
        let (&[was_cancelled, steps, low, high], rest) = rest.split_first_chunk()?;
        let (steps, rest) = rest.split_at_checked(8 * usize::from(steps))?;
        let (old, new) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        let steps = steps.as_chunks().0.to_vec();
        Some(Transition { before: *before, was_cancelled: was_cancelled != 0, steps, old: old.to_vec(), new: new.to_vec() })
    }
}

/// A hash of what Unix permissions give to whom. Unlike a stamp it can be foreseen, because it does
/// not depend on whether the host keeps them as an ACL or as a mode.
fn outline_of(rights: &UnixRights) -> [u8; 8] {
    let owners = [rights.uid, rights.gid].map(u32::to_le_bytes);
    let access = Acl(rights.entries().collect());
    xxh3_64(&[owners.as_flattened(), &access.encode(), &rights.default.encode()].concat()).to_le_bytes()
}

/// The outlines through which `Handle::apply` takes a file.
pub(crate) fn steps_of(before: &UnixRights, change: &UnixChange) -> Vec<[u8; 8]> {
    let mut ways = vec![before.clone()];
    let mut steps = Vec::new();
    if let Some((access, default)) = &change.acls {
        let mut with_acls =
            UnixRights { mode: access.implied_mode().unwrap_or(before.mode), access: access.clone(), ..before.clone() };
        steps.push(outline_of(&with_acls));
        if before.is_folder() {
            with_acls.default = default.clone();
        }
        // A mount without POSIX ACLs gets a mode in their place.
        let with_mode = access.as_mode().map(|mode| UnixRights { mode, ..before.clone() });
        ways = [with_acls].into_iter().chain(with_mode).collect();
    }
    for mut rights in ways {
        steps.push(outline_of(&rights));
        rights.uid = change.uid.unwrap_or(rights.uid);
        rights.gid = change.gid.unwrap_or(rights.gid);
        steps.push(outline_of(&rights));
        if let Some(mode) = change.mode_to_set() {
            rights.mode = mode;
            rights.access.follow_mode(mode);
            steps.push(outline_of(&rights));
        }
    }
    steps.dedup();
    steps
}

#[cfg(test)]
mod tests {
    use super::Transition;

    #[test]
    fn the_stored_form_stays_readable() {
        let transition = Transition { before: [7; 32], was_cancelled: true, steps: vec![[9; 8]], old: vec![1, 2], new: vec![3] };
        let stored = [&[7; 32][..], &[1, 1, 2, 0], &[9; 8], &[1, 2, 3]].concat();
        assert_eq!(transition.encode().as_ref(), Ok(&stored));
        assert_eq!(Transition::decode(&stored), Some(transition));
        assert_eq!(Transition::decode(&[7; 32]), None);
    }
}
