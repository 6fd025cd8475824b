//! Model clients, and the steps that an SMB server takes for their requests.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::{
    Access, Action, Borrower, Caching, ClientGuid, Command, ConnectionId, CreateGuid, CustodyCommand, DurableRequest, EarlyCommand,
    Epoch, FileId, Folder, FolderStatus, ForeignAccess, LeaseKey, LeaseRequest, LeaseRequestV2, Open, OpenId, Operation,
    OplockLevel, Outcome, Reconnect, Rejection, Sequence, SessionId, Share,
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
    /// The session that it has left without its server's knowledge.
    left: Option<SessionId>,
    thinks_until: u64,
}

impl Client {
    pub(crate) fn new(number: u64) -> Client {
        Client { guid: ClientGuid::from_u128(number.into()), ..Client::default() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.awaits.is_none() && self.opens.is_empty() && self.left.is_none()
    }
}

impl World {
    pub(crate) fn lose_connection(&mut self, client: usize) {
        let Client { server, connection, .. } = self.clients[client];
        self.forget_connection(client);
        self.ask(server, Command::Disconnect { connection });
    }

    /// The client moves without a word to its server, which now and then dies at that moment.
    fn leave_server(&mut self, client: usize) {
        let own = &mut self.clients[client];
        (own.left, own.thinks_until) = (own.session, self.now);
        let server = own.server;
        self.forget_connection(client);
        if self.dice.percent(25) && self.life_of(self.servers[server].life.0.get()) == server {
            self.end_server(server);
            self.start_server(self.servers[server].life.0.get());
        } else {
            self.mark("clients that leave a living server");
        }
    }

    fn forget_connection(&mut self, client: usize) {
        let own = &mut self.clients[client];
        // A client that has no answer to its CLOSE would reconnect that open too.
        own.kept = std::mem::take(&mut own.opens).pop_last().or(own.busy.take());
        (own.session, own.awaits) = (None, None);
        self.end_change(client, false);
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
        if let Some((id, open)) = own.kept.take().filter(|(_, open)| open.durable.is_some()) {
            return self.reconnect(client, id, Open { session, ..open });
        }
        let chosen = self.dice.pick(&own.opens.keys().copied().collect::<Vec<_>>());
        match (chosen, if self.now < WORK && !brisk { self.dice.below(100) } else { 99 }) {
            (_, 0) => self.lose_connection(client),
            (Some(open), 1..35) if self.faulty && self.orphans.is_unrecorded(open) => self.leave_server(client),
            // Windows keeps the lease on a folder while it works there.
            (Some(open), 15..90) if own.opens[&open].directory && own.opens[&open].lease.is_some() => {
                let open = self.wanted(client, session);
                self.open(client, open, true);
            }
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
                self.orphans.forget(open);
                self.request(client, &Command::Close { session, open });
            }
        }
    }

    fn reconnect(&mut self, client: usize, id: OpenId, open: Open) {
        let Some(DurableRequest::V2 { create_guid, .. }) = open.durable else { return };
        let (session, file, create_guid, lease) = (open.session, Some(open.file.clone()), Some(create_guid), open.lease);
        self.clients[client].busy = Some((id, open));
        self.request(
            client,
            &Command::Reconnect(Reconnect { session, open: Some(id), file, create_guid, persistent: false, lease }),
        );
    }

    /// A server checks in its copy of the table that no change in a folder breaks a lease.
    pub(crate) fn allow_any_change(&mut self, server: usize, folder: FileId) {
        let ((index, copy), folder) = (self.copy(server), Folder::from(key(folder)));
        if copy.is_unleased(folder) && copy.may_have_unreported_changes_in(folder) {
            self.servers[server].custodian.allow_any_change(folder, index);
        }
    }

