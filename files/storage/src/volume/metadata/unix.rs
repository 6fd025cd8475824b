//! Reads the owner, mode and ACLs of a file, and the access list that is stored beside them.
//!
//! The daemon of GlusterFS keeps them for a second after another node has changed them, and no call
//! refreshes a folder there without changing its `ctime`. So the node that changes a folder's
//! permissions stores the new `ctime` in an extended attribute, which the daemon does not cache.
//! Another node refreshes the folder only while its mount shows no later `ctime`.

#[cfg(test)]
mod tests;

use std::os::fd::AsFd;

use lease::FileId;

use super::ids;
use super::records::Extra;
use crate::base::error::{Error, Result};
use crate::base::formats::acl::Acl;
use crate::base::formats::ntacl::{self, XATTRS};
use crate::base::formats::transition::Transition;
use crate::base::formats::unix_rights::UnixRights;
use crate::base::identity;
use crate::base::stat::Kind;
use crate::base::sys::{Statx, fchown};
use crate::mount::entries::store_hint;
use crate::mount::late_errors::LateErrors;
use crate::mount::{Cache, Caches, xattr};
use crate::volume::Volume;
use crate::volume::cache::item::Item;

pub(crate) const ACCESS_ACL: &str = "system.posix_acl_access";

pub(crate) const DEFAULT_ACL: &str = "system.posix_acl_default";

/// The hash of the Unix permissions that the file had when a client set its list. So `chmod` on the host cancels the list, as under smbd.
pub(crate) const STAMP_XATTR: &str = "user.tenure.stamp";

/// The folder's `ctime` after a node last changed its permissions: nanoseconds since 1970, little-endian.
const CHANGED_XATTR: &str = "user.tenure.chmod";

impl UnixRights {
    /// The permissions without a descriptor.
    pub(crate) fn of_host(file: impl AsFd, facts: &Statx, names: &xattr::Names) -> Result<UnixRights> {
        let acl = |name| {
            if !names.has(name) {
                return Ok(Acl::default());
            }
            Acl::decode(&xattr::get(&file, name)?.unwrap_or_default()).ok_or(Error::Unsupported)
        };
        let (access, default) = (acl(ACCESS_ACL)?, acl(DEFAULT_ACL)?);
        let mode = facts.stx_mode.into();
        Ok(UnixRights { uid: facts.stx_uid, gid: facts.stx_gid, mode, access, default, ..UnixRights::default() })
    }
}

/// The ACL of a special file.
pub(crate) fn access_acl_at(path: &std::path::Path) -> Result<Acl> {
    xattr::get_at(path, ACCESS_ACL)?.map_or(Ok(Acl::default()), |bytes| Acl::decode(&bytes).ok_or(Error::Unsupported))
}

impl Volume {
    /// Reads the permissions of an open file. A list that a client has set through a node replaces Samba's.
    pub(crate) fn unix_rights(&self, file: impl AsFd, id: FileId, is_synced: bool) -> Result<UnixRights> {
        self.unix_rights_with(&file, id, &self.facts_for_rights(&file, is_synced)?)
    }

    pub(crate) fn facts_for_rights(&self, file: impl AsFd, is_synced: bool) -> Result<Statx> {
        let is_current = is_synced || self.mount().caches() == Caches::default();
        if is_current { identity::facts(file) } else { identity::synced_facts(file) }
    }

