//! The POSIX ACLs that stand for an ACL on the host.
//!
//! POSIX cannot say "only append", or that one group's denial beats another group's right. The host
//! then gets less than the ACL gives. A marker entry names the withheld bits, so that the node can
//! still give its clients what the stored ACL says.

use std::collections::BTreeMap;

use identity::sid::{ANONYMOUS, CREATOR_GROUP, CREATOR_OWNER, OWNER_RIGHTS};
use identity::unix::UnixId;
use identity::{Sid, Token};
use storage::{Acl, AclTag, Kind, UnixRights};
use terms::access::AccessMask;

use super::acl::user_with;
use super::bits::{EXECUTE, bits_needed, bits_within};
use crate::descriptor::Descriptor;
use crate::list::{Entry, INHERIT_ONLY, INHERITABLE, entries};
use crate::unix::{Mapped, own_ids};

/// The bits about which the stored ACL alone decides.
pub fn withheld_bits(rights: &UnixRights) -> u32 {
    rights.access.get(AclTag::WITHHELD).unwrap_or(0)
}

/// The POSIX ACLs to set with a chmod, if the file has a marker. The new mode has to limit that
/// too, even if the host shows this mode already.
pub fn acls_for_chmod(rights: &UnixRights, mode: u32) -> Option<(Acl, Acl)> {
    let limit = |&(tag, bits): &(AclTag, u32)| (tag, if tag == AclTag::WITHHELD { bits & mode >> 3 & mode } else { bits });
    (withheld_bits(rights) != 0).then(|| (Acl(rights.access.0.iter().map(limit).collect()), rights.default.clone()))
}

/// A file whose ACL is translated.
#[derive(Debug, Clone, Copy)]
pub struct HostFile<'a> {
    /// File or folder.
    pub kind: Kind,
    /// Its owner on the host.
    pub uid: u32,
    /// Its group on the host.
    pub gid: u32,
    /// The ids of the ACL's SIDs. A SID without an id gets no entry.
    pub mapped: &'a Mapped,
}

/// The translation of one user's or group's rights.
#[derive(Debug, Clone, Copy, Default)]
struct Bits {
    /// Each user whom the POSIX entry covers has the rights behind these bits.
    safe: u32,
    /// Some such user may need these bits for a right in the ACL.
    needed: u32,
}

/// An ACL, and the ACLs that a new folder and a new file below it would get.
struct WithChildren {
    own: Descriptor,
    kind: Kind,
    children: [Option<Descriptor>; 2],
}

impl WithChildren {
    fn new(own: Descriptor, kind: Kind) -> WithChildren {
        let child = |of| (kind == Kind::Directory).then(|| own.handed_down(of, &CREATOR_OWNER, &CREATOR_GROUP)).flatten();
        WithChildren { children: [Kind::Directory, Kind::File].map(child), own, kind }
    }

    fn below(&self) -> [Option<WithChildren>; 2] {
        let [folder, file] = self.children.clone();
        [folder.map(|own| WithChildren::new(own, Kind::Directory)), file.map(|own| WithChildren::new(own, Kind::File))]
    }
}

