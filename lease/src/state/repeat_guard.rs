//! The names that a custody of rule level 27 notes. No server reads them. They stay part of the
//! table, because all nodes have to compute the same digest from a log of that level.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Custody, Firm, State};
use crate::case::fold;
use crate::custody::Folder;
use crate::id::{ClientGuid, FileId, RequestId};
use crate::levels::REQUEST_KEYS_SINCE;

/// The most names in one of a guard's lists. Beyond it, every name counts as listed.
const NAMES_MAX: usize = 2048;

/// The part of a firm custody that guards the repeats of early changes (rule level 27).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RepeatGuard {
    /// The clients that may have renamed or removed a file early, and have made no change in the
    /// folder through another server since.
    pub(crate) clients: Vec<ClientGuid>,
    /// The names that other servers have given in the folder, sorted. Each is a [`hash_of_entry`].
    pub(crate) given_names: Vec<u64>,
    /// The names that other servers have removed there, sorted. Each is a [`hash_of_name`].
    pub(crate) removed_names: Vec<u64>,
}

fn is_listed(names: &[u64], hash: u64) -> bool {
    names.len() >= NAMES_MAX || names.binary_search(&hash).is_ok()
}

fn add_sorted(names: &mut Vec<u64>, hash: u64) {
    names.insert(names.partition_point(|listed| *listed < hash), hash);
}

fn hash_of_name(path: &str) -> u64 {
    hash_of_entry(FileId::default(), path)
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
    /// The folder's firm custody, unless the request comes from its custodian.
    fn firm_of_other_server(&self, request: RequestId, folder: Folder) -> Option<&Firm> {
        self.custody_record(folder).filter(|custody| !custody.is_of(request))?.firm.as_ref()
    }

    /// Notes that a request gives a file a name in a folder.
    pub(crate) fn note_given_name(&mut self, request: RequestId, folder: Folder, file: FileId, path: &str) {
        let Some(firm) = self.firm_of_other_server(request, folder) else { return };
        let may_be_asked =
            self.rule_level() == REQUEST_KEYS_SINCE && !(firm.repeat_guard.clients.is_empty() && firm.clients.is_empty());
        let hash = hash_of_entry(file, path);
        if may_be_asked && !is_listed(&firm.repeat_guard.given_names, hash) {
            self.edit_firm(folder, |firm| add_sorted(&mut firm.repeat_guard.given_names, hash));
        }
    }

    /// Notes that a name has gone from a folder. Without a `request`, the table has ordered that.
    pub(crate) fn note_removed_name(&mut self, request: Option<RequestId>, folder: Folder, path: &str) {
        let Some(custody) = self.custody_record(folder) else { return };
        let Some(guard) = custody.repeat_guard() else { return };
        let is_by_custodian = request.map_or_else(|| self.is_current(custody.server, custody.incarnation), |id| custody.is_of(id));
        let hash = hash_of_name(path);
        if !is_by_custodian && !guard.clients.is_empty() && !is_listed(&guard.removed_names, hash) {
            self.edit_firm(folder, |firm| add_sorted(&mut firm.repeat_guard.removed_names, hash));
        }
    }

    /// Ends the guard of a client that changes a name in a folder. Linux and macOS send one change
    /// at a time for a folder, so the client will repeat no earlier one.
    pub(crate) fn end_guard_of(&mut self, request: RequestId, folder: Folder, client: ClientGuid) {
        if self.firm_of_other_server(request, folder).is_some_and(|firm| firm.repeat_guard.clients.contains(&client)) {
            self.edit_firm(folder, |firm| firm.repeat_guard.clients.retain(|guarded| *guarded != client));
        }
    }
}
