//! The share's key `snapshots`: where the snapshots are, and where each has the share's folder.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use super::{Resolve, Snapshot, time};
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::{Name, fold};
use crate::base::pattern::Pattern;
use crate::base::sys::{self, AtFlags, StatxFlags, statx};
use crate::mount::folder::{open_below, open_root};
use crate::mount::{hidden_folder, is_btrfs};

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
    /// The pattern up to its first `*`, folded.
    prefix: String,
    /// The folded names of shares and of their folders that begin with the prefix, each with true if it is this share's.
    namesakes: Vec<(String, bool)>,
}

/// The words that tools put between a share's name and the time of a snapshot.
const LABELS: [&str; 16] = [
    "auto",
    "autosnap",
    "backup",
    "daily",
    "frequent",
    "gmt",
    "hourly",
    "manual",
    "monthly",
    "quarterly",
    "scheduled",
    "snap",
    "snapshot",
    "utc",
    "weekly",
    "yearly",
];

/// True if this is how the name of a snapshot goes on after its share's name. Anything else belongs to a longer name, as in `docs_private`.
fn follows_name(rest: &str) -> bool {
    let rest = rest.split('@').next().unwrap_or_default();
    let word = rest.split(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty()).unwrap_or_default();
    let (label, is_apart) = (word.trim_end_matches(|c: char| c.is_ascii_digit()), !rest.starts_with(char::is_alphanumeric));
    let digits = word.bytes().take_while(u8::is_ascii_digit).count();
    digits >= 8 || is_apart && (label.is_empty() || LABELS.iter().any(|known| known.eq_ignore_ascii_case(label)))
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
        if in_share.as_ref().is_some_and(|path| path.starts_with(hidden_folder::HIDDEN)) {
            return Err("a folder outside .tenure, such as .snapshots");
        }
        // Clients would see any other name as a short one, which the node does not hide.
        if in_share.iter().filter_map(|path| path.iter().next()).any(|first| Name::file(&first.to_string_lossy()).is_err()) {
            return Err("a name that Windows allows, such as .snapshots");
        }
        let prefix = star.and_then(|(_, name)| name.to_string_lossy().split('*').next().map(fold)).unwrap_or_default();
        let own = share.file_name().unwrap_or_default().to_string_lossy();
        Ok(SnapshotFolder { path, in_share, pattern, inside, prefix, namesakes: Vec::new() }.among([(&*own, true)]))
    }

    /// Keeps the snapshots of other shares from matching the pattern. Each name is a share's or its folder's, and comes with true if it is this share's.
    #[must_use]
    pub fn among<'a>(mut self, names: impl IntoIterator<Item = (&'a str, bool)>) -> SnapshotFolder {
        // With a path behind the pattern, a snapshot is of a whole disk.
        if self.pattern.is_some() && self.inside.as_os_str().is_empty() {
            let folded = names.into_iter().map(|(name, is_own)| (fold(name), is_own));
            // An operator who writes another share's whole name means that share.
            self.namesakes
                .extend(folded.filter(|(name, is_own)| name.starts_with(&self.prefix) && (*is_own || *name != self.prefix)));
        }
        self
    }

    /// True if the entry is named after another share. The longest name that it begins with decides.
    fn is_of_other(&self, entry: &str) -> bool {
        let entry = fold(entry);
        let rests = self.namesakes.iter().filter_map(|(name, is_own)| Some((entry.strip_prefix(name.as_str())?, name, *is_own)));
        let is_whole = |name: &str, rest: &str| {
            let digits = |text: &str| text.chars().next().is_some_and(|c| c.is_ascii_digit());
            // `docs_2024` is not the name in `docs_20240131`.
            let splits_number = digits(rest) && name.ends_with(|c: char| c.is_ascii_digit());
            !rest.starts_with(char::is_alphabetic) && !splits_number
        };
        let whole = rests.filter(|(rest, name, is_own)| *is_own && **name == self.prefix || is_whole(name, rest));
        whole
            .max_by_key(|(_, name, is_own)| (name.len(), *is_own))
            .is_some_and(|(rest, name, is_own)| !is_own || *name == self.prefix && !follows_name(rest))
    }

    /// True if a node reads the time in a name with this text as UTC, and not as its local time.
    pub fn is_named_in_utc(text: &str) -> bool {
        time::is_in_utc(text)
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
        !entry.starts_with('.') && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(entry) && !self.is_of_other(entry))
    }

    pub(crate) fn hides(&self, name: &Name) -> bool {
        self.in_share.iter().filter_map(|path| path.iter().next()).any(|first| name.same(&first.to_string_lossy()))
    }

    pub(crate) fn open(&self, root: &OwnedFd, resolve: Resolve<'_>) -> Result<OwnedFd> {
        match &self.in_share {
            Some(path) => open_below(root, path),
            None => open_below(open_root(Path::new("/"))?, &resolve(&self.path)?.iter().skip(1).collect::<PathBuf>()),
        }
    }

    /// The snapshot that an entry of the folder is. Its time comes from its name, from Snapper's
    /// file, from btrfs, or else from its last change.
    pub(crate) fn snapshot(&self, folder: &OwnedFd, name: &OsStr) -> Result<Option<Snapshot>> {
        let text = name.to_string_lossy();
        if !self.counts(&text) {
            return Ok(None);
        }
        let mut inside = self.inside.clone();
        let (seconds, nanoseconds) = if let Some(seconds) = time::in_name(&text) {
            (seconds, 0)
        } else if let Some(seconds) = of_snapper(folder, &text)? {
            inside = if self.pattern.is_none() { Path::new("snapshot").join(inside) } else { inside };
            (seconds, 0)
        } else if let Some(made) = of_btrfs(folder, &Path::new(name).join(&inside))? {
            made
        } else {
            let written = statx(folder, name, AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT, StatxFlags::MTIME)?.stx_mtime;
            (written.tv_sec, written.tv_nsec)
        };
        Ok(Some(Snapshot { seconds, nanoseconds, name: name.to_owned(), inside }))
    }
}

