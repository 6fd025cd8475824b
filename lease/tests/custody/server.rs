//! A model SMB server around a real custodian.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use lease::{
    Action, Command, Custodian, CustodyAction, CustodyChange, Effect, FileKey, Incarnation, NoticeNumber, Outcome, Promises,
    Rejection, Request, RequestId, Sequence, ServerId, State, Subject,
};

use crate::world::World;

pub(crate) type Answer = Result<Outcome, Rejection>;

pub(crate) struct Delivery {
    pub(crate) at: u64,
    pub(crate) index: u64,
    pub(crate) effect: Effect,
}

#[derive(Default)]
pub(crate) struct Server {
    pub(crate) life: (ServerId, Incarnation),
    pub(crate) serves: bool,
    ended: bool,
    pub(crate) custodian: Custodian,
    pub(crate) promises: Promises<Duration>,
    /// Its node's copy of the table, with its log index.
    copy: Option<(u64, Rc<State>)>,
    pub(crate) copy_stuck_until: u64,
    pub(crate) mute_until: u64,
    pub(crate) deaf_until: u64,
    pub(crate) inbox: VecDeque<Delivery>,
    /// Requests without an answer, with the time at which they were made.
    pending: BTreeMap<Sequence, (Action, Duration)>,
    sequences: u64,
    notices_seen: NoticeNumber,
    tick_at: Option<Duration>,
}

impl World {
    pub(crate) fn life_of(&self, id: u64) -> usize {
        self.servers.iter().rposition(|server| server.life.0.get() == id).expect("each server was started")
    }

    pub(crate) fn start_server(&mut self, id: u64) {
        let life = (ServerId::new(id), Incarnation::new(self.now + 1));
        let custodian = Custodian::new(Duration::from_millis(self.dice.below(200)));
        self.servers.push(Server { life, custodian, ..Server::default() });
        self.ask(self.servers.len() - 1, Command::StartServer { ttl: Duration::from_secs(60) });
    }

    pub(crate) fn end_server(&mut self, server: usize) {
        (self.servers[server].serves, self.servers[server].ended) = (false, true);
        for client in 0..self.clients.len() {
            if self.clients[client].server == server {
                self.lose_connection(client);
            }
        }
    }

    /// The server misses all that is on its way to it, and is told what it is owed instead.
    pub(crate) fn attach_again(&mut self, server: usize) {
        let (id, incarnation) = self.servers[server].life;
        let owed = self.table.outstanding(id, incarnation).into_iter();
        self.servers[server].inbox = owed.map(|effect| Delivery { at: self.now, index: self.index, effect }).collect();
    }

    /// The node's copy of the table, which is often behind.
    pub(crate) fn copy(&mut self, server: usize) -> (u64, Rc<State>) {
        let server = &mut self.servers[server];
        if self.now >= server.copy_stuck_until.max(server.deaf_until) && self.dice.percent(80) {
            server.copy = None;
        }
        server.copy.get_or_insert_with(|| (self.index, Rc::clone(&self.table))).clone()
    }

    pub(crate) fn ask(&mut self, server: usize, command: impl Into<Action>) -> Sequence {
        let command = command.into();
        let (now, own) = (self.clock(), &mut self.servers[server]);
        own.sequences += 1;
        let sequence = Sequence::new(own.sequences);
        let admitted = own.custodian.admit(sequence, &command);
        own.pending.insert(sequence, (command, now));
        if admitted {
            self.send(server, sequence);
        } else {
            self.mark("requests held back");
        }
        sequence
    }

    fn send(&mut self, server: usize, sequence: Sequence) {
        let own = &self.servers[server];
        let id = RequestId { server: own.life.0, incarnation: own.life.1, sequence };
        let floor = own.pending.keys().next().copied().unwrap_or(sequence);
        if !own.ended {
            self.transmit(server, Request { id, floor, notices_seen: own.notices_seen }, &own.pending[&sequence].0.clone());
        }
    }

