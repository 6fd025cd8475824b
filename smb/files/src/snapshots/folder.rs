//! The share's key `snapshots`: where the snapshots are, and where each has the share's folder.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, StatxFlags, statx};

use super::{Resolve, Snapshot, open_below, time};
use crate::error::{Error, Result};
use crate::hidden;
use crate::name::Name;
use crate::pattern::Pattern;
use crate::volume::open_root;

/// A folder whose entries are snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotFolder {
    path: PathBuf,
    /// The path from the share's folder, if it lies there.
    in_share: Option<PathBuf>,
    /// Only entries with such a name count.
    pattern: Option<Pattern>,
    /// The path from a snapshot to the share's folder.
    inside: PathBuf,
}

impl SnapshotFolder {
    /// Reads the key of a share with this folder. The error shows a right value.
    pub fn parse(text: &str, share: &Path) -> std::result::Result<SnapshotFolder, &'static str> {
        let whole: PathBuf = share.join(text).components().collect();
        if whole.components().any(|part| part == Component::ParentDir) {
            return Err("a path without .., such as .snapshots or /backup/projects");
        }
        let common = whole.iter().zip(share).take_while(|(one, other)| one == other).count();
        let has_star = |name: &OsStr| name.to_string_lossy().contains('*');
        let star = whole.iter().enumerate().skip(common).find(|(_, name)| has_star(name));
        let (path, pattern, inside): (PathBuf, _, PathBuf) = if let Some((index, name)) = star {
            let pattern = Pattern::parse(&name.to_string_lossy()).ok().filter(|_| !whole.iter().skip(index + 1).any(has_star));
            let pattern = pattern.ok_or("a path with * in one of its names, such as /pool/snapshots/home.*/projects")?;
            (whole.iter().take(index).collect(), Some(pattern), whole.iter().skip(index + 1).collect())
        } else {
            // A hidden folder has the snapshots of the folder that it lies in.
            let rest: Vec<_> = whole.iter().skip(common).map(OsStr::to_string_lossy).collect();
            let is_hidden = rest.len() == 1 && rest[0].starts_with('.') || rest == [".zfs", "snapshot"];
            (whole.clone(), None, share.iter().skip(common).filter(|_| is_hidden).collect())
        };
        if share.starts_with(&path) {
            return Err("a folder that does not contain the share, such as .snapshots or /backup/projects");
        }
        let in_share = path.strip_prefix(share).ok().map(Path::to_owned);
        if in_share.as_ref().is_some_and(|path| path.starts_with(hidden::HIDDEN)) {
            return Err("a folder outside .tenure, such as .snapshots");
        }
        // Clients would see any other name as a short one, which the node does not hide.
        if in_share.iter().filter_map(|path| path.iter().next()).any(|first| Name::file(&first.to_string_lossy()).is_err()) {
            return Err("a name that Windows allows, such as .snapshots");
        }
        Ok(SnapshotFolder { path, in_share, pattern, inside })
    }

    /// The folder's own path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// True if this path, from the folder on, lies in one of the snapshots.
    pub fn has(&self, below: &Path) -> bool {
        below.iter().next().is_none_or(|first| self.counts(&first.to_string_lossy()))
    }

    fn counts(&self, entry: &str) -> bool {
        !entry.starts_with('.') && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(entry))
    }

    pub(super) fn hides(&self, name: &Name) -> bool {
        self.in_share.iter().filter_map(|path| path.iter().next()).any(|first| name.same(&first.to_string_lossy()))
    }

    pub(super) fn open(&self, root: &OwnedFd, resolve: Resolve<'_>) -> Result<OwnedFd> {
        match &self.in_share {
            Some(path) => open_below(root, path),
            None => open_below(open_root(Path::new("/"))?, &resolve(&self.path)?.iter().skip(1).collect::<PathBuf>()),
        }
    }

    /// The snapshot that an entry of the folder is. Its time is in its name, in Snapper's file, or else that of its last change.
    pub(super) fn snapshot(&self, folder: &OwnedFd, name: &OsStr) -> Result<Option<Snapshot>> {
        let text = name.to_string_lossy();
        if !self.counts(&text) {
            return Ok(None);
        }
        let mut inside = self.inside.clone();
        let seconds = if let Some(seconds) = time::in_name(&text) {
            seconds
        } else if let Some(seconds) = of_snapper(folder, &text)? {
            inside = if self.pattern.is_none() { Path::new("snapshot").join(inside) } else { inside };
            seconds
        } else {
            statx(folder, name, AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT, StatxFlags::MTIME)?.stx_mtime.tv_sec
        };
        Ok(Some(Snapshot { seconds, name: name.to_owned(), inside }))
    }
}

/// Snapper numbers its snapshots, and keeps the time in UTC in a file beside each.
fn of_snapper(folder: &OwnedFd, name: &str) -> Result<Option<i64>> {
    if name.parse::<u32>().is_err() {
        return Ok(None);
    }
    let info = match open_below(folder, Path::new(name)) {
        Err(Error::NotDirectory) => return Ok(None),
        numbered => hidden::text_of(numbered?, "info.xml")?,
    };
    Ok(info.split_once("<date>").and_then(|(_, date)| time::in_name(&format!("UTC {}", date.get(..19)?))))
}

#[cfg(test)]
mod tests {
    use super::{Path, SnapshotFolder};

    #[test]
    fn the_key_says_where_a_snapshot_has_the_share() {
        let parse = |text| SnapshotFolder::parse(text, Path::new("/tank/data/projects"));
        for (text, folder, inside) in [
            (".snapshots", "/tank/data/projects/.snapshots", ""),
            ("./old/daily/", "/tank/data/projects/old/daily", ""),
            ("/tank/.zfs/snapshot", "/tank/.zfs/snapshot", "data/projects"),
            ("/tank/data/.snapshots", "/tank/data/.snapshots", "projects"),
            ("/tank/copies", "/tank/copies", ""),
            ("/tank/.copies/projects", "/tank/.copies/projects", ""),
            ("/pool/snap/data.*/projects", "/pool/snap", "projects"),
        ] {
            let parsed = parse(text).expect(text);
            assert_eq!((parsed.path(), &*parsed.inside), (Path::new(folder), Path::new(inside)), "{text}");
        }
        for text in [".", "/tank", "*", "/tank/*/projects", "../copies", "/pool/*/*", ".tenure/streams", "snap:s"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
