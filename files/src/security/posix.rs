//! Translates between Windows lists and Unix permissions: for a client that reads a list, sets one, or makes a file.

use std::collections::BTreeMap;

use identity::sid::{CREATOR_GROUP, CREATOR_OWNER, EVERYONE};
use identity::unix::{NOBODY, UnixId};
use identity::{Sid, Token};
use storage::{Acl, AclTag, Kind, NewFile, UnixChange, UnixRights};

use super::descriptor::{DACL_PRESENT, Descriptor};
use super::ids::{Mapped, own_ids};
use super::list::{self, CONTAINER_INHERIT, Entry, INHERIT_ONLY, OBJECT_INHERIT, entries};
use super::unix::{Actor, EXECUTE, NEED_READ, NEED_WRITE, READ, WRITE, mask_of, stored};
use crate::share::Share;
use crate::terms::{AccessMask, SecurityInformation};

/// SE_DACL_PROTECTED: Unix permissions do not follow those of the folder.
const PROTECTED: u16 = 0x1000;

impl Descriptor {
    /// The SIDs that it names.
    pub(crate) fn sids(&self) -> impl Iterator<Item = Sid> {
        [&self.owner[..], &self.group].into_iter().chain(entries(&self.list).map(|entry| entry.sid)).filter_map(Sid::decode)
    }
}

impl Share {
    fn sid_of(&self, actor: &Actor, id: UnixId) -> Sid {
        let is_own = actor.token.uid().is_some_and(|uid| id == UnixId::User(uid)) && !actor.token.is_anonymous();
        if is_own { actor.token.user().clone() } else { self.view.ids.as_ref().map_or_else(|| id.sid(), |ids| ids.sid(id)) }
    }

    /// The ids of the SIDs in a descriptor, as far as the catalog and the user's own token have them.
    pub(crate) fn known_ids(&self, actor: &Actor, descriptor: &Descriptor) -> Mapped {
        let mut mapped = self.view.ids.as_ref().map(|ids| ids.known(descriptor.sids())).unwrap_or_default();
        let own = actor.token.uid().map(UnixId::User).into_iter().chain(actor.token.gids().iter().copied().map(UnixId::Group));
        mapped.entry(actor.token.user().clone()).and_modify(|ids| *ids = own.collect());
        mapped
    }

    /// The stored list of a file, or else one that shows its Unix permissions.
    pub(super) fn unix_descriptor(&self, actor: &Actor, rights: &UnixRights) -> Descriptor {
        let [owner, group] =
            [UnixId::User(rights.uid), UnixId::Group(rights.gid)].map(|id| self.sid_of(actor, id).as_bytes().to_vec());
        if let Some(stored) = stored(rights, actor.lists_only) {
            let or = |own: &Vec<u8>, other| if own.is_empty() { other } else { own.clone() };
            return Descriptor { owner: or(&stored.owner, owner), group: or(&stored.group, group), ..stored };
        }
        let sid = |tag, (owner, group): (&[u8], &[u8])| match tag {
            AclTag::Owner => owner.to_vec(),
            AclTag::OwningGroup => group.to_vec(),
            AclTag::User(uid) => self.sid_of(actor, UnixId::User(uid)).as_bytes().to_vec(),
            AclTag::Group(gid) => self.sid_of(actor, UnixId::Group(gid)).as_bytes().to_vec(),
            AclTag::Mask | AclTag::Other => EVERYONE.to_vec(),
        };
        let own = rights.entries().map(|(tag, bits)| (sid(tag, (&owner, &group)), bits, 0));
        let below = rights.default.0.iter().filter(|(tag, _)| *tag != AclTag::Mask);
        let below = below.map(|(tag, bits)| {
            (sid(*tag, (&CREATOR_OWNER, &CREATOR_GROUP)), *bits, OBJECT_INHERIT | CONTAINER_INHERIT | INHERIT_ONLY)
        });
        let all: Vec<(Vec<u8>, u32, u8)> = own.chain(below).collect();
        let list =
            list::encode(all.iter().map(|(sid, bits, flags)| Entry::allowed(sid, mask_of(*bits, rights.is_folder()), *flags)));
        Descriptor {
            control: DACL_PRESENT | PROTECTED,
            owner,
            group,
            list: list.unwrap_or_else(|| list::NOBODY.to_vec()),
            system: Vec::new(),
        }
    }

