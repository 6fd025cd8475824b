use std::time::Duration;

use super::super::event::Outcome::{Done, Refused, Unknown};
use super::super::event::{Event, Outcome, What};
use super::{Circumstances, RULES, Rule, check};
use crate::chaos::args::ShareKind;
use crate::chaos::record::{Happened, Happening};
use crate::history::Moment;

const WAIT_MAX: Duration = Duration::from_secs(10);

fn second(second: u64) -> Moment {
    Moment(second * 1_000_000)
}

/// An event of a client on the node with the client's number. Times are seconds.
fn event(client: u64, begun: u64, ended: u64, what: What) -> Event {
    let (begun, ended) = (second(begun), second(ended));
    Event {
        client: format!("smb-{client}"),
        node: client,
        begun,
        ended,
        share: Some(ShareKind::Plain),
        path: "file".to_owned(),
        what,
    }
}

fn wrote(client: u64, begun: u64, ended: u64, version: u64, outcome: Outcome) -> Event {
    event(client, begun, ended, What::Wrote { version, outcome })
}

fn read(begun: u64, ended: u64, version: u64) -> Event {
    event(3, begun, ended, What::Read { version: Some(version), last: false })
}

fn raced(client: u64, leaves: Option<&str>, outcome: Outcome) -> Event {
    event(client, 1, 2, What::Raced { creates: false, leaves: leaves.map(str::to_owned), outcome })
}

fn left(names: &[&str]) -> Event {
    event(3, 3, 4, What::Left { before: Some("old".to_owned()), names: names.iter().map(|name| (*name).to_owned()).collect() })
}

fn named(begun: u64, ended: u64, there: bool, outcome: Outcome) -> Event {
    event(1, begun, ended, What::Named { there, outcome, tentative: false })
}

fn looked(begun: u64, there: bool) -> Event {
    event(2, begun, begun + 1, What::Looked { there })
}

fn remains(possible: &[Option<&str>], names: &[&str]) -> Event {
    let possible = possible.iter().map(|name| name.map(str::to_owned)).collect();
    event(3, 3, 4, What::Remains { possible, names: names.iter().map(|name| (*name).to_owned()).collect() })
}

fn answered_to(request: &'static str, status: &str) -> Event {
    event(1, 1, 2, What::Request { request: request.into(), status: Some(status.to_owned()), expected: false })
}

fn answered(status: &str) -> Event {
    answered_to("WRITE", status)
}

fn lost_handle(opened: u64, locked: bool, renaming: bool) -> Event {
    let lost = Some("OBJECT_NAME_NOT_FOUND".to_owned());
    event(1, 20, 21, What::Reconnected { lost, opened: second(opened), locked, renaming })
}

/// A client finds that a rule is broken.
fn failed(rule: Rule, at: u64) -> Event {
    event(1, at, at, What::Tested { rule, problem: Some("wrong".to_owned()) })
}

/// A run with faults of the first node. Each has its kind, its beginning and its end.
fn run(attached: bool, faults: &[(&str, u64, u64)]) -> Vec<Happening> {
    let mut all = vec![Happening { at: second(0), what: Happened::Run { seed: 1, attached, old_rule_level: None } }];
    for (fault, (kind, begun, ended)) in faults.iter().enumerate() {
        let what = Happened::Fault { fault, name: format!("{kind} n1"), what: String::new(), nodes: vec![1] };
        all.extend([Happening { at: second(*begun), what }, Happening { at: second(*ended), what: Happened::Over { fault } }]);
    }
    all
}

/// The broken rules. The history passes through JSON, as it does for `--check`.
fn broken(mut events: Vec<Event>, happenings: &[Happening]) -> Vec<Rule> {
    events.sort_by_key(|event| event.begun);
    let saved = serde_json::to_string(&(events, happenings)).expect("a history is JSON");
    let (events, happenings): (Vec<Event>, Vec<Happening>) = serde_json::from_str(&saved).expect("a history can be read");
    check(&events, &Circumstances::of(&happenings, WAIT_MAX)).findings.iter().map(|finding| finding.check).collect()
}

