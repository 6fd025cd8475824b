//! The deletion of a file whose named streams are open.

use super::world::{World, file, open};
use crate::levels::STREAMS_SHARE_DELETION_SINCE as SINCE;
use crate::{Access, Command, Effect, FileKey, Open, Outcome, Rejection, SessionId, Share};

fn stream(session: SessionId, share: Share) -> Open {
    Open { file: FileKey { stream: Some("s".into()), ..file(1) }, name: "report.doc:s".into(), share, ..open(session) }
}

fn deleter(session: SessionId) -> Open {
    Open { access: Access(Access::DELETE), delete_on_close: true, ..open(session) }
}

#[test]
fn a_stream_that_does_not_share_deletion_and_a_deleter_exclude_each_other() {
    for (level, stream_is_first) in [(SINCE, true), (SINCE, false), (SINCE - 1, true), (SINCE - 1, false)] {
        let mut world = World::under(level);
        let session = world.session(1, 1, 1);
        let (first, second) = (stream(session, Share(3)), deleter(session));
        let (first, second) = if stream_is_first { (first, second) } else { (second, first) };
        world.open_id(1, first);
        assert_eq!(world.outcome(1, Command::Open(second)).err(), (level == SINCE).then_some(Rejection::SharingViolation));
    }
}

#[test]
fn a_marked_file_stays_until_its_last_stream_is_closed() {
    let mut world = World::under(SINCE);
    let session = world.session(1, 1, 1);
    let (kept, marking) = (world.open_id(1, stream(session, Share(7))), world.open_id(1, deleter(session)));
    assert_eq!(world.outcome(1, Command::Close { session, open: marking }), Ok(Outcome::Closed { delete: false }));
    assert_eq!(world.outcome(1, Command::Open(stream(session, Share(7)))), Err(Rejection::DeletePending));
    let effects = world.ask(1, Command::Close { session, open: kept });
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Delete { file: gone, .. } if *gone == file(1))), "{effects:?}");
}
