//! Copying from one open file to another, or within one.

use std::fs::File;

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::sys::{self, SeekFrom, copy_file_range};
use crate::handle::Handle;

impl Handle {
    /// Copies so many bytes of another file, or of this one, which may then lie on disk once for both. As they were when it began: pieces that
    /// lie over each other are read before they are written.
    ///
    /// False if the source ends before that: nothing is copied then, or a part if it was cut off meanwhile.
    pub fn copy_from(&self, source: &Handle, from: u64, to: u64, length: usize) -> Result<bool> {
        let input = source.data()?;
        source.refreshed(source.cached_data().as_deref())?;
        let end = from.checked_add(length as u64).ok_or(Error::InvalidParameter)?;
        if identity::facts(input)?.stx_size < end {
            return Ok(false);
        }
        self.make_room(to.saturating_add(length as u64))?;
        // A remote mount may know of a hole that another node has filled.
        let knows_holes = !self.volume.mount().is_remote() && !source.volume.mount().is_remote();
        self.change_data(|output| {
            if knows_holes && length > 0 && is_hole(input, from, length)? && is_hole(output, to, length)? {
                // The last byte extends the target. A truncation could cut off another client's write.
                sys::write_all_at(output, &[0], to.saturating_add(length as u64 - 1))?;
                return Ok(true);
            }
            copy(input, output, (from, to), length)
        })
    }
}

/// True if a file has no data in this range. The range may lie beyond the file's end.
fn is_hole(file: &File, offset: u64, length: usize) -> Result<bool> {
    match sys::seek(file, SeekFrom::Data(offset)) {
        Err(Errno::NXIO) => Ok(true),
        data => Ok(data?.saturating_sub(offset) >= length as u64),
    }
}

fn copy(input: &File, output: &File, (from, to): (u64, u64), length: usize) -> Result<bool> {
    let mut done = 0;
    while done < length {
        let (mut from, mut to) = (from.saturating_add(done as u64), to.saturating_add(done as u64));
        match copy_file_range(input, Some(&mut from), output, Some(&mut to), length - done) {
            // It was cut off meanwhile.
            Ok(0) => return Ok(false),
            Ok(count) => done += count,
            Err(Errno::INTR) => {}
            // The two lie over each other, or the host copies nothing by itself here.
            Err(Errno::INVAL | Errno::XDEV | Errno::OPNOTSUPP | Errno::NOSYS) => {
                return copy_by_hand(input, output, (from, to), length - done);
            }
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(true)
}

fn copy_by_hand(input: &File, output: &File, (from, to): (u64, u64), length: usize) -> Result<bool> {
    let mut data = vec![0; length];
    match sys::read_exact_at(input, &mut data, from) {
        Ok(()) => Ok(sys::write_all_at(output, &data, to).map(|()| true)?),
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error.into()),
    }
}
