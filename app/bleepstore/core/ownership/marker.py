"""The documents that say whose blobs are in a place: the mark in the place itself, and its record in the metadata.

A place is where a back end keeps its blobs: a folder, a database file, a bucket and prefix, a container.

    place      identity.json: Mark         which store owns the blobs, and how far its metadata had progressed
    metadata   note "store"                the store's id: 32 hexadecimal digits, created once
               note "run": Run             the server that was started last
               note "place:NAME": Record   where the blobs of the back end NAME are
               note "ticks"                the progress of engines that report none: see core/clock/ticks.py

Two servers cannot see each other's metadata, but both see the mark. Every start of a server begins a new session, so
even two copies of one database can be told apart.
"""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple, TypeVar

FORMAT: Final = 1
RUN: Final = "run"

T = TypeVar("T", "Mark", "Run", "Record")


class UnreadableMark(ValueError):
    """The mark is damaged, or was written by a newer version."""


class Mark(NamedTuple):
    """The mark in a place. `metadata` tells operators where the store's metadata are, `seen` when the mark was written.

    `beats`: how many times in a row the session has found its own mark since it took the place over, at most
    ledger.BEATS_MIN. `home` is that of `Run`. `is_volatile`: the metadata are kept in memory. `is_disputed`: two
    servers have found each other's marks. `is_unsettled`: nothing may be deleted here until the operator decides.
    `ticks`: the session's count in core/clock/ticks.py. It is not part of `progress`, which earlier releases compare too.
    """

    place: str
    store: str
    session: str
    format: int = FORMAT
    progress: int = 0
    beats: int = 0
    metadata: str = ""
    seen: str = ""
    home: str = ""
    is_volatile: bool = False
    is_disputed: bool = False
    is_unsettled: bool = False
    ticks: int = 0


class Run(NamedTuple):
    """The last start of a server. `home` identifies the lock file that it holds, within one boot of its machine.

    A server with the same `home` holds the same lock, so it knows that the earlier server is dead.
    """

    session: str
    home: str
    since_ms: int


class Record(NamedTuple):
    """What the metadata know about a place. The session `session` has taken it over from the session `previous`.

    `location` is how the configuration named the place at that time. `unsettled`: why nothing may be deleted there, or
    "". The operator allows it again by starting the server with `--storage.adopt` and `token`.
    """

    place: str
    session: str
    previous: str = ""
    location: str = ""
    unsettled: str = ""
    token: str = ""


def dump(document: Mark | Run | Record) -> str:
    return json.dumps(document._asdict(), indent=1, ensure_ascii=False)


def load(kind: type[T], text: str | bytes) -> T:
    """Return the document in `text`. Fields of later versions are ignored. Raises: ValueError, TypeError."""
    found: dict[str, Any] = json.loads(text)
    if not isinstance(found, dict):
        raise TypeError("expected an object")
    return kind(**{name: value for name, value in found.items() if name in kind._fields})


def read_mark(text: bytes | None) -> Mark | None:
    """Raises: UnreadableMark."""
    if text is None:
        return None
    try:
        mark = load(Mark, text)
    except (ValueError, TypeError) as error:
        raise UnreadableMark(
            "its identity.json is damaged: restore it, or delete it if the blobs are certainly yours"
        ) from error
    if mark.format > FORMAT:
        raise UnreadableMark("its identity.json was written by a newer version of BleepStore: run that one")
    return mark


def note_of(backend: str) -> str:
    return f"place:{backend}"


__all__ = ["RUN", "Mark", "Record", "Run", "UnreadableMark", "dump", "load", "note_of", "read_mark"]
