//! The meaning of an ACL: the access check (MS-DTYP 2.5.3.2), and what a folder hands down to what
//! is made below it (MS-DTYP 2.5.3.4.3, 2.5.3.4.4).

use identity::Token;
use identity::sid::{CREATOR_GROUP, CREATOR_OWNER, OWNER_RIGHTS};
use storage::Kind;
use terms::access::AccessMask;

use crate::descriptor::{DACL_AUTO_INHERITED, DACL_PRESENT, Descriptor};
use crate::list::{
    self, ALLOWED, CONTAINER_INHERIT, DENIED, DENIED_CALLBACK, Entry, INHERIT_ONLY, INHERITED, NO_PROPAGATE_INHERIT,
    OBJECT_INHERIT, entries,
};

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

    /// The rights of a user whose groups are not all known. `may_be` picks the possible groups, of
    /// which only the denials count.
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

    /// What a child of this folder has from it, if it belongs to these. None if the folder hands nothing down to its kind.
    pub fn handed_down(&self, kind: Kind, owner: &[u8], group: &[u8]) -> Option<Descriptor> {
        let marked = self.control & DACL_AUTO_INHERITED;
        let mark = if marked == 0 { 0 } else { INHERITED };
        let mut inherited = entries(&self.list)
            .flat_map(|entry| inherit(entry, kind, owner, group))
            .flatten()
            .map(|entry| Entry { flags: entry.flags | mark, ..entry })
            .peekable();
        inherited.peek()?;
        let list = list::encode_or_deny_all(inherited);
        let (owner, group) = (owner.to_vec(), group.to_vec());
        Some(Descriptor { control: DACL_PRESENT | marked, owner, group, list, ..Descriptor::default() })
    }
}

/// What becomes of an entry: one that is about the child, and one that it only hands down further.
fn inherit<'a>(entry: Entry<'a>, kind: Kind, owner: &'a [u8], group: &'a [u8]) -> [Option<Entry<'a>>; 2] {
    let further = kind == Kind::Directory && entry.flags & NO_PROPAGATE_INHERIT == 0;
    let handed = if further { entry.flags & (OBJECT_INHERIT | CONTAINER_INHERIT) } else { 0 };
    let on = Entry { flags: handed | INHERIT_ONLY, ..entry };
    let about = match kind {
        Kind::File => OBJECT_INHERIT,
        Kind::Directory => CONTAINER_INHERIT,
    };
    if entry.flags & about == 0 {
        return [None, (handed != 0).then_some(on)];
    }
    let sid = match entry.sid {
        sid if sid == CREATOR_OWNER => owner,
        sid if sid == CREATOR_GROUP => group,
        sid => sid,
    };
    let own = Entry { sid, mask: entry.mask.mapped(), flags: 0, ..entry };
    if own.sid == entry.sid && own.mask == entry.mask {
        return [Some(Entry { flags: handed, ..own }), None];
    }
    // Whoever makes something in the child is another creator.
    [Some(own), (handed != 0).then_some(on)]
}