#[test]
fn each_rule_rejects_a_wrong_history() {
    let two = |last| vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Done), last];
    let permitted = |begun, open| event(1, begun, begun + 1, What::Permitted { open, outcome: Done });
    let appended = event(1, 1, 2, What::Appended { place: 0, version: 1 });
    let wrong = [
        (Rule::StaleRead, two(read(5, 6, 1))),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Unknown), wrote(1, 3, 4, 2, Done), read(5, 6, 1)]),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 9, 2, Done), read(4, 5, 2), read(6, 7, 1)]),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Refused), read(3, 4, 1)]),
        (Rule::StaleRead, vec![read(1, 2, 1), wrote(1, 3, 4, 1, Done)]),
        (Rule::StaleRead, two(event(3, 5, 6, What::Read { version: None, last: false }))),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Unknown), wrote(1, 3, 4, 2, Unknown), read(5, 6, 2), read(7, 8, 1)]),
        (Rule::StaleMetadata, two(event(3, 5, 6, What::Queried { version: Some(1) }))),
        (Rule::StaleMetadata, vec![permitted(1, true), permitted(3, false), event(2, 5, 6, What::Admitted { open: true })]),
        (Rule::StaleMetadata, vec![permitted(1, true), event(2, 5, 6, What::Admitted { open: false })]),
        (Rule::LostWrite, vec![appended.clone(), event(2, 3, 4, What::Contents { versions: Vec::new() })]),
        (Rule::LostWrite, two(event(3, 5, 6, What::Read { version: Some(1), last: true }))),
        (Rule::LostWrite, vec![appended, event(2, 3, 4, What::Contents { versions: vec![Some(2)] })]),
        (Rule::LostHandle, vec![lost_handle(1, false, false)]),
        (Rule::LostLock, vec![event(1, 1, 2, What::LockTested { kept: false })]),
        (Rule::TwoHolders, vec![event(1, 1, 3, What::Held), event(2, 2, 4, What::Held)]),
        (Rule::WrongName, vec![named(1, 2, true, Done), looked(3, false)]),
        (Rule::WrongName, vec![named(1, 2, true, Done), named(3, 4, false, Done), looked(5, true)]),
        (Rule::WrongName, vec![named(1, 9, true, Done), looked(2, true), looked(4, false)]),
        (Rule::WrongName, vec![named(1, 2, true, Refused), looked(3, true)]),
        (Rule::WrongName, vec![remains(&[Some("a"), Some("b")], &["a", "b"])]),
        (Rule::WrongName, vec![remains(&[Some("a"), Some("b")], &[])]),
        (Rule::Race, vec![raced(1, Some("a"), Done), raced(2, Some("a"), Refused), raced(3, Some("a"), Done)]),
        (Rule::Race, vec![raced(1, Some("a"), Done), raced(2, None, Done), left(&[])]),
        (Rule::Race, vec![raced(1, Some("a"), Done), raced(2, None, Refused), left(&[])]),
        (Rule::Race, vec![raced(1, Some("a"), Unknown), raced(2, Some("b"), Unknown), left(&["a", "b"])]),
        (Rule::MissingDocument, vec![wrote(1, 1, 3, 1, Done), event(2, 2, 4, What::Sought { found: false })]),
        (Rule::OpenFileReplaced, two(event(2, 3, 5, What::KeptOpen { version: 1 }))),
        (Rule::FileLease, vec![event(1, 1, 2, What::Cached { folder: false, broken: false })]),
        (Rule::FolderLease, vec![event(1, 1, 2, What::Cached { folder: true, broken: false })]),
        (Rule::SaveRefused, vec![failed(Rule::SaveRefused, 1)]),
        (Rule::StreamDeleted, vec![failed(Rule::StreamDeleted, 1)]),
        (Rule::OwnLease, vec![failed(Rule::OwnLease, 1)]),
        (Rule::Granted, vec![failed(Rule::Granted, 1)]),
        (Rule::UnexpectedError, vec![answered_to("CLOSE", "IO")]),
        (Rule::UnexpectedError, vec![answered("EXIST")]),
        (Rule::UnexpectedError, vec![answered("DISK_FULL")]),
        (Rule::LongWait, vec![event(1, 1, 12, What::Waited)]),
        (Rule::Recovery, vec![event(0, 1, 1, What::Recovered { what: "free".to_owned(), problem: Some("no".to_owned()) })]),
    ];
    assert!(RULES.iter().all(|(rule, ..)| wrong.iter().any(|(tried, _)| tried == rule)));
    for (rule, events) in wrong {
        assert_eq!(broken(events.clone(), &run(true, &[])), [rule], "{events:#?}");
    }
}

