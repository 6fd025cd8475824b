//! What is told of what the table goes through.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lease::{
    Access, ActionEntry, Caching, ClientGuid, Command, ConnectionId, Effect, FileId, FileKey, Incarnation, LeaseKey, LeaseRequest,
    LogTime, NoticeNumber, Open, Outcome, Request, RequestId, Sequence, ServerId, SessionId, Share, State, VolumeId,
};
use raft::{Applied, Observer};
use rpc::{Contention, Events};

use super::Chronicle;

/// A table that a chronicle watches, and the log time.
struct Watched {
    state: State,
    chronicle: Arc<Chronicle>,
    now: LogTime,
    asked: u64,
}

impl Watched {
    fn begin() -> Watched {
        let chronicle = Chronicle::new(Events::default(), Contention::default());
        chronicle.awake.store(true, Ordering::Relaxed);
        let mut watched = Watched { state: State::new(), chronicle, now: LogTime::from_millis(1000), asked: 0 };
        watched.carry_out(Command::Tick, None);
        watched
    }

    fn wait(&mut self, time: Duration) {
        self.now = self.now.after(time);
        self.carry_out(Command::Tick, None);
    }

    fn carry_out(&mut self, command: Command, request: Option<Request>) -> Vec<Effect> {
        let entry = ActionEntry::new(self.now, request, command.into());
        let effects = self.state.apply_action(&entry);
        self.chronicle.carried_out(&entry, &effects, &self.state);
        self.chronicle.applied(Applied { index: 1, term: 1, batch: None }, &self.state);
        effects
    }

    /// What it comes to, unless it waits.
    fn ask(&mut self, server: u64, command: Command) -> Option<Outcome> {
        self.asked += 1;
        let id = RequestId { server: ServerId::new(server), incarnation: Incarnation::new(1), sequence: Sequence::new(self.asked) };
        let effects = self.carry_out(command, Some(Request { id, floor: Sequence::new(0), notices_seen: NoticeNumber::default() }));
        let reply = effects
            .into_iter()
            .find_map(|effect| if let Effect::Reply { to, outcome } = effect { (to == id).then_some(outcome) } else { None });
        reply.map(|outcome| outcome.expect("it is allowed"))
    }

    fn session(&mut self, server: u64, client: u128) -> SessionId {
        self.ask(server, Command::StartServer { ttl: Duration::from_secs(60) });
        let (client, connection) = (ClientGuid::from_u128(client), ConnectionId::new(1));
        match self.ask(server, Command::StartSession { client, connection, user: None, previous: None, id: None }) {
            Some(Outcome::SessionStarted { session }) => session,
            other => panic!("{other:?}"),
        }
    }

    fn open(&mut self, server: u64, session: SessionId, key: u128) {
        let file = FileKey { volume: VolumeId::new(1), file: FileId::from_u128(7), stream: None };
        let lease = Some(LeaseRequest { key: LeaseKey::from_u128(key), state: Caching::RWH, v2: None });
        let open =
            Open { session, file, name: Arc::from("report.doc"), access: Access(3), share: Share(7), lease, ..Open::default() };
        self.ask(server, Command::Open(open));
    }

    fn told(&self) -> Vec<String> {
        self.chronicle.events.watch().0.iter().map(|event| event.text.to_string()).collect()
    }
}

#[test]
fn a_break_is_timed_if_it_is_answered_and_told_if_it_is_not() {
    let mut watched = Watched::begin();
    let (one, two) = (watched.session(1, 1), watched.session(2, 2));
    watched.open(1, one, 1);
    watched.open(2, two, 2);
    let acknowledge =
        Command::Acknowledge { client: ClientGuid::from_u128(1), key: LeaseKey::from_u128(1), state: 3, generation: None };
    watched.ask(1, acknowledge);
    assert_eq!((watched.chronicle.answered().count(), watched.chronicle.timed_out()), (1, 0));

    let third = watched.session(3, 3);
    watched.open(3, third, 3);
    watched.wait(Duration::from_secs(40));
    assert_eq!(watched.chronicle.answered().count(), 1);
    let told = watched.told();
    let lost: Vec<&String> = told.iter().filter(|text| text.contains("did not answer in time")).collect();
    assert_eq!(lost.len() as u64, watched.chronicle.timed_out(), "{told:?}");
    assert!(lost.iter().all(|text| text.ends_with("lost its lease on 'report.doc'")), "{told:?}");
}

#[test]
fn servers_come_stop_and_are_missed() {
    let mut watched = Watched::begin();
    watched.session(1, 1);
    watched.session(2, 2);
    watched.wait(Duration::from_secs(1));
    watched.ask(1, Command::StopServer);
    watched.wait(Duration::from_secs(1));
    assert_eq!(
        (watched.told(), watched.chronicle.expired()),
        (vec!["srv1 has registered".to_owned(), "srv2 has registered".to_owned(), "srv1 has stopped".to_owned()], 0)
    );
    watched.wait(Duration::from_secs(61));
    assert_eq!(watched.chronicle.expired(), 1);
    assert!(watched.told().last().is_some_and(|text| text.starts_with("srv2 timed out")));
}

#[test]
fn what_happened_before_the_node_was_ready_is_not_told() {
    let mut watched = Watched::begin();
    watched.chronicle.awake.store(false, Ordering::Relaxed);
    watched.session(1, 1);
    watched.wait(Duration::from_secs(100));
    assert_eq!((watched.told(), watched.chronicle.expired()), (Vec::new(), 0));
}