    /// The change for a client that sets these parts of a file's descriptor.
    ///
    /// Only root gives a file away, or to a group that the user is not in.
    pub(crate) fn unix_change(
        &self,
        actor: &Actor,
        rights: &UnixRights,
        (parts, new): (SecurityInformation, Descriptor),
        mut mapped: Mapped,
    ) -> storage::Result<UnixChange> {
        let before = self.unix_descriptor(actor, rights);
        let mut after = before.clone();
        after.set(parts, new).ok_or(storage::Error::DescriptorTooLarge)?;
        mapped.extend(self.known_ids(actor, &after).into_iter().filter(|(_, ids)| !ids.is_empty()));
        let number = |sid: &Vec<u8>, old: &Vec<u8>, as_user: bool| {
            let ids = mapped.get(&Sid::decode(sid).filter(|_| sid != old)?)?;
            // A group can have a uid too. A member who makes it the owner must not give the file away.
            let counts = |id: &&UnixId| id.is_user() == as_user && (!as_user || actor.uid == 0 || ids[0].is_user());
            own_ids(ids).iter().find(counts).map(|id| id.number())
        };
        let (uid, gid) = (number(&after.owner, &before.owner, true), number(&after.group, &before.group, false));
        let mut change = UnixChange { uid, gid, ..UnixChange::default() };
        let may_own = after.owner == before.owner || actor.token.is(&after.owner);
        if actor.uid != 0 && (!may_own || change.gid.is_some_and(|gid| gid != rights.gid && !actor.token.gids().contains(&gid))) {
            return Err(storage::Error::AccessDenied);
        }
        // A client that sends back the list that it was shown leaves the Unix permissions alone.
        if stored(rights, actor.lists_only).is_some() || (&after.list, &after.system) != (&before.list, &before.system) {
            let owners = (change.uid.unwrap_or(rights.uid), change.gid.unwrap_or(rights.gid));
            change.acls = (!actor.lists_only).then(|| approximate(&after, rights.is_folder(), owners, &mapped));
            change.descriptor = after.to_keep();
        }
        Ok(change)
    }

    /// The owner, mode and list of a new file in a folder.
    pub(super) fn unix_new(&self, actor: &Actor, folder: &UnixRights, kind: Kind, asked: Option<Descriptor>) -> NewFile {
        let (rules, is_folder) = (&self.config().unix, kind == Kind::Directory);
        let gid = if folder.passes_group_on() { folder.gid } else { actor.token.gids().first().copied().unwrap_or(NOBODY) };
        // The owner of a file gets x if the mask has it, as under smbd. Windows runs no program without it.
        let (all, (mask, forced)) = if is_folder { (0o777, rules.folder_mode) } else { (0o766, rules.file_mode) };
        let mode = if rules.inherit_mode { folder.mode & if is_folder { 0o777 } else { 0o666 } } else { all & mask | forced };
        let (owner, group) = (actor.token.user().as_bytes(), self.sid_of(actor, UnixId::Group(gid)));
        let asked = asked.filter(Descriptor::has_list);
        let (is_asked, has_default) = (asked.is_some(), !folder.default.0.is_empty());
        let list = asked.or_else(|| stored(folder, actor.lists_only)?.handed_down(kind, owner, group.as_bytes()));
        let mut rights =
            UnixChange { uid: Some(actor.uid), gid: Some(gid), mode: (!has_default).then_some(mode), ..UnixChange::default() };
        if let Some(mut list) = list {
            if list.owner.is_empty() {
                list.owner = owner.to_vec();
            }
            // The kernel applies a default ACL, which has the folder's list already.
            if !actor.lists_only && (is_asked || !has_default) {
                rights.acls = Some(approximate(&list, is_folder, (actor.uid, gid), &self.known_ids(actor, &list)));
            }
            rights.descriptor = list.to_keep();
        }
        let is_unmasked = has_default && (rules.inherit_acls || !rights.descriptor.is_empty());
        NewFile { mode: if is_unmasked { 0o777 } else { mode }, rights }
    }
}

