//! Which descriptor holds for a file, and what it comes to together with that of its folder (MS-FSA 2.1.5.1.2.1).

use identity::Token;
use identity::sid::{ADMINISTRATORS, ANONYMOUS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, USERS};
use storage::{Extra, Handle, Kind};

use super::descriptor::{DACL_PRESENT, Descriptor};
use super::list::{self, CONTAINER_INHERIT, Entry, INHERIT_ONLY, OBJECT_INHERIT};
use crate::config::ShareConfig;
use crate::terms::AccessMask;

/// A user's rights to a file. `own` is its stored descriptor, and `above` has those of its folders.
pub(crate) fn allowed(share: &ShareConfig, token: &Token, own: &[u8], kind: Kind, above: &[Vec<u8>]) -> AccessMask {
    let mut allowed = Descriptor::kept(own).completed(share, above, kind).allows(token);
    if !above.is_empty() && !allowed.contains(AccessMask::DELETE | AccessMask::READ_ATTRIBUTES) {
        // Who may delete what is in the folder may delete the file, and who may list it sees its attributes anyhow.
        let folder = allowed_in(share, token, above);
        allowed.set(AccessMask::DELETE, allowed.contains(AccessMask::DELETE) || folder.contains(AccessMask::DELETE_CHILD));
        let sees = allowed.contains(AccessMask::READ_ATTRIBUTES) || folder.contains(AccessMask::READ_DATA);
        allowed.set(AccessMask::READ_ATTRIBUTES, sees);
    }
    allowed
}

/// The rights that a file which was just opened gives by itself.
pub(super) fn own(share: &ShareConfig, token: &Token, handle: &Handle) -> storage::Result<AccessMask> {
    Ok(Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?)
        .completed(share, handle.above(), handle.file_kind())
        .allows(token))
}

/// All that he may do with the last of these folders: what each keeps, from the root of the share on.
pub(crate) fn allowed_in(share: &ShareConfig, token: &Token, folders: &[Vec<u8>]) -> AccessMask {
    let (own, above) = folders.split_last().map_or((Descriptor::default(), folders), |(own, above)| (Descriptor::kept(own), above));
    own.completed(share, above, Kind::Directory).allows(token)
}

/// Whether he may make such a file in the last of these folders, or put one there: FILE_ADD_FILE and FILE_ADD_SUBDIRECTORY.
pub(crate) fn may_add(share: &ShareConfig, token: &Token, folders: &[Vec<u8>], kind: Kind) -> bool {
    let needed = if kind == Kind::Directory { AccessMask::APPEND_DATA } else { AccessMask::WRITE_DATA };
    allowed_in(share, token, folders).contains(needed)
}

/// True if a user may give a file one more name. Like Linux and Windows, it takes the rights to read and to write.
///
/// A file without an ACL of its own no longer follows the ACL of its folder once it has a name in another. So that link also takes the right to
/// change the ACL. A user who does not own the file has to have opened it for a change, as Windows' own clients do.
///
/// An open for reading and deleting may link too, because it could move the file to the new name and keep it there.
pub(super) fn may_link(
    share: &ShareConfig,
    token: &Token,
    (handle, opened): (&Handle, AccessMask),
    leaves_folder: bool,
) -> storage::Result<bool> {
    if opened.contains(AccessMask::READ_DATA | AccessMask::DELETE) {
        return Ok(true);
    }
    let own = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?);
    let (escapes, own) = (leaves_folder && !own.has_list(), own.completed(share, &handle.above_now()?, handle.file_kind()));
    let (allowed, owns) = (own.allows(token), token.is(&own.owner));
    let changes = opened.intersects(AccessMask::WRITE_DATA | AccessMask::WRITE_ATTRIBUTES | AccessMask::WRITE_DAC);
    let may_escape = allowed.contains(AccessMask::WRITE_DAC) && (owns || changes);
    Ok((owns || allowed.contains(AccessMask::READ_DATA | AccessMask::WRITE_DATA)) && (!escapes || may_escape))
}

/// The whole descriptor that holds for an open file.
pub(crate) fn keeps(share: &ShareConfig, handle: &Handle) -> storage::Result<Descriptor> {
    let own = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?);
    // The folders may have been told something else since it was opened, and it may lie in others.
    let above = if own.has_list() { Vec::new() } else { handle.above_now()? };
    Ok(own.completed(share, &above, handle.file_kind()))
}

/// Has a file without a list of its own keep what its folders hand down to it, before it gets a name in another folder: as on Windows, who may do
/// what with it does not depend on where it is put.
pub(crate) fn take_along(handle: &Handle) -> storage::Result<()> {
    if handle.volume().is_unix() || Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).has_list() {
        return Ok(());
    }
    let Some(folder) = said(&handle.above_now()?) else { return Ok(()) };
    handle.change_extra(Extra::SecurityDescriptor, |kept| {
        let mut own = Descriptor::kept(&kept);
        let inherited = folder.handed_down(handle.file_kind(), own.owner_or_default(), own.group_or_default());
        let Some(inherited) = inherited.filter(|_| !own.has_list()) else { return Ok(kept) };
        own.control |= inherited.control;
        own.list = inherited.list;
        Ok(own.to_keep())
    })
}