impl HostFile<'_> {
    /// The access ACL and the default ACL.
    pub fn acls(&self, descriptor: &Descriptor) -> (Acl, Acl) {
        let file = WithChildren::new(descriptor.clone(), self.kind);
        (self.access_acl(&file), self.default_acl(&file))
    }

    fn access_acl(&self, file: &WithChildren) -> Acl {
        let is_own = |tag: &AclTag| [AclTag::User(self.uid), AclTag::Group(self.gid)].contains(tag);
        let mut tokens = self.named(&file.own, |entry| entry.flags & INHERIT_ONLY == 0);
        tokens.retain(|tag, _| !is_own(tag));
        tokens.insert(AclTag::OwningGroup, self.token(UnixId::Group(self.gid)));
        let all: BTreeMap<AclTag, Bits> = tokens.iter().map(|(tag, token)| (*tag, self.bits(file, *tag, token))).collect();
        // The ACL's owner may be a group, which the Unix owner then stands for.
        let owner = Sid::decode(&file.own.owner);
        let of_owner = file.own.grants(&owner.iter().fold(self.token(UnixId::User(self.uid)), Token::with_group));
        // The node does not know the groups of another user of the domain, so they all count.
        let ids = owner.filter(Sid::is_of_domain).and_then(|sid| self.mapped.get(&sid));
        let is_foreign = ids.is_some_and(|ids| ids.last() == Some(&UnixId::User(self.uid)));
        let groups = all.iter().filter(|(tag, _)| is_foreign && matches!(tag, AclTag::OwningGroup | AclTag::Group(_)));
        assemble(groups.fold(bits_needed(of_owner, self.kind), |own, (_, bits)| own | bits.needed), &all)
    }

    /// All descendants get the one default ACL, so it has only what each of them inherits.
    fn default_acl(&self, folder: &WithChildren) -> Acl {
        let [subfolder, file] = folder.below();
        if subfolder.is_none() && file.is_none() {
            return Acl::default();
        }
        let [deep_folder, deep_file] = subfolder.as_ref().map(WithChildren::below).unwrap_or_default();
        let mut tokens = self.named(&folder.own, |entry| entry.flags & INHERITABLE != 0);
        tokens.insert(AclTag::OwningGroup, user_with(&CREATOR_GROUP));
        let common = |tag: AclTag, token: &Token| {
            // The mode of a new file decides on its `x`.
            let descendants = [(&subfolder, 0), (&deep_folder, 0), (&file, EXECUTE), (&deep_file, EXECUTE)];
            descendants.into_iter().fold(Bits { safe: 7, needed: 0 }, |all, (descendant, exempt)| {
                let own = descendant.as_ref().map(|descendant| self.bits(descendant, tag, token)).unwrap_or_default();
                Bits { safe: all.safe & (own.safe | exempt), needed: all.needed | own.needed }
            })
        };
        // A creator's rights may come from a named entry, which the kernel skips for an owner.
        assemble(7, &tokens.iter().map(|(tag, token)| (*tag, common(*tag, token))).collect())
    }

    /// The others, and the users and groups that the selected entries name.
    fn named(&self, descriptor: &Descriptor, select: fn(&Entry<'_>) -> bool) -> BTreeMap<AclTag, Token> {
        let tag = |id: UnixId| if id.is_user() { AclTag::User(id.number()) } else { AclTag::Group(id.number()) };
        let ids = entries(&descriptor.list).filter(select).filter_map(|entry| self.id_of(entry.sid));
        ids.map(|id| (tag(id), self.token(id))).chain([(AclTag::Other, user_with(&[]))]).collect()
    }

    fn id_of(&self, sid: &[u8]) -> Option<UnixId> {
        self.mapped.get(&Sid::decode(sid)?)?.first().copied()
    }

    /// A user with this uid and the groups that the node knows of, or a user with only this gid.
    fn token(&self, id: UnixId) -> Token {
        let own = [id];
        let ids = self.mapped.values().find(|ids| id.is_user() && ids.first() == Some(&id)).map_or(&own[..], Vec::as_slice);
        let sids = self.mapped.iter().filter(|(_, of_sid)| own_ids(of_sid).iter().any(|id| ids.contains(id)));
        sids.fold(user_with(&[]).with_ids(&own), |token, (sid, _)| token.with_group(sid))
    }

    fn bits(&self, file: &WithChildren, tag: AclTag, token: &Token) -> Bits {
        // A denial counts if a user whom the POSIX entry covers may be in the denied group.
        let may_be = |sid: &[u8]| match self.id_of(sid) {
            Some(id) => !id.is_user() && tag != AclTag::Other,
            None if sid == CREATOR_GROUP => tag != AclTag::Other,
            None => ![&ANONYMOUS[..], &CREATOR_OWNER, &OWNER_RIGHTS].contains(&sid),
        };
        let mut safe = file.own.grants_at_least(token, may_be);
        // Windows' "Modify" allows deletions through the children's own ACLs.
        let deletes = |child: &Descriptor| child.grants_at_least(token, may_be).contains(AccessMask::DELETE);
        if file.children.iter().all(|child| child.as_ref().is_some_and(deletes)) {
            safe |= AccessMask::DELETE_CHILD;
        }
        Bits { safe: bits_within(safe, file.kind), needed: bits_needed(file.own.grants(token), file.kind) }
    }
}

/// Adds the entry of the owner, the mask and the marker.
fn assemble(of_owner: u32, others: &BTreeMap<AclTag, Bits>) -> Acl {
    let mut all: BTreeMap<AclTag, u32> = others.iter().map(|(tag, bits)| (*tag, bits.safe)).collect();
    let withheld = others.values().fold(0, |withheld, bits| withheld | bits.needed & !bits.safe);
    let mask = all.range(..AclTag::Mask).fold(0, |mask, (_, bits)| mask | bits);
    all.extend((withheld != 0).then_some((AclTag::WITHHELD, withheld)));
    if all.len() > 2 {
        // Linux ignores an ACL whose mask is empty, and would give a denied user the others' bits.
        all.insert(AclTag::Mask, if mask == 0 { all[&AclTag::Other] } else { mask });
    }
    all.insert(AclTag::Owner, of_owner);
    Acl(all.into_iter().collect())
}
