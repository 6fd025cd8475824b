//! Counts named streams against the quotas of their files, although they lie in `.tenure`.
//!
//! A stream has the owners of its file, so the kernel charges it to their quotas. For the quota of a folder below the root, the nodes keep the account:
//! `.tenure/charges/FOLDER/STREAM` is an empty file with a hole, one byte long for each KiB of the stream. CephFS sums those sizes up by itself.

use std::fs::File;
use std::os::fd::AsFd;
use std::sync::atomic::Ordering;

use lease::FileId;
use rustix::io::Errno;

use super::{CEPH_USED, LimitedFolder, number};
use crate::error::{Error, Result};
use crate::handle::{Handle, OpenStream};
use crate::metadata::{identity, xattr};
use crate::names::directory::{self, open_directory};
use crate::names::hidden_folder;
use crate::sys::{self, AtFlags, FileType, Gid, Mode, OFlags, Uid, fchown, openat, statat, unlinkat};
use crate::volume::Volume;

const CHARGES: &str = "charges";
/// The paths in that folder of a stream's charges, one in a line.
const CHARGED_XATTR: &str = "user.tenure.charged";
const UNIT_BYTES: u64 = 1024;
/// A stream of up to this size is not charged. The extended attributes of an empty file take as much, and no quota of CephFS counts them.
const FREE_STREAM_BYTES: u64 = 4096;
/// A file of up to this size is not checked against the charges, because that takes several round trips.
const UNCHECKED_FILE_BYTES: u64 = 64 << 10;
/// Up to this number of charges the node adds them up itself, because the sum of CephFS is seconds old.
const SUMMED_MAX: usize = 64;

impl Handle {
    /// Fails as a quota does unless the data may grow to this size. It charges a stream for that size.
    pub(crate) fn make_room(&self, end: u64) -> Result<()> {
        if !self.volume.mount().allows_size(end) {
            return Err(Errno::FBIG.into());
        }
        if end <= self.room_until.load(Ordering::Relaxed) {
            return Ok(());
        }
        let room_until = match &self.stream {
            Some(stream) => self.give_to_owner(&stream.file).and_then(|()| self.charge(stream, end))?,
            None if end <= UNCHECKED_FILE_BYTES => return Ok(()),
            None => self.room_beside_streams()?,
        };
        self.room_until.store(room_until, Ordering::Relaxed);
        if self.stream.is_none() && end > room_until { Err(Errno::DQUOT.into()) } else { Ok(()) }
    }

    /// The size up to which a file can grow in what the streams leave of its quotas.
    fn room_beside_streams(&self) -> Result<u64> {
        if !self.volume.has_folder_quotas()? || self.volume.charges_at(".")?.is_none() {
            return Ok(u64::MAX);
        }
        let own = self.size()?;
        // CephFS may not have counted the last writes to this file yet.
        let room = |folder: &LimitedFolder| own + folder.quota().free_bytes.saturating_sub(own.saturating_sub(folder.used_bytes));
        Ok(self.limited_folders()?.iter().filter(|folder| folder.charged_bytes > 0).map(room).min().unwrap_or(u64::MAX))
    }

    /// Charges a stream for this size. Returns the size up to which it needs no further charge, even if another handle shortens it.
    fn charge(&self, stream: &OpenStream, end: u64) -> Result<u64> {
        if end <= FREE_STREAM_BYTES {
            return Ok(FREE_STREAM_BYTES);
        }
        let _turn = self.large_write.lock();
        let limited = self.limited_folders()?;
        let limited: Vec<_> = limited.iter().filter_map(|folder| Some((folder.id?.to_string(), folder.quota()))).collect();
        if limited.is_empty() {
            return Ok(u64::MAX);
        }
        let (units, name) = (end.max(self.size()?).div_ceil(UNIT_BYTES), stream.id.to_string());
        let paths: Vec<String> = limited.iter().map(|(folder, _)| format!("{folder}/{name}")).collect();
        if xattr::get(&stream.file, CHARGED_XATTR)?.as_deref() != Some(paths.join("\n").as_bytes()) {
            self.volume.lower_charges(&stream.file, 0)?;
            xattr::set(&stream.file, CHARGED_XATTR, paths.join("\n").as_bytes())?;
        }
        let (charges, mut growing) = (hidden_folder::directory(self.volume.hidden(), CHARGES)?, Vec::new());
        for (folder, quota) in limited {
            let charge = open_charge(hidden_folder::directory(&charges, &folder)?, &name, OFlags::CREATE)?;
            let more = units.saturating_sub(identity::synced_facts(&charge)?.stx_size);
            if more > quota.free_bytes / UNIT_BYTES {
                return Err(Errno::DQUOT.into());
            }
            growing.extend((more > 0).then_some(charge));
        }
        growing.iter().try_for_each(|charge| sys::set_len(charge, units))?;
        Ok(FREE_STREAM_BYTES)
    }

    /// Gives a stream the owners of this file, if the volume has Unix permissions.
    pub(crate) fn give_to_owner(&self, stream: impl AsFd) -> Result<()> {
        if !self.volume.is_unix() {
            return Ok(());
        }
        let (file, own) = (identity::facts(&self.file)?, identity::facts(&stream)?);
        if (file.stx_uid, file.stx_gid) != (own.stx_uid, own.stx_gid) {
            fchown(stream, Some(Uid::from_raw(file.stx_uid)), Some(Gid::from_raw(file.stx_gid)))?;
        }
        Ok(())
    }

    /// Gives all streams of this file its owners, after those have changed.
    pub(crate) fn give_streams_to_owner(&self) -> Result<()> {
        let Some(streams) = self.volume.stream_directory(self.id)? else { return Ok(()) };
        for name in directory::stream_names(&streams)? {
            match directory::open_entry(&streams, &name?, FileType::RegularFile, false) {
                Err(Error::NotFound) => {}
                stream => self.give_to_owner(&stream?.fd)?,
            }
        }
        Ok(())
    }
}

fn open_charge(folder: impl AsFd, path: &str, more: OFlags) -> Result<File> {
    Ok(openat(folder, path, OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC | more, Mode::RUSR | Mode::WUSR)?.into())
}

impl Volume {
    /// Opens the folder of the charges, or one in it. None if no stream has been charged there.
    fn charges_at(&self, path: &str) -> Result<Option<std::os::fd::OwnedFd>> {
        if self.is_bare() {
            return Ok(None);
        }
        match open_directory(self.hidden(), format!("{CHARGES}/{path}")) {
            Err(Errno::NOENT) => Ok(None),
            opened => Ok(Some(opened?)),
        }
    }

    /// The bytes of all streams that are charged to a folder.
    pub(super) fn charged_to(&self, folder: FileId) -> Result<u64> {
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
                open_charge(&charges, path, OFlags::empty())
                    .and_then(|charge| Ok(sys::set_len(&charge, bytes.div_ceil(UNIT_BYTES))?))
            };
            lowered.or_else(|error| if error == Error::NotFound { Ok(()) } else { Err(error) })?;
        }
        Ok(())
    }
}
