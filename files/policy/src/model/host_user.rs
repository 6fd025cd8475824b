//! With Windows permissions: the ACL of a file that belongs to another user of the host, and has no
//! ACL of ours. It gives no more than the file's mode, and no more than the ACL that it inherits.

use identity::unix::UnixId;
use storage::{Kind, UnixRights};

use super::acl::{OF_OWNER, inheritable_part, user_with};
use super::bits::kind_of;
use super::from_host::{Rendering, acl_of_host};
use crate::descriptor::{DACL_AUTO_INHERITED, DACL_PRESENT, Descriptor};
use crate::list::{self, ALLOWED, DENIED, DENIED_CALLBACK, Entry, INHERIT_ONLY, INHERITED, entries};
use crate::unix_marks::UnixMarks;

/// The part of an entry that no child inherits.
fn for_itself(entry: Entry<'_>) -> Entry<'_> {
    Entry { flags: entry.flags & INHERITED, ..entry }
}

impl Descriptor {
    /// Its list stands for the host's permissions alone, until `within_acl`
    /// completes it. An ACL of Samba does that at once.
    pub fn of_host_user(rights: &UnixRights) -> Descriptor {
        let kind = kind_of(rights);
        let mut own = Descriptor { control: 0, ..acl_of_host(rights, Rendering::Exact, UnixId::sid) };
        own.mark_with_mode(rights.mode, kind);
        own.marks.insert(UnixMarks::OF_HOST_USER);
        own.set_limits_x(kind == Kind::Directory && (rights.mode & 0o111 != 0o111 || !rights.access.0.is_empty()));
        let of_samba = Descriptor::stored(&rights.descriptor);
        if of_samba.has_list() { own.within_acl(&of_samba, kind) } else { own }
    }

    /// Leaves everybody but the owner only the rights that `acl` gives too. A folder passes on what
    /// `acl` does.
    pub(crate) fn within_acl(mut self, acl: &Descriptor, kind: Kind) -> Descriptor {
        let applies = |entry: &Entry<'_>| entry.flags & INHERIT_ONLY == 0;
        let mut all: Vec<Entry<'_>> = entries(&acl.list)
            .filter(|entry| applies(entry) && matches!(entry.kind, DENIED | DENIED_CALLBACK))
            .map(for_itself)
            .collect();
        all.push(Entry::allowed(&self.owner, OF_OWNER, 0));
        for mut entry in entries(&self.list).filter(applies) {
            if entry.kind == ALLOWED && entry.sid != self.owner {
                entry.mask &= acl.grants(&user_with(entry.sid));
            }
            all.push(entry);
        }
        // The denials above keep these rights from each class that has less than the others.
        let of_others = self.grants(&user_with(&[]));
        for entry in entries(&acl.list).filter(|entry| applies(entry) && entry.kind == ALLOWED) {
            all.push(Entry { mask: entry.mask & of_others, ..for_itself(entry) });
        }
        all.extend(entries(&acl.list).filter_map(|entry| inheritable_part(entry, kind)));
        all.retain(|entry| !entry.mask.is_empty());
        self.list = list::encode_or_deny_all(all);
        self.control |= DACL_PRESENT | acl.control & DACL_AUTO_INHERITED;
        self.marks.remove(UnixMarks::OF_HOST_USER);
        self
    }
}
