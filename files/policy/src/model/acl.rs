//! The mode of an ACL, and what chmod, chown and the mode of a new file do to an ACL.
//!
//! Each method takes a descriptor that has its owner, its group and its ACL. A method returns none
//! if the ACL would become too long.

use identity::sid::{
    ADMINISTRATORS, ANONYMOUS, AUTHENTICATED_USERS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, NETWORK, OWNER_RIGHTS, USERS,
};
use identity::unix::UnixId;
use identity::{Sid, Token};
use storage::Kind;
use terms::access::AccessMask;

use super::bits::{CONTROL, EXECUTE, READ, STICKY, bits_within, denial_of, granted_by, limited_to};
use crate::descriptor::{DACL_PRESENT, Descriptor};
use crate::list::{self, ALLOWED, Entry, INHERIT_ONLY, INHERITABLE, INHERITED, NO_PROPAGATE_INHERIT, entries};

/// The SIDs that stand for all users. They count as "others" in a mode.
const OF_ALL: [&[u8]; 5] = [&EVERYONE, &AUTHENTICATED_USERS, &USERS, &NETWORK, &ANONYMOUS];
/// S-1-5-18, which Windows puts into most ACLs. No client has it.
const LOCAL_SYSTEM: [u8; 12] = [1, 1, 0, 0, 0, 0, 0, 5, 18, 0, 0, 0];
/// Without a flag for files or folders, nothing inherits such an entry.
const DORMANT: u8 = INHERIT_ONLY | NO_PROPAGATE_INHERIT;

/// The rights that an owner has under any mode.
pub(super) const OF_OWNER: AccessMask = AccessMask::DELETE
    .union(AccessMask::WRITE_OWNER)
    .union(AccessMask::READ_ATTRIBUTES)
    .union(AccessMask::WRITE_ATTRIBUTES)
    .union(AccessMask::SYNCHRONIZE);

/// The bits of the owner, the group and the others.
fn classes(mode: u32) -> [u32; 3] {
    [6, 3, 0].map(|shift| mode >> shift & 7)
}

/// A user whom an ACL names only through this SID.
pub(super) fn user_with(sid: &[u8]) -> Token {
    Token::of_user(UnixId::User(u32::MAX).sid(), Sid::decode(sid).as_slice())
}

