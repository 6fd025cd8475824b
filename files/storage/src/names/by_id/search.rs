//! Searches a volume for a file that a program on the host has moved.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use lease::FileId;

use super::if_there;
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::sys::{self, FileType};
use crate::base::threads::Threads;
use crate::names::object::Object;
use crate::volume::Volume;
use crate::volume::cache::budget::cache_bytes;

/// How long the node searches for a file whose record is wrong.
const SEARCH_FOR: Duration = Duration::from_secs(5);
/// A search queues at most `cache_bytes()` divided by this many folders, and skips the rest.
const CACHE_BYTES_PER_FOLDER: usize = 512;

impl Volume {
    /// Looks at the entries with this inode number: first below the folder `near`, and then below each folder above it.
    ///
    /// A file that has lost one of its hard links mostly has another close by.
    pub(super) fn search(&self, id: FileId, inode: u64, near: SmbPath) -> Result<Option<(SmbPath, Object)>> {
        let (until, mut searched) = (Instant::now() + SEARCH_FOR, None);
        for top in std::iter::successors(Some(near), SmbPath::parent) {
            if let Some(found) = self.search_below((id, inode), &top, searched.as_ref(), until)? {
                return Ok(Some(found));
            }
            searched = Some(top);
        }
        Ok(None)
    }

    fn search_below(
        &self,
        (id, inode): (FileId, u64),
        top: &SmbPath,
        searched: Option<&SmbPath>,
        until: Instant,
    ) -> Result<Option<(SmbPath, Object)>> {
        let mut folders = VecDeque::from([(Rc::new(top.clone()), None)]);
        while let Some((above, name)) = folders.pop_front().filter(|_| Instant::now() < until) {
            Threads::refuse_superseded_job()?;
            // Waiting folders share their parent's path, because a path can have 2,000 names.
            let path = name.map_or_else(|| Rc::clone(&above), |name| Rc::new(above.join(&name)));
            let folder = match self.walk(path.names(), false, |_| Ok(())) {
                Err(Error::PathNotFound | Error::AccessDenied) => continue,
                walked => walked?.folder,
            };
            for entry in sys::list(&folder)? {
                let entry = entry?;
                let Some(name) = Name::of_host(entry.file_name(), Name::file) else { continue };
                if entry.ino() == inode
                    && let Some(found) = if_there(self.open_exact(&path.join(&name)))?.filter(|found| found.id() == id)
                {
                    return Ok(Some((path.join(&name), found)));
                }
                let may_be_folder = matches!(entry.file_type(), FileType::Directory | FileType::Unknown);
                if may_be_folder && folders.len() < cache_bytes() / CACHE_BYTES_PER_FOLDER && searched != Some(&path.join(&name)) {
                    folders.push_back((Rc::clone(&path), Some(name)));
                }
            }
        }
        Ok(None)
    }
}