    fn connect(&mut self, client: usize) {
        let id = 1 + self.dice.below(SERVERS);
        let (server, connection) = (self.life_of(id), ConnectionId::new(self.dice.next()));
        if self.servers[server].serves {
            (self.clients[client].server, self.clients[client].connection) = (server, connection);
            let Client { guid, left, .. } = self.clients[client];
            self.request(
                client,
                &Command::StartSession { client: guid, connection, user: Some("user".into()), previous: left, id: None },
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
        let of_folder = self.clients[client].opens.values().find(|open| open.file.file == folder).and_then(|open| open.lease);
        let parent = of_folder.filter(|_| self.dice.percent(70)).map(|lease| lease.key);
        let v2 = Some(LeaseRequestV2 { epoch: Epoch::default(), parent });
        let state =
            self.dice.pick(&[None, None, Some(Caching::R), Some(Caching::RH), Some(Caching::RWH), Some(Caching::RWH)]).flatten();
        // Now and then a client uses one key for two files.
        let lease =
            state.map(|state| LeaseRequest { key: LeaseKey::from_u128(if self.dice.percent(20) { 1 } else { unique }), state, v2 });
        let open =
            Open { session, lease, access: Access(Access::READ_DATA), share: Share(7), name: "first".into(), ..Open::default() };
        if self.dice.percent(12) {
            let (lease, deletes) = (of_folder.or(lease).filter(|_| self.dice.percent(50)), self.dice.percent(25));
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
        let access =
            if self.dice.percent(20) { open.access } else { Access(Access::READ_DATA | Access::WRITE_DATA | Access::DELETE) };
        Open {
            file: key(file),
            parent: Some(folder),
            created: self.disk.insert(file, folder).is_none(),
            access,
            share: Share(if self.dice.percent(30) { 0 } else { 7 }),
            oplock: if lease.is_none() && self.dice.percent(40) { OplockLevel::Batch } else { OplockLevel::None },
            delete_on_close: self.dice.percent(8),
            durable: self.dice.percent(50).then_some(durable),
            ..open
        }
    }

    fn operation(&mut self, client: usize, open: OpenId) -> Operation {
        let only_reads = self.clients[client].opens[&open].access.0 == Access::READ_DATA;
        match if only_reads { 0 } else { self.dice.below(8) } {
            0 => Operation::Read { range: None },
            1 | 2 => Operation::Write { range: None },
            3 => Operation::SetAttributes,
            4 => Operation::Dispose { delete: self.dice.percent(70) },
            _ => {
                let ((id, found), server) = (self.place(client), self.clients[client].server);
                let replaces = found.filter(|file| self.dice.percent(40) && *file != self.clients[client].opens[&open].file.file);
                replaces.inspect(|file| self.orphans.note_request(*file));
                self.allow_any_change(server, id);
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
        let (grant, own) = (copy.early_grant(&open), &mut self.servers[server]);
        let borrow = match own.custodian.status(folder, now) {
            FolderStatus::Borrowable | FolderStatus::Held if self.firm => {
                copy.borrow_request_for(&open, &Borrower::new(own.life.0)).map(Action::Early)
            }
            FolderStatus::Borrowable => grant.as_ref().map(|_| Command::Custody(CustodyCommand::Borrow(folder)).into()),
            FolderStatus::Held | FolderStatus::Unavailable => None,
        };
        if let Some(borrow) = borrow.filter(|_| may_borrow) {
            self.clients[client].busy = Some((OpenId::default(), open));
            self.clients[client].awaits = Some(self.ask(server, borrow));
            return;
        }
        let sealer = grant.as_ref().and_then(lease::EarlyGrant::sealer);
        let early = grant.and_then(|grant| own.custodian.open(grant, index, now));
        if let Some(Outcome::Opened { open: id, .. }) = early {
            self.orphans.note_grant(&open);
            self.orphans.note_seal(id, &open, sealer.map(|seal| seal(id)));
            if !copy.is_unleased(folder) {
                self.mark("early opens beside a folder's lease");
            }
        }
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
            self.note(format_args!("early: {command}: {outcome}"));
            self.check_early(server, command, &outcome);
            if let (Command::Operate { open, operation: Operation::Dispose { delete: true }, .. }, true) = (command, self.firm) {
                self.mark("marks for deletion recorded");
                self.servers[server].custodian.record_now(*open);
            }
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
            (_, Ok(Outcome::SessionStarted { session }), _) => {
                own.session = Some(session);
                // Other clients get a chance to use the files of its orphans.
                own.thinks_until += own.left.take().map_or(0, |_| self.dice.below(300));
            }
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
            (Command::Reconnect(_), Err(Rejection::NoSuchDurableOpen), Some((id, open))) => {
                // The client knows the file by the name that it has now.
                let (server, parent) = (own.server, self.disk.get(&open.file.file).copied());
                if let Some(seal) = self.orphans.take_seal(id).filter(|_| parent.is_some()) {
                    let reclaim = EarlyCommand::Reclaim { id, seal, open: Box::new(Open { parent, ..open }) };
                    self.clients[client].awaits = Some(self.ask(server, Action::Early(reclaim)));
                }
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

    pub(crate) fn hear_early(&mut self, client: usize, command: EarlyCommand, answer: &Answer) {
        self.clients[client].awaits = None;
        let Some((id, open)) = self.clients[client].busy.clone() else { return };
        if matches!(command, EarlyCommand::Borrow { .. }) {
            self.open(client, open, false);
        } else if *answer == Err(Rejection::FileNotAvailable) {
            self.mark("reclaims that wait");
            self.clients[client].awaits = Some(self.ask(self.clients[client].server, Action::Early(command)));
        } else {
            self.reconnect(client, id, open);
        }
    }

    fn rely(&mut self, client: usize, id: OpenId, open: Open) {
        self.clients[client].opens.insert(id, open);
        self.check_alone(client, id);
    }
}
