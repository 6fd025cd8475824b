//! One life of a server: it passes the table's effects to its promises, as the SDK does.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use lease::{
    ClientGuid, Command, ConnectionId, Effect, FreeUse, Incarnation, NoticeNumber, OpenId, Outcome, Promises, Rejection, Request,
    RequestId, Sequence, ServerId, SessionId, Subject,
};

use crate::client::Client;
use crate::world::World;

const TTL: u64 = 5000;

#[derive(Default)]
pub(crate) struct Server {
    pub(crate) life: (ServerId, Incarnation),
    pub(crate) inbox: VecDeque<(u64, Effect)>,
    pub(crate) mute_until: u64,
    pub(crate) deaf_until: u64,
    /// It attaches to another node when it can hear again.
    pub(crate) moves: bool,
    pub(crate) promises: Promises<Duration>,
    /// The version of each subject, with the term in which it was read.
    pub(crate) cache: BTreeMap<Subject, (u64, u64)>,
    /// The open through which it may write without asking.
    pub(crate) free: Option<OpenId>,
    /// When the youngest answered request was sent.
    pub(crate) heard: u64,
    pub(crate) session: Option<SessionId>,
    pub(crate) client: Client,
    /// Requests without an answer, with the time at which they were sent.
    pending: BTreeMap<Sequence, u64>,
    sequence: u64,
    notices: NoticeNumber,
    fence: Option<u64>,
    renewed: u64,
    pub(crate) is_over: bool,
}

impl Server {
    pub(crate) fn is_done(&self) -> bool {
        self.is_over || self.client.is_idle()
    }
}

impl World {
    pub(crate) fn clock(&self) -> Duration {
        Duration::from_millis(self.now)
    }

    pub(crate) fn start_server(&mut self, id: u64) {
        let life = (ServerId::new(id), Incarnation::new(self.servers.len() as u64 + 1));
        self.servers.push(Server { life, renewed: self.now, ..Server::default() });
        self.ask(self.servers.len() - 1, &Command::StartServer { ttl: Duration::from_millis(TTL) });
    }

    pub(crate) fn ask(&mut self, number: usize, command: &Command) -> Sequence {
        let server = &mut self.servers[number];
        server.sequence += 1;
        let (sequence, (id, incarnation)) = (Sequence::new(server.sequence), server.life);
        server.pending.insert(sequence, self.now);
        let floor = *server.pending.keys().next().expect("one was just added");
        let notices_seen = server.promises.confirmable(server.notices);
        self.transmit(number, Request { id: RequestId { server: id, incarnation, sequence }, floor, notices_seen }, command);
        sequence
    }

    pub(crate) fn serve(&mut self, number: usize) {
        let (now, clock, server) = (self.now, self.clock(), &mut self.servers[number]);
        server.is_over |= server.fence.is_some_and(|fence| fence <= now);
        if server.is_over {
            return;
        }
        if server.deaf_until <= now && std::mem::take(&mut server.moves) {
            self.attach_again(number);
        }
        while self.servers[number].deaf_until <= now
            && let Some((index, effect)) = self.servers[number].inbox.pop_front()
        {
            self.heed(number, index, effect);
        }
        let server = &mut self.servers[number];
        if server.fence.is_some() && (server.promises.tick(clock) && now >= server.renewed + 50 || now >= server.renewed + TTL / 3)
        {
            server.renewed = now;
            self.ask(number, &Command::RenewServer);
        }
        if self.servers[number].session.is_some() && !self.servers[number].is_over {
            self.act(number);
        }
    }

    fn heed(&mut self, number: usize, index: u64, effect: Effect) {
        let server = &mut self.servers[number];
        if let Effect::FreeUse { file, open, free, .. } = effect {
            match Subject::of_key(&file) {
                Some(subject) => server.promises.granted(index, subject),
                None => server.free = (free == FreeUse::Write).then_some(open),
            }
        } else if let Effect::FreeUseEnds { file, notice, .. } = effect {
            let subject = file.as_ref().and_then(Subject::of_key);
            server.free = server.free.filter(|_| subject.is_some());
            server.notices = server.notices.max(notice);
            if file.is_none() || subject.is_some() {
                server.promises.recalled(subject, notice);
                self.mark("recalls");
            }
            self.ask(number, &Command::RenewServer);
        } else if let Effect::Reply { to, outcome } = effect {
            self.answered(number, index, to.sequence, &outcome);
        }
    }

    fn answered(&mut self, number: usize, index: u64, sequence: Sequence, outcome: &Result<Outcome, Rejection>) {
        let (clock, server) = (self.clock(), &mut self.servers[number]);
        let Some(sent) = server.pending.remove(&sequence) else { return };
        // No client here cancels. The table does that to the parked requests of a life that ends.
        server.is_over |= matches!(outcome, Err(Rejection::StaleIncarnation { .. } | Rejection::Cancelled));
        if server.is_over {
            return;
        }
        server.heard = server.heard.max(sent);
        if server.promises.answered(index, sequence, Duration::from_millis(sent), clock) {
            self.mark("recalls confirmed after a close");
            self.ask(number, &Command::RenewServer);
        }
        let server = &mut self.servers[number];
        if let Ok(Outcome::Alive { .. }) = outcome {
            let is_first = server.fence.is_none();
            server.fence = server.fence.max(Some(sent + TTL * 9 / 10));
            if is_first {
                let (client, connection) = (ClientGuid::from_u128(number as u128 + 1), ConnectionId::new(1));
                self.ask(number, &Command::AcceptFreeUse);
                self.ask(number, &Command::StartSession { client, connection, user: None, previous: None, id: None });
            }
        } else if let Ok(Outcome::SessionStarted { session }) = outcome {
            server.session = Some(*session);
        } else {
            self.client_hears(number, sequence, outcome);
        }
    }
}
