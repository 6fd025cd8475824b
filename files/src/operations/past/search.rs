//! Finds versions by their place and by a part of their name.
//!
//! The search walks the present bins, and then each snapshot from the newest on. Each walk begins
//! at the root, and enters only the folders that can have a match. The order never changes, so any
//! node can go on from a page's last entry.

use std::collections::BTreeSet;
use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use policy::ShareSpec;
use rpc::proto::v1 as pb;
use storage::{Kind, Name, SmbPath, TreeEntry, TreeFolder, TreeWalk};
use xxhash_rust::xxh3::Xxh3;

use super::{StoredVersion, bins_in};
use crate::base::Cost;
use crate::base::settings::Settings;
use crate::base::words::{BadSearch, Words, means};
use crate::share::Share;

/// A page ends after so many versions, or after this time.
const PAGE_VERSIONS_MAX: usize = 500;
const PAGE_WITHIN: Duration = Duration::from_secs(15);
/// One call to the storage's threads works for this time, so that it never looks like a hang.
const SLICE: Duration = Duration::from_millis(200);
const PROBLEMS_MAX: usize = 10;

/// One search in one share.
#[derive(Debug, Clone)]
pub(crate) struct Search {
    share: Arc<Share>,
    settings: Arc<Settings>,
    /// The settings of all shares on the volume. Each can have bins with files of this share.
    neighbours: Vec<Arc<ShareSpec>>,
    /// The names from the root of the volume to the file or folder, as the operator has typed them.
    target: Vec<String>,
    words: Words,
    /// Only versions of the target itself count.
    is_exact: bool,
}

/// The place at which a page begins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    snapshot: Option<i64>,
    folder: Vec<String>,
    /// The last entry of that folder that an earlier page has covered.
    name: String,
}

/// The results of a page so far.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) versions: Vec<StoredVersion>,
    ids: BTreeSet<String>,
    pub(crate) problems: Vec<String>,
    /// None once the search is complete.
    pub(crate) next: Option<Cursor>,
}

/// The walk through the present bins, or through one snapshot.
struct Walk {
    search: Search,
    /// The share as it is, or as it was.
    source: Arc<Share>,
    folders: TreeWalk,
    from: Cursor,
    page: Page,
    until: Instant,
}

impl Cursor {
    pub(crate) fn parse(text: &str) -> Result<Cursor, BadSearch> {
        if text.is_empty() {
            return Ok(Cursor::default());
        }
        let wrong = || BadSearch("the search cannot go on from there: start it again".to_owned());
        let [source, folder, name] = *text.split('/').collect::<Vec<_>>() else { return Err(wrong()) };
        let snapshot = if source == "bins" { None } else { Some(source.parse().map_err(|_| wrong())?) };
        Ok(Cursor { snapshot, folder: folder.split_terminator('\\').map(str::to_owned).collect(), name: name.to_owned() })
    }

    fn text(&self) -> String {
        let source = self.snapshot.map_or_else(|| "bins".to_owned(), |seconds| seconds.to_string());
        format!("{source}/{}/{}", self.folder.join("\\"), self.name)
    }

    /// False if an earlier page has covered this folder and all in it.
    fn reaches(&self, folder: &SmbPath) -> bool {
        let own = self.folder.iter().map(String::as_str).take(folder.names().len());
        folder.names().iter().map(Name::as_str).ge(own)
    }

    fn has_covered(&self, folder: &SmbPath, name: &Name) -> bool {
        let order = folder.names().iter().map(Name::as_str).cmp(self.folder.iter().map(String::as_str));
        order.then_with(|| name.as_str().cmp(&self.name)).is_le()
    }
}

fn seconds_of(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH)
        .map_or_else(|before| -before.duration().as_secs().cast_signed(), |since| since.as_secs().cast_signed())
}

impl StoredVersion {
    /// A file that several snapshots have unchanged has one id.
    pub(crate) fn id(&self) -> String {
        let mut hash = Xxh3::new();
        let path = if self.snapshot.is_some() { &self.original } else { &self.stored };
        path.to_string().hash(&mut hash);
        if self.kind == Some(Kind::Directory) {
            (self.snapshot, self.bin.as_ref().map(Name::as_str)).hash(&mut hash);
        } else {
            // A change of only the ACL or a stream shows in the change time.
            (self.stat.written, self.stat.changed, self.stat.size).hash(&mut hash);
        }
        format!("{:012x}", hash.finish() >> 16)
    }

