//! Histories that are right, and each way in which one is wrong on purpose.

use std::time::Duration;

use lease::Caching::{self, None as Nothing, RH, RWH};

use super::{Ask, Call, Check, Event, Moment, What, held, violations};

const BREAK_TIMEOUT: Duration = Duration::from_secs(4);

fn ms(millis: u64) -> Moment {
    Moment::after(Duration::from_millis(millis))
}

/// Sent and answered at these milliseconds, at this index.
fn call(called: u64, answered: u64, index: u64) -> Call {
    Call { called: ms(called), answered: ms(answered), index }
}

fn event(client: u64, what: What) -> Event {
    Event { client, file: 1, what }
}

fn opened(client: u64, open: u64, (state, epoch): (Caching, u16), call: Call) -> Event {
    event(client, What::Opened { open, asked: RWH, state, epoch, call })
}

fn closed(client: u64, open: u64, call: Call) -> Event {
    event(client, What::Closed { open, call })
}

fn told(client: u64, at: u64) -> Event {
    event(client, What::Told { generation: 1, into: RH, epoch: 2, owed: true, at: ms(at), index: 15 })
}

fn acknowledged(client: u64, call: Call) -> Event {
    event(client, What::Acknowledged { generation: 1, state: RH, epoch: 2, call })
}

/// Client 1 writes alone; client 2 comes, waits for the break, and both go.
fn a_break() -> Vec<Event> {
    vec![
        opened(1, 1, (RWH, 1), call(0, 10, 10)),
        told(1, 25),
        acknowledged(1, call(30, 40, 21)),
        opened(2, 2, (RH, 1), call(20, 41, 21)),
        closed(1, 1, call(50, 60, 30)),
        closed(2, 2, call(70, 80, 40)),
        opened(1, 3, (RWH, 3), call(90, 100, 50)),
    ]
}

/// The same with one event changed, and what is found then.
fn found(change: impl FnOnce(&mut Vec<Event>)) -> Vec<Check> {
    let mut events = a_break();
    change(&mut events);
    let mut found: Vec<Check> = violations(&events, BREAK_TIMEOUT).into_iter().map(|violation| violation.check).collect();
    found.sort_unstable();
    found.dedup();
    found
}

#[test]
fn a_break_in_order_is_no_violation() {
    assert_eq!(found(|_| {}), []);
    let held = held(&a_break(), BREAK_TIMEOUT);
    assert_eq!(held.len(), 1);
    assert_eq!((held[&(1, 1)].state, held[&(1, 1)].opens.len()), (RWH, 1));
}

#[test]
fn nobody_is_let_in_while_another_caches_writes() {
    // The answer is there before the acknowledgement is sent.
    assert_eq!(found(|events| events[3] = opened(2, 2, (RH, 1), call(20, 29, 19))), [Check::Beliefs]);
    // The acknowledgement is never sent, nor does anything else end the belief.
    assert_eq!(found(|events| drop(events.remove(2))), [Check::Beliefs]);
}

#[test]
fn who_closes_as_soon_as_he_is_answered_caches_nothing() {
    let at_once = |events: &mut Vec<Event>| {
        *events =
            vec![opened(1, 1, (RWH, 1), call(0, 10, 10)), closed(1, 1, call(10, 20, 21)), opened(2, 2, (RWH, 1), call(15, 30, 22))];
    };
    assert_eq!(found(at_once), []);
}

#[test]
fn nobody_writes_alone_beside_another() {
    assert_eq!(found(|events| events[3] = opened(2, 2, (RWH, 1), call(20, 41, 21))), [Check::Beliefs, Check::Replay]);
}

#[test]
fn an_answer_that_a_break_has_overtaken_gives_nothing_back() {
    // Client 1 is told of the break and acknowledges before it has the answer to its open.
    let late = |events: &mut Vec<Event>| events[0] = opened(1, 1, (RWH, 1), call(0, 45, 22));
    assert_eq!(found(late), []);
}

#[test]
fn the_log_goes_the_way_of_the_clock() {
    assert_eq!(found(|events| events[5] = closed(2, 2, call(70, 80, 29))), [Check::Order]);
    assert_eq!(found(|events| events[6] = opened(1, 0, (RWH, 3), call(90, 100, 50))), [Check::Order]);
}

#[test]
fn a_request_is_carried_out_once() {
    assert_eq!(found(|events| events.push(opened(2, 3, (RWH, 1), call(200, 210, 60)))), [Check::Beliefs, Check::Order]);
    // The second time has left an open that nobody has: whoever comes is not alone any more.
    assert_eq!(found(|events| events[6] = opened(1, 3, (RH, 3), call(90, 100, 50))), [Check::Replay]);
}

