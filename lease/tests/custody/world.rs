//! The log, the network and the faults. Time passes in steps of a millisecond.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use lease::{Action, ActionEntry, Command, FIRM_CUSTODY_SINCE, FileId, FileKey, LogTime, RULE_LEVEL, Request, State};

use crate::caches::Versions;
use crate::check::Checker;
use crate::client::Client;
use crate::orphans::Orphans;
use crate::rng::Rng;
use crate::server::{Delivery, Server};

/// For so many milliseconds clients work and things fail.
pub(crate) const WORK: u64 = 4000;
/// By then everything has to be closed, answered and returned.
const END: u64 = 40_000;
pub(crate) const SERVERS: u64 = 3;
/// Their ids are 1 to 3, and they lie in folder 4.
pub(crate) const FOLDERS: u64 = 3;

#[expect(clippy::struct_excessive_bools, reason = "a seed chooses each on its own")]
pub(crate) struct World {
    pub(crate) dice: Rng,
    pub(crate) now: u64,
    pub(crate) faulty: bool,
    /// Of a hundred opens so many go to another folder than the server's usual one.
    pub(crate) straying: u64,
    /// The first client opens one file after the other, so that its server has nothing to send to the log.
    pub(crate) brisk: bool,
    /// The servers ask for promises.
    pub(crate) caching: bool,
    /// The cluster has the rules of firm custody.
    pub(crate) firm: bool,
    pub(crate) orphans: Orphans,
    pub(crate) versions: Versions,
    pub(crate) table: Rc<State>,
    pub(crate) index: u64,
    /// Requests by the time at which they reach the log.
    underway: BTreeMap<u64, Vec<(Request, Action)>>,
    /// There is no leader until then, and log time stands still.
    leaderless_until: u64,
    log_time: u64,
    /// Every life of every server.
    pub(crate) servers: Vec<Server>,
    pub(crate) clients: Vec<Client>,
    /// The folder of each file that exists.
    pub(crate) disk: BTreeMap<FileId, FileId>,
    pub(crate) checker: Checker,
    marks: BTreeMap<&'static str, u64>,
    prints_entries: bool,
}

pub(crate) fn key(file: FileId) -> FileKey {
    FileKey { file, ..FileKey::default() }
}

impl World {
    pub(crate) fn new(seed: u64, prints_entries: bool) -> World {
        let mut dice = Rng::new(seed);
        World {
            faulty: dice.percent(80),
            straying: [0, 3, 10, 40][usize::try_from(dice.below(4)).expect("below four")],
            brisk: dice.percent(15),
            caching: dice.percent(50),
            firm: !seed.is_multiple_of(3),
            orphans: Orphans::default(),
            versions: Versions::default(),
            clients: (0..2 + dice.below(4)).map(Client::new).collect(),
            dice,
            now: 0,
            table: Rc::default(),
            index: 0,
            underway: BTreeMap::new(),
            leaderless_until: 0,
            log_time: 0,
            servers: Vec::new(),
            disk: BTreeMap::new(),
            checker: Checker::default(),
            marks: BTreeMap::new(),
            prints_entries,
        }
    }

    pub(crate) fn mark(&mut self, mark: &'static str) {
        *self.marks.entry(mark).or_default() += 1;
    }

    pub(crate) fn note(&self, text: impl std::fmt::Display) {
        if self.prints_entries {
            println!("{:>6} {text}", self.now);
        }
    }

    pub(crate) fn clock(&self) -> Duration {
        Duration::from_millis(self.now)
    }

