//! Compares each early answer with what the log would have answered at that moment, and with what it records later.

use std::collections::{BTreeMap, BTreeSet};

use lease::limits::UNRECORDED_MAX;
use lease::{
    Access, Action, ActionEntry, Command, CustodyCommand, EarlyCommand, Effect, FileId, FileKey, NoticeNumber, OpenId, Operation,
    Outcome, Request, RequestId, Sequence, State,
};

use crate::server::Answer;
use crate::world::{World, key};

#[derive(Default)]
pub(crate) struct Checker {
    /// Early opens that are neither recorded nor closed.
    unrecorded: BTreeMap<OpenId, Unrecorded>,
    ids: BTreeSet<OpenId>,
    closed_early: BTreeSet<OpenId>,
    /// Clients' requests to the log, each with the opens that were closed early when it was made and were still in the table.
    requests: BTreeMap<RequestId, (Command, Vec<OpenId>)>,
    /// Files that an open has named in a folder which they had left. Custody cannot order such an open, and drops a client instead.
    pub(crate) misplaced: BTreeSet<FileKey>,
    has_refused_key: bool,
    sequences: u64,
}

struct Unrecorded {
    server: usize,
    since: std::time::Duration,
    file: FileKey,
    folder: Option<FileId>,
    told: Outcome,
    /// The table as it would be if the log had decided this open and all that was done through it, and the open's id there.
    decided: Option<(State, OpenId)>,
}

impl Checker {
    pub(crate) fn note_reclaimed(&mut self, id: OpenId) {
        self.unrecorded.remove(&id);
    }
}

impl World {
    /// The answer of a copy of the table to a request of this server. None if the request would wait.
    fn decide(&mut self, table: &mut State, server: usize, command: Command) -> Option<Answer> {
        self.checker.sequences += 1;
        let (server, incarnation) = self.servers[server].life;
        let id = RequestId { server, incarnation, sequence: Sequence::new((1 << 32) + self.checker.sequences) };
        let request = Some(Request { id, floor: Sequence::default(), notices_seen: NoticeNumber::default() });
        let effects = table.apply_action(&ActionEntry::new(table.now(), request, command.into()));
        assert!(
            !effects.iter().any(|effect| matches!(effect, Effect::Break(_) | Effect::OplockBreak(_))),
            "the log would break a lease"
        );
        effects.into_iter().find_map(|effect| if let Effect::Reply { outcome, .. } = effect { Some(outcome) } else { None })
    }

    fn is_relied_on(&self, open: OpenId) -> bool {
        self.clients.iter().any(|client| client.opens.contains_key(&open))
    }

    fn is_lent(&self, id: Option<FileId>, server: usize) -> bool {
        self.table.lent_folders().any(|(folder, to)| (Some(folder.id), to) == (id, self.servers[server].life.0))
    }

    fn exists(&self, id: OpenId) -> bool {
        self.checker.unrecorded.contains_key(&id) || self.table.opens().any(|open| open.id == id)
    }

    fn note_place(&mut self, open: &lease::Open) {
        if !open.directory && self.disk.get(&open.file.file) != open.parent.as_ref() {
            self.checker.misplaced.insert(open.file.clone());
        }
    }

    pub(crate) fn check_early(&mut self, server: usize, command: &Command, told: &Outcome) {
        let mut own = self.checker.unrecorded.iter().filter(|(id, early)| early.server == server && self.is_relied_on(**id));
        assert!(own.all(|(_, early)| self.clock() < early.since + UNRECORDED_MAX), "more than 50 ms of answers could be lost");
        match (command.clone(), told) {
            (Command::Open(open), Outcome::Opened { open: id, .. }) => self.check_open(server, open, *id, told),
            (Command::Operate { session, open, operation }, _) => {
                if matches!(operation, Operation::Rename { .. }) {
                    self.mark("early renames");
                    assert!(!self.orphans.is_unrecorded(open), "a client that misses this answer cannot reclaim {open} by name");
                    self.check_target(&operation);
                }
                // The copy is too old to know the target of a rename, which was checked above.
                let operation = if let Operation::Rename { name, .. } = operation {
                    Operation::Rename { name, parent: Some(FileId::default()), replaces: None }
                } else {
                    operation
                };
                self.check_through(open, told, |open| Command::Operate { session, open, operation });
            }
            (Command::Close { session, open }, _) => {
                self.mark("early closes");
                self.check_through(open, told, |open| Command::Close { session, open });
                self.checker.unrecorded.remove(&open);
                self.checker.closed_early.insert(open);
            }
            (Command::ForeignAccess(_), _) => self.mark("early attributes"),
            _ => panic!("{command} is answered early"),
        }
    }

