//! Which descriptor holds for a file, and what it comes to together with that of its folder (MS-FSA 2.1.5.1.2.1).

use identity::Token;
use identity::sid::{ADMINISTRATORS, ANONYMOUS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, USERS};
use storage::Kind;
use terms::access::AccessMask;

use crate::descriptor::{DACL_PRESENT, Descriptor};
use crate::list::{self, CONTAINER_INHERIT, Entry, INHERIT_ONLY, OBJECT_INHERIT};
use crate::model::{CONTROL, NEED_WRITE};
use crate::spec::ShareConfig;
use crate::unix_marks::{UnixMarks, stores_unix_rules};

/// A user's rights to a file. `own` is its stored descriptor, and `above` has those of its folders.
pub fn allowed(share: &ShareConfig, token: &Token, own: &[u8], kind: Kind, above: &[Vec<u8>]) -> AccessMask {
    let own = Descriptor::kept(own).completed(share, above, kind);
    let mut allowed = match kind {
        Kind::File => by_own_acl(share, token, &own, above),
        Kind::Directory => by_folders_acl(share, token, &own, above),
    };
    let Some(folder) = above.last().map(|folder| Descriptor::kept(folder)) else { return allowed };
    let folder_decides = own.has_unix_rules() || folder.has_unix_rules();
    if !folder_decides && allowed.contains(AccessMask::DELETE | AccessMask::READ_ATTRIBUTES) {
        return allowed;
    }
    let in_folder = allowed_in(share, token, above);
    // Windows' "Modify" lacks DELETE_CHILD, and leaves deletions to the ACLs of the children.
    let writes_folder = in_folder.intersects(AccessMask::WRITE_DATA | right_to_add(kind));
    let deletes =
        in_folder.contains(AccessMask::DELETE_CHILD) || allowed.contains(AccessMask::DELETE) && (writes_folder || !folder_decides);
    allowed.set(AccessMask::DELETE, deletes && passes_sticky(token, &folder, &own));
    // A user who may list the folder sees the file's attributes there.
    if in_folder.contains(AccessMask::READ_DATA) {
        allowed.insert(AccessMask::READ_ATTRIBUTES);
    }
    allowed
}

/// False if the folder's sticky bit keeps a user from taking the name of this entry.
pub fn passes_sticky(token: &Token, folder: &Descriptor, entry: &Descriptor) -> bool {
    !folder.marks.contains(UnixMarks::STICKY) || token.is(folder.owner_or_default()) || token.is(entry.owner_or_default())
}

/// The rights that a file's complete descriptor gives, unless a folder above protects the file.
pub fn by_own_acl(share: &ShareConfig, token: &Token, own: &Descriptor, above: &[Vec<u8>]) -> AccessMask {
    if closing_folder(share, token, own, above).is_some() { AccessMask::empty() } else { own.allows(token) }
}

/// Like [`by_own_acl`], for a folder. As in Unix, its `w` is of no use without its `x`.
fn by_folders_acl(share: &ShareConfig, token: &Token, own: &Descriptor, above: &[Vec<u8>]) -> AccessMask {
    let allowed = by_own_acl(share, token, own, above);
    let is_closed = own.mode_limits_x() && !allowed.contains(AccessMask::EXECUTE);
    if is_closed { allowed.difference(NEED_WRITE) } else { allowed }
}

/// The index of the folder whose Windows ACL keeps a user from a file with Unix rules.
///
/// Windows lets everybody traverse a folder, but a mode such as 0644 relies on the folders above.
/// Those with a mode have their own check. So the nearest one without a mode has to admit the user.
pub fn closing_folder(share: &ShareConfig, token: &Token, own: &Descriptor, above: &[Vec<u8>]) -> Option<usize> {
    if token.is(&own.owner) {
        return None;
    }
    if !own.has_unix_rules() {
        return closed_above_a_mode(share, token, above);
    }
    let nearest = above.iter().rposition(|folder| !Descriptor::kept(folder).has_unix_rules())?;
    let admits = allowed_in(share, token, &above[..=nearest]).intersects(AccessMask::EXECUTE | AccessMask::READ_DATA);
    if admits { None } else { Some(nearest) }
}

/// The index of a closed folder that has a folder with a mode right below it. The lower one passes
/// on the ACL of the time when it was made, so the upper one has to protect all that is in it.
fn closed_above_a_mode(share: &ShareConfig, token: &Token, above: &[Vec<u8>]) -> Option<usize> {
    let is_above_mode = |index: &usize| !stores_unix_rules(&above[*index]) && stores_unix_rules(&above[*index + 1]);
    let is_closed = |index: &usize| {
        let folder = Descriptor::kept(&above[*index]).completed(share, &above[..*index], Kind::Directory);
        !folder.allows(token).intersects(AccessMask::EXECUTE | AccessMask::READ_DATA)
    };
    (0..above.len().saturating_sub(1)).filter(is_above_mode).find(is_closed)
}

