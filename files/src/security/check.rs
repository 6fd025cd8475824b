//! The access checks of a share, by the permissions that count on it. Each blocks.

use identity::Token;
use lease::FileId;
use storage::Error::AccessDenied;
use storage::{Extra, Handle, Kind, NewFile, SmbPath, UnixRights};

use super::{Descriptor, file};
use crate::share::Share;
use crate::terms::AccessMask;

/// The rights without which `hide_unreadable` hides a file.
const READABLE: AccessMask = AccessMask::READ_DATA.union(AccessMask::READ_EA).union(AccessMask::READ_ATTRIBUTES);

pub(super) fn unix_rights(handle: &Handle) -> storage::Result<UnixRights> {
    Ok(UnixRights::decode(&handle.extra(Extra::SecurityDescriptor)?))
}

fn require(is_allowed: bool) -> storage::Result<()> {
    if is_allowed { Ok(()) } else { Err(AccessDenied) }
}

impl Share {
    /// All that a user may do with an open file below these folders.
    pub(crate) fn allowed(&self, token: &Token, handle: &Handle, above: &[Vec<u8>]) -> storage::Result<AccessMask> {
        let allowed = match self.actor(token)? {
            _ if self.is_in_others_bin(token, above)? => AccessMask::empty(),
            Some(actor) => {
                let own = [handle.extra(Extra::SecurityDescriptor)?];
                if self.is_in_others_bin(token, &own)? {
                    AccessMask::empty()
                } else {
                    actor.allowed(&UnixRights::decode(&own[0]), above)
                }
            }
            None => file::allowed(&self.config(), token, handle, above)?,
        };
        self.bounded_by_today(token, handle, allowed)
    }

    /// The rights to a previous version count only as far as the user has them today.
    fn bounded_by_today(&self, token: &Token, handle: &Handle, allowed: AccessMask) -> storage::Result<AccessMask> {
        self.view.version.as_ref().map_or(Ok(allowed), |version| Ok(allowed & version.allowed_today(token, &handle.path())?))
    }

    /// True if the access list of each of these folders that lies in the share lets a user pass or list it. Unix permissions have their own check.
    pub(crate) fn may_enter_all(&self, token: &Token, folders: &[Vec<u8>]) -> bool {
        let enters = |count| {
            file::allowed_in(&self.config(), token, &folders[..count]).intersects(AccessMask::EXECUTE | AccessMask::READ_DATA)
        };
        self.volume.is_unix() || (self.view.top.len() + 1..=folders.len()).all(enters)
    }

    /// True if a user may put such a file into the last of these folders.
    pub(crate) fn may_add(&self, token: &Token, folders: &[Vec<u8>], kind: Kind) -> storage::Result<bool> {
        if self.is_in_others_bin(token, folders)? {
            return Ok(false);
        }
        Ok(self
            .actor(token)?
            .map_or_else(|| file::may_add(&self.config(), token, folders, kind), |actor| actor.may_add(folders, kind)))
    }

    /// The permissions of a file that a user makes in the last of these folders.
    pub(crate) fn new_file(
        &self,
        token: &Token,
        folders: &[Vec<u8>],
        kind: Kind,
        asked: Option<Descriptor>,
    ) -> storage::Result<NewFile> {
        Ok(match self.actor(token)? {
            Some(actor) => self.unix_new(&actor, &UnixRights::decode(folders.last().ok_or(AccessDenied)?), kind, asked),
            None => NewFile::with_descriptor(kind, file::of_new(token, folders, kind, asked.as_ref()).to_keep()),
        })
    }

    /// The whole descriptor of an open file.
    pub(crate) fn descriptor(&self, token: &Token, handle: &Handle) -> storage::Result<Descriptor> {
        match self.actor(token)? {
            Some(actor) => Ok(self.unix_descriptor(&actor, &unix_rights(handle)?)),
            None => file::keeps(&self.config(), handle),
        }
    }

    /// Fails if the host's permissions keep a user from taking a file's name. An open with DELETE is not enough for that.
    pub(crate) fn check_unlink(&self, token: &Token, handle: &Handle) -> storage::Result<()> {
        let Some(actor) = self.actor(token)? else { return Ok(()) };
        let rights = unix_rights(handle)?;
        if handle.stream_name().is_some() {
            return require(actor.own(&rights).contains(AccessMask::WRITE_EA));
        }
        let above = if handle.above().is_empty() { handle.above_now()? } else { handle.above().to_vec() };
        require(actor.may_unlink(&above, rights.uid))
    }

    /// Fails if the host's permissions keep a user from moving a file to another folder.
    pub(crate) fn check_move(&self, token: &Token, handle: &Handle) -> storage::Result<()> {
        let Some(actor) = self.actor(token)? else { return Ok(()) };
        require(actor.may_move(&unix_rights(handle)?))
    }

    /// Fails unless a user may make a hard link to a file, in the folder with this id. `opened` has the rights of the client's open.
    pub(crate) fn check_link(&self, token: &Token, (handle, opened): (&Handle, AccessMask), folder: FileId) -> storage::Result<()> {
        require(match self.actor(token)? {
            Some(actor) => actor.passes(&handle.above_now()?) && actor.may_link(&unix_rights(handle)?),
            None => file::may_link(&self.config(), token, (handle, opened), handle.parent() != folder)?,
        })
    }

    /// Fails if a user may not pass the folders on the way to a path, as far as they exist. That user must not learn which names are there.
    pub(crate) fn check_passing(&self, token: &Token, path: &SmbPath) -> storage::Result<()> {
        let Some(actor) = self.actor(token)? else { return Ok(()) };
        require(self.volume.descriptors_toward(path).map(|folders| actor.passes(&folders))?)
    }

    /// True if a listing or a notification may show this path of the volume to a user who may list its folder.
    pub(crate) fn shows(&self, token: &Token, path: &SmbPath, must_be_readable: bool) -> storage::Result<bool> {
        let shows = || {
            let handle = self.volume.open_existing(&path.base())?;
            let (passes, own) = match self.actor(token)? {
                Some(actor) => (actor.passes(handle.above()), actor.own(&unix_rights(&handle)?)),
                None => (true, file::own(&self.config(), token, &handle)?),
            };
            let own = self.bounded_by_today(token, &handle, own)?;
            let passes = passes && !self.is_in_others_bin(token, handle.above())?;
            Ok(passes && self.reaches(&handle.path()) && (!must_be_readable || own.contains(READABLE)))
        };
        match shows() {
            Err(storage::Error::NotFound | storage::Error::PathNotFound | AccessDenied) => Ok(false),
            shows => shows,
        }
    }
}

/// The descriptor for `tenure export samba`. Empty for a file with Unix permissions and without a list that counts.
pub(crate) fn for_samba(share: &crate::rules::ShareSpec, handle: &Handle) -> storage::Result<Vec<u8>> {
    if handle.volume().is_unix() {
        return Ok(super::unix::stored(&unix_rights(handle)?, share.unix.lists_only)
            .map(|list| list.to_keep())
            .unwrap_or_default());
    }
    Ok(file::keeps(share, handle)?.to_keep())
}
