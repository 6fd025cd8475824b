//! Reserves space for a file.
//!
//! A file system that cannot give all of a range keeps what it has found, and nobody else can write
//! then. Freeing those blocks could drop a write of another node. So the node refuses beforehand.

use std::fs::File;
use std::ops::Range;

use rustix::fs::{FallocateFlags, SeekFrom, Statx, fallocate, seek};
use rustix::io::Errno;

use super::write::set_written;
use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::metadata::identity;
use crate::metadata::stat::STAT_BLOCK_BYTES;
use crate::volume::Space;

/// A smaller reservation does not look at its owner's quotas, because that can start a program.
const QUOTAS_FROM_BYTES: u64 = 1 << 20;
/// The file system needs at most one byte in so many for its own record of the blocks.
const BYTES_PER_RECORD_BYTE: u64 = 256;

fn allocated(facts: &Statx) -> u64 {
    facts.stx_blocks.saturating_mul(STAT_BLOCK_BYTES)
}

/// The bytes of a range that have no data. A block that is only reserved counts among them.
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
    /// Sets what the host keeps for the stream (MS-FSA 2.1.5.15.1): more than there is keeps room, less cuts the stream off. Room is no data:
    /// when that was written stays as it was.
    ///
    /// Room is best effort: where the file system can not keep any, writes get it when they come.
    pub fn allocate(&self, bytes: u64) -> Result<()> {
        let data = self.data()?;
        let facts = self.refresh(data)?;
        if bytes < facts.stx_size {
            return self.set_len(bytes);
        }
        self.before_change()?;
        let before = identity::facts(&self.file)?;
        // What is kept behind the end stays: cutting it off would take along what somebody writes there at this moment.
        if bytes > allocated(&facts) {
            self.check_space(0..bytes, &facts)?;
            match fallocate(data, FallocateFlags::KEEP_SIZE, 0, bytes) {
                Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
                Err(errno) => return Err(errno.into()),
            }
            let mount = self.volume.mount();
            if mount.attribute_blocks() > 0 && allocated(&self.refresh(data)?) < bytes {
                // This file has no block for attributes, so one of its data is taken for that. The client has the room that it asked for either way.
                fallocate(data, FallocateFlags::KEEP_SIZE, bytes, mount.attribute_blocks() * STAT_BLOCK_BYTES).ok();
            }
        }
        // The client has changed something of the file, even where the host had nothing to do.
        set_written(&self.file, &before)
    }

    /// Reserves the space of a range, and extends the file to its end. Fails with [`Error::Unsupported`] if the host cannot promise that space.
    #[doc(hidden)]
    pub fn reserve(&self, offset: u64, length: u64) -> Result<()> {
        self.check_space(offset..offset.saturating_add(length), &self.refresh(self.data()?)?)?;
        self.change_data(|file| match fallocate(file, FallocateFlags::empty(), offset, length) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Err(Error::Unsupported),
            reserved => Ok(reserved?),
        })
    }

    /// Fails unless the file system and the quotas have room for the blocks that a range lacks.
    fn check_space(&self, range: Range<u64>, facts: &Statx) -> Result<()> {
        let data = self.data()?;
        // A file without holes has its blocks from its start on.
        let missing = if allocated(facts) >= facts.stx_size {
            range.end.saturating_sub(range.start.max(allocated(facts)))
        } else {
            holes_in(data, range.clone())?
        };
        let (space, needed) = (Space::of(data)?, missing.saturating_add(missing / BYTES_PER_RECORD_BYTE));
        // A node that cannot read the quotas has a warning about that already.
        let quotas = (needed >= QUOTAS_FROM_BYTES).then(|| self.owner_quotas(facts.stx_uid, facts.stx_gid).unwrap_or_default());
        let free = space.available_units.saturating_mul(space.unit_bytes);
        if needed > free {
            return Err(Error::DiskFull);
        }
        if quotas.iter().flatten().any(|quota| needed > quota.free_bytes) {
            return Err(Errno::DQUOT.into());
        }
        self.make_room(range.end)
    }
}
