//! Tells a node whether a folder has been a share before, so that it does not take a mount point for one.

use std::path::Path;

use rustix::fs::Dir;

use super::directory::open_directory;
use super::entries::{is_listed, look_up_again};
use super::error::Result;
use super::hidden::{self, HIDDEN, STREAMS};
use super::name::Name;
use super::probe::Abilities;
use super::volume::open_root;

/// A folder in the hidden one. It is there if the nodes tried the file system before they first served the share.
const PROBED: &str = "probed";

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
        if let Ok(hidden) = open_directory(&root, HIDDEN)
            && is_listed(&hidden, &Name::file(STREAMS)?)?
        {
            return Ok(if is_listed(&hidden, &Name::file(PROBED)?)? { History::Probed } else { History::Unprobed });
        }
        for entry in Dir::read_from(&root)? {
            if !matches!(entry?.file_name().to_str(), Ok("." | ".." | HIDDEN)) {
                return Ok(History::Unserved);
            }
        }
        Ok(History::Empty)
    }

    /// Notes that a folder becomes a share after its file system was tried.
    pub(crate) fn note_probed(path: &Path) -> Result<()> {
        hidden::directory(hidden::directory(open_root(path)?, HIDDEN)?, PROBED).map(drop)
    }

    /// True if some node has served the folder.
    pub fn is_established(self) -> bool {
        matches!(self, History::Unprobed | History::Probed)
    }

    /// True if defects of the file system only cost a warning. An upgrade takes no share away, and nodes on one local file system cannot disagree.
    pub fn tolerates_defects(self, abilities: &Abilities) -> bool {
        self == History::Unprobed || !abilities.remote
    }
}
