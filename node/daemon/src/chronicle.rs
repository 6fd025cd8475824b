//! What a node has seen happen: breaks and how clients answered them, SMB servers that came and went, who led.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use lease::{Action, ActionEntry, ClientGuid, Command, Effect, FileKey, Generation, LeaseKey, LogTime, Outcome, ServerId, State};
use parking_lot::Mutex;
use raft::types::NodeId;
use raft::{Applied, Consistency, Coordinator, MemberStatus, Observer, Times};
use rpc::{Activity, Contention, EventKind, Events, Readiness, Ready};
use tokio::time::{Instant, MissedTickBehavior};

use super::absence::Absences;

/// How much log time passes between two looks at which SMB servers live.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Breaks that are timed at once: with more of them, a sample.
const TIMED_MAX: usize = 4096;
/// How often the latency of grants is noted, and for how long it is kept.
pub(super) const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// See [`SAMPLE_EVERY`].
const SAMPLES_MAX: usize = 120;

/// How grants went for a while.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(super) struct Sample {
    /// Opens that were timed, a second.
    pub(super) rate: f64,
    /// How long they took on average.
    pub(super) mean: Duration,
}

/// What a node has seen happen since it was ready for the first time.
#[derive(Debug)]
pub(super) struct Chronicle {
    events: Events,
    contention: Contention,
    /// What is carried out again from the log after a start happened before.
    awake: AtomicBool,
    answered: Times,
    timed_out: AtomicU64,
    expired: AtomicU64,
    leaders: AtomicU64,
    seen: Mutex<Seen>,
    samples: Mutex<VecDeque<Sample>>,
}

/// What is compared with what comes.
#[derive(Debug, Default)]
struct Seen {
    /// Leases that are being broken: since when, and until when their clients may answer.
    breaks: BTreeMap<(ClientGuid, LeaseKey), (Instant, LogTime)>,
    /// The newest break that was told.
    newest_break: Generation,
    /// SMB servers that live.
    servers: BTreeSet<ServerId>,
    /// Those that have said that they stop.
    stopped: BTreeSet<ServerId>,
    /// Log time of the last look at them.
    looked: Option<LogTime>,
}

impl Chronicle {
    pub(super) fn new(events: Events, contention: Contention) -> Arc<Chronicle> {
        Arc::new(Chronicle {
            events,
            contention,
            awake: AtomicBool::new(false),
            answered: Times::default(),
            timed_out: AtomicU64::new(0),
            expired: AtomicU64::new(0),
            leaders: AtomicU64::new(0),
            seen: Mutex::default(),
            samples: Mutex::default(),
        })
    }

    /// How long clients took to acknowledge a lease break.
    pub(super) fn answered(&self) -> &Times {
        &self.answered
    }

    /// Breaks of leases, oplocks and delegations that were not answered in time.
    pub(super) fn timed_out(&self) -> u64 {
        self.timed_out.load(Ordering::Relaxed)
    }

    /// SMB servers whose life ended since they were not heard of.
    pub(super) fn expired(&self) -> u64 {
        self.expired.load(Ordering::Relaxed)
    }

    /// How often another node began to lead.
    pub(super) fn leaders(&self) -> u64 {
        self.leaders.load(Ordering::Relaxed)
    }

    /// How grants went lately, oldest first.
    pub(super) fn samples(&self) -> Vec<Sample> {
        self.samples.lock().iter().copied().collect()
    }

