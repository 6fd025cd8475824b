//! The log, the network, the storage and the faults. Time passes in steps of ten milliseconds.

use std::collections::BTreeMap;

use lease::{ActionEntry, Command, LogTime, RULE_LEVEL, Request, State, Subject};

use crate::rng::Rng;
use crate::server::Server;

pub(crate) const STEP: u64 = 10;
/// For so many milliseconds clients work and things fail.
pub(crate) const WORK: u64 = 12_000;
/// By then everything has to be closed and answered, and every promise has to have expired.
const END: u64 = 60_000;
const SERVERS: u64 = 3;

pub(crate) struct World {
    pub(crate) dice: Rng,
    pub(crate) now: u64,
    faulty: bool,
    is_traced: bool,
    /// Of a hundred things that a client does so many are changes, and the mean pause between two of them in milliseconds.
    pub(crate) habits: (u64, u64),
    table: State,
    index: u64,
    /// Requests by the time at which they reach the log.
    underway: BTreeMap<u64, Vec<(Request, Command)>>,
    /// There is no leader until then, and log time stands still.
    leaderless_until: u64,
    /// The end of the last fault.
    pub(crate) troubled_until: u64,
    log_time: u64,
    /// Every life of every server.
    pub(crate) servers: Vec<Server>,
    pub(crate) storage: BTreeMap<Subject, Stored>,
    marks: BTreeMap<&'static str, u64>,
}

/// A file, or the names of a folder.
#[derive(Default, Clone, Copy)]
pub(crate) struct Stored {
    /// The number of changes.
    pub(crate) version: u64,
    /// The newest change that a client has been told of.
    pub(crate) answered: u64,
}

impl World {
    pub(crate) fn new(seed: u64, is_traced: bool) -> World {
        let mut dice = Rng::new(seed);
        let habits = (dice.pick(&[2, 10, 40]).expect("there are some"), dice.pick(&[10, 60, 400]).expect("there are some"));
        let (now, table, index, underway, leaderless_until, troubled_until, log_time, servers, storage, marks) = Default::default();
        let faulty = dice.percent(70);
        World {
            dice,
            now,
            faulty,
            is_traced,
            habits,
            table,
            index,
            underway,
            leaderless_until,
            troubled_until,
            log_time,
            servers,
            storage,
            marks,
        }
    }

    pub(crate) fn mark(&mut self, mark: &'static str) {
        *self.marks.entry(mark).or_default() += 1;
    }

    pub(crate) fn run(mut self) -> BTreeMap<&'static str, u64> {
        self.apply(None, Command::RaiseRules { level: RULE_LEVEL });
        (1..=SERVERS).for_each(|id| self.start_server(id));
        while self.now < WORK || !self.is_settled() {
            assert!(self.now < END, "something is left: {:?}", self.table.counts());
            self.now += STEP;
            if self.faulty && self.now < WORK && self.dice.below(150) == 0 {
                self.fail();
            }
            self.commit();
            (0..self.servers.len()).for_each(|server| self.serve(server));
            if self.now.is_multiple_of(WORK / 4) {
                self.restore_table();
            }
        }
        self.marks
    }

    fn is_settled(&self) -> bool {
        let counts = self.table.counts();
        counts.opens + counts.parked + self.table.promises().count() == 0 && self.servers.iter().all(Server::is_done)
    }

    fn restore_table(&mut self) {
        self.table.check().expect("the invariants hold");
        let view = self.table.view();
        self.table = State::restore(view.groups().flat_map(|group| view.records(&group))).expect("a snapshot can be read");
        assert_eq!(self.table.hash(), view.hash());
    }

    fn fail(&mut self) {
        let (id, until) = (1 + self.dice.below(SERVERS), self.now + self.dice.below(3000));
        let server = self.servers.iter().rposition(|server| server.life.0.get() == id).expect("it was started");
        self.troubled_until = self.troubled_until.max(until);
        match self.dice.below(7) {
            0 => (self.servers[server].mute_until, self.servers[server].deaf_until) = (until, until),
            1 => self.servers[server].mute_until = until,
            2 => self.servers[server].deaf_until = until,
            3 => self.leaderless_until = until,
            // The server's node hangs, and the server then attaches to another.
            4 | 5 => (self.servers[server].deaf_until, self.servers[server].moves) = (until, true),
            _ => {
                // The first process still runs, and learns late that its life has ended.
                self.mark("second lives");
                self.servers[server].deaf_until = until;
                self.start_server(id);
            }
        }
    }

    /// Replaces all that a server has not received by what the table still owes it.
    pub(crate) fn attach_again(&mut self, server: usize) {
        let Server { life, inbox, .. } = &mut self.servers[server];
        let owed = self.table.outstanding(life.0, life.1);
        let missed = inbox.iter().any(|(_, effect)| matches!(effect, lease::Effect::FreeUseEnds { .. }));
        *inbox = owed.into_iter().map(|effect| (self.index, effect)).collect();
        if missed {
            self.mark("recalls missed");
        }
    }

    /// Requests overtake each other, and some arrive twice.
    pub(crate) fn transmit(&mut self, server: usize, request: Request, command: &Command) {
        for _ in 0..=u8::from(self.faulty && self.dice.percent(3)) {
            let longest = if self.dice.percent(5) { 200 } else { STEP };
            let at = self.now.max(self.servers[server].mute_until) + 1 + self.dice.below(longest);
            self.underway.entry(at).or_default().push((request, command.clone()));
        }
    }

    fn commit(&mut self) {
        if self.now < self.leaderless_until {
            return;
        }
        self.log_time += STEP;
        if self.table.next_deadline().is_some_and(|at| at.as_millis() <= self.log_time) {
            self.apply(None, Command::Tick);
        }
        while let Some(first) = self.underway.first_entry().filter(|first| *first.key() <= self.now) {
            for (request, command) in first.remove() {
                self.apply(Some(request), command);
            }
        }
    }

    fn apply(&mut self, request: Option<Request>, command: Command) {
        let entry = ActionEntry::new(LogTime::from_millis(self.log_time), request, command.into());
        let effects = self.table.apply_action(&entry);
        if self.is_traced {
            #[expect(clippy::print_stdout, reason = "the run of one seed shows its log")]
            {
                println!("{} ms: {entry:?}\n    {effects:?}", self.now);
            }
        }
        drop(self.table.take_touched());
        assert_eq!(self.table.violations(), 0);
        self.index += 1;
        for effect in effects {
            let server = self.servers.iter_mut().find(|server| server.life == effect.server()).expect("a life that was begun");
            server.inbox.push_back((self.index, effect));
        }
    }
}
