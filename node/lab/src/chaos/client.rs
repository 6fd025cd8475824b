//! One SMB client in one life of its server: it fights for files that all want, and keeps some that nobody else does.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{
    Access, Break, Caching, ClientGuid, Command, Epoch, FileId, FileKey, Grant, LeaseKey, LeaseRequest, LeaseRequestV2, Open,
    OpenId, SessionId, Share, VolumeId,
};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tenure_sdk::{CallError, Server};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::history::{Ask, Call, Moment, Recorder, What};

/// FILE_READ_DATA and FILE_WRITE_DATA (MS-SMB2 2.2.13.1.1).
const READ_WRITE: Access = Access(3);
/// Others may read, write and delete (MS-SMB2 2.2.13).
const SHARE_ALL: Share = Share(7);
/// Files from this number on are one client's own.
pub(super) const OWN: u64 = 1 << 20;
/// Own files that a client keeps open: what there is to lose.
const KEPT_MAX: usize = 32;
/// The file over which a client falls asleep.
const SLEEPY: u64 = OWN - 1;
/// How long a client pauses between files of its own, between those that others want, and before it sleeps again; in milliseconds.
const KEEP_EVERY: std::ops::Range<u64> = 50..150;
/// See [`KEEP_EVERY`].
const FIGHT_EVERY: std::ops::Range<u64> = 10..60;
/// See [`KEEP_EVERY`].
const SLEEP_EVERY: std::ops::Range<u64> = 100..1000;
/// How long a file is held that others want, in milliseconds.
const HOLD: std::ops::Range<u64> = 5..120;
/// How long a client needs to answer a break, in milliseconds: it has to write back what it has cached.
const WRITE_BACK: std::ops::Range<u64> = 0..20;

/// What all clients have in common.
#[derive(Debug, Clone)]
pub(super) struct Workload {
    pub(super) recorder: Recorder,
    /// Tells the clients of one run from those of another on the same cluster.
    pub(super) run: u64,
    /// Where the files are: nobody else has any there.
    pub(super) volume: VolumeId,
    /// How many files all want.
    pub(super) files: u64,
    /// Whether there is a client that answers no break.
    pub(super) sleepers: bool,
    /// No more is to be opened.
    pub(super) over: CancellationToken,
}

impl Workload {
    /// Who a client is.
    pub(super) fn guid(&self, client: u64) -> ClientGuid {
        ClientGuid::from_u128(u128::from(self.run) << 64 | u128::from(client))
    }
}

/// A client with its session.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) number: u64,
    pub(super) guid: ClientGuid,
    pub(super) session: SessionId,
    pub(super) server: Server,
    pub(super) workload: Workload,
    pub(super) memory: Arc<Mutex<Memory>>,
    /// It has lost a lease over which it slept.
    pub(super) revoked: Notify,
}

/// What a client knows, from one life of its server to the next.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The highest epoch that it was told of each lease that others fight for.
    epochs: BTreeMap<u64, u16>,
    /// How many files of its own it has had.
    own: u64,
    /// What it has open.
    opens: BTreeMap<u64, OpenId>,
    /// When it opened the last of them.
    opened: Moment,
    /// Requests that will have no answer.
    unanswered: Vec<(u64, Ask, Moment)>,
    /// When it lost its connection, if that is not written down yet.
    lost: Option<Moment>,
}

impl Memory {
    /// The connection is lost: at this moment, or as soon as it was used last.
    pub(super) fn lose(&mut self, at: Moment) {
        self.lost.get_or_insert(at.max(self.opened + Duration::from_micros(1)));
    }

    /// What was lost and is not written down yet. `gone` is the log index at which nothing of it is left.
    pub(super) fn losses(&mut self, gone: Option<u64>) -> Vec<(u64, What)> {
        let unanswered = std::mem::take(&mut self.unanswered).into_iter();
        let mut losses: Vec<_> = unanswered.map(|(file, ask, called)| (file, What::Unanswered { ask, called, gone })).collect();
        if let Some(at) = self.lost.take() {
            losses.extend(std::mem::take(&mut self.opens).into_keys().map(|file| (file, What::Lost { at, gone })));
        }
        losses
    }
}