/// When btrfs has made the snapshot that has this path, in seconds and nanoseconds. All times of a
/// snapshot's top folder are those of the original. None if the path leads into no snapshot.
fn of_btrfs(folder: &OwnedFd, path: &Path) -> Result<Option<(i64, u32)>> {
    if !is_btrfs(folder)? {
        return Ok(None);
    }
    let top = match open_below(folder, path) {
        Err(Error::NotFound | Error::NotDirectory) => return Ok(None),
        top => top?,
    };
    // Each subvolume has a device number of its own.
    if sys::fstat(&top)?.st_dev == sys::fstat(folder)?.st_dev || !is_btrfs(&top)? {
        return Ok(None);
    }
    let made = match sys::get_info(&top) {
        // Linux has the call since 4.18.
        Err(error) if error.kind() == std::io::ErrorKind::Unsupported => return Ok(None),
        info => info?.otime(),
    };
    Ok((made.sec() > 0).then(|| (made.sec().cast_signed(), made.nsec())))
}

/// Snapper numbers its snapshots, and keeps the time in UTC in a file beside each.
fn of_snapper(folder: &OwnedFd, name: &str) -> Result<Option<i64>> {
    if name.parse::<u32>().is_err() {
        return Ok(None);
    }
    let numbered = match open_below(folder, Path::new(name)) {
        Err(Error::NotDirectory) => return Ok(None),
        numbered => numbered?,
    };
    let info = match hidden_folder::text_of(&numbered, "info.xml") {
        // Snapper 0.10 keeps the file for root, even with ALLOW_USERS. It makes the numbered folder right before the snapshot.
        Err(Error::AccessDenied) => {
            let facts = identity::facts(&numbered)?;
            return Ok(Some(if identity::has_birth(&facts) { facts.stx_btime } else { facts.stx_mtime }.tv_sec));
        }
        info => info?,
    };
    Ok(info.split_once("<date>").and_then(|(_, date)| time::in_name(&format!("UTC {}", date.get(..19)?))))
}

#[cfg(test)]
mod tests {
    use super::{Path, SnapshotFolder};

    #[test]
    fn a_pattern_does_not_reach_the_snapshots_of_a_longer_name() {
        let counts = |text, entry| {
            let folder = SnapshotFolder::parse(text, Path::new("/disk/docs")).expect(text);
            folder.among([("Papers", true), ("docs_2024", false), ("papers-hr", false)]).counts(entry)
        };
        for (text, entry, is_own) in [
            ("/disk/.s/docs*", "docs@hourly_20240131T120000Z", true),
            ("/disk/.s/docs*", "docs_20240131T120000Z", true),
            ("/disk/.s/docs*", "docs_2024-01-31", false),
            ("/disk/.s/docs*", "docs_2025-01-31", true),
            ("/disk/.s/docs*", "docs.daily.0", true),
            ("/disk/.s/docs*", "docs_private@hourly_20240131T120000Z", false),
            ("/disk/.s/docs*", "docs2_20240131", false),
            ("/disk/.s/docs*", "DOCSOLD_20240131", false),
            ("/disk/.s/docs_*", "docs_before the upgrade", true),
            ("/disk/.s/papers*", "papers-hr@20240131", false),
            ("/disk/.s/*", "papers-hr@20240131", false),
            ("/disk/.s/*", "papers@20240131", true),
            ("/disk/.s/snap*", "snapshot-20240131", true),
            ("/disk/.s/docs*/docs", "docs_private", true),
        ] {
            assert_eq!(counts(text, entry), is_own, "{text}: {entry}");
        }
    }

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
