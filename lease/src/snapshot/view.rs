//! A state as it was at one moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Group, Record, RecordOf, StateHash};
use crate::catalog::{BucketId, Catalog};
use crate::custody::Folder;
use crate::id::ServerId;
use crate::settings::Settings;
use crate::state::{Client, Custody, File, Granted, Keyed, Meta, Period, Server, Session, Table};
use crate::state::{FenceRecords, NlmRecords, State};
use crate::time::LogTime;

/// The primary records of a state as they were when the view was taken. Taking one takes microseconds, whatever the size of the
/// state: both share what neither has changed since.
#[derive(Debug, Clone)]
pub struct View {
    pub(crate) meta: Meta,
    pub(crate) settings: Arc<Settings>,
    pub(crate) catalog: Catalog,
    pub(crate) periods: BTreeMap<Period, LogTime>,
    pub(crate) lent: Arc<BTreeMap<Folder, Custody>>,
    pub(crate) intents: Arc<BTreeMap<u64, Granted>>,
    pub(crate) fencing: Arc<FenceRecords>,
    pub(crate) nlm: Arc<NlmRecords>,
    pub(crate) servers: BTreeMap<ServerId, Arc<Server>>,
    pub(crate) clients: Table<Client>,
    pub(crate) sessions: Table<Session>,
    pub(crate) files: Table<File>,
    pub(crate) hash: StateHash,
}

impl View {
    /// All groups that have records.
    pub fn groups(&self) -> impl Iterator<Item = Group> + '_ {
        let has_settings = |group: &Group| matches!(group, Group::Share(id) if self.settings.shares.contains_key(id));
        std::iter::once(Group::Meta)
            .chain(self.periods.keys().map(|period| Group::Period(*period)))
            .chain(self.servers.keys().map(|server| Group::Server(*server)))
            .chain(self.clients.iter().map(|client| Group::Client(*client.key())))
            .chain(self.sessions.iter().map(|session| Group::Session(session.id)))
            .chain(self.files.iter().map(|file| Group::File(file.key().clone())))
            .chain(self.settings.shares.keys().map(|share| Group::Share(*share)))
            .chain(self.catalog.bucket_ids().map(BucketId::group).filter(move |group| !has_settings(group)))
            .chain(self.lent.keys().map(|folder| Group::Custody(*folder)))
    }

    /// The records of a group, sorted by key; none if the group is gone.
    pub fn records(&self, group: &Group) -> Vec<Record> {
        let mut records = Vec::new();
        self.each(group, &mut |record| records.push(record.record()));
        records
    }

    /// Passes the key and the value of each record of a group to `visit`. A group can have so many
    /// records that a small node has no room for all at once.
    #[doc(hidden)]
    pub fn visit_records(&self, group: &Group, mut visit: impl FnMut(&[u8], &[u8])) {
        self.each(group, &mut |record| {
            let Record { key, value } = record.record();
            visit(&key, &value);
        });
    }

    /// The records of a state that has only this one's catalog, settings and counters. No client
    /// can reconnect to such a state, so it also suits files from an earlier time.
    #[doc(hidden)]
    pub fn records_without_clients(&self) -> Vec<Record> {
        let bare =
            View { meta: self.meta, settings: Arc::clone(&self.settings), catalog: self.catalog.clone(), ..State::new().view() };
        bare.groups().flat_map(|group| bare.records(&group)).collect()
    }

    /// The hash of the state.
    pub fn hash(&self) -> StateHash {
        self.hash
    }

    fn each(&self, group: &Group, visit: &mut impl FnMut(RecordOf<'_>)) {
        match group {
            Group::Meta => {
                visit(RecordOf::Meta(&self.meta, &self.settings));
                self.intents.iter().for_each(|(number, granted)| visit(RecordOf::Intent(*number, granted)));
                self.fencing.iter().for_each(|(key, record)| visit(RecordOf::Fence(*key, record)));
                self.nlm.iter().for_each(|(key, record)| visit(RecordOf::Nlm(*key, record)));
            }
            Group::Share(id) => {
                self.settings.shares.get(id).into_iter().for_each(|share| visit(RecordOf::Share(*id, share)));
                let records = BucketId::of_group(group).into_iter().flat_map(|bucket| self.catalog.bucket(bucket));
                records.flat_map(|(key, value)| RecordOf::of_catalog(key, value)).for_each(visit);
            }
            Group::Period(period) => {
                self.periods.get(period).into_iter().for_each(|until| visit(RecordOf::Period(*period, *until)));
            }
            Group::Custody(folder) => {
                self.lent.get(folder).into_iter().for_each(|custody| visit(RecordOf::Custody(*folder, custody)));
            }
            Group::Server(id) => {
                if let Some(server) = self.servers.get(id) {
                    visit(RecordOf::Server(*id, server));
                    for (sequence, remembered) in server.answers.iter() {
                        visit(RecordOf::Answer(*id, sequence, &remembered.answer));
                    }
                    for (number, returning) in &server.returning {
                        visit(RecordOf::Returning(*id, *number, returning));
                    }
                    for (subject, promise) in &server.promises {
                        visit(RecordOf::Promise(*id, *subject, *promise));
                    }
                }
            }
            Group::Client(id) => self.clients.get(id).into_iter().for_each(|client| visit(RecordOf::Client(client))),
            Group::Session(id) => self.sessions.get(id).into_iter().for_each(|session| visit(RecordOf::Session(session))),
            Group::File(id) => self.files.get(id).into_iter().for_each(|file| each_of_file(file, visit)),
        }
    }
}

/// The records of a file.
pub(crate) fn each_of_file(file: &File, visit: &mut impl FnMut(RecordOf<'_>)) {
    let key = file.key();
    visit(RecordOf::File(file));
    file.opens().iter().for_each(|open| visit(RecordOf::Open(key, open)));
    file.holds().iter().for_each(|hold| visit(RecordOf::Hold(key, hold)));
    file.parked().iter().for_each(|parked| visit(RecordOf::Parked(key, parked)));
    if let Some(locks) = file.locks() {
        locks.iter().for_each(|lock| visit(RecordOf::Lock(key, lock)));
        locks.replays().for_each(|(open, replays)| visit(RecordOf::Replays(key, open, replays)));
    }
    file.handles().for_each(|(open, handle)| visit(RecordOf::Handle(key, open, handle)));
}
