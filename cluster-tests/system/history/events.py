"""The events of a history, and its file. All clients run in one process, so one clock orders the events."""

import dataclasses
import json
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

now = time.monotonic


@dataclass
class Event:
    at: float = field(default_factory=now, kw_only=True)


@dataclass
class Write(Event):
    """A client has sent a change. Each key has one writer, who counts up. A key begins with its kind, as in `data:plain/file`."""

    key: str
    value: int
    client: str
    # The time of the answer. A change without one may or may not have been made.
    end: float | None = None
    refused: bool = False
    # The client has sent the request more than once.
    repeated: bool = False
    # It makes a file. A node removes that again if the request fails, so others may see it come and go (docs/names.md).
    creates: bool = False


@dataclass
class Read(Event):
    """A client has seen a value. With `parity` it has seen only whether the value is odd: the name is there, or the user is let in."""

    key: str
    value: int
    client: str
    begun: float
    parity: bool = False


@dataclass
class Hold(Event):
    """A client has got a lock, or an open that shares nothing. It has sent its last successful request under it at `until`."""

    key: str
    client: str
    until: float = 0


@dataclass
class Append(Event):
    key: str
    place: int
    record: str


@dataclass
class Final(Event):
    """The records of a file after the last append."""

    key: str
    records: list[str]


@dataclass
class Claim(Event):
    """A request has succeeded that only one client may win, such as the creation of a name."""

    key: str
    client: str


@dataclass
class KeptOpen(Event):
    """An SMB client has read again from an open that it made on this version of a document."""

    key: str
    value: int
    client: str


@dataclass
class NotAvailable(Event):
    """An SMB client was told FILE_NOT_AVAILABLE at this address."""

    host: str
    request: str


@dataclass
class Fault(Event):
    """The cluster has recovered from a fault. `older` says that the node ran the older build when it stopped."""

    kind: str
    node: int
    begun: float
    older: bool = False


@dataclass
class Upgraded(Event):
    """The upgrade is over: all nodes run the new build, and follow its rule level."""


@dataclass
class Wrong(Event):
    """A rule is broken. A client records this itself if it needs no other client's events to tell."""

    rule: str
    text: str


Kind = TypeVar("Kind", bound=Event)


class History:
    def __init__(self, *events: Event) -> None:
        self.events = list(events)

    def add(self, event: Kind) -> Kind:
        self.events.append(event)
        return event

    def of(self, kind: type[Kind]) -> list[Kind]:
        return [event for event in self.events if isinstance(event, kind)]

    def save(self, path: Path) -> None:
        with path.open("w") as file:
            file.writelines(json.dumps({"event": type(event).__name__, **dataclasses.asdict(event)}) + "\n" for event in self.events)


def load(path: Path) -> History:
    kinds = {kind.__name__: kind for kind in Event.__subclasses__()}
    with path.open() as file:
        return History(*(kinds[facts.pop("event")](**facts) for facts in map(json.loads, file)))
