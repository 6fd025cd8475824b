use tenure::history::Moment;

use super::super::event::Outcome::{Done, Refused, Unknown};
use super::super::event::{Event, Outcome, What};
use super::{Circumstances, RULES, Rule, Verdict, check};

/// An event of a client on the node with the client's number. Times are seconds.
fn event(client: u64, begun: u64, ended: u64, what: What) -> Event {
    let (begun, ended) = (Moment(begun * 1_000_000), Moment(ended * 1_000_000));
    Event { client: format!("smb-{client}"), node: client, begun, ended, path: "file".to_owned(), what }
}

fn wrote(client: u64, begun: u64, ended: u64, version: u64, outcome: Outcome) -> Event {
    event(client, begun, ended, What::Wrote { version, outcome })
}

fn read(begun: u64, ended: u64, version: u64) -> Event {
    event(3, begun, ended, What::Read { version: Some(version), last: false })
}

fn raced(client: u64, leaves: Option<&str>, outcome: Outcome) -> Event {
    event(client, 1, 2, What::Raced { leaves: leaves.map(str::to_owned), outcome })
}

fn left(names: &[&str]) -> Event {
    event(3, 3, 4, What::Left { before: Some("old".to_owned()), names: names.iter().map(|name| (*name).to_owned()).collect() })
}

fn answered(status: &str) -> Event {
    event(1, 1, 2, What::Request { request: "WRITE", status: Some(status.to_owned()), expected: false })
}

fn lost_handle(opened: u64, locked: bool) -> Event {
    event(
        1,
        20,
        21,
        What::Reconnected { lost: Some("OBJECT_NAME_NOT_FOUND".to_owned()), opened: Moment(opened * 1_000_000), locked },
    )
}

fn verdict(mut events: Vec<Event>, circumstances: &Circumstances) -> Verdict {
    events.sort_by_key(|event| event.begun);
    check(&events, circumstances)
}

fn broken(events: Vec<Event>, circumstances: &Circumstances) -> Vec<Rule> {
    verdict(events, circumstances).findings.iter().map(|finding| finding.check).collect()
}

#[test]
fn each_rule_rejects_a_wrong_history() {
    let two = |last| vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Done), last];
    let named = |there| vec![event(1, 1, 2, What::Named { there, outcome: Done }), event(2, 3, 4, What::Looked { there: !there })];
    let appended = event(1, 1, 2, What::Appended { place: 0, version: 1 });
    let wrong = [
        (Rule::StaleRead, two(read(5, 6, 1))),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Unknown), wrote(1, 3, 4, 2, Done), read(5, 6, 1)]),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 9, 2, Done), read(4, 5, 2), read(6, 7, 1)]),
        (Rule::StaleRead, vec![wrote(1, 1, 2, 1, Refused), read(3, 4, 1)]),
        (Rule::StaleRead, vec![read(1, 2, 1), wrote(1, 3, 4, 1, Done)]),
        (Rule::StaleRead, two(event(3, 5, 6, What::Read { version: None, last: false }))),
        (Rule::LostWrite, two(event(3, 5, 6, What::Read { version: Some(1), last: true }))),
        (Rule::LostWrite, vec![appended, event(2, 3, 4, What::Contents { versions: vec![Some(2)] })]),
        (Rule::LostHandle, vec![lost_handle(1, false)]),
        (Rule::LostLock, vec![event(1, 1, 2, What::LockTested { kept: false })]),
        (Rule::TwoHolders, vec![event(1, 1, 3, What::Held), event(2, 2, 4, What::Held)]),
        (Rule::WrongName, named(true)),
        (Rule::WrongName, named(false)),
        (Rule::Race, vec![raced(1, Some("a"), Done), raced(2, None, Done), left(&[])]),
        (Rule::Race, vec![raced(1, Some("a"), Done), raced(2, None, Refused), left(&[])]),
        (Rule::Race, vec![raced(1, Some("a"), Unknown), raced(2, Some("b"), Unknown), left(&["a", "b"])]),
        (Rule::MissingDocument, vec![wrote(1, 1, 3, 1, Done), event(2, 2, 4, What::Sought { found: false })]),
        (Rule::OpenFileReplaced, two(event(2, 3, 5, What::KeptOpen { version: 1 }))),
        (Rule::FileLease, vec![event(1, 1, 2, What::Cached { folder: false, broken: false })]),
        (Rule::FolderLease, vec![event(1, 1, 2, What::Cached { folder: true, broken: false })]),
        (Rule::UnexpectedError, vec![answered("EXIST")]),
        (Rule::UnexpectedError, vec![answered("DISK_FULL")]),
        (Rule::Recovery, vec![event(0, 1, 1, What::Recovered { what: "free".to_owned(), problem: Some("no".to_owned()) })]),
    ];
    assert!(RULES.iter().all(|(rule, ..)| wrong.iter().any(|(tried, _)| tried == rule)));
    for (rule, events) in wrong {
        assert_eq!(broken(events.clone(), &Circumstances::default()), [rule], "{events:#?}");
    }
}