/// The lease key of a client for a file.
pub(super) fn key(client: u64, file: u64) -> LeaseKey {
    LeaseKey::from_u128(u128::from(client) << 64 | u128::from(file))
}

/// The life is over, and the client with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Over;

impl Client {
    /// Works until no more is to be opened, and leaves only its own files open; or until its server's life ends.
    pub(super) async fn work(self: Arc<Self>, seed: u64) -> Result<(), Over> {
        let [mut keeper, mut fighter, mut sleeper] = [0, 1, 2].map(|part| StdRng::seed_from_u64(seed ^ part << 48));
        // One waits for who has fallen asleep, and does everything else meanwhile.
        let parts = tokio::join!(self.keep(&mut keeper), self.fight(&mut fighter), self.sleep(&mut sleeper));
        parts.0.and(parts.1).and(parts.2)
    }

    async fn pause(&self, dice: &mut StdRng, range: std::ops::Range<u64>) {
        let pause = Duration::from_millis(dice.random_range(range));
        self.workload.over.run_until_cancelled(tokio::time::sleep(pause)).await;
    }

    /// Opens files that nobody else wants, and closes each after many others.
    async fn keep(&self, dice: &mut StdRng) -> Result<(), Over> {
        let mut kept = VecDeque::new();
        while !self.workload.over.is_cancelled() {
            let file = {
                let mut memory = self.memory.lock();
                memory.own += 1;
                OWN * self.number + memory.own
            };
            if let Some(open) = self.open(file, Caching::RWH).await? {
                kept.push_back((file, open));
            }
            if kept.len() > KEPT_MAX
                && let Some((file, open)) = kept.pop_front()
            {
                self.close(file, open).await?;
            }
            self.pause(dice, KEEP_EVERY).await;
        }
        Ok(())
    }

    /// Opens files that others want too, holds each for a while, and closes it.
    async fn fight(&self, dice: &mut StdRng) -> Result<(), Over> {
        while !self.workload.over.is_cancelled() {
            let file = dice.random_range(1..=self.workload.files);
            let asked = if dice.random_range(0..5) == 0 { Caching::RH } else { Caching::RWH };
            if let Some(open) = self.open(file, asked).await? {
                self.pause(dice, HOLD).await;
                self.close(file, open).await?;
            }
            self.pause(dice, FIGHT_EVERY).await;
        }
        Ok(())
    }

    /// The first client falls asleep over a file again and again, and loses its lease each time since it answers no break; the second wants the file.
    async fn sleep(&self, dice: &mut StdRng) -> Result<(), Over> {
        while self.workload.sleepers && self.number <= 2 && !self.workload.over.is_cancelled() {
            if let Some(open) = self.open(SLEEPY, Caching::RWH).await? {
                if self.number == 1 {
                    self.workload.over.run_until_cancelled(self.revoked.notified()).await;
                }
                self.close(SLEEPY, open).await?;
            }
            self.pause(dice, SLEEP_EVERY).await;
        }
        Ok(())
    }

