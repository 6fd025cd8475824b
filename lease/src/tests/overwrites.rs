//! The replay of an overwrite never empties a second file.

use std::time::Duration;

use super::intents::entry;
use super::world::{World, file};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::{Command, CreateGuid, Disposition, DurableRequest, Open, Operation, Outcome, SessionId};

const GUID: CreateGuid = CreateGuid::from_u128(5);

fn overwrite(session: SessionId) -> Open {
    let durable = Some(DurableRequest::V2 { create_guid: GUID, timeout: Duration::ZERO, persistent: false });
    Open { disposition: Disposition::Overwrite, durable, ..entry(session, 1) }
}

#[test]
fn the_table_remembers_the_file_of_an_unused_overwrite_that_it_closes() {
    for (is_used, created) in [(false, false), (false, true), (true, false)] {
        let mut world = World::under(REQUEST_KEYS_SINCE);
        let first = world.session(1, 1, 1);
        let disposition = if created { Disposition::Keep } else { Disposition::Overwrite };
        let open = world.open_id(1, Open { disposition, created, ..overwrite(first) });
        if is_used {
            world.ask(1, Command::Operate { session: first, open, operation: Operation::Write { range: None } });
        }
        world.ask(1, Command::EndSession { session: first });
        world.check_snapshot();
        let second = world.session(2, 1, 2);
        let is_refused = |guid, number| world.state.has_overwritten_other_file(second, guid, file(number).file);
        assert_eq!(is_refused(GUID, 7), !is_used);
        assert!(!is_refused(GUID, 1));
        assert!(!is_refused(CreateGuid::from_u128(6), 7));
    }
}

#[test]
fn the_truncation_of_an_overwrite_leaves_it_replayable() {
    for level in [REQUEST_KEYS_SINCE - 1, REQUEST_KEYS_SINCE] {
        let mut world = World::under(level);
        let session = world.session(1, 1, 1);
        let open = world.open_id(1, overwrite(session));
        world.ask(1, Command::Operate { session, open, operation: Operation::Resize { allocation: Some(0) } });
        let replayed = world.outcome(1, Command::Open(Open { replay: true, ..overwrite(session) }));
        let has_first_open = matches!(replayed, Ok(Outcome::Opened { open: again, .. }) if again == open);
        assert_eq!(has_first_open, level == REQUEST_KEYS_SINCE);
    }
}
