//! The access check (MS-DTYP 2.5.3.2).

use identity::sid::OWNER_RIGHTS;

use crate::descriptor::Descriptor;
use crate::list::{ALLOWED, DENIED, DENIED_CALLBACK, INHERIT_ONLY, entries};
use identity::Token;
use terms::access::AccessMask;

/// What an owner may do whatever the list says, unless it speaks of owners.
const OWNERS: AccessMask = AccessMask::READ_CONTROL.union(AccessMask::WRITE_DAC);

impl Descriptor {
    /// All that a user may do with Windows permissions, where an administrator has SeTakeOwnershipPrivilege.
    pub fn allows(&self, token: &Token) -> AccessMask {
        self.grants(token) | if token.is_administrator() { AccessMask::WRITE_OWNER } else { AccessMask::empty() }
    }

    /// The rights that the ACL and the ownership give a user. Of two entries that speak of a right the first counts, so whoever wants several rights is allowed them if each is
    /// among these.
    pub fn grants(&self, token: &Token) -> AccessMask {
        self.grants_at_least(token, |_| false)
    }

    /// True if an entry denies a user this right, and does not merely leave it out.
    pub fn denies(&self, token: &Token, right: AccessMask) -> bool {
        entries(&self.list)
            .filter(|entry| matches!(entry.kind, DENIED | DENIED_CALLBACK) && entry.flags & INHERIT_ONLY == 0)
            .any(|entry| entry.mask.contains(right) && (token.is(entry.sid) || entry.sid == OWNER_RIGHTS && token.is(&self.owner)))
    }

    /// The rights of a user who `may_be` in further groups. Only the denials of those groups count.
    pub(crate) fn grants_at_least(&self, token: &Token, may_be: impl Fn(&[u8]) -> bool) -> AccessMask {
        let owns = token.is(&self.owner);
        let mut granted = AccessMask::empty();
        let mut denied = AccessMask::empty();
        if self.list.is_empty() {
            granted = AccessMask::FILE_ALL;
        }
        if owns && !entries(&self.list).any(|entry| entry.flags & INHERIT_ONLY == 0 && entry.sid == OWNER_RIGHTS) {
            granted |= OWNERS;
        }
        for entry in entries(&self.list) {
            let about = token.is(entry.sid) || owns && entry.sid == OWNER_RIGHTS || entry.kind != ALLOWED && may_be(entry.sid);
            if entry.flags & INHERIT_ONLY != 0 || !about {
                continue;
            }
            match entry.kind {
                ALLOWED => granted |= entry.mask.difference(denied),
                DENIED | DENIED_CALLBACK => denied |= entry.mask.difference(granted),
                // What is logged, and what is allowed on a condition that is not known here.
                _ => {}
            }
        }
        granted & AccessMask::FILE_ALL
    }
}