    /// True if its path has ended with exactly these names, in this case.
    pub(crate) fn is_spelled(&self, path: &str) -> bool {
        self.original.names().iter().rev().zip(path.rsplit('\\')).all(|(own, typed)| own.host_text() == typed)
    }

    /// The last time at which it is known to have had its place, in seconds since 1970.
    pub(crate) fn last_seen(&self) -> i64 {
        match self.snapshot {
            Some(seconds) if self.bin.is_none() => seconds,
            Some(_) | None => seconds_of(self.stat.changed),
        }
    }

    pub(crate) fn describe(&self, share: &ShareSpec) -> pb::FileVersion {
        let is_folder = self.kind == Some(Kind::Directory);
        let present = match self.present {
            None => "gone",
            Some(now) if !is_folder && (now.written, now.size) == (self.stat.written, self.stat.size) => "same",
            Some(_) => "other",
        };
        pb::FileVersion {
            id: self.id(),
            path: for_operators(share, &self.original),
            is_folder,
            bytes: self.stat.size,
            written: seconds_of(self.stat.written),
            snapshot: self.snapshot,
            bin: self.bin.as_ref().map(Name::to_string).unwrap_or_default(),
            deleted: self.bin.as_ref().map(|_| seconds_of(self.stat.changed)),
            present: present.to_owned(),
        }
    }
}

/// A path of the volume as `share/folder/file`.
pub(super) fn for_operators(share: &ShareSpec, path: &SmbPath) -> String {
    let names = path.names().iter().skip(share.fixed_top().len()).map(|name| name.for_posix(true));
    [share.name.as_str()].into_iter().chain(names).collect::<Vec<_>>().join("/")
}

impl Page {
    pub(crate) fn describe(self, share: &ShareSpec) -> pb::SearchVersionsResponse {
        pb::SearchVersionsResponse {
            versions: self.versions.iter().map(|version| version.describe(share)).collect(),
            next: self.next.as_ref().map(Cursor::text).unwrap_or_default(),
            next_snapshot: self.next.and_then(|next| next.snapshot),
            problems: self.problems,
        }
    }

    fn note_problem(&mut self, problem: String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(problem);
        }
    }
}

impl Search {
    /// `path` begins at the share's top, and has backslashes between its names.
    pub(crate) fn new(share: &Arc<Share>, settings: &Arc<Settings>, path: &str, text: &str) -> Result<Search, BadSearch> {
        let config = share.config();
        Ok(Search {
            share: share.for_node(Vec::new()),
            settings: Arc::clone(settings),
            neighbours: settings.on_volume(config.volume, |_| true),
            target: config.fixed_top().iter().cloned().chain(path.split_terminator('\\').map(str::to_owned)).collect(),
            words: Words::of(text)?,
            is_exact: false,
        })
    }

    /// The search for the versions of the target alone.
    pub(crate) fn exactly(self) -> Search {
        Search { is_exact: true, ..self }
    }

    /// One page of the versions after a cursor.
    pub(crate) async fn page(&self, from: Cursor) -> storage::Result<Page> {
        let until = Instant::now() + PAGE_WITHIN;
        // CephFS can have snapshots of the folders toward the target.
        let toward =
            SmbPath::default().below(&self.target.iter().map_while(|name| Name::exact(name.as_bytes()).ok()).collect::<Vec<_>>());
        let volume = self.share.volume.clone();
        let path = toward.clone();
        let resolve = self.settings.resolver();
        let snapshots = self.share.run(Cost::Long, move || volume.snapshot_times(&path, &resolve)).await?;
        let is_left = |snapshot: &Option<i64>| from.snapshot.is_none_or(|from| snapshot.is_some_and(|seconds| seconds <= from));

        let mut page = Page::default();
        for snapshot in [None].into_iter().chain(snapshots.into_iter().map(Some)).filter(is_left) {
            let source = match self.source(snapshot, &toward).await {
                Ok(source) => source,
                // The snapshot has just expired.
                Err(storage::Error::NotFound) => continue,
                Err(error) => {
                    page.note_problem(format!("a snapshot cannot be read: {error}"));
                    continue;
                }
            };
            let from = if snapshot == from.snapshot { from.clone() } else { Cursor { snapshot, ..Cursor::default() } };
            let root = source.view.version.as_ref().map(|version| version.live_path(SmbPath::default())).unwrap_or_default();
            let mut walk = Walk { search: self.clone(), source, folders: TreeWalk::new(root), from, page, until };
            let mut has_ended = false;
            while !has_ended {
                (has_ended, walk) = self.share.run(Cost::Long, move || Ok((walk.advance()?, walk))).await?;
            }
            page = walk.page;
            if page.next.is_some() {
                break;
            }
        }
        Ok(page)
    }

