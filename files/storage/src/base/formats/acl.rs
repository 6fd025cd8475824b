//! POSIX ACLs, in the form in which Linux gives them as extended attributes.

/// POSIX_ACL_XATTR_VERSION.
const VERSION: u32 = 2;
/// ACL_UNDEFINED_ID.
const NO_ID: u32 = u32::MAX;

/// The subject of an entry. The order of the variants is that of the entries in an ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AclTag {
    /// The file's owner.
    Owner,
    /// The user with this uid.
    User(u32),
    /// The file's group.
    OwningGroup,
    /// The group with this gid.
    Group(u32),
    /// The most that named users and all groups get.
    Mask,
    /// Everybody else.
    Other,
}

/// The entries of an ACL, each with its bits for read (4), write (2) and execute (1). It is empty if the file has none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acl(pub Vec<(AclTag, u32)>);

impl Acl {
    /// The three entries that a mode stands for.
    pub fn of_mode(mode: u32) -> Acl {
        Acl(vec![(AclTag::Owner, mode >> 6 & 7), (AclTag::OwningGroup, mode >> 3 & 7), (AclTag::Other, mode & 7)])
    }

    /// The bits of an entry.
    pub fn get(&self, wanted: AclTag) -> Option<u32> {
        self.0.iter().find(|(tag, _)| *tag == wanted).map(|(_, bits)| *bits)
    }

    /// Changes the bits of an entry, if the ACL has it.
    pub(crate) fn set(&mut self, wanted: AclTag, new: u32) {
        if let Some((_, bits)) = self.0.iter_mut().find(|(tag, _)| *tag == wanted) {
            *bits = new;
        }
    }

    /// The entry that has the group's bits of the mode.
    fn group_class(&self) -> AclTag {
        if self.get(AclTag::Mask).is_some() { AclTag::Mask } else { AclTag::OwningGroup }
    }

    /// The mode of a file that has this ACL.
    pub fn implied_mode(&self) -> Option<u32> {
        Some(self.get(AclTag::Owner)? << 6 | self.get(self.group_class())? << 3 | self.get(AclTag::Other)?)
    }

    /// Changes the ACL as chmod(2) does.
    pub(crate) fn follow_mode(&mut self, mode: u32) {
        self.set(AclTag::Owner, mode >> 6 & 7);
        self.set(self.group_class(), mode >> 3 & 7);
        self.set(AclTag::Other, mode & 7);
    }

    /// The mode that says the same. None if the ACL names users or groups.
    pub(crate) fn as_mode(&self) -> Option<u32> {
        let is_named = |tag: AclTag| matches!(tag, AclTag::User(_) | AclTag::Group(_)) && tag != AclTag::WITHHELD;
        let group = self.get(AclTag::OwningGroup)? & self.get(AclTag::Mask).unwrap_or(7);
        let mode = self.get(AclTag::Owner)? << 6 | group << 3 | self.get(AclTag::Other)?;
        self.0.iter().all(|(tag, _)| !is_named(*tag)).then_some(mode)
    }

    /// None if an entry is unknown.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Acl> {
        let (entries, []) = bytes.get(4..).unwrap_or_default().as_chunks::<8>() else { return None };
        let entry = |&[tag, _, bits, _, a, b, c, d]: &[u8; 8]| {
            let id = u32::from_le_bytes([a, b, c, d]);
            let tags = [AclTag::Owner, AclTag::User(id), AclTag::OwningGroup, AclTag::Group(id), AclTag::Mask, AclTag::Other];
            Some((tags.into_iter().find(|known| known.parts().0 == u16::from(tag))?, u32::from(bits & 7)))
        };
        entries.iter().map(entry).collect::<Option<_>>().map(Acl)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = if self.0.is_empty() { Vec::new() } else { VERSION.to_le_bytes().to_vec() };
        for (tag, bits) in &self.0 {
            let (number, id) = tag.parts();
            bytes.extend((u32::from(number) | bits << 16).to_le_bytes());
            bytes.extend(id.to_le_bytes());
        }
        bytes
    }
}

impl AclTag {
    /// Marks the bits about which a stored ACL alone decides (docs/modes.md). No account has this
    /// gid. Only a file's owner can set a POSIX ACL, whereas each writer can set `user.*`
    /// attributes.
    pub const WITHHELD: AclTag = AclTag::Group(u32::MAX - 2);

    fn parts(self) -> (u16, u32) {
        match self {
            AclTag::Owner => (0x01, NO_ID),
            AclTag::User(uid) => (0x02, uid),
            AclTag::OwningGroup => (0x04, NO_ID),
            AclTag::Group(gid) => (0x08, gid),
            AclTag::Mask => (0x10, NO_ID),
            AclTag::Other => (0x20, NO_ID),
        }
    }
}
