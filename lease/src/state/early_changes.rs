//! Guards a rename or a removal that a custodian may have answered early (docs/repeats.md).
//!
//! The table never hears of such a change if the custodian is lost. So it notes which clients may
//! have asked for one, and which names others have given since. The first change of such a client
//! leaves those names alone, because it may be a repeat that was meant for an earlier file.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Custody, FirmStage, State};
use crate::case::fold;
use crate::custody::Folder;
use crate::id::{ClientGuid, FileId, RequestId, ServerId, VolumeId};

/// The most given names that the table notes for one folder. Beyond it, every name counts as given.
const GIVEN_NAMES_MAX: usize = 2048;

/// The part of a firm custody that guards the repeats of early changes (rule level 27).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EarlyChanges {
    /// The clients that may have renamed or removed a file early, and have made no change in the
    /// folder through another server since.
    pub(crate) clients: Vec<ClientGuid>,
    /// The names that other servers have given in the folder, sorted. Each is a [`hash_of_entry`].
    pub(crate) given_names: Vec<u64>,
}

/// The hash covers only the last part of the path, because a folder above can be renamed.
fn hash_of_entry(file: FileId, path: &str) -> u64 {
    let name = path.rsplit('\\').next().unwrap_or(path);
    let seed = xxh3_64_with_seed(&file.to_bytes(), 0);
    xxh3_64_with_seed(fold(name).as_bytes(), seed)
}

impl Custody {
    fn early_changes(&self) -> Option<&EarlyChanges> {
        self.firm.as_ref().map(|firm| &firm.early_changes)
    }

    /// True if the client may have made an early change here that the asking server does not know.
    fn hides_change_of(&self, client: ClientGuid, asking: ServerId) -> bool {
        let is_custodian = self.server == asking && !self.is_in(FirmStage::Ended);
        !is_custodian && self.early_changes().is_some_and(|changes| changes.clients.contains(&client))
    }
}

impl State {
    /// The folders in which the client's next rename or removal may repeat an early one.
    #[doc(hidden)]
    pub fn folders_with_early_changes(&self, client: ClientGuid, volume: VolumeId, asking: ServerId) -> Vec<Folder> {
        let custodies = self.custodies_on(volume).filter(|(_, custody)| custody.hides_change_of(client, asking));
        custodies.map(|(folder, _)| folder).collect()
    }

    /// True if the file may have got this path after the last change of the folder's custodian.
    #[doc(hidden)]
    pub fn is_named_since_custody(&self, folder: Folder, file: FileId, path: &str) -> bool {
        let Some(changes) = self.custody_record(folder).and_then(Custody::early_changes) else { return false };
        changes.given_names.len() >= GIVEN_NAMES_MAX || changes.given_names.binary_search(&hash_of_entry(file, path)).is_ok()
    }

    /// The guard of a folder, unless the request comes from its custodian.
    fn early_changes_for(&self, request: RequestId, folder: Folder) -> Option<&EarlyChanges> {
        self.custody_record(folder).filter(|custody| !custody.is_of(request))?.early_changes()
    }

    /// Notes that a request gives a file a name in a folder.
    pub(crate) fn note_given_name(&mut self, request: RequestId, folder: Folder, file: FileId, path: &str) {
        let Some(changes) = self.early_changes_for(request, folder) else { return };
        if changes.clients.is_empty() || changes.given_names.len() >= GIVEN_NAMES_MAX {
            return;
        }
        let hash = hash_of_entry(file, path);
        if let Err(place) = changes.given_names.binary_search(&hash) {
            self.edit_firm(folder, |firm| firm.early_changes.given_names.insert(place, hash));
        }
    }

    /// Notes that a client changes a name in a folder. Linux sends one change at a time for a
    /// folder, so it will repeat no earlier one.
    pub(crate) fn note_change_of(&mut self, request: RequestId, folder: Folder, client: ClientGuid) {
        if self.early_changes_for(request, folder).is_some_and(|changes| changes.clients.contains(&client)) {
            self.edit_firm(folder, |firm| firm.early_changes.clients.retain(|named| *named != client));
        }
    }
}
