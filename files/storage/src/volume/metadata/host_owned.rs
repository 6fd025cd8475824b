//! With Windows permissions: the protection that the host or Samba has given a file without an ACL
//! of ours.
//!
//! A node may be able to open files that its clients must not. So the volume gives the Unix
//! permissions of another user's file in place of its descriptor. They are never stored.

use std::os::fd::AsFd;

use lease::FileId;

use super::records::Extra;
use crate::base::error::Result;
use crate::base::formats::ntacl;
use crate::base::formats::unix_rights::{OF_HOST_USER, UnixRights};
use crate::base::identity;
use crate::base::sys::Statx;
use crate::mount::xattr;
use crate::volume::Volume;

/// SE_DACL_PRESENT, in the third byte of a descriptor (MS-DTYP 2.4.6).
const DACL_PRESENT: u8 = 0x04;

/// A damaged descriptor counts as an ACL, which admits only administrators.
pub(crate) fn has_acl(descriptor: &[u8]) -> bool {
    match descriptor {
        [] => false,
        [1, _, control, ..] => control & DACL_PRESENT != 0,
        _ => true,
    }
}

fn as_descriptor(rights: &UnixRights) -> Vec<u8> {
    [&[OF_HOST_USER], &rights.encode()[..]].concat()
}

impl Volume {
    /// The descriptor that counts for an open file. A caller that has the file's `facts` saves a
    /// call to the storage.
    pub(crate) fn windows_descriptor(&self, file: impl AsFd, id: FileId, facts: Option<&Statx>) -> Result<Vec<u8>> {
        let stored = self.extra(&file, id, Extra::SecurityDescriptor)?;
        if has_acl(&stored) {
            return Ok(stored);
        }
        let facts = match facts {
            Some(facts) => *facts,
            None => identity::facts(&file)?,
        };
        if !stored.is_empty() && self.node_user().owns(&facts) {
            return Ok(stored);
        }
        let is_own = self.node_user().may_serve_openly(&facts);
        let names = xattr::Names::of(&file)?;
        let of_samba = self.acl_attribute_among(&names);
        if stored.is_empty() && of_samba.is_none() && self.has_acl_mark(&facts) {
            return Ok(as_descriptor(&UnixRights::for_lost_acl(&facts)));
        }
        if is_own && of_samba.is_none() {
            return Ok(stored);
        }
        let mut rights = UnixRights::of_host(&file, &facts, &names)?;
        if let Some(name) = of_samba
            && let Some(value) = xattr::get(&file, name)?
        {
            // smbd ignores its ACL after a chmod on the host. Here it still counts, because
            // without it nothing would protect a file of the node's user.
            rights.descriptor = ntacl::decode(&value, &rights).unwrap_or_default().descriptor;
        }
        Ok(if is_own { rights.descriptor } else { as_descriptor(&rights) })
    }

    /// The descriptor in a file's bundle, if nothing else has to be read to know that it counts.
    pub(crate) fn bundled_descriptor_if_final(&self, bundled: Option<Vec<u8>>, facts: &Statx) -> Option<Vec<u8>> {
        bundled.filter(|descriptor| !self.is_unix() && (has_acl(descriptor) || self.node_user().may_serve_openly(facts)))
    }
}

/// Tells the node's own files from those of the host's users.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeUser {
    uid: u32,
    /// The owner of the hidden folder. Storage that squashes root gives the node's files that uid,
    /// and a node that runs as root may once have run as another user.
    first_uid: u32,
    top_inode: u64,
}

impl NodeUser {
    pub(crate) fn new(top: &Statx, hidden: Option<impl AsFd>) -> Result<NodeUser> {
        let uid = rustix::process::geteuid().as_raw();
        let first_uid = match hidden {
            Some(hidden) => identity::facts(hidden)?.stx_uid,
            None => uid,
        };
        Ok(NodeUser { uid, first_uid, top_inode: top.stx_ino })
    }

    /// A top folder of root counts as the node's, because Kubernetes hands volumes over so.
    pub(crate) fn owns(self, facts: &Statx) -> bool {
        [self.uid, self.first_uid].contains(&facts.stx_uid) || facts.stx_uid == 0 && facts.stx_ino == self.top_inode
    }

    /// True if the mode of a file without a descriptor does not count. Under a node that runs as
    /// root, the administrator's private files have the node's uid, and differ only by their mode.
    pub(super) fn may_serve_openly(self, facts: &Statx) -> bool {
        let has_bits = |bits: u16| facts.stx_mode & bits != 0;
        let is_private = !has_bits(0o007) && (!has_bits(0o070) || facts.stx_gid != 0);
        self.owns(facts) && !(facts.stx_uid == 0 && is_private && facts.stx_ino != self.top_inode)
    }
}
