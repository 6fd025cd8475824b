"""Feeds the rules a right history, and a wrong one for each rule."""

from harness.host import equal, folder
from harness.runner import Checks

from history import rules
from history.events import (
    Append,
    Claim,
    Event,
    Fault,
    Final,
    History,
    Hold,
    KeptOpen,
    Read,
    Upgraded,
    Write,
    Wrong,
    load,
)


def write(value: int, begun: float, end: float | None, refused: bool = False) -> Write:
    return Write("data:k", value, "c", end, refused, at=begun)


def read(value: int, begun: float, end: float, parity: bool = False) -> Read:
    return Read("data:k", value, "c", begun, parity, at=end)


def hold(begun: float, until: float) -> Hold:
    return Hold("lock:k", "c", until, at=begun)


RIGHT: list[list[Event]] = [
    [write(1, 1, 3), read(0, 2, 4), write(2, 4, None), read(1, 5, 6, parity=True), read(2, 7, 8)],
    [Write("data:k", 1, "c", 9, repeated=True, creates=True, at=1), read(1, 2, 3, parity=True), read(0, 4, 5, parity=True)],
    [hold(1, 2), hold(3, 4), Append("k", 0, "a"), Final("k", ["a"]), Claim("job:a", "c"), Claim("job:b", "c")],
    [write(1, 1, 3), KeptOpen("data:k", 0, "c", at=2), KeptOpen("data:k", 1, "c", at=4)],
    [Fault("pause", 1, 1, at=3), Wrong(rules.OWN_LEASE_BROKEN, "", at=2)],
    [Fault("upgrade", 1, 1, older=True, at=3), Wrong(rules.OWN_LEASE_BROKEN, "", at=2)],
    [Wrong(rules.DOCUMENT_MISSING, "", at=1), Upgraded(at=2)],
]
WRONG: list[tuple[str, list[Event]]] = [
    ("stale read (data)", [write(1, 1, 2), read(0, 3, 4)]),
    ("stale read (data)", [write(1, 1, 2), write(2, 3, 4), read(1, 5, 6, parity=True)]),
    ("stale read (data)", [write(1, 1, 2), read(0, 3, 4), Upgraded(at=5)]),
    ("answered change undone by an older request (data)", [write(1, 1, None), write(2, 3, 4), read(1, 5, 6)]),
    ("value that nobody wrote (data)", [write(1, 1, None, refused=True), read(1, 3, 4)]),
    ("value that nobody wrote (data)", [read(1, 1, 2, parity=True)]),
    ("reads go back (data)", [Write("data:k", 1, "c", 9, creates=True, at=1), read(1, 2, 3, parity=True), read(0, 4, 5, parity=True)]),
    ("reads go back (data)", [write(1, 1, 9), read(1, 2, 3), read(0, 4, 5)]),
    ("two holders (lock)", [hold(1, 3), hold(2, 4)]),
    ("answered append lost", [Append("k", 0, "a"), Final("k", ["b"])]),
    ("answered append lost", [Append("k", 1, "a"), Final("k", ["a"])]),
    ("two winners (job)", [Claim("job:k", "a"), Claim("job:k", "b")]),
    (rules.OPEN_FILE_REPLACED, [write(1, 1, 2), KeptOpen("data:k", 0, "c", at=3)]),
    (rules.OWN_LEASE_BROKEN, [Fault("upgrade", 1, 1, at=3), Wrong(rules.OWN_LEASE_BROKEN, "", at=2)]),
    (rules.DOCUMENT_MISSING, [Upgraded(at=1), Wrong(rules.DOCUMENT_MISSING, "", at=100)]),
]


def broken_after_saving(events: list[Event]) -> list[str]:
    path = folder("self-test") / "history.jsonl"
    History(*events).save(path)
    return [wrong.rule for wrong in rules.broken(load(path))[0]]


def check() -> None:
    for events in RIGHT:
        equal(broken_after_saving(events), [])
    for rule, events in WRONG:
        equal(broken_after_saving(events), [rule])


def checks() -> Checks:
    yield "the rules accept right histories and reject wrong ones", check
