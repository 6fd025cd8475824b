//! Makes a share's key `size` a quota of CephFS, and gives the folder its former quota back when the key goes.

use super::{CEPH_QUOTA, LimitedFolder, Quota};
use crate::base::error::Result;
use crate::handle::Handle;
use crate::mount::xattr;
use crate::volume::charges::number;

/// Decimal numbers with spaces between them: the quota that the folder had before, or 0, and then the quotas that nodes have set.
const NOTE_XATTR: &str = "user.tenure.quota";

/// The quota that Ceph's administrator has given a folder, or 0. `now` is its present quota.
fn administrators_quota(note: Option<&[u8]>, now: u64) -> u64 {
    let noted: Vec<u64> =
        String::from_utf8_lossy(note.unwrap_or_default()).split(' ').filter_map(|text| text.parse().ok()).collect();
    noted.first().copied().filter(|_| noted.contains(&now)).unwrap_or(now)
}

/// The lower of a key `size` and the administrator's quota. CephFS writes 0 for no quota.
fn lower_quota(size: Option<u64>, of_others: u64) -> u64 {
    size.filter(|size| of_others == 0 || *size < of_others).unwrap_or(of_others)
}

impl Handle {
    /// This folder's quotas, with the one that a node set earlier replaced by `bytes`.
    pub fn quotas_with_size(&self, bytes: Option<u64>) -> Result<Vec<Quota>> {
        let mut limited = self.limited_folders()?;
        if let Some(nearest) = limited.first_mut()
            && self.volume.is_on_ceph()?
            && number(&self.file, CEPH_QUOTA)? == Some(nearest.size_bytes)
        {
            let of_others = administrators_quota(xattr::get(&self.file, NOTE_XATTR)?.as_deref(), nearest.size_bytes);
            nearest.size_bytes = lower_quota(bytes, of_others);
        }
        Ok(limited.iter().filter(|folder| folder.size_bytes > 0).map(LimitedFolder::quota).collect())
    }

    /// Limits this folder to a size, or lifts that limit. A lower quota of Ceph's administrator stays. It does nothing outside CephFS.
    pub fn limit_size(&self, bytes: Option<u64>) -> Result<()> {
        if !self.volume.is_on_ceph()? || self.volume.is_read_only() {
            return Ok(());
        }
        let note = xattr::get(&self.file, NOTE_XATTR)?;
        if bytes.is_none() && note.is_none() {
            return Ok(());
        }
        let now = number(&self.file, CEPH_QUOTA)?.unwrap_or_default();
        let of_others = administrators_quota(note.as_deref(), now);
        let wanted = lower_quota(bytes, of_others);
        if wanted != now {
            // The note comes first and has both quotas, so that a node which dies here leaves none that looks like the administrator's.
            xattr::set(&self.file, NOTE_XATTR, format!("{of_others} {now} {wanted}").as_bytes())?;
            xattr::set(&self.file, CEPH_QUOTA, wanted.to_string().as_bytes())?;
        }
        match (wanted == of_others, wanted == now) {
            (true, true) if note.is_none() => Ok(()),
            (true, _) => xattr::remove(&self.file, NOTE_XATTR),
            (false, true) => Ok(()),
            (false, false) => xattr::set(&self.file, NOTE_XATTR, format!("{of_others} {wanted}").as_bytes()),
        }
    }
}
