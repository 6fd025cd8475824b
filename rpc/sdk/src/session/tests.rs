//! Drives a session by hand, for orders of events that a real node shows only under load.

use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt as _;
use lease::{
    ConnectionId, FileId, FileKey, FreeUse, Incarnation, NodeId, OpenId, Outcome, Rejection, Sequence, ServerId, SessionId,
    VolumeId,
};
use tokio::sync::{mpsc, oneshot, watch};

use super::{Asker, Attached, CallError, Ends, Fence, Order, ServerOptions, Session, SharedCustodian, Trouble, Up, Wire, pb};
use crate::convert::reply_to;
use crate::outgoing::Outgoing;
use crate::proto::v1::action_request::Command as ActionWire;

fn session() -> Session {
    let ends = Ends {
        orders: mpsc::channel(1).1,
        notices: mpsc::channel(1).0,
        fence: watch::channel(Fence::Fenced).0,
        attached: watch::channel(None).0,
        sequences: Arc::default(),
        free: Arc::default(),
        custodian: SharedCustodian::default(),
        trouble: Trouble::default(),
    };
    Session::new(ServerOptions::new(ServerId::new(1), Vec::<String>::new()), Incarnation::new(1), ends)
}

fn attach(session: &mut Session) {
    let (attached, inbound) = (Attached { node: NodeId::new(2), address: String::new() }, futures::stream::pending().boxed());
    session.on_up(Up { outbound: mpsc::channel(1).0, inbound, attached });
}

fn reply(sequence: u64, outcome: &Result<Outcome, Rejection>) -> pb::Delivery {
    pb::Delivery { index: 1, what: Some(pb::delivery::What::Reply(reply_to(Sequence::new(sequence), outcome))) }
}

#[tokio::test]
async fn a_refusal_is_final_only_if_the_log_is_known_to_have_had_the_deferred_close_first() {
    for (reattaches, is_refused_first, is_final) in [(false, false, true), (false, true, false), (true, false, false)] {
        let (mut session, (answer, mut answered)) = (session(), oneshot::channel());
        session.free.lock().promises.defer(Sequence::new(1));
        session.table.add(1, Wire::Close(pb::Close::default()), Asker::Nobody);
        session.table.add(2, Wire::Open(pb::Open::default()), Asker::Caller { answer, parked: None });
        session.table.take_unsent(2, Instant::now());
        if reattaches {
            attach(&mut session);
        }
        let mut deliveries = vec![reply(1, &Ok(Outcome::Closed { delete: false })), reply(2, &Err(Rejection::SharingViolation))];
        if is_refused_first {
            deliveries.reverse();
        }
        session.on_message(pb::AttachResponse { deliveries, ..pb::AttachResponse::default() });
        let error = answered.try_recv().expect("it is answered").take().expect_err("it is refused");
        assert_eq!(matches!(error, CallError::Rejected(_)), is_final, "{reattaches} {is_refused_first}: {error}");
    }
}

#[tokio::test]
async fn a_deferred_request_leaves_at_once_when_a_client_waits_for_it() {
    let mut session = session();
    session.take(Order::AskLater { sequence: 2, command: Wire::Close(pb::Close::default()).into(), asker: Asker::Nobody });
    session.take(Order::Hurry { sequence: 1 });
    assert!(!session.table.has_unsent(), "the wait for another request does not send this one");
    session.take(Order::Hurry { sequence: 2 });
    assert!(session.table.has_unsent());
}

#[tokio::test]
async fn a_grant_of_free_use_that_arrives_after_the_ending_request_was_sent_is_dropped() {
    let connection = 7;
    let session_id = 8;
    let open = 9;
    let ending_requests: [Outgoing; 4] = [
        Wire::Close(pb::Close { session: session_id, open }).into(),
        Wire::EndSession(pb::EndSession { session: session_id }).into(),
        Wire::Disconnect(pb::Disconnect { connection }).into(),
        Outgoing::Action(ActionWire::HandOver(pb::HandOver { connection })),
    ];
    for request in ending_requests {
        let mut session = session();
        let sent = session.give_up_use(request.clone());
        session.table.add(1, sent, Asker::Nobody);
        let file = FileKey { volume: VolumeId::new(1), file: FileId::from_u128(1), stream: None };
        let user = (ConnectionId::new(connection), SessionId::new(session_id));
        session.free.lock().opens.begin(OpenId::new(open), user, file, FreeUse::Write);

        let deliveries = vec![reply(1, &Ok(Outcome::Disconnected))];
        session.on_message(pb::AttachResponse { deliveries, ..pb::AttachResponse::default() });
        assert!(session.free.lock().opens.is_empty(), "{request:?}");
    }
}
