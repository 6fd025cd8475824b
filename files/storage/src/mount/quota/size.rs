//! Makes a share's key `size` a quota of CephFS, and gives the folder its former quota back when the key goes.

use super::{CEPH_QUOTA, number};
use crate::error::Result;
use crate::handle::Handle;
use crate::metadata::xattr;

/// Decimal numbers with spaces between them: the quota that the folder had before, or 0, and then the quotas that nodes have set.
const NOTE_XATTR: &str = "user.tenure.quota";

impl Handle {
    /// Limits this folder to a size, or lifts that limit. A lower quota of Ceph's administrator stays. It does nothing outside CephFS.
    #[doc(hidden)]
    pub fn limit_size(&self, bytes: Option<u64>) -> Result<()> {
        if !self.volume.is_on_ceph()? || self.volume.is_read_only() {
            return Ok(());
        }
        let note = xattr::get(&self.file, NOTE_XATTR)?;
        if bytes.is_none() && note.is_none() {
            return Ok(());
        }
        let now = number(&self.file, CEPH_QUOTA)?.unwrap_or_default();
        let noted: Vec<u64> =
            String::from_utf8_lossy(note.as_deref().unwrap_or_default()).split(' ').filter_map(|text| text.parse().ok()).collect();
        let of_others = noted.first().copied().filter(|_| noted.contains(&now)).unwrap_or(now);
        let wanted = bytes.filter(|bytes| of_others == 0 || *bytes < of_others).unwrap_or(of_others);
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
