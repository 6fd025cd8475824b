//! A model NFS client, together with the part of the built-in NFS server that asks the table for it (`nfs`).
//!
//! It makes lasting opens, reads, writes and locks. When it loses its server or moves, the next server takes its opens over, and
//! the client repeats the request that had no answer. Now and then it stays away for longer than its lease time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::{
    Access, ByteRange, Caching, Command, ConnectionId, CreateGuid, FileKey, LastingOpen, NfsLock, NfsOwner, NfsOwnerId, NfsUnlock,
    Open, OpenId, Operation, Outcome, RangeLock, Reconnect, Rejection, SessionId, Share,
};
use raft::Answer;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::client::file;
use super::dice::Dice;
use super::server::{Message, Server};
use super::world::{Phase, World};
use crate::check::beliefs::Held;

/// Opens that a client has at most.
const OPENS_MAX: usize = 3;
/// The mean time between two requests is at most this, so that a fault mostly finds a client with locks.
const THINK_MAX: Duration = Duration::from_millis(100);
/// An address may move away from a server that is silent for this long.
const PATIENCE: Duration = Duration::from_millis(200);
/// The share of its lease time on which a client relies. The rest is for clocks that differ.
const RELIED_ON: f64 = 0.8;
/// The lease time is this much longer than the timeout of durable opens, so that the checker tells the two apart.
const LONGER: Duration = Duration::from_secs(1);

/// A connection to a server. The server hears of its end when it is dropped.
struct Link {
    server: Arc<Server>,
    connection: ConnectionId,
    heard: mpsc::Receiver<Message>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.server.hang_up(self.connection);
    }
}

/// A request about a lock.
#[derive(Debug, Clone)]
struct Locking {
    file: FileKey,
    owner: NfsOwner,
    range: ByteRange,
    /// None unlocks.
    exclusive: Option<bool>,
}

/// A model NFS client.
pub struct NfsClient {
    world: Arc<World>,
    number: u64,
    id: lease::NfsClient,
    dice: Dice,
    servers: Vec<Arc<Server>>,
    opens: BTreeMap<OpenId, FileKey>,
    /// The time at which it has sent the last request that showed its session to be alive, with all these opens.
    renewed: Duration,
    unanswered: Option<Locking>,
    /// The connection that it has left without a word. Its session there goes on until another server ends it.
    left: Option<Link>,
    tags: u64,
}

impl NfsClient {
    /// A client that has not connected yet. Its number differs from those of the SMB clients.
    pub fn new(world: &Arc<World>, number: u64, servers: &[Arc<Server>]) -> NfsClient {
        let id = lease::NfsClient::of_nfs4(number.into());
        let dice = Dice::new(world.options.seed, 400 + number);
        let (opens, renewed, unanswered, left, tags) = Default::default();
        NfsClient { world: Arc::clone(world), number, id, dice, servers: servers.to_vec(), opens, renewed, unanswered, left, tags }
    }

    fn lease_time(&self) -> Duration {
        self.world.options.durable_timeout + LONGER
    }

    /// Works until the faults are over, closes its opens, and then says so through `done`.
    pub async fn run(mut self, done: mpsc::Sender<u64>) {
        loop {
            let server = self.dice.pick(&self.servers);
            if let Some((connection, heard)) = server.connect() {
                let mut link = Link { server, connection, heard };
                if self.work(&mut link).await.is_some() {
                    break;
                }
                self.world.tell(|judge| self.opens.keys().for_each(|open| judge.beliefs.closed(*open)));
                let stays_away = self.world.phase() == Phase::Faults && self.dice.chance(0.25);
                self.left = Some(link).filter(|_| !stays_away && self.dice.chance(0.5));
                if stays_away {
                    sleep(self.lease_time().mul_f64(self.dice.pick(&[0.6, 1.2]))).await;
                }
            }
            sleep(self.dice.around(Duration::from_millis(20))).await;
        }
        done.send(self.number).await.ok();
    }

