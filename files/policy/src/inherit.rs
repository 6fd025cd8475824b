//! What a list hands down to what is made below it (MS-DTYP 2.5.3.4.3, 2.5.3.4.4).

use identity::sid::{CREATOR_GROUP, CREATOR_OWNER};
use storage::Kind;

use crate::descriptor::{DACL_AUTO_INHERITED, DACL_PRESENT, Descriptor};
use crate::list::{self, CONTAINER_INHERIT, Entry, INHERIT_ONLY, INHERITED, NO_PROPAGATE_INHERIT, OBJECT_INHERIT, entries};

impl Descriptor {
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
