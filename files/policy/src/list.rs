//! Access lists and their entries (MS-DTYP 2.4.4, 2.4.5), as bytes: they are read on the way and seldom changed.

use identity::sid;

use terms::access::AccessMask;

/// ACCESS_ALLOWED_ACE_TYPE.
pub const ALLOWED: u8 = 0x00;
/// ACCESS_DENIED_ACE_TYPE.
pub const DENIED: u8 = 0x01;
/// ACCESS_DENIED_CALLBACK_ACE_TYPE: with a condition, which is taken for met. Of one that allows nothing is granted.
pub const DENIED_CALLBACK: u8 = 0x0A;
/// SYSTEM_MANDATORY_LABEL_ACE_TYPE: an integrity label. It lies in the SACL, but is read and set apart from the other entries.
pub const LABEL: u8 = 0x11;
/// OBJECT_INHERIT_ACE: files inherit the entry.
pub const OBJECT_INHERIT: u8 = 0x01;
/// CONTAINER_INHERIT_ACE: directories do.
pub const CONTAINER_INHERIT: u8 = 0x02;
/// The flags by which new files or folders get an entry.
pub const INHERITABLE: u8 = OBJECT_INHERIT | CONTAINER_INHERIT;
/// NO_PROPAGATE_INHERIT_ACE: and hand it down no further.
pub const NO_PROPAGATE_INHERIT: u8 = 0x04;
/// INHERIT_ONLY_ACE: it is not about the directory itself.
pub const INHERIT_ONLY: u8 = 0x08;
/// INHERITED_ACE.
pub const INHERITED: u8 = 0x10;
/// What a list begins with: revision, length, count.
const HEADER_LENGTH: usize = 8;
/// A list without entries: nobody may do anything.
pub const NOBODY: [u8; HEADER_LENGTH] = [REVISION, 0, 8, 0, 0, 0, 0, 0];
/// ACL_REVISION: without entries for parts of objects, of which files have none.
const REVISION: u8 = 2;
/// ACL_REVISION_DS.
const REVISION_OBJECTS: u8 = 4;

/// An entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The entry's type: it allows, denies, audits or labels.
    pub kind: u8,
    /// How it is inherited.
    pub flags: u8,
    /// The rights that it is about.
    pub mask: AccessMask,
    /// Whom it is about.
    pub sid: &'a [u8],
    /// What stands behind the SID: a condition.
    pub more: &'a [u8],
}

impl<'a> Entry<'a> {
    /// One that allows.
    pub fn allowed(sid: &'a [u8], mask: AccessMask, flags: u8) -> Entry<'a> {
        Entry { kind: ALLOWED, flags, mask, sid, more: &[] }
    }

    /// One that denies.
    pub fn denied(sid: &'a [u8], mask: AccessMask, flags: u8) -> Entry<'a> {
        Entry { kind: DENIED, ..Entry::allowed(sid, mask, flags) }
    }

    /// The entry that these bytes begin with, and what is behind it.
    fn first(bytes: &'a [u8]) -> Option<(Entry<'a>, &'a [u8])> {
        let [kind, flags, low, high, mask @ ..] = bytes.first_chunk::<HEADER_LENGTH>()?;
        // Those for parts of objects have other fields before the SID: on files nobody needs them.
        if !matches!(*kind, 0x00..=0x03 | 0x09 | 0x0A | 0x0D | 0x0E | 0x11..=0x14) {
            return None;
        }
        let (entry, behind) = bytes.split_at_checked(usize::from(u16::from_le_bytes([*low, *high])))?;
        let body = entry.get(HEADER_LENGTH..)?;
        let (sid, more) = body.split_at_checked(sid::length(body)?)?;
        let mask = AccessMask::from_bits_retain(u32::from_le_bytes(*mask));
        Some((Entry { kind: *kind, flags: *flags, mask, sid, more }, behind))
    }
}

/// The entries of a list, in order. Behind the last there may be room for more.
pub fn entries(list: &[u8]) -> impl Iterator<Item = Entry<'_>> {
    let mut rest = list.get(HEADER_LENGTH..).unwrap_or_default();
    let all = std::iter::from_fn(move || {
        let (entry, behind) = Entry::first(rest)?;
        rest = behind;
        Some(entry)
    });
    all.take(count(list))
}

/// How many entries a list says that it has.
fn count(list: &[u8]) -> usize {
    let [_, _, _, _, low, high, ..] = list else { return 0 };
    usize::from(u16::from_le_bytes([*low, *high]))
}

/// The list that these bytes begin with; none if there is none, or if it does not hold the entries that it says.
pub fn decode(bytes: &[u8]) -> Option<&[u8]> {
    let [REVISION..=REVISION_OBJECTS, _, low, high, ..] = bytes else { return None };
    let list = bytes.get(..usize::from(u16::from_le_bytes([*low, *high])))?;
    (list.len() >= HEADER_LENGTH && entries(list).count() == count(list)).then_some(list)
}

/// Gives a list of a client a revision that all nodes read. Between the two that are written down lies one that Samba's tools send, and that says no
/// more than the first.
pub(crate) fn settle_revision(list: &mut [u8]) {
    if let Some(revision) = list.first_mut().filter(|revision| **revision != REVISION_OBJECTS) {
        *revision = REVISION;
    }
}

/// A list of these entries. One that would be too long allows nothing.
pub fn encode_or_deny_all<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Vec<u8> {
    encode(entries).unwrap_or_else(|| NOBODY.to_vec())
}

/// A list of these entries. None if it is longer than a list can say.
pub fn encode<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Option<Vec<u8>> {
    let mut list = vec![0; HEADER_LENGTH];
    let mut count = 0_u16;
    for Entry { kind, flags, mask, sid, more } in entries {
        let length = u16::try_from(HEADER_LENGTH + sid.len() + more.len()).ok()?;
        list.extend([kind, flags]);
        list.extend(length.to_le_bytes());
        list.extend(mask.bits().to_le_bytes());
        list.extend(sid);
        list.extend(more);
        count = count.checked_add(1)?;
    }
    let ([length_low, length_high], [count_low, count_high]) = (u16::try_from(list.len()).ok()?.to_le_bytes(), count.to_le_bytes());
    *list.first_chunk_mut::<HEADER_LENGTH>()? = [REVISION, 0, length_low, length_high, count_low, count_high, 0, 0];
    Some(list)
}
