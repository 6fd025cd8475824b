//! The folders that a node makes by itself, which are homes and recycle bins: their permissions,
//! and who may use a bin. Each function blocks.

use identity::Token;
use identity::sid::{ADMINISTRATORS, NETWORK};
use policy::descriptor::{DACL_PRESENT, DACL_PROTECTED};
use policy::list::{CONTAINER_INHERIT, Entry, OBJECT_INHERIT};
use policy::{Descriptor, list, may_be_parent_of_bins};
use storage::{Acl, BIN_GROUP, Extra, Handle, Kind, NewFile, Object, UnixChange, UnixRights};

use crate::base::AccessMask;
use crate::share::Share;

/// The purpose of such a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnFolder {
    /// It has the folders of several users. All may list it, and only administrators may change it.
    Common,
    /// The folder of one user on a share with `%U`.
    Home,
    /// The recycle bin of one user.
    Bin,
}

impl Share {
    /// The permissions of such a folder, which the node makes for this user.
    pub(crate) fn permissions_of(&self, purpose: OwnFolder, token: &Token) -> storage::Result<NewFile> {
        let user = token.user().as_bytes();
        let mut descriptor = Descriptor { owner: user.to_vec(), ..Descriptor::default() };
        if purpose == OwnFolder::Bin {
            descriptor.group = BIN_GROUP.to_vec();
        }
        if let Some(actor) = self.actor(token)? {
            let own = (actor.token.uid(), Some(actor.owners().1), 0o700);
            let (uid, gid, mode) = if purpose == OwnFolder::Common { (None, None, 0o755) } else { own };
            // A home keeps the default ACL of the folder above, for the files that its user makes.
            let acls = (purpose != OwnFolder::Home).then(|| (Acl::of_mode(mode), Acl::default()));
            let descriptor = if purpose == OwnFolder::Bin { descriptor.to_keep() } else { Vec::new() };
            return Ok(NewFile {
                mode,
                rights: UnixChange { uid, gid, mode: Some(mode), acls, descriptor, ..UnixChange::default() },
                relies_on_rights: true,
            });
        }
        // Only older nodes let the folders in a bin inherit from it.
        let below = if purpose == OwnFolder::Home { OBJECT_INHERIT | CONTAINER_INHERIT } else { CONTAINER_INHERIT };
        let first = if purpose == OwnFolder::Common {
            descriptor.owner = ADMINISTRATORS.to_vec();
            Entry::allowed(&NETWORK, AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_EXECUTE, 0)
        } else {
            Entry::allowed(user, AccessMask::FILE_ALL, below)
        };
        let entries = list::encode([first, Entry::allowed(&ADMINISTRATORS, AccessMask::FILE_ALL, below)]);
        (descriptor.control, descriptor.list) = (DACL_PRESENT | DACL_PROTECTED, entries.unwrap_or_else(|| list::NOBODY.to_vec()));
        Ok(NewFile::with_descriptor(Kind::Directory, descriptor.to_keep()))
    }

    /// True if one of these folders is the recycle bin of another user.
    ///
    /// A file keeps its own permissions there. Windows checks none of the folders above a file, and users may act under one uid, so those are not enough.
    pub(crate) fn is_in_others_bin(&self, token: &Token, folders: &[Vec<u8>]) -> storage::Result<bool> {
        if folders.iter().filter_map(|folder| self.volume.bin_owner(folder)).all(|owner| token.is(owner)) {
            return Ok(false);
        }
        Ok(!self.administers_bins(token)?)
    }

    fn administers_bins(&self, token: &Token) -> storage::Result<bool> {
        Ok(self.actor(token)?.map_or_else(|| token.is_administrator(), |actor| actor.uid == 0))
    }

    /// The rights that a bin's user has whatever a folder in it allows. Such a folder has the
    /// permissions of its original, which the user may not have been allowed to list or delete.
    pub(super) fn rights_in_own_bin(handle: &Handle, above: &[Vec<u8>]) -> storage::Result<AccessMask> {
        if !handle.is_copy_in_bin(above)? {
            return Ok(AccessMask::empty());
        }
        Ok(AccessMask::FILE_GENERIC_READ | if handle.has_entries()? { AccessMask::empty() } else { AccessMask::DELETE })
    }

    /// Refuses to move a recycle bin or to change its permissions. The node would no longer find
    /// it, so its files would never expire.
    pub(crate) fn refuse_if_bin(&self, handle: &Handle) -> storage::Result<()> {
        let is_bin =
            handle.file_kind() == Kind::Directory && self.volume.bin_owner(&handle.extra(Extra::SecurityDescriptor)?).is_some();
        if is_bin { Err(storage::Error::AccessDenied) } else { Ok(()) }
    }

    /// Refuses to change the permissions of a folder that has bins. A user may have made that
    /// folder, and could lock the others out of their bins. An administrator may repair it.
    pub(crate) fn refuse_if_parent_of_bins(&self, token: &Token, handle: &Handle) -> storage::Result<()> {
        let path = handle.path();
        if handle.kind() != Kind::Directory || !may_be_parent_of_bins(&path) || self.administers_bins(token)? {
            return Ok(());
        }
        for name in handle.names_where(|_| true)? {
            match self.volume.open_exact(&path.join(&name)) {
                Ok(Object::File(entry)) => self.refuse_if_bin(&entry)?,
                Ok(Object::Special(_)) | Err(storage::Error::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// True if this folder is the user's bin. A folder that the user owns alone becomes that, such as the one that Samba has made.
    pub(crate) fn claims_bin(&self, token: &Token, folder: &Handle) -> storage::Result<bool> {
        let permissions = folder.extra(Extra::SecurityDescriptor)?;
        let (owner, user) = (self.volume.bin_owner(&permissions), token.user().as_bytes());
        let Some(actor) = self.actor(token)? else { return Ok(owner == Some(user)) };
        let rights = UnixRights::decode(&permissions);
        if Some(rights.uid) != actor.token.uid() || owner.map_or(self.config().unix.shares_uid(), |owner| owner != user) {
            return Ok(false);
        }
        if owner.is_none() {
            let bin = self.permissions_of(OwnFolder::Bin, token)?;
            folder.change_unix_rights(|_| Ok(bin.rights))?;
        }
        Ok(true)
    }
}