#[test]
fn overlaps_and_unknown_outcomes_allow_either_result() {
    let right = [
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 8, 2, Done), read(4, 5, 1), read(6, 7, 2), read(9, 10, 2)],
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Unknown), read(5, 6, 1), read(7, 8, 2)],
        vec![wrote(1, 1, 4, 1, Done), wrote(2, 2, 3, 2, Done), read(5, 6, 1)],
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Refused), event(2, 3, 6, What::KeptOpen { version: 1 })],
        vec![named(1, 2, true, Unknown), looked(3, false), looked(5, true)],
        vec![named(1, 2, true, Done), named(3, 8, false, Done), looked(4, true), looked(6, false)],
        vec![event(1, 1, 9, What::Named { there: true, outcome: Done, tentative: true }), looked(2, true), looked(4, false)],
        vec![remains(&[Some("a"), None], &[]), remains(&[Some("a"), None], &["a"])],
        vec![event(1, 1, 3, What::Held), Event { share: Some(ShareKind::Early), ..event(2, 2, 4, What::Held) }],
        vec![event(1, 1, 2, What::Held), event(2, 3, 4, What::Held)],
        vec![raced(1, Some("a"), Unknown), raced(2, None, Refused), left(&["old"])],
        vec![raced(1, Some("a"), Refused), raced(2, None, Done), left(&[])],
        vec![answered("FILE_NOT_AVAILABLE"), answered("DELAY")],
    ];
    for events in right {
        assert_eq!(broken(events.clone(), &run(true, &[])), [], "{events:#?}");
    }
}

#[test]
fn a_rule_counts_only_the_cases_that_could_have_broken_it() {
    let tested = |mut events: Vec<Event>| -> Vec<(Rule, u64)> {
        events.sort_by_key(|event| event.begun);
        let scores = check(&events, &Circumstances::default()).scores;
        scores.iter().filter(|score| score.tested > 0).map(|score| (score.rule, score.tested)).collect()
    };
    let (sought, held) = (|at| event(2, at, at + 1, What::Sought { found: true }), |at| event(1, at, at + 1, What::Held));
    assert_eq!(tested(vec![wrote(1, 1, 2, 1, Done), read(3, 4, 1), sought(5), held(1), held(3)]), []);
    let busy = vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Done), read(5, 6, 2), sought(3)];
    assert_eq!(tested(busy), [(Rule::StaleRead, 1), (Rule::MissingDocument, 1)]);
}

#[test]
fn an_early_share_may_not_lose_a_young_handle() {
    let lost = Event { share: Some(ShareKind::Early), ..lost_handle(10, false, false) };
    assert_eq!(broken(vec![lost], &run(false, &[("kill", 10, 12)])), [Rule::LostHandle]);
}

#[test]
fn a_wait_counts_except_during_a_fault_of_the_clients_own_node_or_of_all_nodes() {
    let seconds = |node, attached, faults: &[_]| {
        Circumstances::of(&run(attached, faults), WAIT_MAX).unexcused_wait(&event(node, 10, 40, What::Waited)).as_secs()
    };
    let cable = [("cable", 5, 30)];
    assert_eq!([0, 1, 2].map(|node| seconds(node, true, &cable)), [30, 10, 30]);
    assert_eq!(seconds(2, true, &[("osd-away", 1, 2), ("osd-away", 15, 20), ("kill-all", 35, 50), ("kill-all", 60, 70)]), 20);
    assert_eq!(seconds(2, false, &[("kill", 12, 30), ("pause", 20, 25)]), 12, "overlapping faults count once");
}

