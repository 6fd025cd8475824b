"""Finds the rules that a history breaks.

Each value has one writer, who counts up, so the check of linearizability is exact and takes one pass. A request without an answer may or may not
have been carried out, but must not undo a later one that was answered.
"""

import bisect
import collections
from collections.abc import Iterable, Iterator
from typing import TypeVar

from history.events import (
    Append,
    Claim,
    Fault,
    Final,
    History,
    Hold,
    KeptOpen,
    Read,
    Upgraded,
    Write,
    Wrong,
)

OPEN_FILE_REPLACED = "open file replaced"
DOCUMENT_MISSING = "document missing during a save"
SAVE_REFUSED = "save by rename finds its target in the way"
LOST_IN_RENAME = "persistent handle lost (during rename)"
STREAM_DELETED = "file deleted under a stream that does not share deletion"
FOLDER_LEASE_STAYS = "no break of a folder's lease"
OWN_LEASE_BROKEN = "writer's own lease broken"
# These rules hold from rule level 12 on, where a change of names is one transaction.
NEED_TRANSACTIONS = (OPEN_FILE_REPLACED, DOCUMENT_MISSING, SAVE_REFUSED, LOST_IN_RENAME, STREAM_DELETED, FOLDER_LEASE_STAYS, "two winners (job)")
# In these faults a node finishes its requests before its clients move.
ORDERLY = ("stop", "drain", "upgrade", "catalog")
# A client may notice the effect of a fault so many seconds after the cluster has recovered.
AFTERMATH = 6
# After these faults a node can be fenced, or reset its mount's connections. Its CLOSE then reports that writes may be lost.
CUT_OFF = ("cable", "partition", "one-way", "pause", "pause-mount")
FAILED_CLOSES = [f"error that the manual does not name (close: {status})" for status in ("UNEXPECTED_IO_ERROR", "IO")]
# A client may report a race so many seconds after it, because it waits for a break first.
REPORTED_WITHIN = 20

Keyed = TypeVar("Keyed", Write, Read, Hold, Append, Claim)


def by_key(events: Iterable[Keyed]) -> dict[str, list[Keyed]]:
    groups: dict[str, list[Keyed]] = collections.defaultdict(list)
    for event in sorted(events, key=lambda event: event.at):
        groups[event.key].append(event)
    return groups


def kind_of(key: str) -> str:
    return key.partition(":")[0]


def of_one_value(writes: list[Write], reads: list[Read]) -> Iterator[Wrong]:
    tried = [write for write in writes if not write.refused]
    begins, values = [write.at for write in tried], {0, *(write.value for write in tried)}
    doubted = {write.value for write in tried if write.end is None or write.repeated}
    provisional = {write.value for write in tried if write.creates} & doubted
    steps: list[tuple[float, int, Write | Read]] = [(write.end, 0, write) for write in tried if write.end is not None]
    steps += [step for read in reads for step in ((read.begun, 1, read), (read.at, 2, read))]
    answered = seen = 0
    floors: dict[int, tuple[int, int]] = {}
    for at, step, event in sorted(steps, key=lambda item: item[:2]):
        if isinstance(event, Write):
            answered = max(answered, event.value)
        elif step == 1:
            floors[id(event)] = answered, seen
        else:
            low, shown = floors.pop(id(event))
            high = tried[last - 1].value if (last := bisect.bisect(begins, at)) else 0
            value, floor = event.value, max(low, shown)
            if event.parity:
                # The lowest possible value of that parity. If nobody has written it yet, the client has seen the one before.
                value = floor + (floor + event.value) % 2
                value -= 2 * (value > high)
            kind, text = kind_of(event.key), f"{event.client} saw {value} of {event.key}"
            if value > high or value < 0 or not event.parity and value not in values:
                yield Wrong(f"value that nobody wrote ({kind})", text, at=at)
            elif value < low:
                rule = "answered change undone by an older request" if value in doubted and not event.parity else "stale read"
                yield Wrong(f"{rule} ({kind})", f"{text}, after {low} was answered", at=at)
            elif value < shown:
                yield Wrong(f"reads go back ({kind})", f"{text}, after another client had seen {shown}", at=at)
            elif value not in provisional:
                seen = max(seen, value)


def of_values(history: History) -> Iterator[Wrong]:
    writes = by_key(history.of(Write))
    for key, reads in by_key(history.of(Read)).items():
        yield from of_one_value(writes[key], reads)


def of_holds(history: History) -> Iterator[Wrong]:
    for key, (longest, *later) in by_key(history.of(Hold)).items():
        for hold in later:
            if hold.at < longest.until and hold.until:
                yield Wrong(f"two holders ({kind_of(key)})", f"{key}: {longest.client} and {hold.client}", at=hold.at)
            longest = hold if hold.until > longest.until else longest


def of_appends(history: History) -> Iterator[Wrong]:
    appends = by_key(history.of(Append))
    for final in history.of(Final):
        for append in appends[final.key]:
            if (there := final.records[append.place : append.place + 1]) != [append.record]:
                yield Wrong("answered append lost", f"{final.key} has {there} where {append.record} was written", at=append.at)


def of_claims(history: History) -> Iterator[Wrong]:
    for key, claims in by_key(history.of(Claim)).items():
        if len(claims) > 1:
            yield Wrong(f"two winners ({kind_of(key)})", f"{key}: {' and '.join(claim.client for claim in claims)}", at=claims[1].at)


def of_kept_opens(history: History) -> Iterator[Wrong]:
    saves = by_key(write for write in history.of(Write) if write.end is not None)
    for kept in history.of(KeptOpen):
        later = bisect.bisect(saves[kept.key], kept.value, key=lambda save: save.value)
        for save in saves[kept.key][later : later + 1]:
            if save.end is not None and save.end < kept.at:
                text = f"{kept.client} had version {kept.value} of {kept.key} open {kept.at - save.end:.3f} s after {save.client} had replaced it"
                yield Wrong(OPEN_FILE_REPLACED, text, at=save.end)


def faults_near(faults: list[Fault], at: float) -> list[Fault]:
    return [fault for fault in faults if fault.begun <= at <= fault.at + AFTERMATH]


def is_excused(wrong: Wrong, faults: list[Fault], upgraded: list[Upgraded]) -> bool:
    """True for a rule that the manual does not promise at that time."""
    if wrong.rule == OWN_LEASE_BROKEN:
        # A write that lands after its client has moved has to break all leases. The latest fault has moved the client.
        return any(fault.older or fault.kind not in ORDERLY for fault in faults_near(faults, wrong.at)[-1:])
    if wrong.rule in FAILED_CLOSES:
        return any(fault.kind in CUT_OFF for fault in faults_near(faults, wrong.at))
    return wrong.rule in NEED_TRANSACTIONS and any(wrong.at < end.at + REPORTED_WITHIN for end in upgraded)


def broken(history: History) -> tuple[list[Wrong], list[Wrong]]:
    """The broken rules, and apart from them the excused ones."""
    found = history.of(Wrong) + [wrong for rule in (of_values, of_holds, of_appends, of_claims, of_kept_opens) for wrong in rule(history)]
    faults, upgraded = history.of(Fault), history.of(Upgraded)
    parts: tuple[list[Wrong], list[Wrong]] = [], []
    for wrong in sorted(found, key=lambda wrong: wrong.at):
        parts[is_excused(wrong, faults, upgraded)].append(wrong)
    return parts
