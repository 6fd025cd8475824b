//! Model clients, and the steps that an SMB server takes for their requests.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::{
    Access, Caching, ClientGuid, Command, ConnectionId, CreateGuid, CustodyCommand, DurableRequest, Epoch, FileId, Folder,
    FolderStatus, ForeignAccess, LeaseKey, LeaseRequest, LeaseRequestV2, Open, OpenId, Operation, OplockLevel, Outcome, Reconnect,
    Sequence, SessionId, Share,
};

use crate::server::Answer;
use crate::world::{FOLDERS, SERVERS, WORK, World, key};

#[derive(Default)]
pub(crate) struct Client {
    guid: ClientGuid,
    pub(crate) server: usize,
    connection: ConnectionId,
    session: Option<SessionId>,
    pub(crate) awaits: Option<Sequence>,
    /// The opens that it relies on.
    pub(crate) opens: BTreeMap<OpenId, Open>,
    /// An open that waits for its folder, or is being closed or reconnected, or whose answer waits for a recall of all folders.
    busy: Option<(OpenId, Open)>,
    /// An open of its last connection.
    kept: Option<(OpenId, Open)>,
    thinks_until: u64,
}

impl Client {
    pub(crate) fn new(number: u64) -> Client {
        Client { guid: ClientGuid::from_u128(number.into()), ..Client::default() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.awaits.is_none() && self.opens.is_empty()
    }
}

impl World {
    pub(crate) fn lose_connection(&mut self, client: usize) {
        let own = &mut self.clients[client];
        // A client that has no answer to its CLOSE would reconnect that open too.
        own.kept = std::mem::take(&mut own.opens).pop_last().or(own.busy.take());
        (own.session, own.awaits) = (None, None);
        let (server, connection) = (own.server, own.connection);
        self.end_change(client, false);
        self.ask(server, Command::Disconnect { connection });
    }

    pub(crate) fn drop_client(&mut self, session: SessionId) {
        if let Some(client) = self.clients.iter().position(|client| client.session == Some(session)) {
            self.check_drop();
            self.lose_connection(client);
        }
    }

    pub(crate) fn act(&mut self, client: usize) {
        let own = &mut self.clients[client];
        if own.awaits.is_some() || self.now < own.thinks_until || self.now >= WORK && own.is_done() {
            return;
        }
        let brisk = self.brisk && client == 0;
        let longest = if self.dice.percent(4) && !brisk { 2200 } else { 20 };
        own.thinks_until = self.now + self.dice.below(longest);
        let Some(session) = own.session else { return self.connect(client) };
        if let Some((id, open)) = own.kept.take()
            && let Some(DurableRequest::V2 { create_guid, .. }) = open.durable
        {
            let (file, create_guid, lease) = (Some(open.file.clone()), Some(create_guid), open.lease);
            own.busy = Some((id, Open { session, ..open }));
            return self.request(
                client,
                &Command::Reconnect(Reconnect { session, open: Some(id), file, create_guid, persistent: false, lease }),
            );
        }
        let chosen = self.dice.pick(&own.opens.keys().copied().collect::<Vec<_>>());
        match (chosen, if self.now < WORK && !brisk { self.dice.below(100) } else { 99 }) {
            (_, 0) => self.lose_connection(client),
            (_, 90..99) => {
                let ((folder, file), of_file) = (self.place(client), self.dice.percent(70));
                let report = self.set_attributes(client, folder, file.filter(|_| of_file));
                self.request(client, &report);
            }
            (None, _) | (_, 1..15) => {
                let (open, (folder, file)) = (self.wanted(client, session), self.place(client));
                if let Some(id) = self.dice.pick(&[Some(folder), file]).flatten() {
                    self.want_cached(self.clients[client].server, id);
                }
                self.open(client, open, true);
            }
            (Some(open), 15..55) if !own.opens[&open].directory => {
                let (file, operation) = (own.opens[&open].file.file, self.operation(client, open));
                if matches!(operation, Operation::Write { .. } | Operation::SetAttributes) {
                    self.begin_change(client, file);
                }
                self.request(client, &Command::Operate { session, open, operation });
            }
            (Some(open), _) => {
                own.busy = own.opens.remove_entry(&open);
                self.request(client, &Command::Close { session, open });
            }
        }
    }

    fn connect(&mut self, client: usize) {
        let id = 1 + self.dice.below(SERVERS);
        let (server, connection) = (self.life_of(id), ConnectionId::new(self.dice.next()));
        if self.servers[server].serves {
            (self.clients[client].server, self.clients[client].connection) = (server, connection);
            let guid = self.clients[client].guid;
            self.request(
                client,
                &Command::StartSession { client: guid, connection, user: Some("user".into()), previous: None, id: None },
            );
        }
    }

    /// A folder, and one of its newest files.
    fn place(&mut self, client: usize) -> (FileId, Option<FileId>) {
        let usual = self.servers[self.clients[client].server].life.0.get();
        let folder = FileId::from_u128(if self.dice.percent(self.straying) { 1 + self.dice.below(FOLDERS) } else { usual }.into());
        let files = self.disk.iter().rev().filter(|(_, parent)| **parent == folder).take(2);
        (folder, self.dice.pick(&files.map(|(file, _)| *file).collect::<Vec<_>>()))
    }

