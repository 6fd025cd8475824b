//! The log, the time and the faults. One program runs at a time, and the rest of the world goes on
//! while it waits.

use std::collections::{BTreeMap, VecDeque};

use lease::{
    Action, ActionEntry, Break, ClientGuid, Command, CustodyChange, Effect, LogTime, NoticeNumber, Outcome, RULE_LEVEL, Rejection,
    Request, RequestId, Settings, ShareSettings, State,
};

use crate::client::{AVAILABLE_SHARE, Client, Kind};
use crate::rng::Rng;
use crate::server::Server;

pub(crate) const FILES: usize = 4;
const SERVERS: usize = 3;
const ROUNDS: usize = 150;
/// In milliseconds, like all times here.
const STEP: u64 = 100;
/// The longest wait for a client that is away: the break timeout of a persistent open, and a
/// margin.
const WAIT_MAX: u64 = 200_000;
/// The longest wait while every client is connected. It is shorter than a break timeout.
const WAIT_AMONG_CONNECTED_MAX: u64 = 25_000;

pub(crate) type Answer = Result<Outcome, Rejection>;

pub(crate) struct World {
    pub(crate) state: State,
    /// The table of a node that has read a snapshot after the last round. It makes a run
    /// several times slower, so only one seed in four has it.
    restored: Option<State>,
    pub(crate) rng: Rng,
    pub(crate) now: u64,
    pub(crate) servers: Vec<Server>,
    pub(crate) clients: Vec<Client>,
    /// The storage counts the writes to each file.
    pub(crate) versions: [u64; FILES],
    /// The breaks that are on their way to clients.
    pub(crate) breaks: VecDeque<Break>,
    /// The breaks that follow the answer to an open. They wait until the program has that open.
    pub(crate) deferred_breaks: VecDeque<Break>,
    answers: BTreeMap<RequestId, Answer>,
    marks: BTreeMap<&'static str, u64>,
    prints_entries: bool,
}

impl World {
    pub(crate) fn new(seed: u64, prints_entries: bool) -> World {
        let mut rng = Rng::new(seed);
        let kinds = [Kind::LazyLinux, Kind::Linux, Kind::Mac, Kind::PersistentMac];
        let client = |number: u64| Client {
            kind: rng.pick(&kinds).unwrap(),
            guid: ClientGuid::from_u128(number.into()),
            link: None,
            session: None,
            acts_at: 0,
            handles: BTreeMap::new(),
        };
        let clients = (1..=2 + seed % 3).map(client).collect();
        World {
            state: State::new(),
            restored: if seed.is_multiple_of(4) { Some(State::new()) } else { None },
            rng,
            now: 0,
            servers: (0..SERVERS).map(|_| Server::default()).collect(),
            clients,
            versions: [0; FILES],
            breaks: VecDeque::new(),
            deferred_breaks: VecDeque::new(),
            answers: BTreeMap::new(),
            marks: BTreeMap::new(),
            prints_entries,
        }
    }

