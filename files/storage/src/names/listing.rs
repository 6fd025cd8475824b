//! Listing a directory.

use std::collections::BTreeMap;

use super::listing_attributes::{Entry, Listed};
use super::window::WindowBuilder;
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::pattern::Pattern;
use crate::base::short_name;
use crate::base::stat::Kind;
use crate::handle::Handle;
use crate::volume::cluster::Term;

/// Names that a listing holds at a time. A larger directory is read several times.
pub const LISTING_NAMES_MAX: usize = 16_384;
/// The entries that a listing looks up before their turn.
const AHEAD: usize = 128;

/// Where a client is in listing a directory (MS-FSA 2.1.5.6.3). One belongs to each open of a directory, and starts anew with each
/// SMB2_RESTART_SCANS.
///
/// Entries come in the order of their names in upper case, as NTFS has them. What stays there all the time is listed once, whatever
/// comes and goes meanwhile; what is known of an entry is looked up when it is listed.
#[derive(Debug)]
pub struct Listing {
    pattern: Pattern,
    /// What was listed before the batch.
    after: Option<Key>,
    batch: Vec<Listed>,
    /// The term of the folder's promise in which the batch was read.
    term: Option<Term>,
    /// Entries that were looked up before their turn, by their index in the batch. None while the listing does not look ahead.
    ahead: Option<BTreeMap<usize, Result<Option<Entry>>>>,
    next: Position,
    last: Option<Position>,
    /// No name of the directory is behind those of the batch.
    complete: bool,
    /// See [`show_specials`](Listing::show_specials).
    shows_specials: bool,
}

/// The entry that comes next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    Itself,
    Parent,
    Name(usize),
}

/// In the order of listing. The folded name comes first; of names that differ in case only, the one with the smaller letters.
type Key = (String, Name);

impl Listing {
    /// From the start, of what fits the pattern.
    pub fn new(pattern: Pattern) -> Listing {
        Listing {
            pattern,
            after: None,
            batch: Vec::new(),
            term: None,
            ahead: None,
            next: Position::Itself,
            last: None,
            complete: false,
            shows_specials: false,
        }
    }

    /// With `shown`, symbolic links and other special files are listed as reparse points.
    pub fn show_specials(&mut self, shown: bool) {
        self.shows_specials = shown;
    }

    /// The pattern.
    pub fn pattern(&self) -> &Pattern {
        &self.pattern
    }

    /// The next entry; none at the end.
    ///
    /// # Errors
    /// [`Error::NotDirectory`] if the handle is of a file, and what the host says if it can not read the directory.
    pub fn next_entry(&mut self, directory: &Handle) -> Result<Option<Entry>> {
        if directory.kind() != Kind::Directory {
            return Err(Error::NotDirectory);
        }
        self.last = None;
        loop {
            let here = self.next;
            let entry = match here {
                Position::Itself => {
                    self.next = Position::Parent;
                    self.dot(directory, ".")?
                }
                Position::Parent => {
                    self.next = Position::Name(0);
                    self.dot(directory, "..")?
                }
                Position::Name(index) => match self.batch.get(index) {
                    Some(_) => {
                        self.next = Position::Name(index + 1);
                        self.look_at(directory, index)?.map(|entry| self.told_apart(entry, index))
                    }
                    None if self.complete => {
                        // The open may stay for long.
                        (self.batch, self.next) = (Vec::new(), Position::Name(0));
                        return Ok(None);
                    }
                    None => {
                        self.load(directory)?;
                        continue;
                    }
                },
            };
            if entry.is_some() {
                self.last = Some(here);
                return Ok(entry);
            }
        }
    }

    /// Gives an entry a short name if the one before it differs only by case. Windows' programs would take the two for one file.
    fn told_apart(&self, entry: Entry, index: usize) -> Entry {
        let before = index.checked_sub(1).map_or(self.after.as_ref().map(|(_, name)| name), |at| Some(&self.batch[at].name));
        let own = &self.batch[index].name;
        if before.is_some_and(|before| before.same(own.as_str())) {
            return Entry { name: short_name::of_illegal(own.host_bytes()), ..entry };
        }
        entry
    }

    /// Says whether the client takes many entries now. If so, several threads look them up on a remote mount. It discards what they have found before.
    pub fn look_ahead(&mut self, many: bool) {
        self.ahead = many.then(BTreeMap::new);
    }

