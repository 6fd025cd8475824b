//! The entries of an access list in which Macs read a file's owners and mode, and set the mode: `S-1-5-88-1-UID`, `-2-GID` and `-3-MODE`.

use super::descriptor::Descriptor;
use super::list::{self, DENIED, Entry, entries};
use crate::terms::AccessMask;

/// The start of such a SID, which has two more numbers.
const PREFIX: [u8; 12] = [1, 3, 0, 0, 0, 0, 0, 5, 88, 0, 0, 0];
const MODE: u32 = 3;

impl Descriptor {
    /// With entries for these owners and this mode. They deny nothing. A list that is null or full stays as it is.
    pub(crate) fn with_mode_entries(mut self, (uid, gid, mode): (u32, u32, u32)) -> Descriptor {
        self.take_mode_entries();
        let sids = [(1_u32, uid), (2, gid), (MODE, mode)]
            .map(|(kind, value)| [&PREFIX[..], &kind.to_le_bytes(), &value.to_le_bytes()].concat());
        let added = sids.iter().map(|sid| Entry { kind: DENIED, ..Entry::allowed(sid, AccessMask::empty(), 0) });
        if let Some(list) = list::encode(added.chain(entries(&self.list))).filter(|_| !self.list.is_empty()) {
            self.list = list;
        }
        self
    }

    pub(crate) fn has_entries(&self) -> bool {
        entries(&self.list).next().is_some()
    }

    /// Removes all such entries, and returns the mode if one of them had it.
    pub(crate) fn take_mode_entries(&mut self) -> Option<u32> {
        let is_one = |entry: &Entry<'_>| entry.sid.starts_with(&PREFIX);
        let mode = |entry: Entry<'_>| entry.sid.strip_prefix(&PREFIX)?.strip_prefix(&MODE.to_le_bytes())?.first_chunk().copied();
        let mode = entries(&self.list).find_map(mode).map(|bytes| u32::from_le_bytes(bytes) & 0o777);
        if entries(&self.list).any(|entry| is_one(&entry)) {
            self.list = list::encode(entries(&self.list).filter(|entry| !is_one(entry)))?;
        }
        mode
    }
}
