//! Security descriptors as they are sent and kept (MS-DTYP 2.4.6).

use identity::Sid;
use identity::sid::{self, ADMINISTRATORS};
use storage::UnixRights;
use terms::access::SecurityInformation;

use crate::list::{self, Entry, INHERIT_ONLY, INHERITED, LABEL, entries};
use crate::unix_marks::UnixMarks;

/// SE_SELF_RELATIVE: what the offsets lead to follows behind.
const SELF_RELATIVE: u16 = 0x8000;
/// SE_DACL_PRESENT.
pub const DACL_PRESENT: u16 = 0x0004;
/// SE_DACL_AUTO_INHERITED: what is inherited from the list is marked.
pub(crate) const DACL_AUTO_INHERITED: u16 = 0x0400;
/// The two, SE_DACL_DEFAULTED and SE_DACL_PROTECTED.
const DACL_FLAGS: u16 = DACL_PRESENT | 0x0008 | DACL_AUTO_INHERITED | DACL_PROTECTED;
/// SE_DACL_PROTECTED: clients hand no entries of the folder down to it.
pub const DACL_PROTECTED: u16 = 0x1000;
/// The same of the list of what is logged.
const SACL_PRESENT: u16 = 0x0010;
const SACL_AUTO_INHERITED: u16 = 0x0800;
const SACL_FLAGS: u16 = SACL_PRESENT | 0x0020 | SACL_AUTO_INHERITED | 0x2000;
/// SE_DACL_AUTO_INHERIT_REQ and SE_SACL_AUTO_INHERIT_REQ: who sets a list means its mark of inheritance.
const DACL_AUTO_INHERIT_REQ: u16 = 0x0100;
const SACL_AUTO_INHERIT_REQ: u16 = 0x0200;
/// A client's mode withholds `x`. A file then shows none in its mode, although its ACL may allow
/// execution. A folder then lets only users with FILE_TRAVERSE through.
pub const MODE_LIMITS_X: u16 = 0x0040;
/// With Unix permissions: a mount with `modefromsid` or `idsfromsid` has set the file's
/// permissions, and expects to read them back as numbers.
pub const SHOWS_NUMBERS: u16 = 0x0080;
/// The control flags that the node stores and never sends to a client. Windows stores neither bit
/// with a file, and older nodes ignore both.
const OWN_FLAGS: u16 = MODE_LIMITS_X | SHOWS_NUMBERS;
/// The two parts that the SACL holds.
const SYSTEM_PARTS: SecurityInformation = SecurityInformation::SACL.union(SecurityInformation::LABEL);
/// What a descriptor begins with.
const HEADER_LENGTH: usize = 20;

/// A descriptor, taken apart. What is empty is not there; a list that is present and empty is null, and allows everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Descriptor {
    /// The control flags (MS-DTYP 2.4.6).
    pub control: u16,
    /// The parts of a mode that no ACL can express.
    pub marks: UnixMarks,
    /// The owner's SID.
    pub owner: Vec<u8>,
    /// The group's SID.
    pub group: Vec<u8>,
    /// The SACL.
    pub system: Vec<u8>,
    /// The DACL.
    pub list: Vec<u8>,
}

impl Descriptor {
    /// The descriptor that a volume gives for a file.
    pub fn kept(bytes: &[u8]) -> Descriptor {
        UnixRights::of_host_user(bytes).map_or_else(|| Descriptor::stored(bytes), |rights| Descriptor::of_host_user(&rights))
    }

    /// A stored descriptor. A damaged one admits nobody, until an administrator sets it right.
    pub fn stored(bytes: &[u8]) -> Descriptor {
        if bytes.is_empty() {
            return Descriptor::default();
        }
        Descriptor::decode(bytes).unwrap_or_else(|| Descriptor {
            control: DACL_PRESENT,
            owner: ADMINISTRATORS.to_vec(),
            list: list::NOBODY.to_vec(),
            ..Descriptor::default()
        })
    }

