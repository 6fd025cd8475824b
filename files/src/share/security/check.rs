//! The access checks of a share, by the permissions that count on it. Each that is not `async`
//! blocks.

use std::sync::Arc;

use identity::Token;
use lease::{FileId, FileKey};
use policy::model::bits::CONTROL;
use policy::{Descriptor, file};
use storage::Error::AccessDenied;
use storage::{Extra, Handle, Kind, Named, SmbPath, UnixRights};
use tenure_boxed::boxed;

use super::of_handle;
use crate::base::{AccessMask, Cost};
use crate::share::Share;

/// The rights without which `hide_unreadable` hides a file.
const READABLE: AccessMask = AccessMask::READ_DATA.union(AccessMask::READ_EA).union(AccessMask::READ_ATTRIBUTES);

pub(super) fn unix_rights(handle: &Handle) -> storage::Result<UnixRights> {
    Ok(UnixRights::decode(&handle.extra(Extra::SecurityDescriptor)?))
}

fn require(is_allowed: bool) -> storage::Result<()> {
    if is_allowed { Ok(()) } else { Err(AccessDenied) }
}

impl Share {
    /// All that a user may do with an entry below these folders, by its permissions and by the
    /// share's keys. Both protocols ask here, with and without an open.
    pub(crate) fn rights(&self, token: &Token, entry: Named<'_>, above: &[Vec<u8>]) -> storage::Result<AccessMask> {
        let by_permissions = match entry {
            Named::File(handle) => self.allowed(token, handle, above)?,
            Named::Special(special) => self.allowed_on_special(token, special)?,
        };
        Ok(by_permissions & self.config().allows(token))
    }

    /// All that the permissions let a user do with an open file below these folders.
    pub(crate) fn allowed(&self, token: &Token, handle: &Handle, above: &[Vec<u8>]) -> storage::Result<AccessMask> {
        let own = [handle.extra(Extra::SecurityDescriptor)?];
        let allowed = match self.actor(token)? {
            _ if self.is_in_others_bin(token, above)? || self.is_in_others_bin(token, &own)? => AccessMask::empty(),
            Some(actor) => actor.allowed(&UnixRights::decode(&own[0]), above) | Share::rights_in_own_bin(handle, above)?,
            None if self.is_trusted_root(token) => AccessMask::FILE_ALL,
            None if !file::traverses(token, self.on_the_way(above)) => AccessMask::empty(),
            None => self.allowed_by_acl(token, &own[0], handle.file_kind(), above) | Share::rights_in_own_bin(handle, above)?,
        };
        self.bounded_by_today(token, handle, allowed)
    }

    /// The top of a share inside another gets the protection of a volume's top folder.
    fn allowed_by_acl(&self, token: &Token, own: &[u8], kind: Kind, above: &[Vec<u8>]) -> AccessMask {
        let allowed = file::allowed(&self.config(), token, own, kind, above);
        let is_open_top = !above.is_empty() && above.len() == self.view.top.len() && file::has_default_acl(own, above);
        if is_open_top && !token.is(Descriptor::kept(own).owner_or_default()) && !token.is_administrator() {
            allowed.difference(CONTROL)
        } else {
            allowed
        }
    }

