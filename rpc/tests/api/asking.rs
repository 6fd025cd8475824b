//! A server that hears everything in one place: answers come among the notices, in the order in which the node tells them.

use crate::support::{Cluster, READ_WRITE, client, connection, key, n, within};
use lease::SessionId;
use rpc::proto::v1 as pb;
use rpc::proto::v1::delivery::What;
use rpc::proto::v1::reply::Result as Answer;
use rpc::proto::v1::request::Command;
use tenure_sdk::{CallError, Notice, Notices, Server};

/// Requests that may be without an answer here.
const ASKED_MAX: usize = 8;

/// A server, and the sessions of two clients.
async fn server(cluster: &Cluster) -> (Server, Notices, SessionId, SessionId) {
    let (server, notices) = cluster.server_with(1, n(1), |options| options.asked_max = ASKED_MAX).await;
    let first = server.start_session(client(1), connection(1)).await.expect("a session");
    let second = server.start_session(client(2), connection(2)).await.expect("a session");
    (server, notices, first, second)
}

/// An open of the one file that asks for all caching.
fn open(session: SessionId, lease: u128) -> Command {
    Command::Open(pb::Open {
        session: session.get(),
        file: Some(pb::FileKey { volume: 1, file: vec![7; 16], stream: None }),
        name: "report.doc".to_owned(),
        access: READ_WRITE,
        share: 7,
        disposition: pb::Disposition::Keep.into(),
        lease: Some(pb::LeaseContext { key: key(lease).to_bytes().to_vec(), state: 7, v2: None }),
        ..pb::Open::default()
    })
}

/// The first client comes down to RH, whichever break it is.
fn acknowledge() -> Command {
    let (client, key) = (client(1).to_bytes().to_vec(), key(1).to_bytes().to_vec());
    Command::Acknowledge(pb::Acknowledge { client, key, state: 3, generation: None })
}

fn ask(server: &Server, command: Command) -> u64 {
    server.ask(command).expect("there is room").get()
}

/// The next thing that the node tells.
async fn next(notices: &mut Notices) -> What {
    within("something from the node", async {
        loop {
            let notice = notices.recv().await.expect("the life goes on");
            if let Some(delivery) = notice.to_delivery() {
                return delivery.what.expect("it says something");
            }
            assert!(matches!(notice, Notice::Attached(_) | Notice::Detached { .. }), "{notice:?}");
        }
    })
    .await
}

/// The next thing that the node tells, which is the answer to this request.
async fn answer(notices: &mut Notices, to: u64) -> Answer {
    let told = next(notices).await;
    let What::Reply(pb::Reply { sequence, result: Some(answer) }) = told else { panic!("not an answer: {told:?}") };
    assert_eq!(sequence, to);
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_granted_before_it_breaks_and_acknowledged_before_that_sets_anything_free() {
    let cluster = Cluster::form(1).await;
    let (server, mut notices, first, second) = server(&cluster).await;
    // Both are on their way before either is answered.
    let (granted, waiting) = (ask(&server, open(first, 1)), ask(&server, open(second, 2)));
    let Answer::Opened(opened) = answer(&mut notices, granted).await else { panic!("not opened") };
    assert_eq!(opened.lease.map(|lease| (lease.state, lease.breaking)), Some((7, false)));
    let What::LeaseBreak(told) = next(&mut notices).await else { panic!("not broken") };
    assert_eq!((told.connection, told.current_state, told.new_state), (1, 7, 3));
    let What::Parked(parked) = next(&mut notices).await else { panic!("not parked") };
    assert_eq!(parked.sequence, waiting);
    let acknowledged = ask(&server, acknowledge());
    assert_eq!(answer(&mut notices, acknowledged).await, Answer::Acknowledged(pb::Acknowledged { state: 3 }));
    assert!(matches!(answer(&mut notices, waiting).await, Answer::Opened(_)));

    let nonsense = ask(&server, Command::Close(pb::Close { session: 0, open: 0 }));
    let What::Failure(failure) = next(&mut notices).await else { panic!("nonsense is answered") };
    assert_eq!((failure.sequence, failure.reason()), (nonsense, pb::FailureReason::Invalid));
}

#[tokio::test(flavor = "multi_thread")]
async fn opens_leave_room_for_the_acknowledgement_that_they_wait_for() {
    let cluster = Cluster::form(1).await;
    let (server, mut notices, first, second) = server(&cluster).await;
    let granted = ask(&server, open(first, 1));
    answer(&mut notices, granted).await;
    let mut unanswered = 0;
    let refused = loop {
        match server.ask(open(second, 2)) {
            Ok(_) => unanswered += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refused, CallError::Unavailable(_)), "{refused}");
    assert!((2..=ASKED_MAX / 2).contains(&unanswered), "{unanswered} opens were taken");
    ask(&server, acknowledge());
    unanswered += 1;
    while unanswered > 0 {
        unanswered -= usize::from(matches!(next(&mut notices).await, What::Reply(_)));
    }

    let stop = server.ask(Command::StopServer(pb::StopServer {}));
    assert!(matches!(stop, Err(CallError::Invalid(_))), "{stop:?}");
    server.clone().stop().await;
    assert_eq!(within("the end", async { while notices.recv().await.is_some() {} }).await, ());
    assert_eq!(server.ask(acknowledge()), Err(CallError::Fenced));
}