    async fn source(&self, snapshot: Option<i64>, toward: &SmbPath) -> storage::Result<Arc<Share>> {
        let Some(seconds) = snapshot else { return Ok(Arc::clone(&self.share)) };
        let share = Arc::clone(&self.share);
        let toward = toward.clone();
        let resolve = self.settings.resolver();
        self.share.run(Cost::Long, move || Ok(Arc::new(share.as_of(seconds, &toward, &resolve)?.0))).await
    }

    /// True if one of the path and the target leads to the other.
    fn is_above_or_below_target(&self, names: &[Name]) -> bool {
        names.iter().zip(&self.target).all(|(name, typed)| means(typed, name.as_str()) || means(typed, &name.host_text()))
    }

    /// `original` has the names that the folder had before a deletion.
    fn enters(&self, folder: &SmbPath, original: &[Name], is_snapshot: bool) -> bool {
        let names = folder.names();
        let may_have_bins = || self.neighbours.iter().any(|share| share.may_have_top_at_or_below(names));
        let is_toward = original.len() < self.target.len();
        let is_wanted = if original.len() < names.len() {
            is_toward || !self.is_exact && (!is_snapshot || !self.words.is_empty())
        } else if is_snapshot {
            is_toward || !self.words.is_empty()
        } else {
            may_have_bins()
        };
        is_wanted && self.is_above_or_below_target(original)
    }
}

impl Walk {
    /// Works for one slice. True if the walk or the page has ended. The call blocks.
    fn advance(&mut self) -> storage::Result<bool> {
        let pause_at = Instant::now() + SLICE;
        while let Some(path) = self.folders.next_folder() {
            match self.read_folder(&path) {
                Err(error @ storage::Error::AccessDenied) => {
                    self.page.note_problem(format!("the node cannot read the folder '{}': {error}", path.for_operators()));
                }
                // The folder, or the whole snapshot, has just been deleted.
                Ok(()) | Err(storage::Error::NotFound) => {}
                Err(error) => return Err(error),
            }
            if self.page.next.is_some() {
                return Ok(true);
            }
            if Instant::now() > pause_at {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn open<'a>(source: &'a Share, path: &SmbPath) -> storage::Result<Option<TreeFolder<'a>>> {
        let in_source = source.view.version.as_ref().map_or(Some(path.clone()), |version| version.path_in_snapshot(path));
        source.volume.tree_folder(&in_source.ok_or(storage::Error::NotFound)?)
    }

    /// Returns the path that a folder had before a deletion, and the name of its bin if it is in
    /// one. The paths below a bin repeat those below the share's top.
    fn original<'a>(&self, folder: &'a [Name]) -> storage::Result<(Vec<Name>, Option<&'a Name>)> {
        let Some(bins) = bins_in(folder, &self.search.neighbours) else { return Ok((folder.to_vec(), None)) };
        let mut original = folder[..bins].to_vec();
        for (depth, name) in folder.iter().enumerate().skip(bins + 2) {
            let may_have_number = name.as_str().contains(" (");
            if may_have_number && let Some(parent) = Walk::open(&self.source, &SmbPath::default().below(&folder[..depth]))? {
                original.push(parent.name_before_bin(name)?);
            } else {
                original.push(name.clone());
            }
        }
        Ok((original, folder.get(bins + 1)))
    }

