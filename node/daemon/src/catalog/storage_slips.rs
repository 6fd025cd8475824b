//! The warnings in a plan that only the storage can give.

use std::path::{Path, PathBuf};

use storage::MountTable;
use tenure_catalog::{Capacity, Draft, Kind, Record, folder_of, key};

use super::CatalogNode;
use super::files::on_own_thread;

const UNENFORCED: &str = "its size is only shown to clients, and not enforced: that takes CephFS";

fn size_of(share: &Record) -> Option<u64> {
    share.parsed(key::SIZE).map(|Capacity(bytes)| bytes)
}

/// For each folder, true if it is on CephFS or will be made there. It blocks.
fn are_on_ceph(folders: &[PathBuf]) -> Result<Vec<bool>, String> {
    let mounts = MountTable::read().map_err(|error| format!("the node cannot read its list of mounts: {error}"))?;
    let is_on_ceph = |folder: &PathBuf| {
        let existing = folder.ancestors().find_map(|part| part.canonicalize().ok());
        existing.is_some_and(|real| mounts.is_on_ceph(&real))
    };
    Ok(folders.iter().map(is_on_ceph).collect())
}

impl CatalogNode {
    /// Notes a folder that the change makes, and each new size that the storage does not enforce.
    pub(super) async fn note_slips_of_storage(&self, draft: &mut Draft, new_folder: Option<&Path>) {
        let mut sized = Vec::new();
        let mut folders = Vec::new();
        let mut made = None;
        for (before, after) in draft.changed() {
            let Some(share) = after.filter(|record| record.kind == Kind::Share) else { continue };
            let Some(folder) = folder_of(share) else { continue };
            if new_folder == Some(&folder) {
                made = Some((
                    share.clone(),
                    format!("the folder {} does not exist, so the node makes an empty one", folder.display()),
                ));
            }
            if size_of(share).is_some() && size_of(share) != before.as_ref().and_then(size_of) {
                sized.push(share.clone());
                folders.push(folder);
            }
        }
        if let Some((share, slip)) = made {
            draft.note_slip(&share, &slip);
        }
        // A node without an SMB server need not have the storage.
        if sized.is_empty() || self.front.is_none() {
            return;
        }
        let on_ceph = on_own_thread(move || are_on_ceph(&folders)).await;
        for (position, share) in sized.iter().enumerate() {
            match &on_ceph {
                Ok(on_ceph) if on_ceph[position] => {}
                Ok(_) => draft.note_slip(share, UNENFORCED),
                Err(why) => draft.note_slip(share, &format!("only CephFS enforces its size, and the storage is unknown: {why}")),
            }
        }
    }
}