    /// What a client wants a file to have; none if it is no descriptor. Rights are kept as those that they stand for on a file, and lists are
    /// marked as inherited if the client knows what that means (MS-DTYP 2.5.3.4.2).
    pub fn asked(bytes: &[u8]) -> Option<Descriptor> {
        let mut asked = Descriptor::decode(bytes)?;
        asked.control &= !OWN_FLAGS;
        asked.marks = UnixMarks::empty();
        let control = u16::from_le_bytes(*bytes.get(2..)?.first_chunk()?);
        if control & DACL_AUTO_INHERIT_REQ == 0 {
            asked.control &= !DACL_AUTO_INHERITED;
        }
        if control & SACL_AUTO_INHERIT_REQ == 0 {
            asked.control &= !SACL_AUTO_INHERITED;
        }
        list::settle_revision(&mut asked.list);
        list::settle_revision(&mut asked.system);
        let generic = |entry: &Entry<'_>| entry.flags & INHERIT_ONLY == 0 && entry.mask.mapped() != entry.mask;
        if entries(&asked.list).any(|entry| generic(&entry)) {
            let mapped = |entry| if generic(&entry) { Entry { mask: entry.mask.mapped(), ..entry } } else { entry };
            asked.list = list::encode(entries(&asked.list).map(mapped))?;
        }
        Some(asked)
    }

    /// Reads a self-relative descriptor; none if it is not one.
    fn decode(bytes: &[u8]) -> Option<Descriptor> {
        let header = bytes.first_chunk::<HEADER_LENGTH>()?;
        let [1, marks, control_low, control_high, offsets @ ..] = header else { return None };
        let control = u16::from_le_bytes([*control_low, *control_high]);
        if control & SELF_RELATIVE == 0 {
            return None;
        }
        let (offsets, _) = offsets.as_chunks::<4>();
        let [owner, group, system, dacl] = offsets else { return None };
        // A list counts if it is said to be there.
        let present = |flag, offset| if control & flag == 0 { [0; 4] } else { offset };
        Some(Descriptor {
            control: control & (DACL_FLAGS | SACL_FLAGS | OWN_FLAGS),
            marks: UnixMarks::from_bits_truncate(*marks).difference(UnixMarks::OF_HOST_USER),
            owner: part(bytes, *owner, whole_sid)?,
            group: part(bytes, *group, whole_sid)?,
            system: part(bytes, present(SACL_PRESENT, *system), list::decode)?,
            list: part(bytes, present(DACL_PRESENT, *dacl), list::decode)?,
        })
    }

    /// The parts that are asked for, as a self-relative descriptor.
    pub fn encode(&self, asked: SecurityInformation) -> Vec<u8> {
        let mut behind = Vec::new();
        let mut place = |wanted: SecurityInformation, part: &[u8]| -> u32 {
            if !asked.intersects(wanted) || part.is_empty() {
                return 0;
            }
            let at = HEADER_LENGTH + behind.len();
            behind.extend_from_slice(part);
            u32::try_from(at).unwrap_or(u32::MAX)
        };
        let owner = place(SecurityInformation::OWNER, &self.owner);
        let group = place(SecurityInformation::GROUP, &self.group);
        let system = place(SYSTEM_PARTS, &self.system_for(asked));
        let list = place(SecurityInformation::DACL, &self.list);
        let control = SELF_RELATIVE | self.control & flags_of(asked) | if system == 0 { 0 } else { SACL_PRESENT };
        let mut descriptor = vec![1, 0];
        descriptor.extend(control.to_le_bytes());
        for offset in [owner, group, system, list] {
            descriptor.extend(offset.to_le_bytes());
        }
        descriptor.extend(behind);
        descriptor
    }

    /// The SACL with its labels, its other entries or both (MS-FSA 2.1.5.14).
    fn system_for(&self, asked: SecurityInformation) -> Vec<u8> {
        if entries(&self.system).all(|entry| asked.contains(part_of(&entry))) {
            return self.system.clone();
        }
        list::encode(entries(&self.system).filter(|entry| asked.contains(part_of(entry)))).unwrap_or_default()
    }

    /// Takes over the parts that are set. A list that is set is there from then on, if only to say that everyone may do everything.
    /// None, and no change, if labels and other entries together are too long for a SACL.
    pub fn set(&mut self, parts: SecurityInformation, from: Descriptor) -> Option<()> {
        if parts.intersects(SYSTEM_PARTS) {
            let staying: Vec<_> = entries(&self.system).filter(|entry| !parts.contains(part_of(entry))).collect();
            let new = from.system_for(parts);
            self.system = if staying.is_empty() { new } else { list::encode(staying.into_iter().chain(entries(&new)))? };
        }
        // Explorer writes a file's own entries back when it propagates a folder's ACL.
        let keeps_mode = self.has_unix_rules() && !from.has_unix_rules() && self.has_own_entries_of(&from);
        let flags = if keeps_mode { flags_of(parts) & !MODE_LIMITS_X } else { flags_of(parts) };
        self.control = self.control & !flags | from.control & flags;
        for (part, mine, other) in [
            (SecurityInformation::OWNER, &mut self.owner, from.owner),
            (SecurityInformation::GROUP, &mut self.group, from.group),
            (SecurityInformation::DACL, &mut self.list, from.list),
        ] {
            if parts.contains(part) {
                *mine = other;
            }
        }
        if parts.contains(SecurityInformation::DACL) {
            self.control |= DACL_PRESENT;
            self.marks = if keeps_mode { self.marks } else { from.marks };
        }
        Some(())
    }

