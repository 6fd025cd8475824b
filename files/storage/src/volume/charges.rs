//! The account of the named streams below a folder with a quota, which the file system cannot keep
//! because the streams lie in `.tenure`.
//!
//! `.tenure/charges/FOLDER/STREAM` is an empty file with a hole, one byte long for each KiB of the
//! stream. CephFS sums those sizes up by itself.

use std::os::fd::AsFd;

use lease::FileId;
use rustix::io::Errno;

use super::Volume;
use crate::base::error::{Error, Result, if_found};
use crate::base::sys::{self, AtFlags, FileType, OFlags, statat, unlinkat};
use crate::mount::folder::{open_if_there, open_private};
use crate::mount::{self, xattr};

pub(crate) const CHARGES: &str = "charges";

/// The paths in that folder of a stream's charges, one in a line.
pub(crate) const CHARGED_XATTR: &str = "user.tenure.charged";

pub(crate) const UNIT_BYTES: u64 = 1024;

/// A stream of up to this size is not charged. The extended attributes of an empty file take as much, and no quota of CephFS counts them.
pub(crate) const FREE_STREAM_BYTES: u64 = 4096;
/// Up to this number of charges the node adds them up itself, because the sum of CephFS is seconds old.
const SUMMED_MAX: usize = 64;
pub(crate) const CEPH_USED: &str = "ceph.dir.rbytes";

pub(crate) fn number(folder: impl AsFd, attribute: &str) -> Result<Option<u64>> {
    Ok(xattr::get(folder, attribute)?.and_then(|value| String::from_utf8_lossy(&value).trim_end_matches('\0').trim().parse().ok()))
}

impl Volume {
    /// True if its file system can have quotas on folders, and the node can read them.
    pub(crate) fn has_folder_quotas(&self) -> Result<bool> {
        if self.mount().is_remote() { self.is_on_ceph() } else { mount::has_disk_quotas(self.root_fd()) }
    }

    /// Opens the folder of the charges, or one in it. None if no stream has been charged there.
    pub(crate) fn charges_at(&self, path: &str) -> Result<Option<std::os::fd::OwnedFd>> {
        if self.is_bare() {
            return Ok(None);
        }
        open_if_there(self.hidden(), format!("{CHARGES}/{path}"))
    }

    /// The bytes of all streams that are charged to a folder.
    pub(crate) fn charged_to(&self, folder: FileId) -> Result<u64> {
        let Some(charges) = self.charges_at(&folder.to_string())? else { return Ok(0) };
        let mut units = 0_u64;
        for (count, entry) in sys::list(&charges)?.enumerate() {
            if count == SUMMED_MAX && self.is_on_ceph()? {
                units = units.max(number(&charges, CEPH_USED)?.unwrap_or_default());
                break;
            }
            match statat(&charges, entry?.file_name(), AtFlags::SYMLINK_NOFOLLOW) {
                Ok(facts) if FileType::from_raw_mode(facts.st_mode).is_file() => units += facts.st_size.cast_unsigned(),
                Ok(_) | Err(Errno::NOENT) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(units.saturating_mul(UNIT_BYTES))
    }

    /// Lowers the charges of a stream to this size.
    pub(crate) fn lower_charges(&self, stream: impl AsFd, bytes: u64) -> Result<()> {
        let Some(charges) = self.has_folder_quotas()?.then(|| self.charges_at(".")).transpose()?.flatten() else { return Ok(()) };
        let paths = xattr::get(stream, CHARGED_XATTR)?.unwrap_or_default();
        // A user of the host who has the stream open could have written any path.
        for path in String::from_utf8_lossy(&paths).lines().filter(|path| !path.contains("..") && !path.starts_with('/')) {
            let lowered = if bytes <= FREE_STREAM_BYTES {
                unlinkat(&charges, path, AtFlags::empty()).map_err(Error::from)
            } else {
                open_private(&charges, path, OFlags::WRONLY)
                    .and_then(|charge| Ok(sys::set_len(&charge, bytes.div_ceil(UNIT_BYTES))?))
            };
            if_found(lowered)?;
        }
        Ok(())
    }
}