    pub(crate) fn run(mut self) -> BTreeMap<&'static str, u64> {
        let available = ShareSettings { continuously_available: true, ..ShareSettings::default() };
        self.order(Command::RaiseRules { level: RULE_LEVEL });
        self.order(Command::Configure(Settings { shares: [(AVAILABLE_SHARE, available)].into(), ..Settings::default() }));
        (0..SERVERS).for_each(|server| self.start_server(server));
        for _ in 0..ROUNDS {
            match self.rng.below(100) {
                0 => self.rest(),
                1..=10 => self.strike(),
                11..=30 => (0..self.rng.below(20)).for_each(|_| self.step(STEP)),
                _ => self.run_program(),
            }
            self.state.check().unwrap();
            self.restore_anew();
        }
        self.marks
    }

    /// No script can strand an open, so this is where a snapshot has to prove that it keeps one.
    fn restore_anew(&mut self) {
        let Some(restored) = &mut self.restored else { return };
        assert_eq!(restored.hash(), self.state.hash(), "a restored table ends as the one that never stopped");
        let view = self.state.view();
        *restored = State::restore(view.groups().flat_map(|group| view.records(&group))).unwrap();
    }

    pub(crate) fn mark(&mut self, mark: &'static str) {
        self.note(mark);
        *self.marks.entry(mark).or_default() += 1;
    }

    pub(crate) fn note(&self, text: impl std::fmt::Display) {
        if self.prints_entries {
            println!("{:>9} {text}", self.now);
        }
    }

    fn strike(&mut self) {
        let running: Vec<usize> = (0..SERVERS).filter(|server| self.servers[*server].is_running).collect();
        let Some(server) = self.rng.pick(&running).filter(|_| running.len() > 1) else { return };
        if self.rng.percent(50) {
            self.drain(server);
        } else {
            self.kill(server);
        }
    }

    /// No program touches a file for more than an hour.
    fn rest(&mut self) {
        self.mark("hours of rest");
        while self.clients.iter().any(|client| client.link.is_none() || client.acts_at + 2000 > self.now) {
            self.step(STEP);
        }
        (0..130).for_each(|_| self.step(30_000));
    }

    pub(crate) fn step(&mut self, millis: u64) {
        self.advance_servers(millis);
        (0..self.clients.len()).for_each(|client| self.tend_client(client));
        self.deliver_breaks();
    }

    fn advance_servers(&mut self, millis: u64) {
        let renews = self.now / 1000 != (self.now + millis) / 1000;
        self.now += millis;
        self.order(Command::Tick);
        (0..SERVERS).for_each(|server| self.tend_server(server, renews));
    }

    fn order(&mut self, command: Command) {
        self.enter(None, command.into());
    }

    fn send(&mut self, server: usize, action: Action) -> RequestId {
        let request = self.servers[server].next_request(server);
        self.note(format_args!("s{}: {action}", server + 1));
        self.enter(Some(request), action);
        request.id
    }

    fn enter(&mut self, request: Option<Request>, action: Action) {
        let entry = ActionEntry::new(LogTime::from_millis(self.now), request, action);
        let effects = self.state.apply_action(&entry);
        if let Some(restored) = &mut self.restored {
            assert_eq!(restored.apply_action(&entry), effects, "a restored table answers as the one that never stopped");
        }
        self.take_effects(effects);
    }

    /// Sends a request that waits for no client. It may wait for other servers.
    pub(crate) fn call(&mut self, server: usize, action: impl Into<Action>) -> Answer {
        let request = self.send(server, action.into());
        let begun = self.now;
        loop {
            if let Some(answer) = self.answers.remove(&request) {
                return answer;
            }
            assert!(self.now - begun < WAIT_AMONG_CONNECTED_MAX, "a request waits for a client");
            self.await_servers();
        }
    }

    /// Lets a moment pass in which only the servers act.
    pub(crate) fn await_servers(&mut self) {
        self.advance_servers(STEP);
    }

    /// Sends a program's request, and lets the world go on until the table answers it.
    pub(crate) fn call_and_wait(&mut self, server: usize, command: Command) -> Answer {
        let request = self.send(server, command.into());
        let begun = self.now;
        let mut connected_since = self.now;
        self.deliver_breaks();
        loop {
            if let Some(answer) = self.answers.remove(&request) {
                self.deliver_breaks();
                return answer;
            }
            if self.clients.iter().any(|client| client.link.is_none()) {
                connected_since = self.now;
            }
            assert!(self.now - begun < WAIT_MAX, "a request waits for ever");
            assert!(
                self.now - connected_since < WAIT_AMONG_CONNECTED_MAX,
                "a request waits long although every client is connected"
            );
            self.step(STEP);
        }
    }

    fn take_effects(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            self.note(format_args!("    {effect}"));
            let (server, incarnation) = effect.server();
            let server = &mut self.servers[usize::try_from(server.get()).unwrap() - 1];
            let is_heard = server.is_running && server.incarnation == incarnation.get();
            let mut notice: Option<NoticeNumber> = None;
            #[expect(clippy::wildcard_enum_match_arm, reason = "the model clients have no oplocks and delete nothing")]
            match effect {
                Effect::Reply { to, outcome } => drop(self.answers.insert(to, outcome)),
                _ if !is_heard => {}
                Effect::Break(sent) => {
                    notice = sent.notice;
                    let follows_open = self.answers.values().any(|answer| matches!(answer, Ok(Outcome::Opened { .. })));
                    let queue = if follows_open { &mut self.deferred_breaks } else { &mut self.breaks };
                    queue.push_back(sent);
                }
                Effect::Custody { change: CustodyChange::Lent { first_open }, .. } => {
                    server.next_early_id = server.next_early_id.max(Some(first_open));
                }
                Effect::Custody { change: CustodyChange::Recalled, .. } => server.has_to_return_folder = true,
                Effect::FreeUseEnds { notice: number, .. } | Effect::Revoked { notice: number, .. } => notice = Some(number),
                _ => {}
            }
            if let Some(number) = notice {
                server.notices_seen = server.notices_seen.max(number);
                server.owes_confirmation = true;
            }
        }
    }
}