/// What a new file keeps (MS-DTYP 2.5.3.4): what its maker asks for, and a list if its folder has one to hand down.
pub(crate) fn of_new(token: &Token, folders: &[Vec<u8>], kind: Kind, asked: Option<&Descriptor>) -> Descriptor {
    let mut new = asked.cloned().unwrap_or_default();
    if new.owner.is_empty() {
        new.owner = token.user().as_bytes().to_vec();
    }
    if let Some(folder) = said(folders).filter(|_| !new.has_list()) {
        let group = if new.group.is_empty() { &USERS[..] } else { &new.group };
        let inherited = folder.handed_down(kind, &new.owner, group).unwrap_or_else(|| Descriptor {
            // Token.DefaultDACL.
            control: DACL_PRESENT,
            list: list_of([Entry::allowed(&new.owner, AccessMask::FILE_ALL, 0)]),
            ..Descriptor::default()
        });
        new.control |= inherited.control;
        new.list = inherited.list;
    }
    new
}

/// True if a new file has no other ACL than the one that these folders hand down.
pub(super) fn is_inherited(new: &Descriptor, folders: &[Vec<u8>], kind: Kind) -> bool {
    let inherited = || said(folders)?.handed_down(kind, &new.owner, new.group_or_default());
    !new.has_list() || inherited().is_some_and(|inherited| inherited.list == new.list)
}

/// What has been said of the last of these folders; none if nobody has ever set a list that reaches it.
fn said(folders: &[Vec<u8>]) -> Option<Descriptor> {
    // Not by recursion: a path may have 2,047 folders.
    folders.iter().fold(None, |above, own| said_below(above.as_ref(), Descriptor::kept(own)))
}

/// The ACL of a folder with this stored descriptor, whose parent has the ACL `above`.
fn said_below(above: Option<&Descriptor>, own: Descriptor) -> Option<Descriptor> {
    // Nothing inherits from a recycle bin, or a restored folder would stay private.
    if own.has_list() {
        return Some(own).filter(|own| !own.is_of_bin());
    }
    above?.handed_down(Kind::Directory, own.owner_or_default(), own.group_or_default())
}

/// The stored descriptors of nested folders, each with the ACL that it inherits. A copy of such a
/// folder has the same permissions in any place.
pub(crate) fn with_inherited_acls(folders: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let complete = |above: &mut Option<Descriptor>, own: &Vec<u8>| {
        *above = said_below(above.as_ref(), Descriptor::kept(own));
        Some(above.as_ref().map_or_else(|| own.clone(), Descriptor::to_keep))
    };
    folders.iter().scan(None, complete).collect()
}

/// False if the mode of one of these folders keeps the user from traversing it.
pub(super) fn traverses(token: &Token, folders: &[Vec<u8>]) -> bool {
    let mut limited = folders.iter().filter(|folder| Descriptor::mode_limits_x_in(folder));
    limited.all(|folder| Descriptor::kept(folder).grants(token).contains(AccessMask::EXECUTE))
}

impl Descriptor {
    /// The SID of the file's owner.
    pub(super) fn owner_or_default(&self) -> &[u8] {
        if self.owner.is_empty() { &ADMINISTRATORS } else { &self.owner }
    }

    fn group_or_default(&self) -> &[u8] {
        if self.group.is_empty() { &USERS } else { &self.group }
    }

    /// With the default for a missing owner or group.
    pub(super) fn with_owners(self) -> Descriptor {
        Descriptor { owner: self.owner_or_default().to_vec(), group: self.group_or_default().to_vec(), ..self }
    }

    /// With all that it does not say itself: from the folders above, or as it is where nobody has said anything.
    pub(super) fn completed(mut self, share: &ShareConfig, above: &[Vec<u8>], kind: Kind) -> Descriptor {
        self = self.with_owners();
        if !self.has_list() {
            let inherited = said(above).and_then(|folder| folder.handed_down(kind, &self.owner, &self.group));
            let Descriptor { control, list, .. } = inherited.unwrap_or_else(|| open(share, kind, (&self.owner, &self.group)));
            self.control |= control;
            self.list = list;
        }
        self
    }
}

/// Where nobody has set a list, everyone whom the share lets in may do everything that it allows.
///
/// Owner and group have entries of their own, as with Samba, though they are part of everyone: a Linux client that makes a mode of the list (`cifsacl`)
/// looks for each of the three, and lets nobody do for whom it finds nothing. What is made in a folder gets the same, should a client set the list
/// that it was shown.
fn open(share: &ShareConfig, kind: Kind, (owner, group): (&[u8], &[u8])) -> Descriptor {
    let all = |sid, flags| Entry::allowed(sid, AccessMask::FILE_ALL, flags);
    let below = OBJECT_INHERIT | CONTAINER_INHERIT;
    let anonymous = share.anonymous.then_some(&ANONYMOUS[..]);
    let everyone = [&EVERYONE[..]].into_iter().chain(anonymous);
    let list = match kind {
        Kind::File => list_of([owner, group].into_iter().chain(everyone).map(|sid| all(sid, 0))),
        Kind::Directory => {
            let creators = [&CREATOR_OWNER[..], &CREATOR_GROUP].map(|sid| all(sid, below | INHERIT_ONLY));
            let own = [owner, group].map(|sid| all(sid, 0)).into_iter().chain(creators);
            list_of(own.chain(everyone.map(|sid| all(sid, below))))
        }
    };
    Descriptor { control: DACL_PRESENT, list, ..Descriptor::default() }
}

fn list_of<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Vec<u8> {
    list::encode(entries).unwrap_or_else(|| list::NOBODY.to_vec())
}
