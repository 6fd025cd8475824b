use lease::{Outcome, SessionId};
use tokio::sync::{mpsc, oneshot};

use super::Reply;
use crate::CallError;
use crate::outgoing::Outgoing;
use crate::proto::v1 as pb;
use crate::proto::v1::intent_request::Command as IntentWire;
use crate::proto::v1::request::Command as Wire;

const STARTED: Outcome = Outcome::SessionStarted { session: SessionId::new(7) };
const ENDED: Outgoing = Outgoing::Command(Wire::EndSession(pb::EndSession { session: 7 }));

fn started(returns: &mpsc::Sender<Outgoing>) -> Reply {
    Reply::new(Ok((5, STARTED)), (1, &Wire::StartSession(pb::StartSession::default()).into()), returns)
}

#[test]
fn what_nobody_takes_is_given_back() {
    let (returns, mut returned) = mpsc::channel(1);
    let (answer, answered) = oneshot::channel();
    drop(answered);
    assert!(answer.send(started(&returns)).is_err());
    assert_eq!(returned.try_recv(), Ok(ENDED), "its caller had gone");

    let (answer, answered) = oneshot::channel();
    answer.send(started(&returns)).expect("somebody waits");
    assert!(returned.try_recv().is_err());
    drop(answered);
    assert_eq!(returned.try_recv(), Ok(ENDED), "its caller went without looking");
}

#[test]
fn what_is_taken_stays_granted() {
    let (returns, mut returned) = mpsc::channel(1);
    assert_eq!(started(&returns).take(), Ok((5, STARTED)));
    drop(Reply::from(Err(CallError::Fenced)));
    assert!(returned.try_recv().is_err());
}

#[test]
fn an_intent_that_nobody_takes_is_settled_as_not_done() {
    let (returns, mut returned) = mpsc::channel(1);
    drop(Reply::new(Ok((5, Outcome::Clear)), (9, &IntentWire::Intend(pb::Intend::default()).into()), &returns));
    assert_eq!(returned.try_recv(), Ok(IntentWire::Settle(pb::Settle { intent: 9, done: Some(false) }).into()));
}

#[test]
fn an_abandoned_lasting_open_is_closed_but_a_durable_one_waits_for_its_replay() {
    let lasting = lease::Open::default().lasting(lease::CreateGuid::from_u128(1), std::time::Duration::from_secs(90));
    let durable = lease::Open { delegation: None, options: 0, ..lasting.clone() };
    let (open, oplock) = (lease::OpenId::new(3), lease::OplockLevel::None);
    let opened = Outcome::Opened { open, lease: None, oplock, delegation: None, durable: None, before: None };
    let back = |open| super::back(&crate::convert::command_to(&lease::Command::Open(open)).unwrap(), &opened);
    assert!(matches!(back(lasting), Some(Wire::Close(_))));
    assert_eq!(back(durable), None);
}