#[test]
fn overlaps_and_unknown_outcomes_allow_either_result() {
    let right = [
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 8, 2, Done), read(4, 5, 1), read(6, 7, 2), read(9, 10, 2)],
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Unknown), read(5, 6, 1), read(7, 8, 2)],
        vec![wrote(1, 1, 4, 1, Done), wrote(2, 2, 3, 2, Done), read(5, 6, 1)],
        vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Refused), event(2, 3, 6, What::KeptOpen { version: 1 })],
        vec![event(1, 1, 2, What::Named { there: true, outcome: Unknown }), event(2, 3, 4, What::Looked { there: false })],
        vec![event(1, 1, 2, What::Held), event(2, 3, 4, What::Held)],
        vec![raced(1, Some("a"), Unknown), raced(2, None, Refused), left(&["old"])],
        vec![raced(1, Some("a"), Refused), raced(2, None, Done), left(&[])],
        vec![answered("FILE_NOT_AVAILABLE"), answered("DELAY")],
    ];
    for events in right {
        assert_eq!(broken(events.clone(), &Circumstances::default()), [], "{events:#?}");
    }
}

#[test]
fn a_rule_counts_only_the_cases_that_could_have_broken_it() {
    let tested = |events| -> Vec<(Rule, u64)> {
        let scores = verdict(events, &Circumstances::default()).scores;
        scores.iter().filter(|score| score.tested > 0).map(|score| (score.rule, score.tested)).collect()
    };
    let (sought, held) = (|at| event(2, at, at + 1, What::Sought { found: true }), |at| event(1, at, at + 1, What::Held));
    assert_eq!(tested(vec![wrote(1, 1, 2, 1, Done), read(3, 4, 1), sought(5), held(1), held(3)]), []);
    let busy = vec![wrote(1, 1, 2, 1, Done), wrote(1, 3, 4, 2, Done), read(5, 6, 2), sought(3)];
    assert_eq!(tested(busy), [(Rule::StaleRead, 1), (Rule::MissingDocument, 1)]);
}

#[test]
fn an_early_share_may_lose_only_a_handle_from_just_before_a_fault() {
    let times = vec![(Moment(10_000_000), Moment(12_000_000))];
    let early = Circumstances { early_answers: true, outages: times.clone(), ..Circumstances::default() };
    let allowed = verdict(vec![lost_handle(10, false)], &early);
    assert_eq!((allowed.findings, allowed.allowed_losses), (Vec::new(), 1));
    assert_eq!(broken(vec![lost_handle(5, false), lost_handle(10, true)], &early), [Rule::LostHandle; 2]);
    assert_eq!(
        broken(vec![lost_handle(10, false)], &Circumstances { outages: times, ..Circumstances::default() }),
        [Rule::LostHandle]
    );
}

#[test]
fn a_full_disk_may_refuse_a_write() {
    let full = Circumstances { full_disks: vec![(Moment(0), Moment(5_000_000))], ..Circumstances::default() };
    assert_eq!(broken(vec![answered("DISK_FULL"), answered("IO")], &full), [Rule::UnexpectedError]);
}
