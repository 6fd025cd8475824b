//! The servers cache files and folders, under promises and as private files. No cache may lack a change whose client has its answer.

use std::collections::BTreeMap;

use lease::{Command, FileId, Folder, ForeignAccess, Operation, Subject};

use crate::world::{FOLDERS, World, key};

/// The versions of the files and folders.
#[derive(Default)]
pub(crate) struct Versions {
    stored: BTreeMap<FileId, u64>,
    answered: BTreeMap<FileId, u64>,
    /// The change that each client waits to have answered.
    underway: BTreeMap<usize, (FileId, u64)>,
    /// The term and the version in the cache of each server.
    cached: BTreeMap<(usize, FileId), (u64, u64)>,
}

fn is_folder(id: FileId) -> bool {
    (1..=FOLDERS).any(|folder| id == FileId::from_u128(folder.into()))
}

impl World {
    /// A server changes the storage, and then asks the table.
    pub(crate) fn begin_change(&mut self, client: usize, file: FileId) {
        let version = self.versions.stored.entry(file).or_default();
        *version += 1;
        self.versions.underway.insert(client, (file, *version));
        self.versions.cached.remove(&(self.clients[client].server, file));
    }

    pub(crate) fn end_change(&mut self, client: usize, is_answered: bool) {
        if let Some((file, version)) = self.versions.underway.remove(&client).filter(|_| is_answered) {
            let answered = self.versions.answered.entry(file).or_default();
            *answered = version.max(*answered);
        }
    }

    /// The report of a client that sets attributes without an open.
    pub(crate) fn set_attributes(&mut self, client: usize, folder: FileId, file: Option<FileId>) -> Command {
        let (now, server) = (self.clock(), self.clients[client].server);
        let ((index, copy), own) = (self.copy(server), &mut self.servers[server]);
        if let Some(file) = file.filter(|file| copy.is_free_for(&key(*file), own.life.0)) {
            own.custodian.make_private((Folder::from(key(folder)), file), index, now);
        }
        // Each folder lies in the next one, so that its server may have the folder above and not the folder itself.
        let above = (1..=FOLDERS).find(|id| FileId::from_u128((*id).into()) == folder).map(|id| id % FOLDERS + 1);
        let (file, parent) = file.map_or((folder, FileId::from_u128(above.unwrap_or_default().into())), |file| (file, folder));
        self.allow_any_change(server, parent);
        self.begin_change(client, file);
        Command::ForeignAccess(ForeignAccess { file: key(file), parent: Some(parent), operation: Operation::SetAttributes })
    }

    /// Asks for the promise of a file or folder.
    pub(crate) fn want_cached(&mut self, server: usize, id: FileId) {
        let (now, folder) = (self.clock(), Folder::from(key(id)));
        let subject = if is_folder(id) { Subject::names(folder) } else { Subject::file(&key(id)) };
        if self.caching && self.servers[server].promises.begin_asking(subject, now) {
            self.ask(server, if is_folder(id) { subject.request_of(folder) } else { subject.request() });
        }
    }

    /// A server reads the newest files and all folders, from its cache where it may.
    pub(crate) fn read_caches(&mut self, server: usize) {
        let folders = (1..=FOLDERS).map(|id| FileId::from_u128(id.into()));
        let (now, ids) = (self.clock(), self.disk.keys().rev().take(6).copied().chain(folders).collect::<Vec<_>>());
        for id in ids.into_iter().filter(|id| !self.checker.misplaced.contains(&key(*id))).collect::<Vec<_>>() {
            let subject = if is_folder(id) { Subject::names(Folder::from(key(id))) } else { Subject::file(&key(id)) };
            let own = &mut self.servers[server];
            let promised = own.promises.term(subject, now);
            let Some(term) = promised.or_else(|| own.custodian.private_term(subject, now)) else { continue };
            let Versions { stored, answered, cached, .. } = &mut self.versions;
            if let Some((_, version)) = cached.get(&(server, id)).filter(|(of, _)| *of == term) {
                assert!(
                    *version >= answered.get(&id).copied().unwrap_or_default(),
                    "{} caches {id} without a change, in term {term} at {now:?}",
                    own.life.0
                );
            } else {
                cached.insert((server, id), (term, stored.get(&id).copied().unwrap_or_default()));
                let is_beside = self.table.lent_folders().any(|(_, to)| to != own.life.0);
                match (promised, is_beside) {
                    (None, _) => self.mark("private files cached"),
                    (Some(_), true) => self.mark("promises beside another's custody"),
                    (Some(_), false) => {}
                }
            }
        }
    }
}