/// The access ACL and the default ACL that come nearest to a list, for programs on the host. A SID without a Unix id gets no entry.
fn approximate(descriptor: &Descriptor, is_folder: bool, (uid, gid): (u32, u32), mapped: &Mapped) -> (Acl, Acl) {
    let token = |ids: &[UnixId]| {
        let own = mapped.iter().filter(|(_, of_sid)| own_ids(of_sid).iter().any(|id| ids.contains(id))).map(|(sid, _)| sid.clone());
        Token::of_user(UnixId::User(u32::MAX).sid(), &own.collect::<Vec<Sid>>())
    };
    let user = |uid| {
        token(mapped.values().find(|ids| ids.first() == Some(&UnixId::User(uid))).map_or(&[UnixId::User(uid)], Vec::as_slice))
    };
    let acl = |list: &Descriptor, owner: Token, group: Token| {
        let bits = |token: &Token| {
            let mask = list.grants(token);
            // A client needs FILE_TRAVERSE for no folder, so any other right in one has to bring x.
            let passes = if is_folder { NEED_READ | NEED_WRITE | AccessMask::EXECUTE } else { AccessMask::EXECUTE };
            let needs = [(READ, AccessMask::READ_DATA), (WRITE, NEED_WRITE), (EXECUTE, passes)];
            needs.into_iter().filter(|(_, need)| mask.intersects(*need)).fold(0, |bits, (bit, _)| bits | bit)
        };
        let mut all = BTreeMap::from([
            (AclTag::Owner, bits(&owner)),
            (AclTag::OwningGroup, bits(&group)),
            (AclTag::Other, bits(&token(&[]))),
        ]);
        let is_named = |sid: &Sid| entries(&list.list).any(|entry| entry.sid == sid.as_bytes());
        for id in mapped.iter().filter(|(sid, _)| is_named(sid)).filter_map(|(_, ids)| ids.first()) {
            match *id {
                UnixId::User(named) if !owner.is(UnixId::User(named).sid().as_bytes()) => {
                    all.insert(AclTag::User(named), bits(&user(named)))
                }
                UnixId::Group(named) if !group.is(UnixId::Group(named).sid().as_bytes()) => {
                    all.insert(AclTag::Group(named), bits(&token(&[*id])))
                }
                UnixId::User(_) | UnixId::Group(_) => None,
            };
        }
        if all.len() > 3 {
            let of_class = all.iter().filter(|(tag, _)| !matches!(tag, AclTag::Owner | AclTag::Other));
            all.insert(AclTag::Mask, of_class.fold(0, |mask, (_, bits)| mask | bits));
        }
        Acl(all.into_iter().collect())
    };
    let (owner, group) = (user(uid).with_ids(&[UnixId::User(uid)]), token(&[UnixId::Group(gid)]).with_ids(&[UnixId::Group(gid)]));
    // The list's owner may be a group, which the Unix owner then stands for.
    let owner = Sid::decode(&descriptor.owner).iter().fold(owner, Token::with_group);
    // The node does not know the groups of another user of the domain. An owner can chmod, so theirs may all count.
    let is_foreign = Sid::decode(&descriptor.owner)
        .filter(Sid::is_of_domain)
        .and_then(|sid| mapped.get(&sid))
        .is_some_and(|ids| ids.last() == Some(&UnixId::User(uid)));
    let mut access = acl(descriptor, owner, group);
    let of_groups = access.0.iter().filter(|(tag, _)| is_foreign && matches!(tag, AclTag::OwningGroup | AclTag::Group(_)));
    let of_groups = of_groups.fold(0, |all, (_, bits)| all | bits);
    access.0.iter_mut().filter(|(tag, _)| *tag == AclTag::Owner).for_each(|(_, bits)| *bits |= of_groups);
    // Both kinds of children get the one default ACL.
    let below = [Kind::Directory, Kind::File]
        .into_iter()
        .filter(|_| is_folder)
        .filter_map(|kind| descriptor.handed_down(kind, &CREATOR_OWNER, &CREATOR_GROUP));
    let creator = |sid: &[u8]| Sid::decode(sid).iter().fold(token(&[]), Token::with_group);
    let mut default = BTreeMap::new();
    for (tag, bits) in below.flat_map(|below| acl(&below, creator(&CREATOR_OWNER), creator(&CREATOR_GROUP)).0) {
        // A creator's rights may come from a named entry, which the kernel skips for an owner.
        *default.entry(tag).or_insert(if tag == AclTag::Owner { 7 } else { 0 }) |= bits;
    }
    (access, Acl(default.into_iter().collect()))
}
