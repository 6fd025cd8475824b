//! Goes through all files and folders below one, in the order in which their paths compare.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, FileType, Statx};
use crate::mount::folder::open_directory;

/// A regular file or a folder. No other kind of entry can have the nodes' attributes.
pub(super) struct Reached<'a> {
    pub(super) folder: &'a OwnedFd,
    /// The entry's name in `folder`. For the top folder, `folder` is the top and the name is `.`.
    pub(super) name: &'a OsStr,
    /// From the top, whose own path is empty.
    pub(super) path: &'a Path,
    pub(super) facts: Statx,
}

/// A folder on the way from the top to the present entry.
struct Entered {
    folder: OwnedFd,
    /// The names that the walk has not visited yet, with the next one last.
    left: Vec<OsString>,
}

impl Entered {
    fn new(parent: &OwnedFd, name: &OsStr) -> Result<Entered> {
        let folder = open_directory(parent, name)?;
        let mut left = Vec::new();
        for entry in sys::list(&folder)? {
            let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
            if name != "." && name != ".." {
                left.push(name);
            }
        }
        left.sort_unstable_by(|one, other| other.cmp(one));
        Ok(Entered { folder, left })
    }
}

/// Visits each folder before its entries. It follows no symbolic link, and enters no other mount.
/// Returns the number of files and folders that the host does not let this process read.
pub(super) fn walk(top: &OwnedFd, mut visit: impl FnMut(&Reached<'_>) -> Result<()>) -> Result<u64> {
    let top_facts = identity::facts(top)?;
    let mut path = PathBuf::new();
    visit(&Reached { folder: top, name: ".".as_ref(), path: &path, facts: top_facts })?;
    let mut entered = vec![Entered::new(top, ".".as_ref())?];
    let mut unreadable = 0;
    while let Some(Entered { folder, left }) = entered.last_mut() {
        let Some(name) = left.pop() else {
            entered.pop();
            path.pop();
            continue;
        };
        path.push(&name);
        let mut step = || -> Result<Option<Entered>> {
            let facts = identity::facts_at(&*folder, &Name::exact(name.as_bytes())?)?;
            let kind = identity::file_type(&facts);
            let is_on_top_device = (facts.stx_dev_major, facts.stx_dev_minor) == (top_facts.stx_dev_major, top_facts.stx_dev_minor);
            if !is_on_top_device || !matches!(kind, FileType::RegularFile | FileType::Directory) {
                return Ok(None);
            }
            visit(&Reached { folder, name: &name, path: &path, facts })?;
            if kind == FileType::Directory { Entered::new(folder, &name).map(Some) } else { Ok(None) }
        };
        match step() {
            Ok(Some(below)) => {
                entered.push(below);
                continue;
            }
            Ok(None) => {}
            Err(Error::AccessDenied) => unreadable += 1,
            Err(error) => return Err(error),
        }
        path.pop();
    }
    Ok(unreadable)
}
