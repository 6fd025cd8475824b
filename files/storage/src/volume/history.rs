//! Tells a node whether a folder has been a share before, so that it does not take a mount point for one.

use std::os::fd::OwnedFd;
use std::path::Path;

use super::metadata::generation::Generations;
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::sys;
use crate::mount::abilities::Abilities;
use crate::mount::entries::{is_listed, look_up_again};
use crate::mount::folder::{open_directory, open_root};
use crate::mount::hidden_folder::{self, HIDDEN, STREAMS};
use crate::mount::probe::Defect;

/// A folder in the hidden one. It is there if the nodes tried the file system before they first served the share.
const PROBED: &str = "probed";
/// Another one. It is there if the first node to serve the share was of a version that stops serving when it finds stale data.
const PROBED_IN_TURNS: &str = "probed-in-turns";

/// A folder's past, as a node reads it from the folder. A backup shows the same, so it does not prove that the folder is the right one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum History {
    /// It is empty, as a mount point is.
    Empty,
    /// It has files, and has never been served.
    Unserved,
    /// A version that did not try file systems has first served it.
    Unprobed,
    /// It has been served since its file system was tried.
    Probed,
}

impl History {
    /// Looks at a folder, and changes nothing.
    pub fn of(path: &Path) -> Result<History> {
        let root = open_root(path)?;
        look_up_again(&root, &Name::file(HIDDEN)?);
        if has(&root, STREAMS)? {
            return Ok(if has(&root, PROBED)? { History::Probed } else { History::Unprobed });
        }
        for entry in sys::list(&root)? {
            if !matches!(entry?.file_name().to_str(), Ok("." | ".." | HIDDEN)) {
                return Ok(History::Unserved);
            }
        }
        Ok(History::Empty)
    }

    /// True if the folder has been a share, and has lost its extended attributes since, as a copy
    /// by `rsync -a` has.
    pub fn has_lost_attributes(path: &Path) -> Result<bool> {
        match open_directory(open_root(path)?, HIDDEN).map_err(Error::from) {
            Err(Error::NotFound | Error::NotDirectory) => Ok(false),
            hidden => Generations::are_lost(&hidden?),
        }
    }

    /// True if the hidden folder lacks the attribute that each node gives it. A copy that was cut
    /// short can have that folder without any other sign of lost attributes.
    pub fn lacks_generations(path: &Path) -> Result<bool> {
        Ok(Generations::are_absent(&open_directory(open_root(path)?, HIDDEN)?))
    }

    /// Notes that a folder becomes a share after its file system was tried.
    pub fn note_probed(path: &Path) -> Result<()> {
        let hidden = hidden_folder::directory(open_root(path)?, HIDDEN)?;
        [PROBED_IN_TURNS, PROBED].into_iter().try_for_each(|name| hidden_folder::directory(&hidden, name).map(drop))
    }

    /// True if some node has served the folder.
    pub fn is_established(self) -> bool {
        matches!(self, History::Unprobed | History::Probed)
    }

    /// True if defects of the file system only cost a warning. An upgrade takes no share away, and nodes on one local file system cannot disagree.
    pub fn tolerates_defects(self, abilities: &Abilities) -> bool {
        self == History::Unprobed || !abilities.remote
    }

    /// True if nodes serve the folder at `path` in spite of this defect, because an older version may have done so.
    pub fn tolerates(self, path: &Path, abilities: &Abilities, defect: Defect) -> Result<bool> {
        let was_missed = matches!(defect, Defect::StaleData | Defect::StaleNames | Defect::StaleAttributes);
        Ok(self.tolerates_defects(abilities)
            || (self == History::Probed && was_missed && !has(&open_root(path)?, PROBED_IN_TURNS)?))
    }
}

/// True if the hidden folder is there, and has this name in it.
fn has(root: &OwnedFd, name: &str) -> Result<bool> {
    match open_directory(root, HIDDEN).map_err(Error::from) {
        Err(Error::NotFound | Error::NotDirectory) => Ok(false),
        hidden => is_listed(hidden?, &Name::file(name)?),
    }
}