    /// Follows what no entry of the log tells, for as long as this is polled.
    pub(super) async fn follow(self: Arc<Self>, coordinator: Coordinator, readiness: Readiness, activity: Activity) {
        let (mut leader, mut ready) = (coordinator.leader(), readiness.watch());
        let mut sample = tokio::time::interval(SAMPLE_EVERY);
        sample.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut led_by, mut grants, mut members) = (None, (0, Duration::ZERO), BTreeMap::new());
        let mut absences = Absences::default();
        leader.mark_changed();
        loop {
            tokio::select! {
                changed = ready.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let now = *ready.borrow_and_update();
                    if now == Ready::Yes && !self.awake.load(Ordering::Relaxed) {
                        let chronicle = Arc::clone(&self);
                        // Who is there already has not just come. A node that is ending has nothing to tell.
                        drop(coordinator.read(Consistency::Stale, move |state| chronicle.look_at_servers(state)).await);
                        self.awake.store(true, Ordering::Relaxed);
                    }
                    self.events.tell(EventKind::Node, format!("{}: {now}", coordinator.node()));
                }
                changed = leader.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let now = leader.borrow_and_update().as_ref().map(|(leader, _)| *leader);
                    self.lead(&mut led_by, now);
                }
                _ = sample.tick() => {
                    self.sample(&mut grants, activity.grants());
                    if let Ok(status) = coordinator.status().await {
                        self.compare_members(&mut members, &status.members);
                        absences.note(&status);
                    }
                }
            }
        }
    }

    /// Somebody else leads, or nobody.
    fn lead(&self, before: &mut Option<NodeId>, now: Option<NodeId>) {
        match now {
            Some(leader) if *before != now => {
                if before.is_some() {
                    self.leaders.fetch_add(1, Ordering::Relaxed);
                }
                self.events.tell(EventKind::Leader, format!("{leader} leads"));
                *before = now;
            }
            Some(_) => {}
            None => self.events.tell(EventKind::Leader, "no leader is known"),
        }
    }

    fn sample(&self, before: &mut (u64, Duration), grants: &Times) {
        let now = (grants.count(), grants.total());
        let (count, total) = (now.0.saturating_sub(before.0), now.1.saturating_sub(before.1));
        *before = now;
        let mut samples = self.samples.lock();
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        let per_grant = u32::try_from(count).unwrap_or(u32::MAX).max(1);
        let rate = f64::from(u32::try_from(count).unwrap_or(u32::MAX)) / SAMPLE_EVERY.as_secs_f64();
        samples.push_back(Sample { rate, mean: total / per_grant });
    }

    /// Tells who came to the cluster, who went, and whom the leader does not reach.
    fn compare_members(&self, before: &mut BTreeMap<NodeId, (raft::Role, bool)>, members: &[MemberStatus]) {
        let now: BTreeMap<NodeId, (raft::Role, bool)> =
            members.iter().map(|member| (member.node, (member.role, member.reachable != Some(false)))).collect();
        if !before.is_empty() {
            for (node, (role, reached)) in &now {
                match before.get(node) {
                    None => self.events.tell(EventKind::Member, format!("{node} was added")),
                    Some((raft::Role::Learner, _)) if *role != raft::Role::Learner => {
                        self.events.tell(EventKind::Member, format!("{node} votes"));
                    }
                    Some((_, true)) if !reached => self.events.tell(EventKind::Member, format!("{node} is unreachable")),
                    Some((_, false)) if *reached => self.events.tell(EventKind::Member, format!("{node} is reachable again")),
                    Some(_) => {}
                }
            }
            for node in before.keys().filter(|node| !now.contains_key(node)) {
                self.events.tell(EventKind::Member, format!("{node} was removed"));
            }
        }
        *before = now;
    }

    /// A client did not answer in time.
    fn time_out(&self, state: &State, what: &str, client: Option<ClientGuid>, file: &FileKey) {
        self.timed_out.fetch_add(1, Ordering::Relaxed);
        self.contention.timed_out(file);
        let name = state.name_of(file).map_or_else(|| file.to_string(), |name| format!("'{name}'"));
        let who = client.map_or_else(|| "a client".to_owned(), |client| format!("client {client}"));
        self.events.tell(EventKind::Break, format!("{who} did not answer in time and lost its {what} on {name}"));
    }

    /// A client is told of a break, for the first time or again on another connection: breaks are numbered through.
    fn count_break(&self, generation: Generation, file: &FileKey, name: &Arc<str>) {
        let mut seen = self.seen.lock();
        if generation > seen.newest_break {
            seen.newest_break = generation;
            self.contention.broken(file, name);
        }
    }

    fn effect(&self, effect: &Effect, state: &State) {
        match effect {
            Effect::Break(notice) => {
                self.count_break(notice.generation, &notice.file, &notice.name);
                let Some(ack_by) = notice.ack_by else { return };
                let breaks = &mut self.seen.lock().breaks;
                if breaks.len() >= TIMED_MAX {
                    // Who closes his file answers nothing.
                    breaks.retain(|_, (_, ack_by)| *ack_by > state.now());
                }
                if breaks.len() < TIMED_MAX {
                    breaks.entry((notice.client, notice.key)).or_insert((Instant::now(), ack_by));
                }
            }
            Effect::Revoked { client, key, file, .. } => {
                self.seen.lock().breaks.remove(&(*client, *key));
                self.time_out(state, "lease", Some(*client), file);
            }
            Effect::OplockRevoked { file, .. } => self.time_out(state, "oplock", None, file),
            Effect::DelegationRevoked { file, .. } => self.time_out(state, "delegation", None, file),
            Effect::OplockBreak(notice) => self.count_break(notice.generation, &notice.file, &notice.name),
            Effect::Recall(notice) => self.count_break(notice.generation, &notice.file, &notice.name),
            Effect::Reply { .. }
            | Effect::Parked { .. }
            | Effect::Delete { .. }
            | Effect::FreeUse { .. }
            | Effect::FreeUseEnds { .. }
            | Effect::Custody { .. }
            | Effect::Evicted { .. } => {}
        }
    }

    /// Tells which SMB servers have begun a life since the last look, and which have ended theirs.
    fn look_at_servers(&self, state: &State) {
        let mut seen = self.seen.lock();
        if seen.looked.is_some_and(|looked| state.now() < looked.after(LOOK_EVERY)) {
            return;
        }
        let first = seen.looked.replace(state.now()).is_none();
        let alive: BTreeSet<ServerId> = state.servers().filter(|server| server.until.is_some()).map(|server| server.id).collect();
        let before = std::mem::replace(&mut seen.servers, alive.clone());
        // Who has stopped and begun another life since then is there.
        let stopped = std::mem::take(&mut seen.stopped);
        drop(seen);
        if first {
            return;
        }
        for server in alive.difference(&before) {
            self.events.tell(EventKind::Server, format!("{server} has registered"));
        }
        for server in before.difference(&alive) {
            if stopped.contains(server) {
                self.events.tell(EventKind::Server, format!("{server} has stopped"));
            } else {
                self.expired.fetch_add(1, Ordering::Relaxed);
                self.events.tell(
                    EventKind::Server,
                    format!("{server} timed out: its clients must reconnect to another SMB server, or lose their opens and leases"),
                );
            }
        }
    }
}

impl Observer for Chronicle {
    fn carried_out(&self, entry: &ActionEntry, effects: &[Effect], state: &State) {
        if !self.awake.load(Ordering::Relaxed) {
            return;
        }
        let acknowledged = |effect: &Effect| matches!(effect, Effect::Reply { outcome: Ok(Outcome::Acknowledged { .. }), .. });
        // First: the next stage of a break begins with the answer to the one before.
        if let Action::Command(Command::Acknowledge { client, key, .. }) = &entry.action
            && effects.iter().any(acknowledged)
            && let Some((since, _)) = self.seen.lock().breaks.remove(&(*client, *key))
        {
            self.answered.record(since.elapsed());
        }
        for effect in effects {
            self.effect(effect, state);
        }
        if let (Action::Command(Command::StopServer), Some(request)) = (&entry.action, &entry.request) {
            self.seen.lock().stopped.insert(request.id.server);
        }
    }

    fn applied(&self, _entry: Applied<'_>, state: &State) {
        if self.awake.load(Ordering::Relaxed) {
            self.look_at_servers(state);
        }
    }

    fn loaded(&self, _index: u64, _state: &State) {}
}

#[cfg(test)]
#[path = "chronicle_tests.rs"]
mod tests;
