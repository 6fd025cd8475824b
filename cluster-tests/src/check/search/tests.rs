//! What the witness lets pass has an order, in small random histories.

use lease::{
    Access, Action, ActionEntry, Caching, ClientGuid, Command, ConnectionId, FileId, FileKey, Incarnation, LeaseKey, LeaseRequest,
    LogTime, NoticeNumber, Open, OpenId, Operation, Outcome, Request, RequestId, Sequence, ServerId, SessionId, Share, State,
    VolumeId,
};
use proptest::prelude::*;

use super::*;
use crate::check::witness::Witness;

/// Requests of a history: there are 5,040 orders of as many.
const REQUESTS_MAX: usize = 7;
const CLIENTS: usize = 3;

fn id(entry: &ActionEntry) -> RequestId {
    entry.request.expect("somebody asks").id
}

/// What happens next in a history, to a client.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// It asks for something.
    Ask(u8),
    /// The log takes what it has asked for.
    Enter,
    /// The log takes what it will ask for next, which must not be.
    EnterBefore(u8),
    /// It is told what came of its request.
    Tell,
    /// It is told what would have come of its request some entries ago, as by a leader that does not know that it is none any more.
    TellOld(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => any::<u8>().prop_map(Step::Ask),
        6 => Just(Step::Enter),
        1 => any::<u8>().prop_map(Step::EnterBefore),
        6 => Just(Step::Tell),
        1 => (1..4usize).prop_map(Step::TellOld),
    ]
}

/// A client with one session.
#[derive(Debug, Default)]
struct Client {
    session: SessionId,
    opens: Vec<OpenId>,
    /// Its request that is not answered, by its place in the history.
    waits: Option<usize>,
    /// A request that the log has and that it has not sent.
    early: Option<ActionEntry>,
}

/// A log, its askers, and the witness.
struct Play {
    /// The table after each entry.
    tables: Vec<State>,
    witness: Witness,
    clients: Vec<Client>,
    history: Vec<Asked>,
    /// All answers that the log has given, and where.
    answers: Vec<(RequestId, u64, Answer)>,
    entered: BTreeSet<RequestId>,
    sequence: u64,
    moment: Duration,
    begins_with: State,
}

impl Play {
    fn new() -> Play {
        let mut play = Play {
            tables: vec![State::new()],
            witness: Witness::default(),
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            history: Vec::new(),
            answers: Vec::new(),
            entered: BTreeSet::new(),
            sequence: 0,
            moment: Duration::ZERO,
            begins_with: State::new(),
        };
        let start = play.request(Command::StartServer { ttl: Duration::from_secs(10) });
        play.enter(&start).expect("nothing is wrong with it");
        for number in 0..CLIENTS {
            let (client, connection) = (guid(number), ConnectionId::new(number as u64));
            let start = play.request(Command::StartSession { client, connection, user: None, previous: None, id: None });
            play.enter(&start).expect("nothing is wrong with it");
            if let Some((_, _, Ok(Outcome::SessionStarted { session }))) = play.answers.last() {
                play.clients[number].session = *session;
            }
        }
        play.begins_with = play.table().clone();
        play
    }

    fn table(&self) -> &State {
        self.tables.last().expect("there is one from the beginning")
    }

