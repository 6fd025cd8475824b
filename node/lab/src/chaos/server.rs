//! One SMB server with its clients, from life to life.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{ClientGuid, Command, ConnectionId, Outcome, ServerId};
use parking_lot::Mutex;
use rand::RngExt as _;
use rpc::Dialer;
use tenure_sdk::{Fence, Notice, Notices, Server, ServerOptions};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::client::{Client, Memory, Over, Workload};
use crate::history::{Moment, What};

/// How long the cluster counts a server as alive: less than a client has to answer a break, since a client that cannot be told must have lost its
/// connection by then.
pub(super) const TTL: Duration = Duration::from_millis(2500);
/// How long a request may go unanswered: longer than any fault lasts.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How often it moves to another node, as one does that is told to by an operator: clients are to notice nothing.
const MOVE_EVERY: Duration = Duration::from_secs(4);
/// Between two attempts to begin a life.
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// An SMB server.
#[derive(Debug)]
pub(super) struct SmbServer {
    pub(super) id: ServerId,
    pub(super) endpoints: Vec<String>,
    pub(super) dialer: Option<Dialer>,
    pub(super) seed: u64,
    pub(super) workload: Workload,
    /// Its clients, and what they know.
    pub(super) clients: BTreeMap<u64, Arc<Mutex<Memory>>>,
}

/// How a life went.
enum Ended {
    /// It was over at this moment.
    Fenced(Moment),
    /// In order, and the server still lives.
    Done(Server, Notices),
}

/// A server whose clients have done their work; what they keep is still open.
#[derive(Debug)]
pub(super) struct Rested {
    /// How often it lost its life.
    pub(super) lost: u64,
    server: Server,
    notices: Notices,
    clients: Vec<u64>,
}

impl Rested {
    /// Whether it still keeps what this client has open.
    pub(super) fn keeps(&self, client: u64) -> bool {
        self.clients.contains(&client) && self.server.fence().borrow().allows(Instant::now())
    }

    /// Ends the server and with it all that its clients have open.
    pub(super) async fn end(self) {
        drop(self.notices);
        self.server.stop().await;
    }
}

impl SmbServer {
    /// Lives until the clients have done their work.
    pub(super) async fn run(self) -> Rested {
        let mut lost = 0;
        loop {
            let Some((server, notices)) = self.start().await else { continue };
            match self.live(server, notices, lost).await {
                Ended::Done(server, notices) => {
                    return Rested { lost, server, notices, clients: self.clients.into_keys().collect() };
                }
                Ended::Fenced(at) => {
                    lost += 1;
                    let memories = self.clients.values();
                    memories.for_each(|memory| memory.lock().lose(at));
                }
            }
        }
    }

    async fn start(&self) -> Option<(Server, Notices)> {
        let renew_every = TTL / 5;
        let options = ServerOptions {
            ttl: TTL,
            renew_every,
            call_timeout: CALL_TIMEOUT,
            dialer: self.dialer.clone(),
            ..ServerOptions::new(self.id, self.endpoints.clone())
        };
        let started = Server::start(options).await;
        if started.is_err() {
            tokio::time::sleep(AGAIN_AFTER).await;
        }
        started.ok()
    }

    /// Writes down what the clients have lost and not been told about. When exactly the cluster forgets it is known only from the index at which the
    /// next life has begun.
    fn record_losses(&self, gone: Option<u64>) {
        for (client, memory) in &self.clients {
            let losses = memory.lock().losses(gone);
            for (file, what) in losses {
                self.workload.recorder.client(*client, file, what);
            }
        }
    }

    /// Sessions of all clients. None if the life ended meanwhile.
    async fn connect(&self, server: &Server) -> Option<BTreeMap<ClientGuid, Arc<Client>>> {
        let mut clients = BTreeMap::new();
        let mut begun = None;
        for (number, memory) in &self.clients {
            let guid = self.workload.guid(*number);
            let connection = ConnectionId::new(*number);
            let start = Command::StartSession { client: guid, connection, user: None, previous: None, id: None };
            let Ok((index, Outcome::SessionStarted { session })) = server.call(&start).await else { return None };
            begun.get_or_insert(index);
            let (number, server, workload, memory) = (*number, server.clone(), self.workload.clone(), Arc::clone(memory));
            clients.insert(guid, Arc::new(Client { number, guid, session, server, workload, memory, revoked: Notify::new() }));
        }
        self.record_losses(begun);
        Some(clients)
    }

    /// One life.
    async fn live(&self, server: Server, mut notices: Notices, life: u64) -> Ended {
        let mut fence = server.fence();
        let Some(clients) = self.connect(&server).await else { return Ended::Fenced(self.workload.recorder.now()) };
        let mut work = JoinSet::new();
        for client in clients.values() {
            work.spawn(Arc::clone(client).work(self.seed ^ (client.number << 32) ^ life));
        }
        let mut answers = JoinSet::new();
        let mut allowed = Instant::now();
        let mut moves = tokio::time::interval_at(tokio::time::Instant::now() + MOVE_EVERY, MOVE_EVERY);
        loop {
            if let Fence::Until(until) = *fence.borrow_and_update() {
                allowed = until;
            }
            tokio::select! {
                notice = notices.recv() => match notice {
                    Some(Notice::Fenced) | None => break,
                    Some(notice) => {
                        if let Some((client, index, notice)) = self.tell(&clients, notice) {
                            answers.spawn(client.told(index, notice));
                        }
                    }
                },
                _ = fence.changed() => {}
                _ = moves.tick(), if !self.workload.over.is_cancelled() => {
                    let (server, place) = (server.clone(), rand::rng().random_range(0..self.endpoints.len()));
                    let target = self.endpoints[place].clone();
                    // A node that is down takes nobody; then it stays where it is.
                    answers.spawn(async move { drop(server.move_to(&target).await) });
                }
                Some(_) = answers.join_next() => {}
                Some(done) = work.join_next() => {
                    // Who has no answer after such a time stops; the others go on.
                    let (Ok(()) | Err(Over)) = done.expect("no client panics and none is cancelled");
                    if work.is_empty() {
                        // They may hear of the end of this life before it is told here.
                        if !fence.borrow().allows(Instant::now()) {
                            break;
                        }
                        while answers.join_next().await.is_some() {}
                        self.record_losses(None);
                        return Ended::Done(server, notices);
                    }
                }
            }
        }
        // Every request that is on its way ends now, without an answer.
        while work.join_next().await.is_some() {}
        while answers.join_next().await.is_some() {}
        Ended::Fenced(self.workload.recorder.at(allowed.min(Instant::now())))
    }

    /// Hands a break to its client, and writes down what no client is told.
    fn tell(&self, clients: &BTreeMap<ClientGuid, Arc<Client>>, notice: Notice) -> Option<(Arc<Client>, u64, lease::Break)> {
        if let Notice::Revoked { revoked, .. } = &notice {
            let client = clients.get(&revoked.client)?;
            let file = u64::try_from(u128::from_be_bytes(revoked.file.file.to_bytes())).unwrap_or_default();
            let (generation, at) = (revoked.generation.get(), self.workload.recorder.now());
            self.workload.recorder.client(client.number, file, What::Revoked { generation, at });
            client.revoked.notify_one();
        }
        let Notice::Break { index, notice } = notice else { return None };
        Some((Arc::clone(clients.get(&notice.client)?), index, notice))
    }
}