#[test]
fn a_write_that_was_read_may_be_lost_only_if_a_fence_has_kept_it_from_being_answered() {
    let history = |outcome| vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 9, 2, outcome), read(4, 5, 2), read(20, 21, 1)];
    assert_eq!(broken(history(Unknown), &run(true, &[("cable", 6, 8)])), []);
    for (outcome, fault) in [(Done, ("cable", 6, 8)), (Unknown, ("kill", 6, 8)), (Unknown, ("cable", 12, 14))] {
        assert_eq!(broken(history(outcome), &run(true, &[fault])), [Rule::StaleRead], "{fault:?}");
    }
}

#[test]
fn a_full_disk_may_refuse_a_write() {
    assert_eq!(broken(vec![answered("DISK_FULL"), answered("IO")], &run(false, &[("full", 0, 5)])), [Rule::UnexpectedError]);
}

#[test]
fn only_a_node_that_is_cut_off_may_fail_a_close() {
    let close = || vec![answered_to("CLOSE", "UNEXPECTED_IO_ERROR")];
    assert_eq!(broken(close(), &run(true, &[("cable", 0, 1)])), []);
    assert_eq!(broken(vec![answered("IO")], &run(true, &[("cable", 0, 1)])), [Rule::UnexpectedError]);
    for happenings in [run(true, &[("kill", 0, 1)]), run(true, &[("kill-all", 0, 1)]), run(false, &[("pause", 0, 1)])] {
        assert_eq!(broken(close(), &happenings), [Rule::UnexpectedError]);
    }
    let elsewhere = vec![Event { node: 2, ..answered_to("CLOSE", "UNEXPECTED_IO_ERROR") }];
    assert_eq!(broken(elsewhere, &run(true, &[("cable", 0, 1)])), [Rule::UnexpectedError]);
}

#[test]
fn a_durable_handle_may_fail_only_if_it_was_open_while_a_node_could_be_fenced() {
    let request = |at, request: &'static str, status: &str| {
        let what = What::Request { request: request.into(), status: Some(status.to_owned()), expected: status == "SUCCESS" };
        Event { path: "copies/1".to_owned(), ..event(2, at, at, what) }
    };
    let copy = |opened| vec![request(opened, "CREATE", "SUCCESS"), request(50, "FLUSH", "UNEXPECTED_IO_ERROR")];
    for kind in ["cable", "kill-all"] {
        assert_eq!(broken(copy(1), &run(true, &[(kind, 2, 3)])), []);
    }
    for (opened, fault) in [(20, ("cable", 2, 3)), (1, ("cable", 60, 61)), (1, ("osd-away", 2, 3)), (1, ("kill", 2, 3))] {
        assert_eq!(broken(copy(opened), &run(true, &[fault])), [Rule::UnexpectedError], "{fault:?}");
    }
}

#[test]
fn only_a_node_that_is_cut_off_may_break_a_writers_own_lease() {
    let is_broken = |attached, faults: &[_]| !broken(vec![failed(Rule::OwnLease, 10)], &run(attached, faults)).is_empty();
    assert!(!is_broken(true, &[("pause", 8, 9)]));
    assert!(["kill", "kill-all", "reset"].iter().all(|kind| is_broken(true, &[(kind, 8, 9)])));
    assert!(is_broken(true, &[("pause", 1, 2)]));
    assert!(is_broken(true, &[("pause", 6, 7), ("stop", 8, 9)]));
    assert!(!is_broken(false, &[("pause", 6, 7), ("restart", 8, 9)]));
    assert!(is_broken(false, &[("restart", 8, 9)]));
    assert!(is_broken(false, &[]) && is_broken(false, &[("pause", 1, 2)]));
}

#[test]
fn refusals_of_healthy_nodes_are_counted_by_the_latest_fault() {
    let refused = |node, at| Event { node, ended: second(at), ..answered("FILE_NOT_AVAILABLE") };
    let events = [refused(1, 2), refused(2, 2), refused(0, 2), refused(1, 30)];
    let counts = Circumstances::of(&run(true, &[("kill", 1, 3)]), WAIT_MAX).not_available(&events);
    assert_eq!(Vec::from_iter(counts), [("kill".to_owned(), 1), ("no fault".to_owned(), 1)]);
}