    /// Works through one server. None if the client has lost that server, or leaves it.
    async fn work(&mut self, link: &mut Link) -> Option<()> {
        let session = self.take_over(link).await?;
        self.left = None;
        if let Some(locking) = self.unanswered.take().filter(|locking| self.opens.values().any(|file| *file == locking.file)) {
            self.lock(link, locking).await?;
        }
        while self.world.phase() == Phase::Faults {
            sleep(self.dice.around(self.world.options.think.min(THINK_MAX))).await;
            let opens: Vec<_> = self.opens.clone().into_iter().collect();
            match (self.dice.any(&opens), self.dice.between(0, 99)) {
                (None, _) => self.open(link, session).await?,
                (_, 0..15) if opens.len() < OPENS_MAX => self.open(link, session).await?,
                (Some((open, _)), 0..30) => self.close(link, session, open).await?,
                (Some((open, _)), 30..50) => self.operate(link, session, open).await?,
                (Some((_, file)), 50..95) => {
                    // Half of these bytes lie in the range that SMB clients lock.
                    let range = ByteRange::new(self.dice.between(8, 11), self.dice.between(1, 2));
                    let owner = NfsOwner { client: self.id, owner: NfsOwnerId::from_u128(self.dice.between(1, 2).into()) };
                    let exclusive = self.dice.pick(&[Some(true), Some(true), Some(false), None, None]);
                    self.lock(link, Locking { file, owner, range, exclusive }).await?;
                }
                (Some(_), _) => return None,
            }
        }
        while let Some(open) = self.opens.keys().next().copied() {
            self.close(link, session, open).await?;
        }
        Some(())
    }

    /// Sends a request, and waits for its answer. None if the connection is lost, or if the client's address moves meanwhile.
    async fn ask(&mut self, link: &mut Link, command: Command) -> Option<Answer> {
        self.tags += 1;
        self.world.trace(format_args!("nfs{}", self.number), || format!("asks {} on {}: {command:?}", self.tags, link.connection));
        link.server.ask(link.connection, self.id.guid(), self.tags, command);
        let may_move = self.world.phase() == Phase::Faults;
        if may_move && self.dice.chance(0.02) {
            return None;
        }
        let patience = if may_move && self.dice.chance(0.5) { PATIENCE } else { Duration::MAX };
        loop {
            if let Message::Answer { tag, answer } = timeout(patience, link.heard.recv()).await.ok()??
                && tag == self.tags
            {
                return Some(answer);
            }
        }
    }

    /// The client's opens in the newest state of the table, as `Service::holdings` reads them.
    fn holdings(&self) -> Vec<LastingOpen> {
        let (first, last) = (CreateGuid::default(), CreateGuid::from_u128(u128::MAX));
        self.world.tell(|judge| judge.witness.state().lasting_opens(self.id.guid(), first, last))
    }

    /// Starts a session and gives it the client's opens, as `Client::confirm` of the NFS server does.
    async fn take_over(&mut self, link: &mut Link) -> Option<SessionId> {
        let (begun, previous) = (self.world.now(), self.holdings().iter().find_map(|open| open.session));
        let (client, connection, user) = (self.id.guid(), link.connection, Some(format!("nfs:{}", self.number).into()));
        let started = self.ask(link, Command::StartSession { client, connection, user, previous, id: None }).await?;
        let Ok(Outcome::SessionStarted { session }) = started else { return None };
        let (mut taken, mut refused) = (BTreeMap::new(), Vec::new());
        for open in self.holdings() {
            let request = Reconnect {
                session,
                open: Some(open.id),
                file: None,
                create_guid: Some(open.name),
                persistent: false,
                lease: None,
            };
            match self.ask(link, Command::Reconnect(request)).await? {
                Ok(_) => drop(taken.insert(open.id, open.file)),
                Err(Rejection::NoSuchDurableOpen) => refused.push(open.id),
                Err(_) => return None,
            }
        }
        // A server that the client has left during a take-over may have got an open first. The next attempt ends that server's
        // session.
        if self.holdings().iter().any(|open| refused.contains(&open.id)) {
            self.world.mark("take-overs repeated");
            return None;
        }
        let away = self.world.now().saturating_sub(self.renewed);
        for open in std::mem::take(&mut self.opens).into_keys().filter(|open| !taken.contains_key(open)) {
            self.world.mark("lasting opens expired");
            if away < self.lease_time().mul_f64(RELIED_ON) {
                let lost = format!("lasting: client {client} is back after {away:?}, and does not get {open}");
                self.world.tell(|judge| judge.rule_timely(Err(lost)));
            }
        }
        for (open, file) in taken {
            self.world.mark("lasting opens taken over");
            if self.world.tell(|judge| judge.witness.lasting().has_locks(&file, client)) {
                self.world.mark("NFS locks taken over");
            }
            self.opened(open, file);
        }
        self.renewed = begun;
        Some(session)
    }

