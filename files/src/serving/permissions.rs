//! Keeps a node from serving a share whose permissions are lost, or whose Unix permissions it
//! cannot keep.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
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
                       CAP_FSETID: run tenure node privileges unix on its machine";
        return Ok(Some(refusal.to_owned()));
    }
    if !established {
        Volume::keep_creation_time(&share.path)?;
    }
    Ok(None)
}

/// Says so if the node's uid is the reason why it cannot use a share's folder. It blocks.
pub(super) fn other_uid(folder: &Path) -> Option<String> {
    let own = rustix::process::geteuid().as_raw();
    // The caller reports its own error if neither can be seen.
    let owner = folder.join(".tenure").symlink_metadata().or_else(|_| folder.metadata()).ok()?.uid();
    let advice = match owner {
        _ if owner == own || may_chown() => return None,
        0 => "give the folder to the node's user, or run tenure node privileges unix on each machine",
        _ => "all nodes need the same uid, which tenure node privileges sets on a machine",
    };
    Some(format!("the node runs as uid {own}, and the folder or its .tenure belongs to uid {owner}: {advice}"))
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