    /// True if a file's permissions are those of the host, or come from a mode.
    pub(crate) fn has_mode(&self, handle: &Handle) -> storage::Result<bool> {
        Ok(self.volume.is_unix() || Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).has_unix_rules())
    }

    /// True for root of an NFS client, unless the export squashes it. No ACL binds that user.
    pub(super) fn is_trusted_root(&self, token: &Token) -> bool {
        self.view.uses_handles && token.uid() == Some(0)
    }

    /// The folders above a file that each request has to traverse.
    pub(super) fn on_the_way<'a>(&self, above: &'a [Vec<u8>]) -> &'a [Vec<u8>] {
        self.view.folders_to_traverse().and_then(|count| above.get(..count)).unwrap_or(above)
    }

    /// With Windows permissions: true if an NFS client may look a name up in the last of these
    /// folders.
    pub(crate) fn may_look_up(&self, token: &Token, folders: &[Vec<u8>]) -> storage::Result<bool> {
        let traverses = || file::traverses(token, &folders[folders.len().saturating_sub(1)..]);
        Ok(self.is_trusted_root(token) || traverses() && !self.is_in_others_bin(token, folders)?)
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
        self.volume.is_unix() || self.is_trusted_root(token) || (self.view.top.len() + 1..=folders.len()).all(enters)
    }

    /// True if a user may put such a file into the last of these folders.
    pub(crate) fn may_add(&self, token: &Token, folders: &[Vec<u8>], kind: Kind) -> storage::Result<bool> {
        if self.is_in_others_bin(token, folders)? {
            return Ok(false);
        }
        Ok(match self.actor(token)? {
            Some(actor) => actor.may_add(folders, kind),
            None if self.is_trusted_root(token) => true,
            None => file::traverses(token, self.on_the_way(folders)) && file::may_add(&self.config(), token, folders, kind),
        })
    }

    /// The whole descriptor of an open file.
    pub(crate) fn descriptor(&self, token: &Token, handle: &Handle) -> storage::Result<Descriptor> {
        match self.actor(token)? {
            Some(actor) => Ok(self.unix_descriptor(&actor, &unix_rights(handle)?).without_dormant_entries()),
            None => of_handle::keeps(&self.config(), handle),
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
        require(actor.may_unlink(&above, rights.uid) || Share::rights_in_own_bin(handle, &above)?.contains(AccessMask::DELETE))
    }

    /// Fails if a folder's mode keeps a user from moving it to another folder.
    pub(crate) fn check_move(&self, token: &Token, handle: &Handle) -> storage::Result<()> {
        require(match self.actor(token)? {
            Some(actor) => actor.may_move(&unix_rights(handle)?),
            None => self.is_trusted_root(token) || token.is_administrator() || of_handle::may_move(&self.config(), token, handle)?,
        })
    }

    /// Fails unless a user may make a hard link to a file, in the folder with this id. `opened` has the rights of the client's open.
    pub(crate) fn check_link(&self, token: &Token, (handle, opened): (&Handle, AccessMask), folder: FileId) -> storage::Result<()> {
        let above = handle.above_now()?;
        require(match self.actor(token)? {
            _ if self.is_in_others_bin(token, &above)? => false,
            Some(actor) => actor.passes(&above) && actor.may_link(&unix_rights(handle)?),
            None if self.is_trusted_root(token) => true,
            None if !file::traverses(token, self.on_the_way(&above)) => false,
            None => of_handle::may_link(&self.config(), token, handle, opened, handle.parent() != folder)?,
        })
    }

    /// Fails if a user may not pass the folders on the way to a path, as far as they exist. That user must not learn which names are there.
    pub(crate) fn check_passing(&self, token: &Token, path: &SmbPath) -> storage::Result<()> {
        let folders = self.volume.descriptors_toward(path)?;
        // An administrator's backup gets past every ACL.
        let by_acls =
            || token.is_administrator() || self.is_trusted_root(token) || file::traverses(token, self.on_the_way(&folders));
        let traverses = self.actor(token)?.map_or_else(by_acls, |actor| actor.passes(&folders));
        require(traverses && !self.is_in_others_bin(token, &folders)?)
    }

    /// True if a listing or a notification may show this path of the volume to a user who may list its folder.
    pub(crate) fn shows(&self, token: &Token, path: &SmbPath, must_be_readable: bool) -> storage::Result<bool> {
        let shows = || {
            let handle = self.volume.open_existing(&path.base())?;
            let (passes, own) = match self.actor(token)? {
                Some(actor) => (actor.passes(handle.above()), actor.own(&unix_rights(&handle)?)),
                None => (file::traverses(token, handle.above()), of_handle::own(&self.config(), token, &handle)?),
            };
            let own = self.bounded_by_today(token, &handle, own)?;
            let passes = passes && !self.is_in_others_bin(token, &handle.with_above()?)?;
            Ok(passes && self.reaches(&handle.path()) && (!must_be_readable || own.contains(READABLE)))
        };
        match shows() {
            Err(storage::Error::NotFound | storage::Error::PathNotFound | AccessDenied) => Ok(false),
            shows => shows,
        }
    }

    /// True if a user would no longer get the rights that an open `holds`. `rights` computes the
    /// present ones, and blocks.
    pub(crate) async fn denies_now(
        &self,
        token: &Token,
        path: &SmbPath,
        holds: AccessMask,
        rights: impl FnOnce() -> storage::Result<AccessMask> + Send + 'static,
    ) -> bool {
        if !self.reaches(path) {
            return true;
        }
        // Each request is checked against the share's lists, so an open may hold more than those
        // allow.
        let needed = holds.difference(AccessMask::SYNCHRONIZE) & self.config().allows(token);
        match self.run(Cost::Long, rights).await {
            // A user who may change the permissions could get any right back.
            Ok(rights) => !rights.contains(needed) && !rights.contains(AccessMask::WRITE_DAC),
            Err(AccessDenied) => true,
            // The open of a deleted file stays, because it blocks nobody.
            Err(storage::Error::NotFound | storage::Error::PathNotFound) => false,
            Err(error) => {
                tracing::warn!(%path, %error, "cannot check an open after its user's rights have changed, so it stays");
                false
            }
        }
    }

    /// Like `Open::has_lost_rights`, for an open that waits in the table for its client. `path`
    /// is the file's in the volume, and `access` the mask that was granted.
    #[boxed]
    pub async fn has_kept_open_lost_rights(self: &Arc<Self>, token: Token, file: FileKey, path: &str, access: u32) -> bool {
        // Only a session knows the ids that the host gives a user.
        let lacks_ids = self.volume.is_unix() && self.config().unix.acting(&token, &[]).uid().is_none();
        if lacks_ids {
            return false;
        }
        let Ok(path) = SmbPath::parse(path) else { return false };
        let share = Arc::clone(self);
        let user = token.clone();
        let known = path.clone();
        let rights = move || {
            let handle = share.volume.open_known(&known, &file)?;
            share.rights(&user, Named::File(&handle), &handle.above_now()?)
        };
        self.denies_now(&token, &path, AccessMask::from_bits_retain(access), rights).await
    }
}

/// The descriptor for `tenure export samba`. Empty for a file with Unix permissions and without a list that counts.
pub(crate) fn for_samba(share: &policy::ShareSpec, handle: &Handle) -> storage::Result<Vec<u8>> {
    if handle.volume().is_unix() {
        return Ok(super::unix::stored(&unix_rights(handle)?, share.unix.lists_only)
            .map(|list| list.without_dormant_entries().to_export())
            .unwrap_or_default());
    }
    let above = handle.above_now()?;
    let mut closed = above.iter().map(|folder| Descriptor::kept(folder)).filter(Descriptor::mode_limits_x);
    let own = closed.try_fold(of_handle::keeps(share, handle)?, |own, folder| own.behind(&folder));
    Ok(own.ok_or(storage::Error::DescriptorTooLarge)?.to_export())
}
