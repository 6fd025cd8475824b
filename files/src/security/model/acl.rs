//! The mode of an ACL, and what chmod, chown and the mode of a new file do to an ACL.
//!
//! Each method takes a descriptor that has its owner, its group and its ACL. A method returns none
//! if the ACL would become too long.

use identity::sid::{ADMINISTRATORS, ANONYMOUS, AUTHENTICATED_USERS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, NETWORK, USERS};
use identity::unix::UnixId;
use identity::{Sid, Token};
use storage::Kind;

use super::bits::{EXECUTE, READ, STICKY, bits_within, denial_of, granted_by, limited_to};
use crate::security::descriptor::{DACL_PRESENT, Descriptor, MODE_LIMITS_X};
use crate::security::list::{self, ALLOWED, Entry, INHERIT_ONLY, INHERITABLE, INHERITED, entries};
use crate::terms::AccessMask;

/// The SIDs that stand for all users. They count as "others" in a mode.
const OF_ALL: [&[u8]; 5] = [&EVERYONE, &AUTHENTICATED_USERS, &USERS, &NETWORK, &ANONYMOUS];
/// The rights that an owner has under any mode.
const OF_OWNER: AccessMask = AccessMask::DELETE
    .union(AccessMask::WRITE_OWNER)
    .union(AccessMask::READ_ATTRIBUTES)
    .union(AccessMask::WRITE_ATTRIBUTES)
    .union(AccessMask::SYNCHRONIZE);

/// True if a mode keeps somebody from reading, or its owner from writing. Modes such as 0644 only
/// come from the client's umask.
pub(crate) fn limits_inheritance(mode: u32) -> bool {
    mode & 0o644 != 0o644
}

/// The bits of the owner, the group and the others.
fn classes(mode: u32) -> [u32; 3] {
    [6, 3, 0].map(|shift| mode >> shift & 7)
}

/// A user whom an ACL names only through this SID.
pub(super) fn user_with(sid: &[u8]) -> Token {
    Token::of_user(UnixId::User(u32::MAX).sid(), Sid::decode(sid).as_slice())
}

/// The part of an entry that only the folder's children get.
fn inheritable_part(entry: Entry<'_>, kind: Kind) -> Option<Entry<'_>> {
    (kind == Kind::Directory && entry.flags & INHERITABLE != 0).then_some(Entry { flags: entry.flags | INHERIT_ONLY, ..entry })
}

fn encode<'a>(all: impl Iterator<Item = Entry<'a>>) -> Option<Vec<u8>> {
    list::encode(all.filter(|entry| !entry.mask.is_empty()))
}

impl Descriptor {
    /// The SID whose entry has the group's bits. A file without a group shows "Users", and all
    /// users are in that. So its group's bits go to CREATOR GROUP, which matches nobody, until a
    /// chgrp.
    fn group_class(&self) -> &[u8] {
        if self.group == USERS { &CREATOR_GROUP } else { &self.group }
    }

    /// True for an entry that a chmod replaces.
    pub(super) fn is_replaced_by_chmod(&self, entry: &Entry<'_>) -> bool {
        [&self.owner[..], self.group_class(), &EVERYONE].contains(&entry.sid)
            || entry.kind == ALLOWED && OF_ALL.contains(&entry.sid)
            || entry.carries_unix_number()
    }

    /// The mode that a client sees.
    pub(crate) fn mode(&self, kind: Kind) -> u32 {
        let bits = |sid: &[u8]| {
            let bits = bits_within(self.grants(&user_with(sid)), Kind::File);
            match (kind, self.mode_limits_x()) {
                (Kind::File, true) => bits & !EXECUTE,
                // Windows lets everybody traverse a folder.
                (Kind::Directory, false) if bits & READ != 0 => bits | EXECUTE,
                (Kind::File | Kind::Directory, _) => bits,
            }
        };
        bits(&self.owner) << 6 | bits(self.group_class()) << 3 | bits(&[])
    }

    /// Sets [`MODE_LIMITS_X`] if the file's mode needs it.
    pub(crate) fn note_x_of(&mut self, mode: u32, kind: Kind) {
        let is_limited = if kind == Kind::Directory { mode & 0o111 != 0o111 } else { mode & 0o111 == 0 };
        self.control = self.control & !MODE_LIMITS_X | if is_limited { MODE_LIMITS_X } else { 0 };
    }

    /// A denial and a grant for the owner, and a denial for the group. A mode such as 0604 needs
    /// the denials, because "Everyone" includes the owner and the group.
    fn class_entries(&self, mode: u32, kind: Kind) -> [Entry<'_>; 3] {
        let [owner, group, others] = classes(mode);
        [
            Entry::denied(&self.owner, denial_of((group | others) & !owner), 0),
            Entry::allowed(&self.owner, granted_by(owner, kind) | OF_OWNER, 0),
            Entry::denied(self.group_class(), denial_of(others & !group), 0),
        ]
    }

