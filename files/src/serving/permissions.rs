//! Keeps a node from serving a share whose permissions are lost, or whose Unix permissions it
//! cannot keep.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;

use policy::{Permissions, ShareSpec};
use rustix::thread::CapabilitySet;
use storage::{Abilities, History, Volume};

/// Says why the node must not serve a share. It blocks.
pub(super) fn refusal(share: &ShareSpec, established: bool) -> storage::Result<Option<String>> {
    if let Some(copy) = copy_without_attributes(&share.path, established)? {
        return Ok(Some(lost_attributes(copy)));
    }
    // Nodes cannot make `.tenure` on a read-only mount, so its absence there is no sign of a loss.
    if share.was_restored && lacks_hidden_folder(share)? && !Abilities::is_read_only_at(&share.path)? {
        let refusal = "the cluster was restored, but the share's folder lacks .tenure or a part of it, so its files may lack their ACLs: mount or \
                       restore the whole folder. To serve it as it is, remove the share and add it again";
        return Ok(Some(refusal.to_owned()));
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

/// True if a restored share's folder should have a whole `.tenure`, and has none.
fn lacks_hidden_folder(share: &ShareSpec) -> storage::Result<bool> {
    match History::of(&share.path)? {
        History::Empty => Ok(!share.may_be_empty),
        History::Unserved => Ok(true),
        History::Unprobed | History::Probed => History::lacks_generations(&share.path),
    }
}

/// Says that the copy in this folder has no ACLs.
pub(super) fn lost_attributes(copy: &Path) -> String {
    format!(
        "its folder has lost its extended attributes, and with them the ACLs that keep files private: restore it with them, or a \
         mirror with tenure backup restore-mirror. To serve the files without their ACLs, run chmod -R u-s,-t {0} and \
         rm -r {0}/.tenure/generation-*",
        copy.display()
    )
}

/// The share's folder, if it has lost its attributes. A new share may also lie inside such a copy.
fn copy_without_attributes(path: &Path, established: bool) -> storage::Result<Option<&Path>> {
    if History::has_lost_attributes(path)? {
        return Ok(Some(path));
    }
    if established {
        return Ok(None);
    }
    for above in path.ancestors().skip(1) {
        match History::has_lost_attributes(above) {
            Ok(true) => return Ok(Some(above)),
            // The node's user often lacks the right to list a folder above the share.
            Ok(false) | Err(storage::Error::AccessDenied) => {}
            Err(error) => return Err(error),
        }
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