    fn look_at(&mut self, directory: &Handle, index: usize) -> Result<Option<Entry>> {
        let rest = self.batch.get(index..).unwrap_or_default();
        let Some(ahead) = self.ahead.as_mut().filter(|_| directory.volume.mount().is_remote()) else {
            return rest.first().map_or(Ok(None), |listed| listed.look_at(directory, self.term, self.shows_specials));
        };
        if !ahead.contains_key(&index) {
            let first = &rest[..rest.len().min(AHEAD)];
            let found = directory.volume.side_by_side(first, |listed| listed.look_at(directory, self.term, self.shows_specials));
            ahead.extend((index..).zip(found));
        }
        ahead.remove(&index).unwrap_or(Ok(None))
    }

    /// The host's name of the entry that came last. None for `.` and `..`.
    pub fn last_name(&self) -> Option<&Name> {
        if let Some(Position::Name(index)) = self.last { self.batch.get(index).map(|listed| &listed.name) } else { None }
    }

    /// True if no entry is left to list.
    pub fn has_ended(&self) -> bool {
        self.complete && self.next == Position::Name(self.batch.len())
    }

    /// How many names it holds.
    pub fn held(&self) -> usize {
        self.batch.len()
    }

    /// Gives up the names that it holds: the directory is read again when the client goes on.
    pub fn forget(&mut self) {
        if let (Position::Name(next), true) = (self.next, self.pattern.has_wildcards() && !self.batch.is_empty()) {
            self.after =
                next.checked_sub(1).and_then(|last| self.batch.get(last)).map(|last| key(&last.name)).or_else(|| self.after.take());
            (self.batch, self.next, self.complete) = (Vec::new(), Position::Name(0), false);
        }
    }

    /// The entry that came last comes again: there was no room for it.
    pub fn unread(&mut self) {
        if let Some(last) = self.last.take() {
            self.next = last;
        }
    }

    /// One of the two entries that the host's listing has and this makes up.
    fn dot(&self, directory: &Handle, name: &str) -> Result<Option<Entry>> {
        if !self.pattern.matches(name) {
            return Ok(None);
        }
        let own = Entry { name: name.to_owned(), id: directory.id(), stat: directory.stat()? };
        let place = directory.location();
        if name == "." || place.names.is_empty() {
            return Ok(Some(own));
        }
        let above = directory.path().parent().map(|path| directory.volume().lookup(&path));
        match above {
            Some(Ok(above)) => {
                Ok(above.found.map(|found| Entry { name: name.to_owned(), id: found.id, stat: found.stat }).or(Some(own)))
            }
            Some(Err(error @ (Error::Io(_) | Error::Exhausted))) => Err(error),
            // It was moved meanwhile. That there is a directory above matters to clients, not which.
            Some(Err(_)) | None => Ok(Some(own)),
        }
    }

    /// Reads the names that come after those of the batch.
    fn load(&mut self, directory: &Handle) -> Result<()> {
        self.after = self.batch.last().map(|last| key(&last.name)).or_else(|| self.after.take());
        self.batch.clear();
        self.next = Position::Name(0);
        self.look_ahead(self.ahead.is_some());
        directory.want_names();
        let opened = directory.as_directory()?;
        if !self.pattern.has_wildcards() {
            (self.complete, self.term) = (true, opened.cached().map(|item| item.term));
            if let Ok(name) = Name::file(self.pattern.as_str()) {
                self.batch.extend(opened.find(&name)?.map(|(name, _)| Listed { name, inode: None }));
            }
            return Ok(());
        }
        let mut window = WindowBuilder::new(LISTING_NAMES_MAX);
        let item = opened.list(|name, inode| {
            let Some(key) = self.pattern.matches(name.as_str()).then(|| key(&name)) else { return };
            if self.after.as_ref().is_none_or(|after| key > *after) {
                window.add(&name, (key, inode));
            }
        })?;
        let window = window.finish();
        (self.complete, self.term) = (window.is_last, item.map(|item| item.term));
        self.batch.extend(window.entries.into_iter().map(|((_, name), inode)| Listed { name, inode: Some(inode) }));
        Ok(())
    }
}

fn key(name: &Name) -> Key {
    (name.folded(), name.clone())
}