/// All that he may do with the last of these folders: what each keeps, from the root of the share on.
pub fn allowed_in(share: &ShareConfig, token: &Token, folders: &[Vec<u8>]) -> AccessMask {
    let (own, above) = folders.split_last().map_or((Descriptor::default(), folders), |(own, above)| (Descriptor::kept(own), above));
    by_folders_acl(share, token, &own.completed(share, above, Kind::Directory), above)
}

/// FILE_ADD_FILE or FILE_ADD_SUBDIRECTORY.
fn right_to_add(kind: Kind) -> AccessMask {
    if kind == Kind::Directory { AccessMask::APPEND_DATA } else { AccessMask::WRITE_DATA }
}

/// True if a user may make such a file in the last of these folders, or put one there.
pub fn may_add(share: &ShareConfig, token: &Token, folders: &[Vec<u8>], kind: Kind) -> bool {
    allowed_in(share, token, folders).contains(right_to_add(kind))
}

/// The group that the last of these folders gives to its new entries, if it has the setgid bit.
pub fn group_passed_on(folders: &[Vec<u8>]) -> Option<Vec<u8>> {
    let folder = Descriptor::kept(folders.last()?);
    folder.marks.contains(UnixMarks::SETGID).then_some(folder.group)
}

/// The ACL that the last of these folders passes on to an entry of any creator.
pub fn passed_on(folders: &[Vec<u8>], kind: Kind) -> Option<Descriptor> {
    said(folders)?.handed_down(kind, &CREATOR_OWNER, &CREATOR_GROUP)
}

/// What a new file keeps (MS-DTYP 2.5.3.4): what its maker asks for, and a list if its folder has one to hand down.
pub fn of_new(token: &Token, folders: &[Vec<u8>], kind: Kind, asked: Option<&Descriptor>) -> Descriptor {
    let mut new = asked.cloned().unwrap_or_default();
    if new.owner.is_empty() {
        new.owner = token.user().as_bytes().to_vec();
    }
    if let Some(group) = group_passed_on(folders) {
        new.marks.set(UnixMarks::SETGID, kind == Kind::Directory);
        if new.group.is_empty() {
            new.group = group;
        }
    }
    if let Some(folder) = said(folders).filter(|_| !new.has_list()) {
        let group = if new.group.is_empty() { &USERS[..] } else { &new.group };
        let inherited = folder.handed_down(kind, &new.owner, group).unwrap_or_else(|| Descriptor {
            // Token.DefaultDACL.
            control: DACL_PRESENT,
            list: list::encode_or_deny_all([Entry::allowed(&new.owner, AccessMask::FILE_ALL, 0)]),
            ..Descriptor::default()
        });
        new.control |= inherited.control;
        new.list = inherited.list;
    }
    new
}

/// True if no ACL of the file or of a folder above it has replaced the open default.
pub fn has_default_acl(own: &[u8], above: &[Vec<u8>]) -> bool {
    !Descriptor::kept(own).has_list() && said(above).is_none()
}

/// True if a new file has no other ACL than the one that these folders hand down.
pub fn is_inherited(new: &Descriptor, folders: &[Vec<u8>], kind: Kind) -> bool {
    let inherited = || said(folders)?.handed_down(kind, &new.owner, new.group_or_default());
    !new.has_list() || inherited().is_some_and(|inherited| inherited.list == new.list)
}

/// What has been said of the last of these folders; none if nobody has ever set a list that reaches it.
pub fn said(folders: &[Vec<u8>]) -> Option<Descriptor> {
    // Not by recursion: a path may have 2,047 folders.
    folders.iter().fold(None, |above, own| said_below(above.as_ref(), Descriptor::kept(own)))
}

/// The ACL of a folder with this stored descriptor, whose parent has the ACL `above`.
fn said_below(above: Option<&Descriptor>, own: Descriptor) -> Option<Descriptor> {
    // Nothing inherits from a recycle bin, or a restored folder would stay private.
    if own.has_list() {
        return Some(own).filter(|own| !own.is_of_bin());
    }
    let inherited = above?.handed_down(Kind::Directory, own.owner_or_default(), own.group_or_default())?;
    Some(own.with_owners().inheriting(inherited, Kind::Directory))
}

/// The stored descriptors of nested folders, each with the ACL that it inherits. A copy of such a
/// folder has the same permissions in any place.
pub fn with_inherited_acls(folders: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let complete = |above: &mut Option<Descriptor>, own: &Vec<u8>| {
        *above = said_below(above.as_ref(), Descriptor::kept(own));
        let kept = Descriptor::kept(own);
        Some(match above {
            Some(folder) => folder.to_keep(),
            None if kept.is_of_host_user() => kept.completed_for(false, &[], Kind::Directory).to_keep(),
            None => own.clone(),
        })
    };
    folders.iter().scan(None, complete).collect()
}