    fn request(&mut self, command: Command) -> ActionEntry {
        self.sequence += 1;
        let id = RequestId { server: ServerId::new(1), incarnation: Incarnation::new(1), sequence: Sequence::new(self.sequence) };
        let request = Some(Request { id, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) });
        ActionEntry::new(LogTime::ZERO, request, command.into())
    }

    fn enter(&mut self, entry: &ActionEntry) -> Verdict {
        let mut table = self.table().clone();
        let index = self.tables.len() as u64;
        self.answers.extend(replies(table.apply_action(entry)).map(|(to, answer)| (to, index, answer)));
        self.tables.push(table);
        self.entered.insert(id(entry));
        self.witness.enter(index, std::slice::from_ref(entry)).map(drop)
    }

    /// Everybody wants the same file, so that the answers depend on the order.
    fn wish(&mut self, number: usize, wish: u8) -> ActionEntry {
        let Client { session, ref opens, .. } = self.clients[number];
        let key = LeaseKey::from_u128(1);
        let command = match (wish % 8, opens.last()) {
            (0 | 1, Some(open)) => Command::Close { session, open: *open },
            (2, Some(open)) => Command::Operate { session, open: *open, operation: Operation::Write { range: None } },
            (3 | 4, Some(_)) => {
                Command::Acknowledge { client: guid(number), key, state: u32::from(wish / 8) % 4, generation: None }
            }
            _ => Command::Open(Open {
                session,
                file: FileKey { volume: VolumeId::new(1), file: FileId::from_u128(1), stream: None },
                access: Access(3),
                share: Share(if wish > 200 { 1 } else { 7 }),
                lease: Some(LeaseRequest { key, state: Caching::RWH, v2: None }),
                ..Open::default()
            }),
        };
        self.request(command)
    }

    fn step(&mut self, number: usize, step: Step) -> Verdict {
        self.moment += Duration::from_nanos(1);
        let waits = self.clients[number].waits;
        match (step, waits) {
            (Step::Ask(wish), None) if self.history.len() < REQUESTS_MAX => {
                let early = self.clients[number].early.take();
                let entry = early.unwrap_or_else(|| self.wish(number, wish));
                self.witness.sent(id(&entry));
                self.clients[number].waits = Some(self.history.len());
                self.history.push(Asked { entry, sent: Duration::ZERO, told: None });
            }
            (Step::EnterBefore(wish), None) if self.clients[number].early.is_none() && self.history.len() < REQUESTS_MAX => {
                let entry = self.wish(number, wish);
                self.clients[number].early = Some(entry.clone());
                self.enter(&entry)?;
            }
            (Step::Enter, Some(place)) if !self.entered.contains(&id(&self.history[place].entry)) => {
                let entry = self.history[place].entry.clone();
                self.enter(&entry)?;
            }
            (Step::Tell, Some(place)) => {
                let to = id(&self.history[place].entry);
                if let Some((_, index, answer)) = self.answers.iter().find(|(answered, ..)| *answered == to).cloned() {
                    self.tell(number, place, Some(index), &answer)?;
                }
            }
            (Step::TellOld(ago), Some(place)) => {
                let entry = &self.history[place].entry;
                let mut old = self.tables[self.tables.len().saturating_sub(ago + 1).max(CLIENTS + 1)].clone();
                if let Some((_, answer)) = replies(old.apply_action(entry)).find(|(to, _)| *to == id(entry)) {
                    self.tell(number, place, None, &answer)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn tell(&mut self, number: usize, place: usize, index: Option<u64>, answer: &Answer) -> Verdict {
        let client = &mut self.clients[number];
        client.waits = None;
        if let Ok(Outcome::Opened { open, .. }) = answer {
            client.opens.push(*open);
        }
        if let (Action::Command(Command::Close { open, .. }), Ok(_)) = (&self.history[place].entry.action, answer) {
            client.opens.retain(|other| other != open);
        }
        let to = id(&self.history[place].entry);
        self.history[place].told = Some((self.moment, answer.clone()));
        self.witness.told(to, index, answer)
    }

    /// Whether there is an order. What the log has and nobody has sent yet can have been carried out at any time.
    fn has_order(&self) -> bool {
        let early = self.clients.iter().filter_map(|client| client.early.clone());
        let unsent = early.map(|entry| Asked { entry, sent: Duration::ZERO, told: None });
        let history: Vec<Asked> = self.history.iter().cloned().chain(unsent).collect();
        has_order(&self.begins_with, &history, 0, 0)
    }
}

fn guid(number: usize) -> ClientGuid {
    ClientGuid::from_u128(number as u128 + 1)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn what_the_witness_lets_pass_has_an_order(steps in prop::collection::vec((0..CLIENTS, step()), 1..40)) {
        let mut play = Play::new();
        let verdict = steps.into_iter().try_for_each(|(client, step)| play.step(client, step));
        prop_assert!(verdict.is_err() || play.has_order(), "{:#?}", play.history);
    }
}

#[test]
fn an_answer_from_before_somebody_elses_has_no_order() {
    let mut play = Play::new();
    for (client, step) in [(0, Step::Ask(7)), (0, Step::Enter), (0, Step::Tell), (1, Step::Ask(7))] {
        play.step(client, step).expect("so far nothing is wrong");
    }
    assert!(play.has_order());
    let verdict = play.step(1, Step::TellOld(1));
    assert!(verdict.is_err(), "the witness sees it");
    assert!(!play.has_order(), "{:#?}", play.history);
}

/// Two requests to close the same open, of which the second is told what became of it, or what would have if it had been the first.
#[test]
fn a_window_without_an_order_is_found_when_the_next_begins() {
    let mut play = Play::new();
    let open = play.wish(0, 7);
    play.enter(&open).expect("nothing is wrong with it");
    let Some((_, _, Ok(Outcome::Opened { open, .. }))) = play.answers.last() else { panic!("it is open") };
    let close = Command::Close { session: play.clients[0].session, open: *open };
    let (first, second) = (play.request(close.clone()), play.request(close));
    let (before, mut between) = (play.table().clone(), play.table().clone());
    drop(between.apply_action(&first));
    let answer =
        |table: &State, entry: &ActionEntry| replies(table.clone().apply_action(entry)).next().expect("it is answered at once");
    for (table, fits) in [(&between, true), (&before, false)] {
        let mut windows = Windows::default();
        let sent = |to| Some(Duration::from_secs(if to == id(&first) { 1 } else { 3 }));
        windows.enter(INTERVAL, &before, &[first.clone(), second.clone()], sent).expect("there is none before");
        for (now, (to, answer)) in [(2, answer(&before, &first)), (4, answer(table, &second))] {
            windows.told(Duration::from_secs(now), to, &answer);
        }
        assert_eq!(windows.enter(2 * INTERVAL, &between, &[], sent).is_ok(), fits);
    }
}
