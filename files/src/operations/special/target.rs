//! Resolves the symbolic links on a path, with the rights of one user.
//!
//! The result is only a path. The request then uses it as if the client had sent it, so a link
//! gives access to nothing that the user could not have named.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use identity::Token;
use storage::Error::{AccessDenied, InvalidName, NotFound, PathNotFound, TooLong};
use storage::{Case, Handle, Kind, Name, SmbPath, Special, SpecialKind};

use crate::base::{AccessMask, Error, Result};
use crate::share::Share;

/// The most links on one path, as in Linux.
const LINKS_MAX: usize = 40;
/// The most walks from the top of the share for one path. Each link needs one, and so does each
/// `name/..` in a link's text.
const WALKS_MAX: usize = 2 * LINKS_MAX;

/// What to do with a link that is the last name of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastName {
    Follow,
    Keep,
}

/// A path whose links were replaced by their targets. Its file need not exist.
#[derive(Debug)]
pub(crate) struct Resolved {
    /// The path from the top of the share.
    pub(crate) path: SmbPath,
    /// The client's path had at least one link.
    pub(crate) has_links: bool,
    /// The last name of the client's path was a link too.
    pub(crate) is_named_by_link: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Enter(Name),
    Up,
}

/// The state of one resolution.
struct Walk<'a> {
    /// The share, or one of its snapshots.
    share: &'a Arc<Share>,
    /// The names from the top of the share to the present position.
    names: Vec<Name>,
    /// The rest of the path.
    steps: VecDeque<Step>,
}

impl Share {
    /// Resolves the links on a path from the top of the share. None if the path leaves the share,
    /// or loops. It blocks.
    pub(crate) fn resolve_links(self: &Arc<Self>, token: &Token, path: &SmbPath, last: LastName) -> Result<Option<Resolved>> {
        let steps = path.names().iter().cloned().map(Step::Enter).collect();
        let mut walk = Walk { share: self, names: Vec::new(), steps };
        let mut links = 0;
        let mut is_named_by_link = false;
        for _ in 0..WALKS_MAX {
            if !walk.advance()? {
                break;
            }
            if let Some(link) = walk.rewind_to_link(last)? {
                if !self.rights_to_special(token, &link)?.contains(AccessMask::READ_ATTRIBUTES) {
                    return Err(AccessDenied.into());
                }
                links += 1;
                is_named_by_link |= walk.steps.is_empty();
                if links > LINKS_MAX || !walk.follow(&link)? {
                    break;
                }
            } else if walk.steps.is_empty() {
                return Ok(Some(Resolved { path: path.clone().with_names(walk.names), has_links: links > 0, is_named_by_link }));
            } else {
                // The next step is `..`, which only a folder has.
                self.check_passing(token, &walk.position()?)?;
                if walk.open()?.kind() != Kind::Directory {
                    return Err(PathNotFound.into());
                }
            }
        }
        Ok(None)
    }

    /// Opens the file or folder that a link leads to. None if that is not in the share. The caller
    /// has to check the user's rights to it. It blocks.
    pub(super) fn open_target_of(self: &Arc<Self>, token: &Token, link: &Special) -> Result<Option<Handle>> {
        let open = || {
            let live = self.view.version.as_ref().map_or_else(|| link.path.clone(), |version| version.live_path(link.path.clone()));
            let path = live.seen_from(&self.live().view.top).ok_or(NotFound)?;
            let mut walk = Walk::at(self, &path.parent().ok_or(NotFound)?);
            if !walk.follow(link)? || !walk.advance()? {
                return Err(NotFound.into());
            }
            // A listing can have thousands of links, and most name their target directly.
            if walk.steps.is_empty() {
                match walk.open() {
                    // These errors can mean a further link, so resolve the whole path.
                    Err(Error::File(AccessDenied | PathNotFound)) => {}
                    opened => return opened,
                }
            }
            let target = self.resolve_links(token, &path, LastName::Follow)?.ok_or(NotFound)?;
            Walk::at(self, &target.path).open()
        };
        match open() {
            Err(Error::File(AccessDenied | InvalidName | NotFound | PathNotFound | TooLong)) => Ok(None),
            opened => opened.map(Some),
        }
    }
}