/// The descriptor to store with a copy of a file, so that the copy has the same ACL in any place.
/// A file that has never had an ACL gets none.
pub fn for_copy(share: &ShareConfig, own: &[u8], above: &[Vec<u8>], kind: Kind) -> Vec<u8> {
    let kept = Descriptor::kept(own);
    if has_default_acl(own, above) && !kept.is_of_host_user() { own.to_vec() } else { kept.completed(share, above, kind).to_keep() }
}

/// False if the mode of one of these folders keeps the user from traversing it.
pub fn traverses(token: &Token, folders: &[Vec<u8>]) -> bool {
    let candidates = folders.iter().filter(|folder| Descriptor::may_limit_x(folder));
    let mut limited = candidates.map(|folder| Descriptor::kept(folder)).filter(Descriptor::mode_limits_x);
    limited.all(|folder| folder.grants(token).contains(AccessMask::EXECUTE))
}

impl Descriptor {
    /// The SID of the file's owner.
    pub fn owner_or_default(&self) -> &[u8] {
        if self.owner.is_empty() { &ADMINISTRATORS } else { &self.owner }
    }

    /// The SID of the file's group.
    pub fn group_or_default(&self) -> &[u8] {
        if self.group.is_empty() { &USERS } else { &self.group }
    }

    /// With the default for a missing owner or group.
    #[must_use]
    pub fn with_owners(self) -> Descriptor {
        Descriptor { owner: self.owner_or_default().to_vec(), group: self.group_or_default().to_vec(), ..self }
    }

    /// With all that it does not say itself: from the folders above, or as it is where nobody has said anything.
    #[must_use]
    pub fn completed(self, share: &ShareConfig, above: &[Vec<u8>], kind: Kind) -> Descriptor {
        self.completed_for(share.anonymous, above, kind)
    }

    fn completed_for(mut self, has_guests: bool, above: &[Vec<u8>], kind: Kind) -> Descriptor {
        self = self.with_owners();
        if self.has_list() {
            return self;
        }
        let inherited = said(above).and_then(|folder| folder.handed_down(kind, &self.owner, &self.group));
        let inherited = inherited.unwrap_or_else(|| open(&self, kind, has_guests, above.is_empty()));
        self.inheriting(inherited, kind)
    }

    /// Gives a file without an ACL the one that it inherits, as far as a host user's mode allows.
    #[must_use]
    pub fn inheriting(mut self, inherited: Descriptor, kind: Kind) -> Descriptor {
        if self.is_of_host_user() {
            return self.within_acl(&inherited, kind);
        }
        self.control |= inherited.control;
        self.list = inherited.list;
        self
    }

    /// The descriptor that a change starts from. A stored descriptor without an ACL does not count
    /// for a host user's file, so such a file gets its whole ACL.
    pub fn to_change(kept: &[u8], share: &ShareConfig, above: &[Vec<u8>], kind: Kind) -> Descriptor {
        let own = Descriptor::kept(kept);
        if own.is_of_host_user() { own.completed(share, above, kind) } else { own }
    }
}

/// Where nobody has set a list, everyone whom the share lets in may do everything that it allows.
///
/// Owner and group have entries of their own, as with Samba, though they are part of everyone: a Linux client that makes a mode of the list (`cifsacl`)
/// looks for each of the three, and lets nobody do for whom it finds nothing. What is made in a folder gets the same, should a client set the list
/// that it was shown.
///
/// Only its owner may change the ACL of the top folder, or any user could lock all others out.
fn open(file: &Descriptor, kind: Kind, has_guests: bool, is_top: bool) -> Descriptor {
    let all = |sid, flags| Entry::allowed(sid, AccessMask::FILE_ALL, flags);
    let below = OBJECT_INHERIT | CONTAINER_INHERIT;
    let everyone = [&EVERYONE[..]].into_iter().chain(has_guests.then_some(&ANONYMOUS[..]));
    let creators = [&CREATOR_OWNER[..], &CREATOR_GROUP].into_iter();
    let mut list = vec![all(&file.owner, 0)];
    match kind {
        Kind::File => list.extend([&file.group[..]].into_iter().chain(everyone).map(|sid| all(sid, 0))),
        Kind::Directory if is_top => {
            let users = [&file.group[..]].into_iter().chain(everyone.clone());
            list.extend(users.map(|sid| Entry::allowed(sid, AccessMask::FILE_ALL.difference(CONTROL), 0)));
            list.extend(creators.chain(everyone).map(|sid| all(sid, below | INHERIT_ONLY)));
        }
        Kind::Directory => {
            list.push(all(&file.group, 0));
            list.extend(creators.map(|sid| all(sid, below | INHERIT_ONLY)));
            list.extend(everyone.map(|sid| all(sid, below)));
        }
    }
    let list = list::encode_or_deny_all(list);
    Descriptor { control: DACL_PRESENT, list, ..Descriptor::default() }
}