    fn check_open(&mut self, server: usize, open: lease::Open, id: OpenId, told: &Outcome) {
        self.mark("early opens");
        self.note_place(&open);
        assert!(self.checker.ids.insert(id), "{id} is given twice");
        let (file, folder, life) = (open.file.clone(), open.parent, self.servers[server].life);
        assert!(self.is_lent(folder, server), "{id} is answered in a folder that its server does not have");
        // A request of the client's last connection can still take the lease key, through another server.
        let key_is_elsewhere = self.table.opens().any(|other| {
            other.key.is_some() && other.key == open.lease.map(|lease| lease.key) && other.session != Some(open.session)
        });
        let recalls = open.directory && open.access.0 == Access::DELETE;
        // In the copy, requests that wait for that folder would go first. In the log they follow the record.
        let overtaken = recalls && self.table.counts().parked > 0;
        let mut decided = None;
        if self.table.is_current(life.0, life.1) && !self.checker.misplaced.contains(&file) && !key_is_elsewhere && !overtaken {
            let mut table = State::clone(&self.table);
            if recalls {
                // The log would first recall the folder itself, if this server has it.
                self.decide(&mut table, server, Command::Custody(CustodyCommand::Return(file.clone().into())));
            }
            let mut answer = self.decide(&mut table, server, Command::Open(open));
            if let Some(Ok(Outcome::Opened { open, .. })) = &mut answer {
                decided = Some((table, std::mem::replace(open, id)));
            }
            assert_eq!(answer, Some(Ok(told.clone())), "the log would answer {id} otherwise");
        }
        self.checker.unrecorded.insert(id, Unrecorded { server, since: self.clock(), file, folder, told: told.clone(), decided });
    }

    fn check_through(&mut self, id: OpenId, told: &Outcome, command: impl FnOnce(OpenId) -> Command) {
        let Some(mut early) = self.checker.unrecorded.remove(&id) else { return };
        if let Some((table, open)) = &mut early.decided {
            assert_eq!(self.decide(table, early.server, command(*open)), Some(Ok(told.clone())), "the log would answer otherwise");
        }
        self.checker.unrecorded.insert(id, early);
    }

    /// Neither the file that a rename replaces nor its folder has an open that forbids it, in the table or early.
    fn check_target(&self, operation: &Operation) {
        if let Operation::Rename { parent: Some(folder), .. } = operation {
            let mut opens = self.clients.iter().flat_map(|client| &client.opens);
            let forbids = |(id, open): (&OpenId, &lease::Open)| {
                open.file.file == *folder && open.access.0 == Access::DELETE && self.exists(*id)
            };
            assert!(!opens.any(forbids), "a rename enters a folder that is open to be deleted");
        }
        let Operation::Rename { replaces: Some(file), parent, .. } = operation else { return };
        if self.disk.get(file) == parent.as_ref() && !self.checker.misplaced.contains(&key(*file)) {
            let early = self.checker.unrecorded.iter().any(|(id, early)| early.file.file == *file && self.is_relied_on(*id));
            let relied = self.table.opens().any(|open| open.file.file == *file && self.is_relied_on(open.id));
            assert!(!early && !relied, "a rename replaces an open file");
        }
    }

    pub(crate) fn note_request(&mut self, server: usize, sequence: Sequence, command: &Command) {
        let (server, incarnation) = self.servers[server].life;
        let known = if let Command::Open(open) = command { self.table.file_info(&open.file) } else { None };
        let closed =
            known.into_iter().flat_map(|file| file.opens).map(|open| open.id).filter(|id| self.checker.closed_early.contains(id));
        self.checker.requests.insert(RequestId { server, incarnation, sequence }, (command.clone(), closed.collect()));
    }