    fn read_folder(&mut self, path: &SmbPath) -> storage::Result<()> {
        let source = Arc::clone(&self.source);
        let Some(folder) = Walk::open(&source, path)? else { return Ok(()) };
        let entries = folder.entries()?;
        let is_snapshot = self.from.snapshot.is_some();
        let mut wanted = BTreeSet::new();
        for entry in entries.iter().filter(|entry| entry.kind == Some(Kind::Directory)) {
            let below = path.join(&entry.name);
            // The walk reports an error when it comes to that folder.
            let enters =
                || self.original(below.names()).map_or(true, |(original, _)| self.search.enters(&below, &original, is_snapshot));
            if self.from.reaches(&below) && enters() {
                wanted.insert(entry.name.as_str());
            }
        }
        self.folders.enter(path, &entries, |below| below.file_name().is_some_and(|name| wanted.contains(name.as_str())));

        let (original, bin) = self.original(path.names())?;
        let has_versions = bin.is_some() || is_snapshot && original.len() == path.names().len();
        if !has_versions || original.len() + 1 < self.search.target.len() {
            return Ok(());
        }
        let original = SmbPath::default().below(&original);
        for entry in &entries {
            if self.from.has_covered(path, &entry.name) {
                continue;
            }
            if let Some(version) = self.version_of(&folder, entry, (path, &original), bin)?
                && self.page.ids.insert(version.id())
            {
                self.page.versions.push(version);
            }
            if self.page.versions.len() >= PAGE_VERSIONS_MAX || Instant::now() > self.until {
                let folder = path.names().iter().map(Name::to_string).collect();
                self.page.next = Some(Cursor { snapshot: self.from.snapshot, folder, name: entry.name.to_string() });
                break;
            }
        }
        Ok(())
    }

    /// None unless the entry matches. Its folder has a stored and an original path.
    fn version_of(
        &self,
        folder: &TreeFolder<'_>,
        entry: &TreeEntry,
        (stored, original): (&SmbPath, &SmbPath),
        bin: Option<&Name>,
    ) -> storage::Result<Option<StoredVersion>> {
        let search = &self.search;
        let name = if bin.is_some() { folder.name_before_bin(&entry.name)? } else { entry.name.clone() };
        if !search.words.are_in(&name.host_text()) {
            return Ok(None);
        }
        let original = original.join(&name);
        let is_target = original.names().len() == search.target.len();
        // Without words, a list of deleted files would drown in the folders that lead to them.
        let is_deleted_file = bin.is_some() && self.from.snapshot.is_none() && entry.kind != Some(Kind::Directory);
        let is_wanted = is_target || !search.is_exact && (is_deleted_file || !search.words.is_empty());
        if !is_wanted
            || !search.is_above_or_below_target(original.names())
            || bins_in(original.names(), &search.neighbours).is_some()
        {
            return Ok(None);
        }
        let Some(stat) = folder.stat(&entry.name)? else { return Ok(None) };
        let today = search.share.volume.tree_folder(&original.parent().unwrap_or_default())?;
        let present = today.map(|today| today.stat(&name)).transpose()?.flatten();
        let (snapshot, stored) = (self.from.snapshot, stored.join(&entry.name));
        Ok(Some(StoredVersion { snapshot, stored, original, bin: bin.cloned(), kind: entry.kind, stat, present }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_its_text_and_skips_exactly_what_is_done() {
        let cursor = Cursor { snapshot: Some(7), folder: vec!["b".to_owned(), "m".to_owned()], name: "f".to_owned() };
        assert_eq!(Cursor::parse(&cursor.text()), Ok(cursor.clone()));
        let path = |text| SmbPath::parse(text).unwrap();
        let reached = ["", "a", "b", r"b\a", r"b\m", r"b\m\a", r"b\z", "c"].map(|folder| cursor.reaches(&path(folder)));
        assert_eq!(reached, [true, false, true, false, true, true, true, true]);
        let covered = [("b", "z"), (r"b\m", "f"), (r"b\m", "g"), (r"b\m\a", "a")]
            .map(|(folder, name)| cursor.has_covered(&path(folder), &Name::file(name).unwrap()));
        assert_eq!(covered, [true, true, false, false]);
    }
}
