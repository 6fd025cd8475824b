//! Guards a rename or a removal that a custodian may have answered early (docs/repeats.md).
//!
//! The table never hears of such a change if the custodian is lost. So it notes which clients may
//! have asked for one, and which names others have given since. The first change of such a client
//! leaves those names alone, because it may be a repeat that was meant for an earlier file.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Custody, State};
use crate::case::fold;
use crate::custody::Folder;
use crate::id::{ClientGuid, FileId, RequestId, ServerId, VolumeId};

/// The most given names that the table notes for one folder. Beyond it, every name counts as given.
const GIVEN_NAMES_MAX: usize = 2048;

/// The part of a firm custody that guards the repeats of early changes (rule level 27).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RepeatGuard {
    /// The clients that may have renamed or removed a file early, and have made no change in the
    /// folder through another server since.
    pub(crate) clients: Vec<ClientGuid>,
    /// The names that other servers have given in the folder, sorted. Each is a [`hash_of_entry`].
    pub(crate) given_names: Vec<u64>,
}

/// The hash covers only the last part of the path, because a folder above can be renamed.
fn hash_of_entry(file: FileId, path: &str) -> u64 {
    let name = path.rsplit('\\').next().unwrap_or(path);
    xxh3_64_with_seed(fold(name).as_bytes(), xxh3_64(&file.to_bytes()))
}

impl Custody {
    fn repeat_guard(&self) -> Option<&RepeatGuard> {
        self.firm.as_ref().map(|firm| &firm.repeat_guard)
    }
}

impl State {
    /// The folders in which the client's next rename or removal may repeat an early one that the
    /// asking server does not know.
    #[doc(hidden)]
    pub fn guarded_folders(&self, client: ClientGuid, volume: VolumeId, asking: ServerId) -> Vec<Folder> {
        let is_guarded = |custody: &Custody| {
            let is_own = || custody.server == asking && self.is_current(custody.server, custody.incarnation);
            custody.repeat_guard().is_some_and(|guard| guard.clients.contains(&client)) && !is_own()
        };
        self.custodies_on(volume).filter(|(_, custody)| is_guarded(custody)).map(|(folder, _)| folder).collect()
    }

    /// True if another server than the folder's custodian may have given this path to the file.
    #[doc(hidden)]
    pub fn was_given_by_other_server(&self, folder: Folder, file: FileId, path: &str) -> bool {
        let Some(guard) = self.custody_record(folder).and_then(Custody::repeat_guard) else { return false };
        guard.given_names.len() >= GIVEN_NAMES_MAX || guard.given_names.binary_search(&hash_of_entry(file, path)).is_ok()
    }

    /// True if another server than the folder's custodian has given any name there. That is all
    /// that the table knows of a special file that an SMB client has made.
    #[doc(hidden)]
    pub fn has_names_of_other_servers(&self, folder: Folder) -> bool {
        self.custody_record(folder).and_then(Custody::repeat_guard).is_some_and(|guard| !guard.given_names.is_empty())
    }

    fn guard_unless_custodian(&self, request: RequestId, folder: Folder) -> Option<&RepeatGuard> {
        self.custody_record(folder).filter(|custody| !custody.is_of(request))?.repeat_guard()
    }

    /// Notes that a request gives a file a name in a folder.
    pub(crate) fn note_given_name(&mut self, request: RequestId, folder: Folder, file: FileId, path: &str) {
        let Some(guard) = self.guard_unless_custodian(request, folder) else { return };
        if guard.clients.is_empty() || guard.given_names.len() >= GIVEN_NAMES_MAX {
            return;
        }
        let hash = hash_of_entry(file, path);
        if let Err(place) = guard.given_names.binary_search(&hash) {
            self.edit_firm(folder, |firm| firm.repeat_guard.given_names.insert(place, hash));
        }
    }

    /// Ends the guard of a client that changes a name in a folder. Linux sends one change at a time
    /// for a folder, so it will repeat no earlier one.
    pub(crate) fn end_guard_of(&mut self, request: RequestId, folder: Folder, client: ClientGuid) {
        if self.guard_unless_custodian(request, folder).is_some_and(|guard| guard.clients.contains(&client)) {
            self.edit_firm(folder, |firm| firm.repeat_guard.clients.retain(|guarded| *guarded != client));
        }
    }
}
