//! The watches of one share on this node. An index by path keeps the cost of a change with the watches that it concerns.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Weak};

use lease::FileId;
use parking_lot::Mutex;
use storage::{Name, SmbPath, fold};

use super::event::Event;
use super::message::Message;
use super::watch::Watch;

/// A folder's path in one case, with a backslash after each name.
type Key = String;

/// The watches that clients of this node keep.
#[derive(Debug, Default)]
pub(super) struct Watches(Mutex<Index>);

#[derive(Debug, Default)]
struct Index {
    last: u64,
    /// For each folder, first the watches of its entries and then those of its tree.
    by_path: BTreeMap<Key, [BTreeMap<u64, Weak<Watch>>; 2]>,
    by_id: BTreeMap<(FileId, u64), Weak<Watch>>,
    paths: BTreeMap<u64, Key>,
}

/// Takes a watch out of the index when it is dropped.
#[derive(Debug)]
pub(super) struct Listed {
    watches: Weak<Watches>,
    directory: FileId,
    number: u64,
}

fn key(names: &[Name]) -> Key {
    names.iter().map(|name| fold(name.as_str()) + "\\").collect()
}

impl Watches {
    /// Adds the watch that `make` returns.
    pub(super) fn add(self: &Arc<Self>, (directory, path): (FileId, &SmbPath), make: impl FnOnce(Listed) -> Watch) -> Arc<Watch> {
        let mut index = self.0.lock();
        index.last += 1;
        let number = index.last;
        let watch = Arc::new(make(Listed { watches: Arc::downgrade(self), directory, number }));
        index.by_id.insert((directory, number), Arc::downgrade(&watch));
        index.add_path(number, key(path.names()), &watch);
        watch
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().paths.is_empty()
    }

    /// Passes a message to the watches that it concerns, as far as they hear it.
    pub(super) fn heed(&self, message: &Message, hears: fn(&Watch) -> bool) {
        let concerned = self.0.lock().concerned_by(message);
        // The last reference to a watch must not be dropped under the lock.
        for (number, watch) in
            concerned.iter().filter_map(|(number, watch)| Some((*number, watch.upgrade().filter(|watch| hears(watch))?)))
        {
            match message {
                Message::Moved(old, new) => {
                    let mut index = self.0.lock();
                    index.remove_path(number);
                    index.add_path(number, key(&watch.moved(old, new)), &watch);
                }
                Message::Happened(events) => watch.tell(events),
                Message::Deletion(_) => watch.end(),
                Message::Lost => watch.lose(),
            }
        }
    }
}

impl Index {
    fn concerned_by(&self, message: &Message) -> BTreeMap<u64, Weak<Watch>> {
        let numbered = |((_, number), watch): (&(FileId, u64), &Weak<Watch>)| (*number, Weak::clone(watch));
        match message {
            _ if self.paths.is_empty() => BTreeMap::new(),
            Message::Happened(events) => events.iter().flat_map(|event| self.above(event)).collect(),
            Message::Deletion(directory) => self.by_id.range((*directory, 0)..=(*directory, u64::MAX)).map(numbered).collect(),
            Message::Moved(old, _) => self.below(&key(old.names())),
            Message::Lost => self.by_id.iter().map(numbered).collect(),
        }
    }

    /// The watches of the event's folder, and those of the trees that it lies in.
    fn above(&self, event: &Event) -> Vec<(u64, Weak<Watch>)> {
        let (names, mut found) = (event.path.names(), Vec::new());
        for depth in 0..names.len() {
            let of_entries = usize::from(depth + 1 < names.len());
            let watches = self.by_path.get(&key(&names[..depth])).into_iter().flat_map(|both| &both[of_entries..]).flatten();
            found.extend(watches.map(|(number, watch)| (*number, Weak::clone(watch))));
        }
        found
    }

    /// The watches at and below a folder.
    fn below(&self, folder: &str) -> BTreeMap<u64, Weak<Watch>> {
        let below = self.by_path.range(folder.to_owned()..).take_while(|(path, _)| path.starts_with(folder));
        below.flat_map(|(_, both)| both).flatten().map(|(number, watch)| (*number, Weak::clone(watch))).collect()
    }

    fn add_path(&mut self, number: u64, path: Key, watch: &Arc<Watch>) {
        self.by_path.entry(path.clone()).or_default()[usize::from(watch.tree)].insert(number, Arc::downgrade(watch));
        self.paths.insert(number, path);
    }

    fn remove_path(&mut self, number: u64) {
        let Some(Entry::Occupied(mut both)) = self.paths.remove(&number).map(|path| self.by_path.entry(path)) else { return };
        both.get_mut().iter_mut().for_each(|watches| drop(watches.remove(&number)));
        if both.get().iter().all(BTreeMap::is_empty) {
            both.remove();
        }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        if let Some(watches) = self.watches.upgrade() {
            let mut index = watches.0.lock();
            index.by_id.remove(&(self.directory, self.number));
            index.remove_path(self.number);
        }
    }
}