    /// Replaces the entries of the owner, the group and everyone. Named users and groups keep their
    /// entries, and a folder keeps what its children inherit.
    pub(crate) fn chmod(mut self, mode: u32, kind: Kind) -> Option<Descriptor> {
        let [_, group, others] = classes(mode);
        let withheld = if mode & STICKY == 0 { AccessMask::empty() } else { AccessMask::DELETE_CHILD };
        let allow = |sid, bits| Entry::allowed(sid, granted_by(bits, kind).difference(withheld), 0);
        let staying = |entry| if self.is_replaced_by_chmod(&entry) { inheritable_part(entry, kind) } else { Some(entry) };
        // Guests are not part of "everyone". They count as others if the ACL has let them in.
        let guests = entries(&self.list).any(|entry| entry.kind == ALLOWED && entry.sid == ANONYMOUS);
        let shared =
            [allow(self.group_class(), group), allow(&EVERYONE, others), allow(&ANONYMOUS, if guests { others } else { 0 })];
        self.list = encode(entries(&self.list).filter_map(staying).chain(self.class_entries(mode, kind)).chain(shared))?;
        self.control |= DACL_PRESENT;
        self.note_x_of(mode, kind);
        Some(self)
    }

    /// Limits a new file's inherited ACL to its mode, as Linux limits a default ACL: the group's
    /// bits bound each named user and group. What a new folder passes on stays whole.
    pub(crate) fn within_mode(mut self, mode: u32, kind: Kind) -> Option<Descriptor> {
        let limit = |entry| {
            let Entry { kind: entry_kind, flags, sid, mask, .. } = entry;
            let left = if sid == self.owner { AccessMask::empty() } else { limit_of_class(&entry, mode) };
            if entry_kind != ALLOWED || flags & INHERIT_ONLY != 0 || left == mask {
                return [Some(entry), None];
            }
            [Some(Entry { mask: left, flags: flags & INHERITED, ..entry }), inheritable_part(entry, kind)]
        };
        // The group may have had its rights through an entry for everyone.
        let [_, group, others] = classes(mode);
        let of_all = self.grants(&user_with(&[]));
        let of_group = (group & !others != 0).then(|| Entry::allowed(self.group_class(), limited_to(of_all, group), 0));
        // The owner's entry must not get ahead of an inherited denial.
        let is_denial = |entry: &Entry<'_>| entry.kind != ALLOWED;
        let (denials, inherited) = (entries(&self.list).take_while(is_denial), entries(&self.list).skip_while(is_denial));
        self.list =
            encode(denials.chain(self.class_entries(mode, kind)).chain(inherited.flat_map(limit).flatten()).chain(of_group))?;
        self.note_x_of(mode, kind);
        Some(self)
    }

    /// The ACL for a server that lets everybody traverse the `closed` folder above this file. Only
    /// those who may traverse it keep their rights.
    pub(crate) fn behind(mut self, closed: &Descriptor) -> Option<Descriptor> {
        let traverses = |entry: &Entry<'_>| closed.grants(&user_with(entry.sid)).contains(AccessMask::EXECUTE);
        let staying = entries(&self.list).filter(|entry| entry.kind != ALLOWED || entry.sid == CREATOR_OWNER || traverses(entry));
        // They may have had their rights through an entry for everyone.
        let admitted = entries(&closed.list).filter(|entry| entry.kind == ALLOWED && traverses(entry));
        let of_all = self.grants(&user_with(&[]));
        self.list = encode(staying.chain(admitted.map(|entry| Entry::allowed(entry.sid, of_all, 0))))?;
        Some(self)
    }

    /// Gives the file another owner or group. Their ACL entries get the new SIDs, so that the mode
    /// stays.
    pub(crate) fn chown(mut self, owner: Vec<u8>, group: Vec<u8>) -> Option<Descriptor> {
        let follow = |entry| {
            let Entry { flags, sid, .. } = entry;
            let is_own = flags & (INHERITABLE | INHERITED) == 0;
            if sid == self.owner && sid != owner && (is_own || flags & INHERIT_ONLY == 0 && sid != ADMINISTRATORS) {
                // The former owner keeps an inherited or inheritable entry, which no mode has made.
                // Administrators keep theirs too, because they only stand in for a missing owner.
                let stays = !is_own || sid == ADMINISTRATORS;
                [Some(Entry { sid: &owner, flags: flags & !INHERITED, ..entry }), stays.then_some(entry)]
            } else if sid == self.group_class() && self.group != group && is_own {
                [Some(Entry { sid: &group, ..entry }), None]
            } else {
                [Some(entry), None]
            }
        };
        if !self.list.is_empty() {
            self.list = list::encode(entries(&self.list).flat_map(follow).flatten())?;
        }
        Some(Descriptor { owner, group, ..self })
    }
}

/// The rights of an entry for anybody but the owner, as far as a mode leaves them.
fn limit_of_class(entry: &Entry<'_>, mode: u32) -> AccessMask {
    let [_, group, others] = classes(mode);
    limited_to(entry.mask, if OF_ALL.contains(&entry.sid) { others } else { group })
}
