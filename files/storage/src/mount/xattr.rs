//! Extended attributes of any length.

use std::ffi::OsString;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

use rustix::io::Errno;
use rustix::path::Arg;

use crate::base::error::Result;
use crate::base::sys::{XattrFlags, fgetxattr, flistxattr, fremovexattr, fsetxattr, lgetxattr, llistxattr};

/// XATTR_SIZE_MAX and XATTR_LIST_MAX of Linux.
const BYTES_MAX: usize = 64 << 10;

/// Tries a small buffer first, since the kernel allocates as much as the caller offers.
fn fetch(call: impl Fn(&mut [u8]) -> rustix::io::Result<usize>) -> Result<Option<Vec<u8>>> {
    let into = |buffer: &mut [u8]| call(buffer).map(|length| buffer.get(..length).unwrap_or_default().to_vec());
    match into(&mut [0; 1024]).or_else(|errno| if errno == Errno::RANGE { into(&mut vec![0; BYTES_MAX]) } else { Err(errno) }) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

/// None if the file has no such attribute.
pub(crate) fn get(file: impl AsFd, name: impl Arg + Copy) -> Result<Option<Vec<u8>>> {
    fetch(|buffer| fgetxattr(&file, name, buffer))
}

/// Reads an attribute by path, because the node never opens a pipe or a device. The call follows
/// no symbolic link.
pub(crate) fn get_at(path: &Path, name: impl Arg + Copy) -> Result<Option<Vec<u8>>> {
    fetch(|buffer| lgetxattr(path, name, buffer))
}

/// False if the mount has no attributes of this kind.
pub(crate) fn is_supported(file: impl AsFd, name: &str) -> Result<bool> {
    match fgetxattr(file, name, &mut [0; 0][..]) {
        Ok(_) | Err(Errno::NODATA) => Ok(true),
        Err(Errno::OPNOTSUPP) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

pub(crate) fn set(file: impl AsFd, name: impl Arg, value: &[u8]) -> Result<()> {
    Ok(fsetxattr(file, name, value, XattrFlags::empty())?)
}

pub(crate) fn remove(file: impl AsFd, name: impl Arg) -> Result<()> {
    match fremovexattr(file, name) {
        Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// The names of a file's attributes.
#[derive(Debug)]
pub(crate) struct Names(Vec<u8>);

impl Names {
    pub(crate) fn of(file: impl AsFd) -> Result<Names> {
        let list = |buffer: &mut [u8]| match flistxattr(&file, buffer) {
            // The node could only open this file with O_PATH. No client can get its contents, so
            // its ACLs do not matter.
            Err(Errno::BADF) => Ok(0),
            listed => listed,
        };
        Ok(Names(fetch(list)?.unwrap_or_default()))
    }

    /// It follows no symbolic link.
    pub(crate) fn at(path: &Path) -> Result<Names> {
        Ok(Names(fetch(|buffer| llistxattr(path, buffer))?.unwrap_or_default()))
    }

    pub(crate) fn has(&self, wanted: &str) -> bool {
        self.0.split(|byte| *byte == 0).any(|name| name == wanted.as_bytes())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = OsString> {
        self.0.split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(|name| OsString::from_vec(name.to_vec()))
    }
}