    /// True if both lists have the same entries that are not inherited, in any order.
    fn has_own_entries_of(&self, other: &Descriptor) -> bool {
        let [own, others] =
            [self, other].map(|of| entries(&of.list).filter(|entry| entry.flags & INHERITED == 0).collect::<Vec<_>>());
        own.iter().all(|entry| others.contains(entry)) && others.iter().all(|entry| own.contains(entry))
    }

    /// All of it, to be kept with a file.
    pub fn to_keep(&self) -> Vec<u8> {
        let mut bytes = self.to_export();
        bytes[1] = self.marks.difference(UnixMarks::OF_HOST_USER).bits();
        bytes[2] |= (self.control & OWN_FLAGS).to_le_bytes()[0];
        bytes
    }

    /// All of it that another server understands.
    pub fn to_export(&self) -> Vec<u8> {
        self.encode(SecurityInformation::OWNER | SecurityInformation::GROUP | SecurityInformation::DACL | SYSTEM_PARTS)
    }

    /// True if the `x` bits of a mode decide who may run the file, or traverse the folder.
    pub fn mode_limits_x(&self) -> bool {
        self.control & MODE_LIMITS_X != 0
    }

    /// False if a descriptor in these bytes surely lacks [`MODE_LIMITS_X`]. Each open asks that of
    /// every folder above it.
    pub(crate) fn may_limit_x(bytes: &[u8]) -> bool {
        match bytes {
            [] => false,
            [1, _, control, ..] => u16::from(*control) & MODE_LIMITS_X != 0,
            _ => true,
        }
    }

    /// True if it marks a recycle bin.
    pub fn is_of_bin(&self) -> bool {
        self.group == storage::BIN_GROUP
    }

    /// Whether it says who may do what.
    pub fn has_list(&self) -> bool {
        self.control & DACL_PRESENT != 0
    }

    /// Who is to own the file, if it says so.
    pub fn owner(&self) -> Option<&[u8]> {
        Some(self.owner.as_slice()).filter(|owner| !owner.is_empty())
    }

    /// Whether this SID owns the file by the descriptor that is kept with it.
    pub fn is_owned_by(&self, owner: &[u8]) -> bool {
        self.owner_or_default() == owner
    }

    /// True if the SACL has more than labels. Only administrators may set such entries.
    pub fn logs(&self) -> bool {
        entries(&self.system).any(|entry| entry.kind != LABEL)
    }

    /// The SIDs that it names.
    pub fn sids(&self) -> impl Iterator<Item = Sid> {
        [&self.owner[..], &self.group].into_iter().chain(entries(&self.list).map(|entry| entry.sid)).filter_map(Sid::decode)
    }
}

/// The part that an entry of the SACL belongs to.
fn part_of(entry: &Entry<'_>) -> SecurityInformation {
    if entry.kind == LABEL { SecurityInformation::LABEL } else { SecurityInformation::SACL }
}

/// The control bits that belong to these parts.
fn flags_of(parts: SecurityInformation) -> u16 {
    let of = |part, flags| if parts.contains(part) { flags } else { 0 };
    of(SecurityInformation::DACL, DACL_FLAGS) | of(SecurityInformation::SACL, SACL_FLAGS)
}

/// What an offset leads to; empty for zero, none if it does not lie in the descriptor.
fn part(bytes: &[u8], offset: [u8; 4], read: fn(&[u8]) -> Option<&[u8]>) -> Option<Vec<u8>> {
    let offset = usize::try_from(u32::from_le_bytes(offset)).ok()?;
    if offset == 0 { Some(Vec::new()) } else { read(bytes.get(offset..)?).map(<[u8]>::to_vec) }
}

/// The SID that these bytes begin with.
fn whole_sid(bytes: &[u8]) -> Option<&[u8]> {
    bytes.get(..sid::length(bytes)?)
}
