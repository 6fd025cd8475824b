//! Files with holes (MS-FSCC 2.3.64, FSCTL_SET_SPARSE).

use std::fs::File;

use rustix::io::Errno;

use crate::base::attributes::Attributes;
use crate::base::error::Result;
use crate::base::sys::{self, FallocateFlags, SeekFrom, fallocate, seek};
use crate::handle::Handle;

/// Zeroes that are written at once, in bytes.
const ZEROES: usize = 1 << 20;
/// Zeroes that are written without asking whether the file may still be changed, in bytes.
const ZEROES_MAX: u64 = 16 << 20;

impl Handle {
    /// Says whether the file may have holes where it has nothing but zeroes.
    pub fn set_sparse(&self, sparse: bool) -> Result<()> {
        self.change_record(|record| {
            let others = record.attributes.stored();
            record.attributes = if sparse { others | Attributes::SPARSE } else { others };
        })
    }

    /// Makes zeroes of what lies between two places, as far as the data reaches: a hole, where the file may have one. Says how far it has come:
    /// where the host can not do it at once, only so much is written that it does not take long.
    pub fn zero(&self, from: u64, to: u64) -> Result<u64> {
        self.zero_range(from, to, false)
    }

    /// Makes zeroes as [`zero`](Handle::zero) does. With `frees` it makes a hole even in a file that is not marked sparse.
    pub fn zero_range(&self, from: u64, to: u64, frees: bool) -> Result<u64> {
        let stat = self.stat()?;
        let end = to.min(stat.size);
        if from >= end {
            return Ok(to);
        }
        // Zeroes must not fill the holes that a file has without the attribute. A cluster file system
        // does not tell of its holes.
        let may_have_holes = stat.allocated < stat.size || self.volume.mount().is_remote();
        let sparse = frees || may_have_holes || stat.attributes.contains(Attributes::SPARSE);
        let how = if sparse { FallocateFlags::PUNCH_HOLE } else { FallocateFlags::ZERO_RANGE };
        self.change_data(|file| match fallocate(file, how | FallocateFlags::KEEP_SIZE, from, end - from) {
            Ok(()) => self.note_fallocate(file).map(|()| to),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
                let reached = end.min(from.saturating_add(ZEROES_MAX));
                write_zeroes(file, from, reached)?;
                Ok(if reached == end { to } else { reached })
            }
            Err(errno) => Err(errno.into()),
        })
    }

    /// The start of the next hole or data from an offset on, and the file's size. None if there is none before the end.
    pub fn seek(&self, offset: u64, for_hole: bool) -> Result<Option<(u64, u64)>> {
        let size = self.stat()?.size;
        if offset >= size {
            return Ok(None);
        }
        // A remote mount may know of a hole that another node has filled. A client would skip that data, so all counts as data there.
        let found = match (self.volume.mount().is_remote(), for_hole) {
            (true, true) => Ok(size),
            (true, false) => Ok(offset),
            (false, true) => seek(self.data()?, SeekFrom::Hole(offset)),
            (false, false) => seek(self.data()?, SeekFrom::Data(offset)),
        };
        match found {
            Err(Errno::NXIO) => Ok(None),
            found => Ok(Some((found?.min(size), size))),
        }
    }

    /// The parts between two places that may hold something else than zeroes, as begin and length; not more than so many. All of a file that
    /// may have no holes does.
    pub fn allocated_ranges(&self, from: u64, to: u64, count_max: usize) -> Result<Vec<(u64, u64)>> {
        let stat = self.stat()?;
        let end = to.min(stat.size);
        let mut ranges = Vec::new();
        if !stat.attributes.contains(Attributes::SPARSE) {
            ranges.extend((from < end).then(|| (from, end.saturating_sub(from))));
            return Ok(ranges);
        }
        let file = self.data()?;
        let mut at = from;
        while at < end && ranges.len() < count_max {
            let begin = match seek(file, SeekFrom::Data(at)) {
                Ok(begin) => begin,
                // Nothing but a hole up to the end.
                Err(Errno::NXIO) => break,
                Err(errno) => return Err(errno.into()),
            };
            if begin >= end {
                break;
            }
            let hole = seek(file, SeekFrom::Hole(begin))?.min(end);
            ranges.push((begin, hole.saturating_sub(begin)));
            at = hole.max(at + 1);
        }
        Ok(ranges)
    }
}

fn write_zeroes(file: &File, from: u64, to: u64) -> Result<()> {
    let zeroes = vec![0; ZEROES];
    let mut at = from;
    while at < to {
        let length = usize::try_from(to - at).unwrap_or(usize::MAX).min(ZEROES);
        sys::write_all_at(file, zeroes.get(..length).unwrap_or(&zeroes), at)?;
        at = at.saturating_add(length as u64);
    }
    Ok(())
}