    pub(crate) fn run(mut self) -> BTreeMap<&'static str, u64> {
        self.apply(None, Command::RaiseRules { level: if self.firm { RULE_LEVEL } else { FIRM_CUSTODY_SINCE - 1 } });
        (1..=SERVERS).for_each(|id| self.start_server(id));
        while self.now < WORK || !self.is_settled() {
            assert!(self.now < END, "something is left: {:?}", self.table.counts());
            self.now += 1;
            if self.faulty && self.now < WORK && self.dice.below(500) == 0 {
                self.fail();
            }
            self.commit();
            (0..self.servers.len()).for_each(|server| self.serve(server));
            (0..self.clients.len()).for_each(|client| self.act(client));
            if self.now == WORK / 2 {
                self.restore_table();
            }
        }
        self.marks
    }

    fn is_settled(&self) -> bool {
        self.table.lent_folders().len() == 0 && self.clients.iter().all(Client::is_done) && {
            let counts = self.table.counts();
            // A reclaimed open waits for minutes if its client does not reconnect it again.
            let waiting: Vec<_> =
                self.table.opens().filter(|open| self.orphans.is_reclaimed(open.id) && open.session.is_none()).collect();
            let marked = waiting.iter().filter(|open| self.table.deletes(&open.file)).count();
            counts.opens == waiting.len() && counts.parked == 0 && self.table.deleting() <= marked
        }
    }

    fn restore_table(&mut self) {
        self.table.check().expect("the invariants hold");
        let view = self.table.view();
        self.table = Rc::new(State::restore(view.groups().flat_map(|group| view.records(&group))).expect("a snapshot can be read"));
        assert_eq!(self.table.hash(), view.hash());
    }

    fn fail(&mut self) {
        let id = 1 + self.dice.below(SERVERS);
        let (server, until) = (self.life_of(id), self.now + self.dice.below(3500));
        match self.dice.below(9) {
            0 | 1 => (self.servers[server].mute_until, self.servers[server].deaf_until) = (until, until),
            2 => self.servers[server].mute_until = until,
            3 => self.servers[server].deaf_until = until,
            4 => self.leaderless_until = self.now + self.dice.below(1000),
            5 => self.servers[server].copy_stuck_until = until,
            6 => self.attach_again(server),
            // A second process starts the server's next life while the first still runs.
            7 => self.start_server(id),
            _ => {
                self.mark("servers killed");
                self.end_server(server);
                self.start_server(id);
            }
        }
    }

    /// Requests overtake each other, and some arrive twice.
    pub(crate) fn transmit(&mut self, server: usize, request: Request, command: &Action) {
        for _ in 0..=u8::from(self.faulty && self.dice.percent(3)) {
            let longest = if self.faulty && self.dice.percent(3) { 200 } else { 4 };
            let at = self.now.max(self.servers[server].mute_until) + 1 + self.dice.below(longest);
            self.underway.entry(at).or_default().push((request, command.clone()));
        }
    }

    fn commit(&mut self) {
        if self.now < self.leaderless_until {
            return;
        }
        self.log_time += 1;
        if self.table.next_deadline().is_some_and(|at| at.as_millis() <= self.log_time) {
            self.apply(None, Command::Tick);
        }
        while let Some(first) = self.underway.first_entry().filter(|first| *first.key() <= self.now) {
            for (request, command) in first.remove() {
                self.apply(Some(request), command);
            }
        }
    }

    fn apply(&mut self, request: Option<Request>, action: impl Into<Action>) {
        let entry = ActionEntry::new(LogTime::from_millis(self.log_time), request, action.into());
        let table = Rc::make_mut(&mut self.table);
        let effects = table.apply_action(&entry);
        drop(table.take_touched());
        self.index += 1;
        match request {
            Some(request) => self.note(format_args!("{}: {}", request.id, entry.action)),
            None => self.note(&entry.action),
        }
        for effect in &effects {
            self.note(format_args!("    {effect}"));
        }
        self.check_entry(&entry, &effects);
        for effect in effects {
            let server = self.servers.iter_mut().find(|server| server.life == effect.server()).expect("a life that was begun");
            server.inbox.push_back(Delivery { at: self.now + self.dice.below(3), index: self.index, effect });
        }
    }
}
