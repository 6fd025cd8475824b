//! Recognises the chmod or chown behind an ACL of Linux' SMB client.
//!
//! Taken as they are, those ACLs give far more than the mode. With `cifsacl`, each class that has
//! any bit may also delete the file and change its ACL. With `modefromsid`, every user gets full
//! control, and the mode is only the last number of a SID.

use identity::sid::{AUTHENTICATED_USERS, EVERYONE};
use storage::Kind;

use super::bits::{CONTROL, SETGID, STICKY, bits_within};
use crate::OwnerChange;
use crate::descriptor::Descriptor;
use crate::list::{self, ALLOWED, Entry, INHERIT_ONLY, entries};
use crate::unix_numbers::UnixNumber;
use terms::access::{AccessMask, SecurityInformation};

/// With `cifsacl`, a class without a bit gets these rights in a sticky folder.
const MINIMUM: AccessMask = AccessMask::FILE_GENERIC_READ.difference(AccessMask::READ_DATA);
/// With `idsfromsid` alone, a creation has this in place of a mode.
const NO_MODE: u32 = 0o7777;

/// A chmod, by the mount option that has sent it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChmodByAcl {
    /// The rights of owner, group and everyone give the mode.
    CifsAcl(u32),
    /// A SID carries the mode.
    ModeFromSid(u32),
}

impl ChmodByAcl {
    /// The mode that the client means.
    pub fn mode(self) -> u32 {
        let (ChmodByAcl::CifsAcl(mode) | ChmodByAcl::ModeFromSid(mode)) = self;
        mode
    }

    /// True if the sent ACL only looks like a chmod, because a person has changed the named users
    /// or groups in an ACL that Linux once set.
    pub fn is_edit_of(self, present: &Descriptor, sent: &Descriptor) -> bool {
        let named = |entry: &Entry<'_>| !present.is_replaced_by_chmod(entry) && entry.sid != present.group;
        let may_be_edit = matches!(self, ChmodByAcl::CifsAcl(_)) || present.mode_from_sid().is_some();
        may_be_edit && entries(&present.list).filter(named).ne(entries(&sent.list).filter(named))
    }

    /// The ACL to store. It has entries without any effect, from which the client reads its mode
    /// back. None if it would be too long.
    pub fn applied(self, present: Descriptor, sent: &Descriptor, kind: Kind) -> Option<Descriptor> {
        // The client may not have seen a folder's setgid bit.
        let setgid = present.special_bits() & SETGID;
        if let ChmodByAcl::ModeFromSid(mode) = self {
            return Some(present.chmod(mode | setgid, kind)?.with_unix_numbers(&[(UnixNumber::Mode, mode)]));
        }
        // The client ignores the flags of entries. It has left out the inheritable entries of the
        // three classes, which it would take for the folder's own.
        let mut after = Descriptor { list: sent.list.clone(), ..present }.chmod(self.mode() | setgid, kind)?;
        let echoes = sent.class_grants()?.map(|entry| Entry { flags: INHERIT_ONLY, ..entry });
        after.list = list::encode(entries(&after.list).chain(echoes))?;
        Some(after)
    }
}

impl Descriptor {
    fn grant_to(&self, sid: &[u8]) -> Option<Entry<'_>> {
        entries(&self.list).find(|entry| entry.kind == ALLOWED && entry.flags == 0 && entry.sid == sid)
    }

    fn class_grants(&self) -> Option<[Entry<'_>; 3]> {
        Some([self.grant_to(&self.owner)?, self.grant_to(&self.group)?, self.grant_to(&EVERYONE)?])
    }

    fn mode_from_sid(&self) -> Option<u32> {
        self.grant_to(&AUTHENTICATED_USERS).filter(|entry| entry.mask == AccessMask::FILE_ALL)?;
        entries(&self.list).find_map(|entry| UnixNumber::Mode.in_sid(entry.sid)).map(|mode| mode & 0o7777)
    }

    fn mode_from_classes(&self, kind: Kind) -> Option<u32> {
        let masks = self.class_grants()?.map(|entry| entry.mask);
        let is_of_a_class =
            |mask: &AccessMask| [AccessMask::DELETE_CHILD, MINIMUM].contains(mask) || mask.contains(CONTROL | AccessMask::DELETE);
        // Any client may give all three classes full control.
        if !masks.iter().all(is_of_a_class) || masks == [AccessMask::FILE_ALL; 3] {
            return None;
        }
        let sticky = if kind == Kind::Directory && !masks[2].contains(AccessMask::DELETE_CHILD) { STICKY } else { 0 };
        Some(sticky | masks.into_iter().fold(0, |mode, mask| mode << 3 | bits_within(mask, Kind::File)))
    }

    /// The chmod for which Linux would send this descriptor.
    pub fn chmod_by_acl(&self, kind: Kind) -> Option<ChmodByAcl> {
        self.mode_from_sid().map(ChmodByAcl::ModeFromSid).or_else(|| self.mode_from_classes(kind).map(ChmodByAcl::CifsAcl))
    }

    /// The uid and the gid that `idsfromsid` has put into these parts of the descriptor.
    pub fn owners_by_number(&self, parts: SecurityInformation) -> OwnerChange {
        OwnerChange {
            uid: UnixNumber::Uid.in_sid(&self.owner).filter(|_| parts.contains(SecurityInformation::OWNER)),
            gid: UnixNumber::Gid.in_sid(&self.group).filter(|_| parts.contains(SecurityInformation::GROUP)),
            mode: None,
        }
    }

    /// The owners and the mode that Linux means, if it has sent this descriptor with a creation.
    pub fn creation_by_numbers(&self) -> Option<OwnerChange> {
        let mode = Some(self.mode_from_sid()?).filter(|mode| *mode != NO_MODE);
        let meant = OwnerChange { mode, ..self.owners_by_number(SecurityInformation::all()) };
        // A backup program that restores such an ACL names a real owner.
        (self.owner.is_empty() || meant.uid.is_some()).then_some(meant)
    }

    /// The chmod or the chown that a POSIX client means by these parts of a descriptor.
    pub fn posix_change(&self, parts: SecurityInformation) -> OwnerChange {
        let mode = entries(&self.list).find_map(|entry| UnixNumber::Mode.in_sid(entry.sid)).map(|mode| mode & 0o7777);
        // A chown, or a program that edits the ACL, sends back the entries of `for_posix`.
        let is_sent_back = entries(&self.list).any(|entry| UnixNumber::Uid.in_sid(entry.sid).is_some());
        OwnerChange { mode: mode.filter(|_| parts == SecurityInformation::DACL && !is_sent_back), ..self.owners_by_number(parts) }
    }
}