    /// Like [`unix_rights`](Volume::unix_rights), with the owners and the mode in `facts`.
    pub(crate) fn unix_rights_with(&self, file: impl AsFd, id: FileId, facts: &Statx) -> Result<UnixRights> {
        let names = xattr::Names::of(&file)?;
        let mut rights = UnixRights::of_host(&file, facts, &names)?;
        let stamp = if names.has(STAMP_XATTR) { xattr::get(&file, STAMP_XATTR)? } else { None };
        if let Some(transition) = stamp.as_deref().and_then(Transition::decode) {
            let stored = transition.stored_acl_of(&rights);
            rights.descriptor = self.resolve_descriptor(stored.descriptor)?;
            rights.is_cancelled = stored.is_cancelled;
        } else if let Some(name) = self.acl_attribute_among(&names)
            && stamp.is_none()
            && let Some(stored) = xattr::get(&file, name)?
        {
            let stored = ntacl::decode(&stored, &rights).unwrap_or_default();
            rights.descriptor = stored.descriptor;
            // Samba's hash covers the POSIX ACLs. If this mount hides them, the stored ACL has to count, or its denials would be lost.
            rights.is_cancelled = stored.is_cancelled && xattr::is_supported(&file, ACCESS_ACL)?;
        } else if names.has(Extra::SecurityDescriptor.xattr()) {
            rights.is_cancelled = stamp.is_some_and(|stamp| !ntacl::is_hash_of(&stamp, &rights));
            rights.descriptor = self.extra(&file, id, Extra::SecurityDescriptor)?;
        } else if names.has(ids::ID_XATTR) {
            // The file may have been made while its share had Windows permissions.
            rights.descriptor = self.bundled_descriptor(&file, id)?.unwrap_or_default();
        }
        Ok(rights)
    }

    /// Fails if the mount has accepted a chown(2) or chmod(2), and the file does not have these owners or this mode.
    pub(crate) fn confirm_rights(&self, file: impl AsFd, (uid, gid): (Option<u32>, Option<u32>), mode: Option<u32>) -> Result<()> {
        // Elsewhere a difference can only come from another client's change.
        if !self.mount().ignores_owners() {
            return Ok(());
        }
        let facts = identity::synced_facts(file)?;
        let has_owners = uid.is_none_or(|uid| uid == facts.stx_uid) && gid.is_none_or(|gid| gid == facts.stx_gid);
        let has_mode = mode.is_none_or(|mode| (mode ^ u32::from(facts.stx_mode)).trailing_zeros() >= 9);
        if has_owners && has_mode { Ok(()) } else { Err(Error::Unsupported) }
    }

    /// The attribute that has the ACL of a file with these attributes, if it has one.
    pub(crate) fn acl_attribute_among(&self, names: &xattr::Names) -> Option<&str> {
        match self.acl_attribute() {
            Some(name) => names.has(name).then_some(name),
            None => XATTRS.into_iter().find(|name| names.has(name)),
        }
    }

    /// Has the mount's daemon fetch the owner, mode and ACL again, if it may have old ones.
    pub(crate) fn refresh_rights(&self, file: impl AsFd, kind: Kind, item: Option<&Item>, late_errors: &LateErrors) -> Result<()> {
        if self.mount().caches().data != Cache::Daemon {
            return Ok(());
        }
        if kind != Kind::Directory {
            return self.refresh(file, item, Cache::Daemon, late_errors).map(drop);
        }
        let changed = xattr::get(&file, CHANGED_XATTR)?.and_then(|bytes| bytes.try_into().ok()).map(i64::from_le_bytes);
        if let Some(changed) = changed
            && identity::nanoseconds(identity::synced_facts(&file)?.stx_ctime) <= changed
        {
            // The daemon has to pass this call to its servers, and their answer replaces what it has cached.
            match fchown(&file, None, None).map_err(Error::from) {
                // No node changes permissions through such a mount.
                Ok(()) | Err(Error::WriteProtected) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Tells the other nodes that this one has changed the permissions of a file or folder.
    pub(crate) fn note_rights_changed(&self, file: impl AsFd, kind: Kind) -> Result<()> {
        if self.mount().caches().data != Cache::Daemon || kind != Kind::Directory {
            return Ok(());
        }
        let changed = identity::nanoseconds(identity::synced_facts(&file)?.stx_ctime);
        store_hint(file, CHANGED_XATTR, &changed.to_le_bytes())
    }
}