#[test]
fn what_may_be_there_keeps_others_from_writing_and_is_held_against_nobody() {
    let open = |gone| event(3, What::Unanswered { ask: Ask::Open, called: ms(5), gone });
    let less = opened(1, 3, (RH, 3), call(90, 100, 50));
    assert_eq!(found(|events| (events[6] = less.clone(), events.push(open(None))).1), []);
    assert_eq!(found(|events| (events[6] = less, events.push(open(Some(35)))).1), [Check::Replay], "it is gone by then");
}

#[test]
fn an_epoch_does_not_go_back() {
    assert_eq!(found(|events| events[6] = opened(1, 3, (RWH, 0), call(90, 100, 50))), [Check::Replay]);
    let wrapped = |events: &mut Vec<Event>| {
        events[0] = opened(1, 1, (RWH, u16::MAX), call(0, 10, 10));
        events[1] = event(1, What::Told { generation: 1, into: RH, epoch: 0, owed: true, at: ms(25), index: 15 });
        events[2] = event(1, What::Acknowledged { generation: 1, state: RH, epoch: 0, call: call(30, 40, 21) });
    };
    assert_eq!(found(wrapped), [], "it wraps");
}

/// Client 1 answers no break, and loses its lease at this moment; client 2 goes on then.
fn revoked(at: u64) -> Vec<Event> {
    vec![
        opened(1, 1, (RWH, 1), call(0, 10, 10)),
        told(1, 25),
        event(1, What::Revoked { generation: 1, at: ms(at) }),
        opened(2, 2, (RH, 1), call(20, at, 30)),
    ]
}

#[test]
fn a_break_lasts_as_long_as_it_may_and_no_shorter() {
    assert_eq!(found(|events| *events = revoked(4030)), []);
    assert_eq!(found(|events| *events = revoked(3900)), [Check::Beliefs, Check::Breaks]);
}

#[test]
fn a_break_has_one_end() {
    let both = |events: &mut Vec<Event>| events.push(event(1, What::Revoked { generation: 1, at: ms(4030) }));
    assert_eq!(found(both), [Check::Breaks]);
    assert_eq!(
        found(|events| events
            .push(event(1, What::Told { generation: 2, into: Nothing, epoch: 4, owed: true, at: ms(110), index: 55 }))),
        [Check::Breaks]
    );
}

#[test]
fn what_a_client_speaks_of_is_there() {
    let refused = |ask| event(1, What::Refused { ask, why: "no such open".to_owned(), called: ms(50), answered: ms(60) });
    assert_eq!(found(|events| events[4] = refused(Ask::Close { open: 1 })), [Check::Lost]);
    let acknowledge = Ask::Acknowledge { generation: 1, state: RH, epoch: 2 };
    let early = event(1, What::Refused { ask: acknowledge, why: "no such lease".to_owned(), called: ms(30), answered: ms(40) });
    assert_eq!(found(|events| events[2] = early.clone()), [Check::Lost]);
    // Its own close was faster, even if it hears of the break only then.
    assert_eq!(found(|events| (events[2] = early, events[4] = closed(1, 1, call(21, 24, 16))).1), []);
}

#[test]
fn whoever_lost_its_connection_believes_in_nothing() {
    let lost = |gone| event(1, What::Lost { at: ms(35), gone });
    let events =
        |gone| vec![opened(1, 1, (RWH, 1), call(0, 10, 10)), told(1, 25), lost(gone), opened(2, 2, (RWH, 1), call(20, 41, 21))];
    assert_eq!(found(|all| *all = events(Some(21))), []);
    assert_eq!(found(|all| *all = events(None)), []);
    assert_eq!(found(|all| (*all = events(None), all.remove(2)).0), [Check::Beliefs, Check::Replay, Check::Breaks]);
}

#[test]
fn a_history_is_read_as_it_was_written() {
    for event in a_break().into_iter().chain(revoked(4030)) {
        let line = serde_json::to_string(&event).expect("it is written");
        assert_eq!(serde_json::from_str::<Event>(&line).expect("it is read"), event, "{line}");
    }
    let line = serde_json::to_string(&a_break()[0]).expect("it is written");
    assert_eq!(
        line,
        r#"{"client":1,"file":1,"event":"opened","open":1,"asked":"RWH","state":"RWH","epoch":1,"called":0,"answered":10000,"index":10}"#
    );
}
