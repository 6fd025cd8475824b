//! The SIDs in which Macs and Linux' SMB client carry a file's owners and mode: `S-1-5-88-1-UID`,
//! `-2-GID` and `-3-MODE`.

use identity::unix::{NOBODY, UnixId};
use terms::access::AccessMask;

use crate::descriptor::Descriptor;
use crate::list::{self, Entry, entries};

/// The start of such a SID, which has two more numbers.
const PREFIX: [u8; 12] = [1, 3, 0, 0, 0, 0, 0, 5, 88, 0, 0, 0];

/// The meaning of the last number in a SID that carries a uid, a gid or a mode.
#[derive(Debug, Clone, Copy)]
pub enum UnixNumber {
    /// The owner.
    Uid = 1,
    /// The group.
    Gid = 2,
    /// The permission bits.
    Mode = 3,
}

impl UnixNumber {
    /// None for any other SID. chown(2) would ignore the highest number.
    pub(crate) fn in_sid(self, sid: &[u8]) -> Option<u32> {
        let bytes = sid.strip_prefix(&PREFIX)?.strip_prefix(&(self as u32).to_le_bytes())?.first_chunk()?;
        Some(u32::from_le_bytes(*bytes)).filter(|number| *number != u32::MAX)
    }
}

impl Entry<'_> {
    /// True if the entry's SID is a [`UnixNumber`], and names no account.
    pub fn carries_unix_number(&self) -> bool {
        self.sid.starts_with(&PREFIX)
    }
}

impl Descriptor {
    /// With entries for these owners and this mode.
    #[must_use]
    pub fn with_mode_entries(self, (uid, gid, mode): (u32, u32, u32)) -> Descriptor {
        self.with_unix_numbers(&[(UnixNumber::Uid, uid), (UnixNumber::Gid, gid), (UnixNumber::Mode, mode)])
    }

    /// Adds an ACL entry for each number. Such an entry denies nothing. An ACL that is null or full
    /// stays as it is.
    #[must_use]
    pub fn with_unix_numbers(mut self, numbers: &[(UnixNumber, u32)]) -> Descriptor {
        self.take_mode_entries();
        let sids: Vec<Vec<u8>> = numbers
            .iter()
            .map(|(kind, value)| [&PREFIX[..], &(*kind as u32).to_le_bytes(), &value.to_le_bytes()].concat())
            .collect();
        let added = sids.iter().map(|sid| Entry::denied(sid, AccessMask::empty(), 0));
        if let Some(list) = list::encode(added.chain(entries(&self.list))).filter(|_| !self.list.is_empty()) {
            self.list = list;
        }
        self
    }

    /// True if the DACL has any entry.
    pub fn has_entries(&self) -> bool {
        entries(&self.list).next().is_some()
    }

    /// Removes all such entries, and returns the mode if one of them had it.
    pub fn take_mode_entries(&mut self) -> Option<u32> {
        let mode = entries(&self.list).find_map(|entry| UnixNumber::Mode.in_sid(entry.sid)).map(|mode| mode & 0o777);
        if entries(&self.list).any(|entry| entry.carries_unix_number()) {
            self.list = list::encode(entries(&self.list).filter(|entry| !entry.carries_unix_number()))?;
        }
        mode
    }

    /// Adds entries for the mode and the ids, and names the owners by their numbers.
    #[must_use]
    pub fn for_posix(mut self, uid: u32, gid: u32, mode: u32) -> Descriptor {
        for (sid, id) in [(&mut self.owner, UnixId::User(uid)), (&mut self.group, UnixId::Group(gid))] {
            if id.number() != NOBODY {
                *sid = id.sid().as_bytes().to_vec();
            }
        }
        self.with_mode_entries((uid, gid, mode))
    }
}
