//! Reserves space for a file.
//!
//! An `fallocate` that runs out of space keeps the blocks that it got, and leaves the file system
//! full. Freeing the blocks could drop another node's write. So the node checks for space first.

use std::fs::File;
use std::ops::Range;

use rustix::io::Errno;

use super::write::set_written;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::stat::STAT_BLOCK_BYTES;
use crate::base::sys::{FallocateFlags, SeekFrom, Statx, fallocate, seek};
use crate::handle::Handle;
use crate::volume::Space;

/// Reservations below this size skip the quota check, because reading quotas can start a program.
const QUOTA_CHECK_BYTES_MIN: u64 = 1 << 20;
/// The file system needs at most one byte of block metadata for this number of data bytes.
const DATA_BYTES_PER_METADATA_BYTE: u64 = 256;

fn allocated(facts: &Statx) -> u64 {
    facts.stx_blocks.saturating_mul(STAT_BLOCK_BYTES)
}

/// The bytes of a range that lie in holes. A reserved but unwritten block counts as a hole.
fn holes_in(file: &File, range: Range<u64>) -> Result<u64> {
    let (mut at, mut holes) = (range.start, 0);
    while at < range.end {
        let data = match seek(file, SeekFrom::Data(at)) {
            Err(Errno::NXIO) => range.end,
            data => data?.min(range.end),
        };
        holes += data - at;
        at = if data < range.end { seek(file, SeekFrom::Hole(data))?.max(data + 1) } else { data };
    }
    Ok(holes)
}

impl Handle {
    /// Sets the stream's allocation size (MS-FSA 2.1.5.15.1). A size below the stream's length
    /// truncates the stream. A larger size reserves space and keeps the last write time.
    ///
    /// Reserving is best effort: without `fallocate`, each write allocates its own space.
    pub fn allocate(&self, bytes: u64) -> Result<()> {
        let facts = self.refresh(self.data()?)?;
        if bytes < facts.stx_size {
            return self.set_len(bytes);
        }
        self.before_change()?;
        let before = identity::facts(&self.file)?;
        // Blocks past the end of the file stay, because freeing them could drop a concurrent write.
        if bytes > allocated(&facts) {
            self.check_space(0..bytes, &facts)?;
            self.require_write_access()?;
            let data = self.data()?;
            match fallocate(data, FallocateFlags::KEEP_SIZE, 0, bytes) {
                Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
                Err(errno) => return Err(errno.into()),
            }
            let mount = self.volume.mount();
            if mount.attribute_blocks() > 0 && allocated(&self.refresh(data)?) < bytes {
                // This file has no attribute block, so a data block is counted as one. Reserve
                // extra to compensate. A failure is harmless: the client has its space already.
                fallocate(data, FallocateFlags::KEEP_SIZE, bytes, mount.attribute_blocks() * STAT_BLOCK_BYTES).ok();
            }
        }
        // The request counts as a change to the file, even if no block was allocated.
        set_written(&self.file, &before)
    }

    /// Reserves space for a range, and extends the file to the end of the range. Fails with
    /// [`Error::Unsupported`] if the file system cannot reserve space.
    pub fn reserve(&self, offset: u64, length: u64) -> Result<()> {
        self.check_space(offset..offset.saturating_add(length), &self.refresh(self.data()?)?)?;
        self.change_data(|file| match fallocate(file, FallocateFlags::empty(), offset, length) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Err(Error::Unsupported),
            Err(errno) => Err(errno.into()),
            Ok(()) => self.note_fallocate(file),
        })
    }

    /// Fails unless the stream could have this allocation size after it is emptied.
    pub fn check_allocation(&self, bytes: u64) -> Result<()> {
        let facts = self.refresh(self.data()?)?;
        // This includes the metadata of all blocks, as `allocate` will after the truncation.
        let missing = bytes.saturating_add(bytes / DATA_BYTES_PER_METADATA_BYTE).saturating_sub(allocated(&facts));
        self.check_free(missing, &facts).and_then(|()| self.make_room(bytes))
    }

    /// Fails unless the file system and the quotas have room for the blocks that a range lacks.
    fn check_space(&self, range: Range<u64>, facts: &Statx) -> Result<()> {
        // In a file without holes, the allocated blocks cover one range from offset 0.
        let missing = if allocated(facts) >= facts.stx_size {
            range.end.saturating_sub(range.start.max(allocated(facts)))
        } else {
            holes_in(self.data()?, range.clone())?
        };
        self.check_free(missing.saturating_add(missing / DATA_BYTES_PER_METADATA_BYTE), facts)?;
        self.make_room(range.end)
    }

    fn check_free(&self, needed: u64, facts: &Statx) -> Result<()> {
        let space = Space::of(self.data()?)?;
        // A node that cannot read the quotas has a warning about that already.
        let quotas = (needed >= QUOTA_CHECK_BYTES_MIN).then(|| self.owner_quotas(facts.stx_uid, facts.stx_gid).unwrap_or_default());
        let free = space.available_units.saturating_mul(space.unit_bytes);
        if needed > free {
            return Err(Error::DiskFull);
        }
        if quotas.iter().flatten().any(|quota| needed > quota.free_bytes) {
            return Err(Errno::DQUOT.into());
        }
        Ok(())
    }
}
