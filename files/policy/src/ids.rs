//! The Unix ids of SIDs, and changes of the ids that own a file.

use std::collections::BTreeMap;

use identity::Sid;
use identity::unix::UnixId;

/// The Unix ids of some SIDs: for a user the uid and the groups, and for a group its gid.
///
/// A SID whose number is both has the gid and then the uid.
pub type Mapped = BTreeMap<Sid, Vec<UnixId>>;

/// The ids of the account itself among the [`Mapped`] ids of its SID, without those of a user's groups.
pub fn own_ids(ids: &[UnixId]) -> &[UnixId] {
    if ids.first().is_some_and(|id| id.is_user()) { &ids[..1] } else { ids }
}

/// The owner, group and mode that a client sets. Each part that is none stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnerChange {
    /// The new owner.
    pub uid: Option<u32>,
    /// The new group.
    pub gid: Option<u32>,
    /// The new permission bits.
    pub mode: Option<u32>,
}