    pub(crate) fn check_entry(&mut self, entry: &ActionEntry, effects: &[Effect]) {
        if self.firm {
            // A server's recorded opens end with its incarnation too, whether it knows that or not.
            let is_current = |(id, incarnation)| self.table.is_current(id, incarnation);
            self.checker.unrecorded.retain(|_, early| is_current(self.servers[early.server].life));
        }
        for (id, early) in self.checker.unrecorded.iter().filter(|(id, _)| self.is_relied_on(**id)) {
            assert!(self.is_lent(early.folder, early.server), "a client relies on {id}, and its custody is over");
        }
        for effect in effects {
            let Effect::Reply { to, outcome } = effect else { continue };
            match entry.request.filter(|request| request.id == *to).map(|_| &entry.action) {
                Some(Action::Command(Command::Custody(CustodyCommand::Record(early)))) => self.check_record(early.id, outcome),
                Some(Action::Early(EarlyCommand::Reclaim { id, open, .. })) => self.check_reclaim(*id, open, outcome),
                Some(_) | None => {}
            }
            match (self.checker.requests.remove(to), outcome) {
                (Some((Command::Open(open), closed)), _) => {
                    self.note_place(&open);
                    if outcome.is_ok() {
                        self.orphans.note_grant(&open);
                    } else {
                        self.orphans.note_request(open.file.file);
                    }
                    if let Ok(Outcome::Opened { open, .. }) = outcome {
                        assert!(self.checker.ids.insert(*open), "{open} is given twice");
                    }
                    let stale = self
                        .table
                        .file_info(&open.file)
                        .is_some_and(|file| file.opens.iter().any(|open| closed.contains(&open.id)));
                    let excused =
                        self.faulty || self.checker.misplaced.contains(&open.file) || *outcome == Err(lease::Rejection::Cancelled);
                    assert!(!stale || excused, "an open meets another whose CLOSE was answered before");
                }
                (Some((Command::Operate { operation, .. }, _)), Ok(_)) => self.check_target(&operation),
                _ => {}
            }
        }
    }

    fn check_record(&mut self, id: OpenId, answer: &Answer) {
        self.checker.has_refused_key |= *answer == Err(lease::Rejection::KeyOnOtherFile);
        let Ok(recorded) = answer else { return self.mark("records refused") };
        self.orphans.forget(id);
        let Some(early) = self.checker.unrecorded.remove(&id) else { return };
        self.mark("records");
        assert_eq!(*recorded, early.told, "the log records another answer");
        // Other listings of a folder come and go meanwhile.
        if let Some((decided, _)) = &early.decided
            && self.table.file_info(&early.file).is_some_and(|file| !file.directory)
        {
            let facts =
                |table: &State| table.file_info(&early.file).map(|file| (file.delete_pending, file.opens.len(), file.leases.len()));
            assert_eq!(facts(&self.table), facts(decided), "the log records another state");
            assert_eq!(self.table.name_of(&early.file), decided.name_of(&early.file));
        }
    }

    /// No client is told of an open while another relies on an early open of the same file that the table does not know.
    pub(crate) fn check_alone(&self, client: usize, id: OpenId) {
        let file = &self.clients[client].opens[&id].file;
        let unrecorded = |id: &OpenId| self.checker.unrecorded.contains_key(id);
        let mut others =
            self.clients.iter().flat_map(|client| &client.opens).filter(|(other, open)| **other != id && open.file == *file);
        let conflict = others.any(|(other, _)| unrecorded(other) && self.exists(id) || unrecorded(&id) && self.exists(*other));
        assert!(
            !conflict || !self.disk.contains_key(&file.file),
            "a client relies on an early open of a file that another has open"
        );
    }

    pub(crate) fn check_drop(&mut self) {
        self.mark("clients dropped");
        // Under firm custody only a lease key that a client has used for two files can explain it.
        let excused = self.faulty && !self.firm || self.checker.has_refused_key || !self.checker.misplaced.is_empty();
        assert!(excused, "a client is dropped although nothing has failed");
    }
}