    /// No SMB client may cache writes beside the open.
    fn opened(&mut self, open: OpenId, file: FileKey) {
        let held = Held { file: file.clone(), client: self.id.guid(), key: None, data: true };
        self.opens.insert(open, file);
        self.world.tell(|judge| {
            let verdict = judge.beliefs.opened(self.world.now(), open, held, Caching::None);
            judge.rule_timely(verdict);
        });
    }

    async fn open(&mut self, link: &mut Link, session: SessionId) -> Option<()> {
        let (number, sent) = (self.dice.between(0, self.world.options.files - 1), self.world.now());
        // One open in ten denies writing.
        let (access, share) = (Access(Access::READ_DATA | Access::WRITE_DATA), Share(if self.dice.chance(0.1) { 5 } else { 7 }));
        let open = Open { session, file: file(number), name: format!("file{number}").into(), access, share, ..Open::default() };
        let name = CreateGuid::from_u128(u128::from(self.number) << 64 | u128::from(self.tags));
        if let Ok(Outcome::Opened { open, .. }) = self.ask(link, Command::Open(open.lasting(name, self.lease_time()))).await? {
            self.renewed = sent;
            self.opened(open, file(number));
        }
        Some(())
    }

    /// The next server takes over an open whose close has not reached the table.
    async fn close(&mut self, link: &mut Link, session: SessionId, open: OpenId) -> Option<()> {
        self.opens.remove(&open);
        self.world.tell(|judge| judge.beliefs.closed(open));
        self.ask(link, Command::Close { session, open }).await?.ok().map(drop)
    }

    async fn operate(&mut self, link: &mut Link, session: SessionId, open: OpenId) -> Option<()> {
        let (operation, sent) =
            (self.dice.pick(&[Operation::Write { range: None }, Operation::Read { range: None }]), self.world.now());
        if self.ask(link, Command::Operate { session, open, operation }).await?.is_ok() {
            self.world.tell(|judge| {
                let verdict = judge.beliefs.succeeded(sent, open);
                judge.rule_timely(verdict);
            });
        }
        Some(())
    }

    async fn lock(&mut self, link: &mut Link, locking: Locking) -> Option<()> {
        let (Locking { file, owner, range, exclusive }, sent) = (self.unanswered.insert(locking).clone(), self.world.now());
        if exclusive != Some(true) {
            self.world.tell(|judge| judge.witness.lasting().gave_up(&file, owner, range));
        }
        let lock = exclusive.map(|exclusive| RangeLock { range, exclusive });
        let command = match lock {
            Some(lock) => {
                let (file, name) = (file.clone(), "file".into());
                Command::NfsLock(NfsLock { file, name, owner, lock, wait: false, reclaim: false, allocation: 4096 })
            }
            None => Command::NfsUnlock(NfsUnlock { file: file.clone(), owner, range }),
        };
        let answer = self.ask(link, command).await?;
        self.unanswered = None;
        if let (Some(lock), Ok(Outcome::Locked)) = (lock, &answer) {
            self.renewed = sent;
            self.world.mark("NFS locks granted");
            self.world.tell(|judge| judge.witness.lasting().locked(&file, owner, lock));
        } else if answer == Err(Rejection::LockNotGranted) {
            self.world.mark("NFS locks refused");
        }
        Some(())
    }
}
