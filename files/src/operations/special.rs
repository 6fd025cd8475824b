//! Special files of the host as SMB clients see them: as reparse points (docs/links.md).

mod target;

use std::sync::Arc;

use ::terms::reparse::{TAG_JUNCTION, TAG_NFS, TAG_SYMLINK};
use identity::Token;
use storage::{Attributes, Kind, Special, SpecialKind, Stat};

pub(crate) use self::target::LastName;
use crate::base::{AccessMask, Result};
use crate::share::Share;

/// The start of the text of a link whose target is an absolute path of Windows.
pub const NT_TARGET: &str = "/??/";
/// The end of such a text for a link to a folder. The node cannot look at the target, and a link
/// has no other place for its type.
pub const FOLDER_MARK: &str = "/";
/// The end of such a text for a junction.
pub const JUNCTION_MARK: &str = "/.";

/// How a client handles symbolic links. Its front end chooses the view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkView {
    /// The side that follows a link inside the share.
    pub follower: LinkFollower,
    /// The links that have the attribute of a folder.
    pub folder_links: FolderLinks,
    /// A link's size is the length of its text, as in POSIX. Otherwise it is zero.
    pub has_size_of_text: bool,
}

/// The side that follows a symbolic link inside the share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkFollower {
    /// An open stops at the link, and the client continues with the link's text.
    Client,
    /// The node opens the target.
    Node,
    /// The node opens the target, but deletes nothing behind a link. The client may take a link for
    /// a folder, so the deletion of a tree would empty the link's target.
    NodeExceptToDelete,
}

/// The symbolic links that have the attribute of a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderLinks {
    /// No link has it.
    None,
    /// A link has it if its text ends in a separator.
    ByFinalSeparator,
    /// A link has it if it leads to a folder, or if it was made for a folder outside the share.
    ByTarget,
}

impl Default for LinkView {
    /// The view that MS-SMB2 specifies.
    fn default() -> LinkView {
        LinkView { follower: LinkFollower::Client, folder_links: FolderLinks::ByTarget, has_size_of_text: false }
    }
}

/// A special file that a client makes or reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecialFile {
    /// Its kind.
    pub kind: SpecialKind,
    /// The text of a symbolic link on the host.
    pub target: Vec<u8>,
}

impl SpecialFile {
    pub(crate) fn of(special: &Special) -> SpecialFile {
        SpecialFile { kind: special.kind, target: special.target.clone() }
    }

    /// The text of a link without the mark of a folder or a junction.
    pub fn unmarked_target(&self) -> &[u8] {
        self.without_mark(JUNCTION_MARK).or_else(|| self.without_mark(FOLDER_MARK)).unwrap_or(&self.target)
    }

    /// None unless the text is an absolute path of Windows with this mark.
    fn without_mark(&self, mark: &str) -> Option<&[u8]> {
        if self.target.starts_with(NT_TARGET.as_bytes()) { self.target.strip_suffix(mark.as_bytes()) } else { None }
    }
}

/// The tag of a reparse point. None for a file or a folder.
///
/// A reparse point has no extended attributes, so its tag takes the place of their size, as in a
/// listing (MS-FSCC 2.4.8).
pub fn reparse_tag(stat: &Stat) -> Option<u32> {
    stat.attributes.contains(Attributes::REPARSE_POINT).then_some(stat.ea_bytes)
}

/// The size of the extended attributes. See [`reparse_tag`].
pub fn ea_bytes(stat: &Stat) -> u32 {
    if reparse_tag(stat).is_some() { 0 } else { stat.ea_bytes }
}

impl Share {
    /// True if an SMB client sees special files. A POSIX client follows links itself, so
    /// `follow_symlinks` does not concern it.
    pub fn shows_specials(&self, has_posix_extensions: bool) -> bool {
        let config = self.config();
        config.unix_files && (has_posix_extensions || !config.follow_symlinks)
    }

