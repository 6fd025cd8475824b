//! Keeps a node from serving a share whose permissions are lost, or whose Unix permissions it
//! cannot keep.

use std::sync::LazyLock;

use policy::{Permissions, ShareSpec};
use rustix::thread::CapabilitySet;
use storage::{History, Volume};

/// Says why the node must not serve a share. It blocks.
pub(super) fn refusal(share: &ShareSpec, established: bool) -> storage::Result<Option<String>> {
    if History::has_lost_attributes(&share.path)? {
        return Ok(Some(format!(
            "its folder has lost its extended attributes, and with them the ACLs that keep files private: restore it with them. \
             To serve the files without their ACLs, run rm -r {}/.tenure/generation-*",
            share.path.display()
        )));
    }
    if share.permissions != Some(Permissions::Unix) {
        return Ok(None);
    }
    if !may_chown() {
        let refusal = "permissions = \"unix\" needs a node that runs as root with CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER and \
                       CAP_FSETID: copy /usr/share/tenure/unix-permissions.conf to /etc/systemd/system/tenure.service.d";
        return Ok(Some(refusal.to_owned()));
    }
    if !established {
        Volume::keep_creation_time(&share.path)?;
    }
    Ok(None)
}

/// True if this process can change a file's owner, and still change that file. FUSE daemons look at
/// the uid, and not at capabilities.
pub fn may_chown() -> bool {
    static MAY: LazyLock<bool> = LazyLock::new(|| {
        let needed = CapabilitySet::CHOWN | CapabilitySet::DAC_OVERRIDE | CapabilitySet::FOWNER | CapabilitySet::FSETID;
        rustix::process::geteuid().is_root() && rustix::thread::capabilities(None).is_ok_and(|own| own.effective.contains(needed))
    });
    *MAY
}
