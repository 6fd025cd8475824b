//! How much a client has, counted so that a limit costs one look.

use std::collections::BTreeMap;

use crate::id::ClientGuid;
use crate::state::file::File;
use crate::state::hold::HoldId;
use crate::state::locks::Locks;

/// What a client has of each thing that there is a limit of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Owned {
    pub(crate) opens: usize,
    pub(crate) leases: usize,
    /// Byte-range locks that are held.
    pub(crate) locks: usize,
    /// Requests that wait.
    pub(crate) parked: usize,
    /// The sum of the path lengths of the client's opens.
    pub(crate) name_bytes: usize,
}

/// What each client has that has anything. Derived, and no part of any record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Owners {
    by_client: BTreeMap<ClientGuid, Owned>,
    /// The sum of the path lengths of all known files. The opens of a file share one path.
    name_bytes: usize,
}

impl Owners {
    pub(crate) fn of(&self, client: ClientGuid) -> Owned {
        self.by_client.get(&client).copied().unwrap_or_default()
    }

    /// Counts something more.
    pub(super) fn add(&mut self, client: ClientGuid, count: impl FnOnce(&mut Owned) -> &mut usize) {
        *count(self.by_client.entry(client).or_default()) += 1;
    }

    /// Counts something less.
    pub(super) fn subtract(&mut self, client: ClientGuid, count: impl FnOnce(&mut Owned) -> &mut usize) {
        let owned = self.by_client.get_mut(&client).expect("what is taken away was counted");
        *count(owned) -= 1;
        if *owned == Owned::default() {
            self.by_client.remove(&client);
        }
    }

    pub(crate) fn name_bytes(&self) -> usize {
        self.name_bytes
    }

    /// Counts an open of a file whose path has this length.
    pub(super) fn add_open(&mut self, client: ClientGuid, name_bytes: usize) {
        let owned = self.by_client.entry(client).or_default();
        owned.opens += 1;
        owned.name_bytes += name_bytes;
    }

    /// Undoes [`add_open`](Owners::add_open).
    pub(super) fn subtract_open(&mut self, client: ClientGuid, name_bytes: usize) {
        self.subtract(client, |owned| {
            owned.name_bytes -= name_bytes;
            &mut owned.opens
        });
    }

    /// Follows a change of a file's path. A file that is not known has none.
    pub(super) fn replace_name_bytes(&mut self, before: usize, after: usize) {
        self.name_bytes = self.name_bytes + after - before;
    }

    /// Counts what is on a file.
    pub(crate) fn count(&mut self, file: &File) {
        self.name_bytes += file.name().len();
        for open in file.opens() {
            self.add_open(open.client, file.name().len());
        }
        for hold in file.holds() {
            if let HoldId::Lease(lease) = hold.id {
                self.add(lease.client, |owned| &mut owned.leases);
            }
        }
        for lock in file.locks().into_iter().flat_map(Locks::iter) {
            if let Some(client) = file.client_of(lock.owner) {
                self.add(client, |owned| &mut owned.locks);
            }
        }
        for client in file.parked().iter().filter_map(|parked| parked.client) {
            self.add(client, |owned| &mut owned.parked);
        }
    }

    /// Adds what was counted elsewhere.
    pub(crate) fn merge(&mut self, other: &Owners) {
        for (client, more) in &other.by_client {
            let owned = self.by_client.entry(*client).or_default();
            owned.opens += more.opens;
            owned.leases += more.leases;
            owned.locks += more.locks;
            owned.parked += more.parked;
            owned.name_bytes += more.name_bytes;
        }
        self.name_bytes += other.name_bytes;
    }

    /// Who has anything.
    pub(crate) fn clients(&self) -> impl Iterator<Item = ClientGuid> {
        self.by_client.keys().copied()
    }
}
