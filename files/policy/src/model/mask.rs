//! The group's bits of a mode limit all named users and groups, as the mask of a POSIX ACL does.
//!
//! A later chmod gives back what an earlier one has withheld, which `cp -p` and `rsync` rely on. So
//! a *dormant* copy with the former rights precedes each limited entry. It applies to nothing, and
//! no client sees it. An ACL that a client sets therefore ends all of them.

use super::bits::limited_to;
use crate::descriptor::Descriptor;
use crate::list::{self, ALLOWED, Entry, INHERIT_ONLY, INHERITED, NO_PROPAGATE_INHERIT, entries};

/// Without a flag for files or folders, nothing inherits such an entry.
const DORMANT: u8 = INHERIT_ONLY | NO_PROPAGATE_INHERIT;

fn is_dormant(entry: &Entry<'_>) -> bool {
    entry.kind == ALLOWED && entry.flags & !INHERITED == DORMANT
}

/// The dormant copy of an entry, and the part of it that these bits leave.
pub(super) fn masked(entry: Entry<'_>, bits: u32) -> [Entry<'_>; 2] {
    let flags = entry.flags & INHERITED;
    [Entry { flags: flags | DORMANT, ..entry }, Entry { flags, mask: limited_to(entry.mask, bits), ..entry }]
}

impl Descriptor {
    /// The entries as they were before a mode has limited them.
    pub(super) fn unmasked(&self) -> Vec<Entry<'_>> {
        let mut all = Vec::new();
        let mut rest = entries(&self.list).peekable();
        while let Some(entry) = rest.next() {
            if !self.has_unix_rules() || !is_dormant(&entry) {
                all.push(entry);
                continue;
            }
            let whole = Entry { flags: entry.flags & INHERITED, ..entry };
            rest.next_if(|limited| whole.mask.mapped().contains(limited.mask) && Entry { mask: whole.mask, ..*limited } == whole);
            all.push(whole);
        }
        all
    }

    /// The descriptor that clients see.
    #[must_use]
    pub fn without_dormant_entries(mut self) -> Descriptor {
        if self.has_unix_rules() && entries(&self.list).any(|entry| is_dormant(&entry)) {
            self.list = list::encode_or_deny_all(entries(&self.list).filter(|entry| !is_dormant(entry)));
        }
        self
    }
}