/// The part of an entry that only the folder's children get.
pub(super) fn inheritable_part(entry: Entry<'_>, kind: Kind) -> Option<Entry<'_>> {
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

    /// True for an entry that gives rights to a further user or group.
    fn is_named(&self, entry: &Entry<'_>) -> bool {
        entry.kind == ALLOWED && entry.flags & INHERIT_ONLY == 0 && entry.sid != OWNER_RIGHTS && !self.is_replaced_by_chmod(entry)
    }

    /// All rights of named users and groups. Administrators do not count, as root does not in Unix.
    fn rights_of_named(&self) -> AccessMask {
        let counts =
            |entry: &Entry<'_>| self.is_named(entry) && ![&ADMINISTRATORS[..], &LOCAL_SYSTEM, &CREATOR_OWNER].contains(&entry.sid);
        entries(&self.list).filter(counts).fold(AccessMask::empty(), |all, entry| all | entry.mask)
    }

    /// The three bits that a client sees for these rights.
    fn shown_bits(&self, rights: AccessMask, kind: Kind) -> u32 {
        let bits = bits_within(rights, Kind::File);
        match (kind, self.mode_limits_x()) {
            (Kind::File, true) => bits & !EXECUTE,
            // Windows lets everybody traverse a folder.
            (Kind::Directory, false) if bits & READ != 0 => bits | EXECUTE,
            (Kind::File | Kind::Directory, _) => bits,
        }
    }

    fn bits_of(&self, sid: &[u8], kind: Kind) -> u32 {
        self.shown_bits(self.grants(&user_with(sid)), kind)
    }

    /// The mode that clients see. As on Linux, the group's bits cover named users and groups too.
    pub fn mode(&self, kind: Kind) -> u32 {
        let group = self.bits_of(self.group_class(), kind) | self.shown_bits(self.rights_of_named(), kind);
        self.special_bits() | self.bits_of(&self.owner, kind) << 6 | group << 3 | self.bits_of(&[], kind)
    }

    /// The part of a umask that counts for a new file which inherits this ACL (RFC 8275).
    ///
    /// Inherited entries go before the umask. Full control for everyone does not, because every
    /// folder of an open share passes that on without anybody's choice.
    pub fn binding_part_of(&self, umask: u32) -> u32 {
        if !self.grants(&user_with(&[])).contains(AccessMask::WRITE_DATA | AccessMask::WRITE_DAC) {
            0
        } else if self.rights_of_named().is_empty() {
            umask
        } else {
            umask & !0o070
        }
    }

    /// Notes what the ACL, which now stands for this mode, cannot say itself.
    fn note_mode(&mut self, mode: u32, kind: Kind) {
        self.mark_with_mode(mode, kind);
        let lacks_x = |sid: &[u8]| !self.grants(&user_with(sid)).contains(AccessMask::EXECUTE);
        let is_limited = match kind {
            Kind::Directory => [&self.owner[..], self.group_class(), &[]].into_iter().any(lacks_x),
            Kind::File => mode & 0o111 == 0,
        };
        self.set_limits_x(is_limited);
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

    /// Puts the [`class_entries`](Self::class_entries) behind the leading denials, so that the
    /// owner's entry does not get ahead of those.
    fn with_class_entries<'a>(&'a self, mut all: Vec<Entry<'a>>, mode: u32, kind: Kind) -> Option<Vec<u8>> {
        let denials = all.iter().take_while(|entry| entry.kind != ALLOWED).count();
        all.splice(denials..denials, self.class_entries(mode, kind));
        encode(all.into_iter())
    }

    /// Replaces the entries of the owner, the group and everyone, and limits named users and groups
    /// to the group's bits. A folder keeps what its children inherit.
    pub fn chmod(mut self, mode: u32, kind: Kind) -> Option<Descriptor> {
        let [_, mask, others] = classes(mode);
        let mut all = Vec::new();
        for entry in self.unmasked() {
            if self.is_replaced_by_chmod(&entry) {
                all.extend(inheritable_part(entry, kind));
            } else if self.is_named(&entry) && limited_to(entry.mask, mask) != entry.mask {
                all.extend(masked(entry, mask));
                all.extend(inheritable_part(entry, kind));
            } else {
                all.push(entry);
            }
        }
        // `chmod u+x` sends back bits that only named users have. The group must not gain those.
        let only_of_named = self.shown_bits(self.rights_of_named(), kind) & !self.bits_of(self.group_class(), kind);
        let withheld = if mode & STICKY == 0 { AccessMask::empty() } else { AccessMask::DELETE_CHILD };
        let allow = |sid, bits| Entry::allowed(sid, granted_by(bits, kind).difference(withheld), 0);
        all.extend([allow(self.group_class(), mask & !only_of_named), allow(&EVERYONE, others)]);
        // Guests are not part of "everyone". They count as others if the ACL has let them in.
        if entries(&self.list).any(|entry| entry.kind == ALLOWED && entry.sid == ANONYMOUS) {
            all.push(allow(&ANONYMOUS, others));
        }
        self.list = self.with_class_entries(all, mode, kind)?;
        self.control |= DACL_PRESENT;
        self.note_mode(mode, kind);
        Some(self)
    }

    /// Limits a new file's inherited ACL to its mode, as Linux limits a default ACL: the group's
    /// bits bound each named user and group. What a new folder passes on stays whole.
    pub fn within_mode(mut self, mode: u32, kind: Kind) -> Option<Descriptor> {
        let [_, group, others] = classes(mode);
        let mut all = Vec::new();
        for entry in entries(&self.list) {
            let left = if entry.sid == self.owner {
                AccessMask::empty()
            } else if OF_ALL.contains(&entry.sid) {
                limited_to(entry.mask, others).difference(CONTROL)
            } else if entry.sid == self.group_class() {
                limited_to(entry.mask, group).difference(CONTROL)
            } else {
                limited_to(entry.mask, group)
            };
            if entry.kind != ALLOWED || entry.flags & INHERIT_ONLY != 0 || left == entry.mask {
                all.push(entry);
                continue;
            }
            if self.is_named(&entry) {
                all.extend(masked(entry, group));
            } else {
                all.push(Entry { mask: left, flags: entry.flags & INHERITED, ..entry });
            }
            all.extend(inheritable_part(entry, kind));
        }
        // The group may have had its rights through an entry for everyone.
        let of_group = limited_to(self.grants(&user_with(&[])), group).difference(CONTROL);
        if group & !others != 0 && !all.contains(&Entry::allowed(self.group_class(), of_group, 0)) {
            all.push(Entry::allowed(self.group_class(), of_group, 0));
        }
        self.list = self.with_class_entries(all, mode, kind)?;
        self.note_mode(mode, kind);
        Some(self)
    }

    /// The ACL for a server that lets everybody traverse the `closed` folder above this file. Only
    /// those who may traverse it keep their rights.
    pub fn behind(mut self, closed: &Descriptor) -> Option<Descriptor> {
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
    pub fn chown(mut self, owner: Vec<u8>, group: Vec<u8>) -> Option<Descriptor> {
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

fn is_dormant(entry: &Entry<'_>) -> bool {
    entry.kind == ALLOWED && entry.flags & !INHERITED == DORMANT
}

/// The dormant copy of an entry, and the part of it that these bits leave.
///
/// The group's bits of a mode limit all named users and groups, as the mask of a POSIX ACL does. A
/// later chmod gives back what an earlier one has withheld, which `cp -p` and `rsync` rely on. So a
/// *dormant* copy with the former rights precedes each limited entry. It applies to nothing, and no
/// client sees it. An ACL that a client sets therefore ends all of them.
pub(super) fn masked(entry: Entry<'_>, bits: u32) -> [Entry<'_>; 2] {
    let flags = entry.flags & INHERITED;
    [Entry { flags: flags | DORMANT, ..entry }, Entry { flags, mask: limited_to(entry.mask, bits), ..entry }]
}
