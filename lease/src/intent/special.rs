//! The intent to make a special file (rule level 27, docs/intents.md).
//!
//! The file has no id yet. So the intent is a link of a stand-in whose id is derived from the name,
//! and the table holds that name as it holds a file.

use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

use super::{Intent, NameChange, NewName};
use crate::case::fold;
use crate::custody::Folder;
use crate::id::{FileId, FileKey};

/// The facts by which another server recognises and finishes the special file of a lost one.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedSpecial {
    /// A hash of the file's kind and, for a symbolic link, of its target.
    pub fingerprint: u64,
    /// The uid and gid that the file gets, if any.
    pub owners: Option<(u32, u32)>,
    /// The mode that it gets, if any.
    pub mode: Option<u32>,
    /// The [count of changes](crate::IntentCounts::name_changes) from before the server has found
    /// the name free.
    pub name_changes: u64,
}

impl Intent {
    /// The intent to make a special file at this path.
    #[doc(hidden)]
    pub fn make_special(folder: Folder, path: Arc<str>, plan: PlannedSpecial) -> Intent {
        let stand_in = FileKey { file: Intent::id_of_name(folder.id, &path), ..folder.key() };
        let name = NewName::new(Arc::clone(&path), folder.id, None);
        Intent { special: Some(plan), ..Intent::new(stand_in, path, folder.id, NameChange::Link(name)) }
    }

    /// The id that stands in for a new special file with this path.
    #[doc(hidden)]
    pub fn id_of_name(folder: FileId, path: &str) -> FileId {
        let name = path.rsplit('\\').next().unwrap_or(path);
        FileId::from_u128(xxh3_128_with_seed(fold(name).as_bytes(), xxh3_64(&folder.to_bytes())))
    }

    /// The stand-ins for the intent's old and new name.
    pub(crate) fn ids_of_names(&self) -> impl Iterator<Item = FileId> {
        let new_name = self.new_name().map(|name| (name.folder, &name.path));
        new_name.into_iter().chain([(self.folder, &self.path)]).map(|(folder, path)| Intent::id_of_name(folder, path))
    }
}