    async fn open(&self, file: u64, asked: Caching) -> Result<Option<OpenId>, Over> {
        let epoch = self.memory.lock().epochs.get(&file).copied().unwrap_or_default();
        let v2 = Some(LeaseRequestV2 { epoch: Epoch::new(epoch), parent: None });
        let request = Open {
            session: self.session,
            file: FileKey { volume: self.workload.volume, file: FileId::from_u128(file.into()), stream: None },
            name: Arc::from(format!("chaos/{file}")),
            access: READ_WRITE,
            share: SHARE_ALL,
            lease: Some(LeaseRequest { key: key(self.number, file), state: asked, v2 }),
            ..Open::default()
        };
        let called = Instant::now();
        let opened = self.server.open(request).await;
        let now = Instant::now();
        match opened {
            // An answer that comes when the connection must be dropped is passed on to nobody.
            Ok(_) if !self.server.fence().borrow().allows(now) => {
                self.failed(file, Ask::Open, called, &CallError::Fenced).map(|()| None)
            }
            Ok(opened) => {
                let epoch_of = |grant: Grant| grant.v2.map_or(epoch, |v2| v2.epoch.get());
                let (state, epoch) = opened.lease.map_or((Caching::None, epoch), |grant| (grant.state, epoch_of(grant)));
                let call = Call {
                    called: self.workload.recorder.at(called),
                    answered: self.workload.recorder.at(now),
                    index: opened.index,
                };
                let mut memory = self.memory.lock();
                memory.opens.insert(file, opened.open);
                memory.opened = call.answered;
                memory.learn(file, epoch);
                drop(memory);
                self.say(file, What::Opened { open: opened.open.get(), asked, state, epoch, call });
                Ok(Some(opened.open))
            }
            Err(error) => self.failed(file, Ask::Open, called, &error).map(|()| None),
        }
    }

    async fn close(&self, file: u64, open: OpenId) -> Result<(), Over> {
        let called = Instant::now();
        let ask = Ask::Close { open: open.get() };
        match self.server.call(&Command::Close { session: self.session, open }).await {
            Ok((index, _)) => {
                self.memory.lock().opens.remove(&file);
                self.say(file, What::Closed { open: open.get(), call: self.answered(called, index) });
                Ok(())
            }
            Err(error) => self.failed(file, ask, called, &error),
        }
    }

    /// The client is told to break a lease, and answers; unless it sleeps.
    pub(super) async fn told(self: Arc<Self>, index: u64, notice: Break) {
        let file = u64::try_from(u128::from_be_bytes(notice.file.file.to_bytes())).unwrap_or_default();
        let (generation, epoch) = (notice.generation.get(), notice.epoch.map_or(0, Epoch::get));
        let owed = notice.ack_by.is_some();
        self.memory.lock().learn(file, epoch);
        self.say(file, What::Told { generation, into: notice.into, epoch, owed, at: self.workload.recorder.now(), index });
        if !owed || file == SLEEPY {
            return;
        }
        let write_back = rand::rng().random_range(WRITE_BACK);
        tokio::time::sleep(Duration::from_millis(write_back)).await;
        let called = Instant::now();
        let (state, client) = (notice.into, self.guid);
        let ask = Ask::Acknowledge { generation, state, epoch };
        let acknowledge =
            Command::Acknowledge { client, key: notice.key, state: state.bits(), generation: Some(notice.generation) };
        match self.server.call(&acknowledge).await {
            Ok((index, _)) => self.say(file, What::Acknowledged { generation, state, epoch, call: self.answered(called, index) }),
            // That the life is over is heard by whoever works.
            Err(error) => drop(self.failed(file, ask, called, &error)),
        }
    }

    /// A request was not carried out, or not known to be.
    fn failed(&self, file: u64, ask: Ask, called: Instant, error: &CallError) -> Result<(), Over> {
        let recorder = &self.workload.recorder;
        match error {
            CallError::Rejected(why) => {
                let (called, answered) = (recorder.at(called), recorder.now());
                self.say(file, What::Refused { ask, why: why.to_string(), called, answered });
                Ok(())
            }
            CallError::Fenced | CallError::Unavailable(_) => {
                self.memory.lock().unanswered.push((file, ask, recorder.at(called)));
                Err(Over)
            }
            CallError::Invalid(why) => panic!("a client sent an invalid request: {why}"),
        }
    }

    fn answered(&self, called: Instant, index: u64) -> Call {
        Call { called: self.workload.recorder.at(called), answered: self.workload.recorder.now(), index }
    }

    fn say(&self, file: u64, what: What) {
        self.workload.recorder.client(self.number, file, what);
    }
}

impl Memory {
    fn learn(&mut self, file: u64, epoch: u16) {
        if file >= OWN {
            return;
        }
        let known = self.epochs.entry(file).or_default();
        if Epoch::new(epoch).is_newer_than(Epoch::new(*known)) {
            *known = epoch;
        }
    }
}