    fn wanted(&mut self, client: usize, session: SessionId) -> Open {
        let ((folder, found), unique) = (self.place(client), u128::from(self.now) * 10 + client as u128);
        let v2 = Some(LeaseRequestV2 { epoch: Epoch::default(), parent: None });
        let state = self.dice.pick(&[None, None, Some(Caching::R), Some(Caching::RH), Some(Caching::RWH)]).flatten();
        // Now and then a client uses one key for two files.
        let lease =
            state.map(|state| LeaseRequest { key: LeaseKey::from_u128(if self.dice.percent(20) { 1 } else { unique }), state, v2 });
        let open =
            Open { session, lease, access: Access(Access::READ_DATA), share: Share(7), name: "first".into(), ..Open::default() };
        if self.dice.percent(12) {
            let (lease, deletes) = (lease.filter(|_| self.dice.percent(30)), self.dice.percent(25));
            let access = if deletes { Access(Access::DELETE) } else { open.access };
            return Open {
                lease,
                access,
                file: key(folder),
                directory: true,
                parent: Some(FileId::from_u128((FOLDERS + 1).into())),
                ..open
            };
        }
        let file = found.filter(|_| self.dice.percent(80)).unwrap_or(FileId::from_u128(unique));
        let durable = DurableRequest::V2 {
            create_guid: CreateGuid::from_u128(unique),
            timeout: Duration::from_millis(700),
            persistent: false,
        };
        Open {
            file: key(file),
            parent: Some(folder),
            created: self.disk.insert(file, folder).is_none(),
            access: Access(Access::READ_DATA | Access::WRITE_DATA | Access::DELETE),
            share: Share(if self.dice.percent(30) { 0 } else { 7 }),
            oplock: if lease.is_none() && self.dice.percent(40) { OplockLevel::Batch } else { OplockLevel::None },
            delete_on_close: self.dice.percent(8),
            durable: self.dice.percent(50).then_some(durable),
            ..open
        }
    }

    fn operation(&mut self, client: usize, open: OpenId) -> Operation {
        match self.dice.below(8) {
            0 => Operation::Read { range: None },
            1 | 2 => Operation::Write { range: None },
            3 => Operation::SetAttributes,
            4 => Operation::Dispose { delete: self.dice.percent(70) },
            _ => {
                let ((id, found), server) = (self.place(client), self.clients[client].server);
                let replaces = found.filter(|file| self.dice.percent(40) && *file != self.clients[client].opens[&open].file.file);
                let (index, copy) = self.copy(server);
                if let Some(file) = replaces.filter(|file| copy.is_free_for(&key(*file), self.servers[server].life.0)) {
                    self.servers[server].custodian.allow_replacing(open, (Folder::from(key(id)), file), index);
                }
                Operation::Rename { name: self.now.to_string().into(), parent: Some(id), replaces }
            }
        }
    }

    fn open(&mut self, client: usize, open: Open, may_borrow: bool) {
        let (now, server) = (self.clock(), self.clients[client].server);
        let ((index, copy), folder) = (self.copy(server), Folder::from(key(open.parent.unwrap_or_default())));
        let (grant, custodian) = (copy.early_grant(&open), &mut self.servers[server].custodian);
        if may_borrow && grant.is_some() && custodian.status(folder, now) == FolderStatus::Borrowable {
            self.clients[client].busy = Some((OpenId::default(), open));
            return self.request(client, &Command::Custody(CustodyCommand::Borrow(folder)));
        }
        let early = grant.and_then(|grant| custodian.open(grant, index, now));
        self.answer_or_ask(client, &Command::Open(open), early);
    }

    fn request(&mut self, client: usize, command: &Command) {
        let now = self.clock();
        let early = self.servers[self.clients[client].server].custodian.answer(command, now);
        self.answer_or_ask(client, command, early);
    }

    fn answer_or_ask(&mut self, client: usize, command: &Command, early: Option<Outcome>) {
        let server = self.clients[client].server;
        if let Some(outcome) = early {
            self.check_early(server, command, &outcome);
            self.hear(client, command, Ok(outcome));
        } else {
            let sequence = self.ask(server, command.clone());
            self.note_request(server, sequence, command);
            self.clients[client].awaits = Some(sequence);
        }
    }

    pub(crate) fn hear(&mut self, client: usize, command: &Command, answer: Answer) {
        self.end_change(client, answer.is_ok());
        let own = &mut self.clients[client];
        own.awaits = None;
        match (command, answer, own.busy.clone()) {
            (_, Ok(Outcome::SessionStarted { session }), _) => own.session = Some(session),
            (Command::Custody(_), _, Some((_, open))) => self.open(client, open, false),
            (Command::Open(open), Ok(Outcome::Opened { open: id, .. }), _) => {
                if self.disk.get(&open.file.file).is_none_or(|folder| Some(*folder) == open.parent) {
                    return self.rely(client, id, open.clone());
                }
                own.busy = Some((id, Open { durable: None, ..open.clone() }));
                self.mark("files moved during their open");
                let all = ForeignAccess { file: key(FileId::default()), parent: None, operation: Operation::Read { range: None } };
                self.request(client, &Command::ForeignAccess(all));
            }
            (Command::ForeignAccess(ForeignAccess { parent: None, .. }), Ok(_), Some((id, open))) => self.rely(client, id, open),
            (Command::Reconnect(_), Ok(_), Some((id, open))) => {
                self.mark("opens reconnected");
                self.rely(client, id, open);
            }
            (Command::Operate { open, operation: Operation::Rename { parent: Some(parent), replaces, .. }, .. }, Ok(_), _) => {
                let file = own.opens[open].file.file;
                self.disk.entry(file).and_modify(|folder| *folder = *parent);
                self.disk.retain(|file, folder| Some(*file) != *replaces || folder != parent);
            }
            (_, Ok(Outcome::Closed { delete: true }), Some((_, open))) => self.delete(self.clients[client].server, open.file),
            _ => {}
        }
    }

    fn rely(&mut self, client: usize, id: OpenId, open: Open) {
        self.clients[client].opens.insert(id, open);
        self.check_alone(client, id);
    }
}
