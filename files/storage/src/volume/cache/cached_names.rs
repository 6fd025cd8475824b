//! The names that a node caches of a folder, and the folders below it that the node keeps open.

use std::collections::HashMap;
use std::fs::File;
use std::sync::Arc;

use lease::FileId;

use super::budget::Reservation;
use crate::base::identity::Inode;
use crate::base::name::Name;

/// The memory for a name beyond its text, in bytes.
const NAME_OVERHEAD_BYTES: usize = 128;

/// The names of one folder, as far as the node has seen them.
#[derive(Debug, Default)]
pub(crate) struct CachedNames {
    /// By their folded text. The host may have several that differ in case only.
    entries: HashMap<String, Vec<(Name, Inode, Reservation)>>,
    /// The folder has no other names.
    complete: bool,
    /// By the name that the client has used.
    folders: HashMap<Name, OpenFolder>,
    /// The top of the share has no folder above it that could keep it open.
    pub(crate) itself: Option<OpenFolder>,
    /// The node has made sure that no other node [remembers](crate::volume::cache::name_cache)
    /// these names.
    pub(crate) is_unmarked: bool,
}

/// A folder that stays open.
#[derive(Debug, Clone)]
pub(crate) struct OpenFolder {
    pub(crate) fd: Arc<File>,
    pub(crate) id: FileId,
    /// The inode number. None on a file system that is mounted below the share.
    pub(crate) inode: Option<u64>,
    /// As the host has it. None for the top of the share.
    pub(crate) name: Option<Name>,
    _reserved: Arc<Reservation>,
}

/// The result of looking a name up in the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CachedName<T> {
    Present(T),
    Absent,
    Unknown,
}

impl OpenFolder {
    /// None if too many folders are open.
    pub(crate) fn new(fd: &Arc<File>, id: FileId, inode: Option<u64>, name: Option<Name>) -> Option<OpenFolder> {
        let reserved = Arc::new(Reservation::for_folder()?);
        Some(OpenFolder { fd: Arc::clone(fd), id, inode, name, _reserved: reserved })
    }
}

impl CachedNames {
    /// The inode of the entry with exactly this name.
    pub(crate) fn inode(&self, name: &Name) -> CachedName<Inode> {
        let entry = self.entries.get(&name.folded()).and_then(|entries| entries.iter().find(|(other, ..)| other == name));
        self.answer(entry.map(|(_, inode, _)| *inode))
    }

    /// The first in order of the names that are this one in any case.
    pub(crate) fn in_any_case(&self, name: &Name) -> CachedName<Name> {
        let entries = self.entries.get(&name.folded()).filter(|_| self.complete);
        self.answer(entries.and_then(|entries| entries.iter().map(|(other, ..)| other).min().cloned()))
    }

    fn answer<T>(&self, found: Option<T>) -> CachedName<T> {
        found.map_or(if self.complete { CachedName::Absent } else { CachedName::Unknown }, CachedName::Present)
    }

    /// The number of names, if all are known.
    pub(crate) fn count(&self) -> Option<usize> {
        self.complete.then_some(self.entries.len())
    }

    /// Notes the inode that a name has, or that the name is free.
    pub(crate) fn note(&mut self, name: &Name, inode: Option<Inode>) {
        let folded = name.folded();
        let mut entries = self.entries.remove(&folded).unwrap_or_default();
        entries.retain(|(other, ..)| other != name);
        if let Some(inode) = inode {
            match Reservation::for_bytes(2 * folded.len() + NAME_OVERHEAD_BYTES) {
                Some(reserved) => entries.push((name.clone(), inode, reserved)),
                None => self.complete = false,
            }
        }
        if !entries.is_empty() {
            self.entries.insert(folded, entries);
        }
    }

    /// Notes all names of the folder.
    pub(crate) fn note_all(&mut self, entries: &[(Name, Inode)]) {
        (self.entries, self.complete) = (HashMap::with_capacity(entries.len()), true);
        for (name, inode) in entries {
            self.note(name, Some(*inode));
        }
    }

    /// Notes that this node has given a name or removed it. Returns the folders that it no longer keeps open.
    pub(crate) fn change(&mut self, name: &Name, inode: Option<Inode>) -> Vec<OpenFolder> {
        self.note(name, inode);
        self.folders.extract_if(|asked, _| asked.same(name.as_str())).map(|(_, folder)| folder).collect()
    }

    pub(crate) fn folder(&self, name: &Name) -> Option<OpenFolder> {
        self.folders.get(name).cloned()
    }

    /// Keeps a folder open, unless another thread has been quicker: no folder may be closed under the item's lock.
    pub(crate) fn keep_folder(&mut self, name: &Name, folder: OpenFolder) {
        self.folders.entry(name.clone()).or_insert(folder);
    }
}

#[cfg(test)]
mod tests {
    use super::{CachedName, CachedNames, Inode, Name};
    use crate::base::sys::FileType;

    fn file(number: u64) -> Inode {
        Inode { number, kind: FileType::RegularFile }
    }

    fn name(text: &str) -> Name {
        Name::file(text).expect("a name")
    }

    #[test]
    fn a_name_is_absent_only_if_the_whole_folder_was_read() {
        let mut names = CachedNames::default();
        names.note(&name("b"), Some(file(2)));
        assert_eq!((names.inode(&name("b")), names.inode(&name("a"))), (CachedName::Present(file(2)), CachedName::Unknown));
        assert_eq!(names.in_any_case(&name("B")), CachedName::Unknown, "another spelling may come first");
        names.note_all(&[(name("ab"), file(1)), (name("Ab"), file(2))]);
        assert_eq!((names.inode(&name("b")), names.inode(&name("AB"))), (CachedName::Absent, CachedName::Absent));
        assert_eq!(names.in_any_case(&name("AB")), CachedName::Present(name("Ab")));
        names.change(&name("Ab"), None);
        assert_eq!(names.in_any_case(&name("AB")), CachedName::Present(name("ab")));
    }
}
