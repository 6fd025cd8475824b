//! Tells the file of a resource fork from an ordinary file whose name begins with `._`.

use std::ffi::OsStr;
use std::fs::File;
use std::ops::Range;

use rustix::io::Errno;

use super::{CONVERTED_XATTR, apple};
use crate::base::error::Result;
use crate::base::identity;
use crate::base::sys::{self, FileType, Mode, OFlags, openat};
use crate::mount::xattr;
use crate::names::directory::Directory;

/// The entry that has the name `._NAME`.
pub(super) enum ForkFile {
    Missing,
    /// A user's own entry, which no conversion may replace or delete.
    Ordinary,
    AppleDouble {
        file: File,
        fork: Range<u64>,
        is_converted: bool,
    },
}

impl ForkFile {
    pub(crate) fn at(folder: &Directory, name: &OsStr) -> Result<ForkFile> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match openat(folder, name, flags, Mode::empty()) {
            Err(Errno::NOENT | Errno::NAMETOOLONG) => return Ok(ForkFile::Missing),
            Err(Errno::LOOP | Errno::NXIO) => return Ok(ForkFile::Ordinary),
            opened => File::from(opened?),
        };
        let mut header = Vec::new();
        if identity::file_type(&identity::facts(&file)?) == FileType::RegularFile {
            sys::read_up_to(&file, 1024, &mut header)?;
        }
        let Some(fork) = apple::entry(&header, apple::FORK) else { return Ok(ForkFile::Ordinary) };
        Ok(ForkFile::AppleDouble { is_converted: xattr::Names::of(&file)?.has(CONVERTED_XATTR), file, fork })
    }
}
