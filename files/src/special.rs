//! Special files of the host as SMB clients see them: as reparse points (docs/links.md).

use ::terms::reparse::{TAG_JUNCTION, TAG_NFS, TAG_SYMLINK};
use identity::Token;
use storage::{Attributes, Case, Kind, Name, SmbPath, Special, SpecialKind, Stat};

use crate::share::Share;

/// The start of the text of a link whose target is an absolute path of Windows.
pub const WINDOWS_TARGET: &str = "/??/";
/// The end of such a text for a link to a folder. The node cannot look at the target, and a link
/// has no other place for its type.
pub const FOLDER_MARK: &str = "/";
/// The end of such a text for a junction.
pub const JUNCTION_MARK: &str = "/.";
/// A link counts as a file if it leads through more links than this.
const LINKS_IN_A_ROW_MAX: usize = 8;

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
    #[doc(hidden)]
    pub fn shows_specials(&self, has_posix_extensions: bool) -> bool {
        let config = self.config();
        config.unix_files && (has_posix_extensions || !config.follow_symlinks)
    }

    /// The attributes of a special file for an SMB client. It blocks.
    pub(crate) fn stat_of_special(&self, token: &Token, special: &Special, has_posix_extensions: bool) -> storage::Result<Stat> {
        let is_marked =
            |mark: &str| special.target.starts_with(WINDOWS_TARGET.as_bytes()) && special.target.ends_with(mark.as_bytes());
        let (tag, is_folder) = if special.kind != SpecialKind::Symlink {
            (TAG_NFS, false)
        } else if has_posix_extensions {
            (TAG_SYMLINK, false)
        } else if is_marked(JUNCTION_MARK) {
            (TAG_JUNCTION, true)
        } else {
            (TAG_SYMLINK, is_marked(FOLDER_MARK) || self.leads_to_folder(token, special)?)
        };
        let (kind, usual) = if is_folder { (Kind::Directory, Attributes::DIRECTORY) } else { (Kind::File, Attributes::ARCHIVE) };
        let size = if has_posix_extensions { special.stat.size } else { 0 };
        Ok(Stat { kind, size, allocated: 0, ea_bytes: tag, attributes: usual | Attributes::REPARSE_POINT, ..special.stat })
    }

    /// True if a link leads to a folder of the share that the user can reach. Windows enters only
    /// a link that has the attribute of a folder.
    fn leads_to_folder(&self, token: &Token, link: &Special) -> storage::Result<bool> {
        use storage::Error::{AccessDenied, InvalidName, NotFound, PathNotFound, TooLong};
        let resolve = || {
            let mut next = self.target_of(link, &[]);
            for _ in 0..LINKS_IN_A_ROW_MAX {
                let Some(path) = next else { break };
                let Some((further, behind)) = self.volume.first_special(&path, Case::Ignored)? else {
                    let is_folder = self.volume.lookup(&path)?.found.is_some_and(|found| found.stat.kind == Kind::Directory);
                    return if is_folder { self.check_passing(token, &path).map(|()| true) } else { Ok(false) };
                };
                next = self.target_of(&further, &path.names()[path.names().len() - behind..]);
            }
            Ok(false)
        };
        match resolve() {
            Err(AccessDenied | InvalidName | NotFound | PathNotFound | TooLong) => Ok(false),
            resolved => resolved,
        }
    }

    /// The path that the text of a link and the names `behind` it give. None if it leaves the
    /// share.
    fn target_of(&self, link: &Special, behind: &[Name]) -> Option<SmbPath> {
        link.target.first().filter(|first| **first != b'/')?;
        let mut names = link.path.parent()?.seen_from(&self.view.top)?.names().to_vec();
        for name in link.target.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => drop(names.pop()?),
                name => names.push(Name::exact(name).ok()?),
            }
        }
        Some(self.in_volume(SmbPath::default().below(behind).below(&names))).filter(|path| self.reaches(path))
    }
}