    /// True if the node follows links for a client with this view. With `follow_symlinks` the
    /// storage does that instead.
    pub(crate) fn follows_links_for(&self, view: LinkView) -> bool {
        view.follower != LinkFollower::Client && self.shows_specials(false)
    }

    /// The attributes of a special file for an SMB client that has opened it. It blocks.
    pub(crate) fn stat_of_special(self: &Arc<Self>, token: &Token, special: &Special, view: LinkView) -> Result<Stat> {
        let target = self.look_at_target(token, special, view)?;
        Ok(own_stat(special, view, target))
    }

    /// The attributes of a special file in a listing. None if `hide_unreadable` hides the target of
    /// a link that the node follows. It blocks.
    ///
    /// Such a link has its target's sizes and times. Backup programs read as many bytes as the
    /// listing says, and detect changes by these times.
    pub(crate) fn listed_stat_of_special(
        self: &Arc<Self>,
        token: &Token,
        special: &Special,
        view: LinkView,
    ) -> Result<Option<Stat>> {
        let target = self.look_at_target(token, special, view)?;
        let own = own_stat(special, view, target);
        Ok(match target {
            _ if !self.follows_links_for(view) => Some(own),
            Some(target) if target.rights.contains(AccessMask::READ_DATA) => {
                let Stat { size, allocated, written, changed, .. } = target.stat;
                Some(Stat { size, allocated, written, changed, ..own })
            }
            Some(_) if self.config().hide_unreadable => None,
            Some(_) | None => Some(own),
        })
    }

    /// The attributes of a link's target, and the user's rights to it. None if the client's view
    /// does not need them, or if the target is not in the share.
    fn look_at_target(self: &Arc<Self>, token: &Token, special: &Special, view: LinkView) -> Result<Option<LinkTarget>> {
        if special.kind != SpecialKind::Symlink || view.folder_links != FolderLinks::ByTarget {
            return Ok(None);
        }
        let Some(target) = self.open_target_of(token, special)? else { return Ok(None) };
        let look = || Ok(LinkTarget { stat: target.stat()?, rights: self.allowed(token, &target, target.above())? });
        match look() {
            // Another client has just deleted the target, or the node's user may not look at it.
            Err(storage::Error::NotFound | storage::Error::AccessDenied) => Ok(None),
            looked => Ok(Some(looked?)),
        }
    }
}

/// The file or folder that a link leads to.
#[derive(Clone, Copy)]
struct LinkTarget {
    stat: Stat,
    /// The user's rights to it. They are empty if the user may not traverse a folder above it.
    rights: AccessMask,
}

/// The attributes of the special file itself.
fn own_stat(special: &Special, view: LinkView, target: Option<LinkTarget>) -> Stat {
    let file = SpecialFile::of(special);
    let is_junction = view.folder_links == FolderLinks::ByTarget && file.without_mark(JUNCTION_MARK).is_some();
    let tag = match special.kind {
        SpecialKind::Symlink if is_junction => TAG_JUNCTION,
        SpecialKind::Symlink => TAG_SYMLINK,
        SpecialKind::Pipe | SpecialKind::Socket | SpecialKind::Character(..) | SpecialKind::Block(..) => TAG_NFS,
    };
    let is_folder = match view.folder_links {
        FolderLinks::None => false,
        FolderLinks::ByFinalSeparator => matches!(file.unmarked_target().last(), Some(b'/' | b'\\')),
        FolderLinks::ByTarget => {
            let leads_to_folder = target.is_some_and(|target| target.stat.kind == Kind::Directory && !target.rights.is_empty());
            is_junction || file.without_mark(FOLDER_MARK).is_some() || leads_to_folder
        }
    };
    let kind = if is_folder { Kind::Directory } else { Kind::File };
    let usual = if is_folder { Attributes::DIRECTORY } else { Attributes::ARCHIVE };
    let size = if view.has_size_of_text { special.stat.size } else { 0 };
    Stat { kind, size, allocated: 0, ea_bytes: tag, attributes: usual | Attributes::REPARSE_POINT, ..special.stat }
}