    pub(crate) fn serve(&mut self, server: usize) {
        while self.now >= self.servers[server].deaf_until
            && !self.servers[server].ended
            && self.servers[server].inbox.front().is_some_and(|delivery| delivery.at <= self.now)
            && let Some(delivery) = self.servers[server].inbox.pop_front()
        {
            self.heed(server, delivery);
        }
        let (now, own) = (self.clock(), &mut self.servers[server]);
        if !own.serves {
            return;
        }
        if own.tick_at.take_if(|at| *at <= now).is_some() {
            own.custodian.tick(now);
        }
        own.tick_at = own.tick_at.or_else(|| own.custodian.next_tick(now));
        if self.now.is_multiple_of(1000) || self.now.is_multiple_of(100) && own.custodian.needs_contact(now) {
            self.ask(server, Command::RenewServer);
        }
        if self.now.is_multiple_of(4) {
            self.read_caches(server);
        }
        if let Some(report) = self.servers[server].custodian.take_report() {
            self.ask(server, Action::Early(report));
        }
        for action in self.servers[server].custodian.actions() {
            match action {
                CustodyAction::Ask(command) => drop(self.ask(server, *command)),
                CustodyAction::Release(sequence) => self.send(server, sequence),
                CustodyAction::FetchOwed => self.attach_again(server),
                CustodyAction::Drop(_, session, _) => self.drop_client(session),
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the model needs no other effect")]
    fn heed(&mut self, server: usize, Delivery { index, effect, .. }: Delivery) {
        let (now, own) = (self.clock(), &mut self.servers[server]);
        match effect {
            Effect::Reply { to, outcome } => self.reply(server, to.sequence, index, outcome),
            Effect::Custody { folder, change, .. } => {
                own.custodian.change(index, folder, change, now);
                self.mark(if change == CustodyChange::Recalled { "recalls" } else { "folders lent" });
            }
            Effect::FreeUse { file, .. } => {
                if let Some(subject) = Subject::of_key(&file) {
                    own.promises.granted(index, subject);
                }
            }
            Effect::FreeUseEnds { file, notice, .. } => {
                let subject = file.as_ref().and_then(Subject::of_key);
                if file.is_none() || subject.is_some() {
                    own.promises.recalled(subject, notice);
                }
                if file.is_none() {
                    own.custodian.give_all_back();
                }
                own.notices_seen = notice;
                self.ask(server, Command::RenewServer);
            }
            Effect::Break(lease::Break { client, key, into, generation, ack_by: Some(_), .. }) => {
                self.ask(server, Command::Acknowledge { client, key, state: into.bits(), generation: Some(generation) });
            }
            Effect::OplockBreak(lease::OplockBreak { session, open, into, generation, ack_by: Some(_), .. }) => {
                self.ask(server, Command::AcknowledgeOplock { session, open, level: into.to_byte(), generation: Some(generation) });
            }
            Effect::Delete { file, .. } => self.delete(server, file),
            _ => {}
        }
    }

    fn reply(&mut self, server: usize, sequence: Sequence, index: u64, answer: Answer) {
        let (now, own) = (self.clock(), &mut self.servers[server]);
        let Some((command, sent)) = own.pending.remove(&sequence) else { return };
        if matches!(answer, Err(Rejection::StaleIncarnation { .. })) {
            return self.end_server(server);
        }
        own.custodian.answered(sequence, sent, index, &answer);
        own.promises.answered(index, sequence, sent, now);
        if matches!(command, Action::Command(Command::StartServer { .. })) {
            own.serves = true;
            self.ask(server, Command::AcceptFreeUse);
        }
        if let Some(client) = self.clients.iter().position(|client| (client.server, client.awaits) == (server, Some(sequence))) {
            if let Action::Command(command) = &command {
                self.hear(client, command, answer);
            } else if let Action::Early(command) = command {
                self.hear_early(client, command, &answer);
            }
        } else if answer == Ok(Outcome::Closed { delete: true }) {
            self.attach_again(server);
        }
    }

    pub(crate) fn delete(&mut self, server: usize, file: FileKey) {
        self.disk.remove(&file.file);
        let (now, deleted) = (self.clock(), Command::Deleted { file });
        if self.servers[server].custodian.answer(&deleted, now).is_some() {
            self.mark("early deletions");
        } else {
            self.ask(server, deleted);
        }
    }
}
