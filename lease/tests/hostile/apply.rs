//! The target `apply`: entries in any order, and after each of them every invariant. A panic here would end every node in turn.

use std::time::Duration;

use fuzz_input::Dice;
use lease::{
    ActionEntry, ClientGuid, Command, ConnectionId, Effect, Incarnation, LogTime, NoticeNumber, RULE_LEVEL, Request, RequestId,
    Sequence, ServerId, State,
};

use super::entries::Author;
use super::follow::Applier;

/// Entries of one input: what more of them reach, other inputs do as well.
const ENTRIES_MAX: usize = 200;

/// Runs one input; how many entries were answered with something else than a refusal.
pub(crate) fn run(data: &[u8]) -> usize {
    let (mut dice, mut author) = (Dice(data), Author::default());
    let (mut state, mut applier, mut done) = (State::new(), Applier::default(), 0);
    // The length chooses the level, so that no byte of the corpus changes its meaning.
    let level = if data.len().is_multiple_of(4) { 1 } else { RULE_LEVEL };
    applier.apply(&mut state, &ActionEntry::new(LogTime::ZERO, None, Command::RaiseRules { level }.into()));
    for server in 0..3 {
        for entry in start(server) {
            author.read(&applier.apply(&mut state, &entry));
        }
    }
    for _ in 0..ENTRIES_MAX {
        if dice.is_empty() {
            break;
        }
        let entry = author.write(&mut dice, &state);
        let effects = applier.apply(&mut state, &entry);
        // Nothing is later than the end of time: what is granted there is due as soon as it stands.
        let the_end = state.now() == LogTime::from_millis(u64::MAX);
        assert!(the_end || state.next_deadline().is_none_or(|at| at > state.now()), "what is due does not survive an entry");
        for (id, incarnation) in state.servers().map(|server| (server.id, server.incarnation)).collect::<Vec<_>>() {
            std::hint::black_box(state.outstanding(id, incarnation));
        }
        author.read(&effects);
        done += effects.iter().filter(|effect| !matches!(effect, Effect::Reply { outcome: Err(_), .. })).count();
    }
    done
}

/// A server with a session of a client.
fn start(server: u64) -> [ActionEntry; 2] {
    let entry = |sequence, command: Command| {
        let id = RequestId { server: ServerId::new(server), incarnation: Incarnation::new(1), sequence: Sequence::new(sequence) };
        let request = Some(Request { id, floor: Sequence::new(0), notices_seen: NoticeNumber::new(0) });
        ActionEntry::new(LogTime::ZERO, request, command.into())
    };
    let session = Command::StartSession {
        client: ClientGuid::from_u128(server.into()),
        connection: ConnectionId::new(0),
        user: None,
        previous: None,
        id: None,
    };
    [entry(1000, Command::StartServer { ttl: Duration::from_secs(600) }), entry(1001, session)]
}