impl<'a> Walk<'a> {
    fn at(share: &'a Arc<Share>, path: &SmbPath) -> Walk<'a> {
        Walk { share, names: path.names().to_vec(), steps: VecDeque::new() }
    }

    /// The present position as a path of the volume. Fails in a snapshot of a subfolder if the
    /// position is outside that subfolder.
    fn position(&self) -> Result<SmbPath> {
        let live = self.share.live().in_volume(SmbPath::default().below(&self.names));
        match &self.share.view.version {
            Some(version) => Ok(version.path_in_snapshot(&live).ok_or(PathNotFound)?),
            None => Ok(live),
        }
    }

    /// Opens the entry at the present position.
    fn open(&self) -> Result<Handle> {
        let entry = self.share.volume.open_existing(&self.position()?)?;
        if self.share.reaches(&entry.path()) { Ok(entry) } else { Err(NotFound.into()) }
    }

    /// Takes steps until a `..` comes after a name, because that name could be a link. False if the
    /// steps leave the share.
    fn advance(&mut self) -> Result<bool> {
        while self.steps.front() == Some(&Step::Up) {
            if self.names.pop().is_some() {
                self.steps.pop_front();
            } else if !self.return_to_top(None)? {
                return Ok(false);
            }
        }
        while let Some(Step::Enter(name)) = self.steps.front() {
            self.names.push(name.clone());
            self.steps.pop_front();
        }
        Ok(true)
    }

    /// Finds the first link on the way to the present position, and moves back to its folder. The
    /// names behind the link become steps again.
    fn rewind_to_link(&mut self, last: LastName) -> Result<Option<Special>> {
        let Some((special, names_behind)) = self.share.volume.first_special(&self.position()?, Case::Ignored)? else {
            return Ok(None);
        };
        let is_kept = last == LastName::Keep && names_behind == 0 && self.steps.is_empty();
        if special.kind != SpecialKind::Symlink || is_kept {
            return Ok(None);
        }
        // The subtraction fails if a link has replaced the top of the share or a folder above it.
        let depth = self.names.len().checked_sub(names_behind + 1).ok_or(PathNotFound)?;
        for name in self.names.drain(depth..).skip(1).rev() {
            self.steps.push_front(Step::Enter(name));
        }
        Ok(Some(special))
    }

    /// Puts the text of a link before the other steps. False if the text is an absolute path
    /// outside the share.
    fn follow(&mut self, link: &Special) -> Result<bool> {
        let text = Path::new(OsStr::from_bytes(&link.target));
        for component in text.components().rev() {
            match component {
                Component::Normal(name) => self.steps.push_front(Step::Enter(Name::exact(name.as_bytes())?)),
                Component::ParentDir => self.steps.push_front(Step::Up),
                Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
            }
        }
        if text.is_relative() {
            return Ok(true);
        }
        self.names.clear();
        self.return_to_top(Some(PathBuf::from("/")))
    }

    /// Takes the steps that lead from a folder of the host straight to the top of the share. False
    /// if they lead anywhere else. Without a `start` they begin at that top.
    ///
    /// It only compares texts, so the node never looks at anything outside the share.
    fn return_to_top(&mut self, start: Option<PathBuf>) -> Result<bool> {
        let live = self.share.live();
        let below_root: PathBuf = live.view.top.iter().map(|name| OsStr::from_bytes(name.host_bytes())).collect();
        let real_top = live.volume.real_path()?.join(&below_root);
        let configured_top = live.config().path.join(&below_root);
        let mut here = start.unwrap_or_else(|| real_top.clone());
        while let Some(step) = self.steps.pop_front() {
            match step {
                Step::Enter(name) => here.push(OsStr::from_bytes(name.host_bytes())),
                // Only the folders on the real path of the share are known not to be links. For any
                // other, the text does not tell where `..` leads.
                Step::Up if real_top.starts_with(&here) => _ = here.pop(),
                Step::Up => break,
            }
            if here == real_top || here == configured_top {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
