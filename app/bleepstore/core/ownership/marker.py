"""The documents that record which store owns a storage location.

A storage location ("place" in stored names) is where a backend keeps its blobs: a directory, a database file, a bucket
and prefix, or a container. The ownership marker is stored in the location, and the other documents in the metadata:

    location   identity.json: OwnershipMarker           the store that owns the blobs, and its metadata's progress
    metadata   property "store"                         the store's id: 32 hexadecimal digits, created once
               property "run": ServerRun                the most recent start of a server
               property "place:NAME": OwnershipRecord   where the backend NAME keeps its blobs
               property "ticks"                         the progress counter: see core/clock/ticks.py

If two servers with separate metadata use one location, the marker is the only document that both can see. Every server
start begins a new session, and the marker names the session that wrote it. The servers can therefore be told apart even
if their databases are copies of each other.
"""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple, TypeVar

FORMAT: Final = 1
RUN: Final = "run"

T = TypeVar("T", "OwnershipMarker", "ServerRun", "OwnershipRecord")


class UnreadableMark(ValueError):
    """The ownership marker is damaged, or was written by a newer release."""


class OwnershipMarker(NamedTuple):
    """The ownership marker in a storage location. The field names are the stored format.

    * `place`, `store`, `session`: the ids of the location, its owner and the session that wrote the marker.
    * `beats`: how many consecutive heartbeats have found this session's own marker, up to HEARTBEATS_MIN.
    * `metadata`, `seen`: where the store's metadata is and when the marker was written, for operators.
    * `home`: identifies the server's lock file (see `ServerRun`).
    * `is_volatile`: the metadata is kept in memory.
    * `is_disputed`: two servers have found each other's markers.
    * `is_unsettled`: deletes are suspended until the operator decides.
    * `progress`: the value of `MetadataStore.progress` when the marker was written.
    * `ticks`: the session's value of the progress counter (core/clock/ticks.py). It has its own field, because earlier
      releases would compare a value in `progress` with `MetadataStore.progress`.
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


class ServerRun(NamedTuple):
    """The record of the most recent server start: the id of its session, and when it began.

    `home` identifies the server's lock file, and is valid until the machine reboots. Only one server at a time can lock
    that file. If a new server has the same `home` as an earlier server, the earlier server must therefore be dead.
    """

    session: str
    home: str
    since_ms: int


class OwnershipRecord(NamedTuple):
    """The metadata's record of a storage location. The field names are the stored format.

    * `place`: the location's id.
    * `session`, `previous`: the session that took the location over, and the session before it.
    * `location`: the location as it was configured at that time.
    * `unsettled`: the reason why deletes are suspended there, or "".
    * `token`: the value of `--storage.adopt` with which the operator can resume deletes.
    """

    place: str
    session: str
    previous: str = ""
    location: str = ""
    unsettled: str = ""
    token: str = ""


def dump(document: OwnershipMarker | ServerRun | OwnershipRecord) -> str:
    return json.dumps(document._asdict(), indent=1, ensure_ascii=False)


def load(kind: type[T], text: str | bytes) -> T:
    """Parse a JSON document, ignoring fields added by later releases. Raises: ValueError, TypeError."""
    found: dict[str, Any] = json.loads(text)
    if not isinstance(found, dict):
        raise TypeError("expected an object")
    return kind(**{name: value for name, value in found.items() if name in kind._fields})


def parse_marker(text: bytes | None) -> OwnershipMarker | None:
    """Parse an ownership marker, or return None if `text` is None. Raises: UnreadableMark."""
    if text is None:
        return None
    try:
        marker = load(OwnershipMarker, text)
    except (ValueError, TypeError) as error:
        raise UnreadableMark(
            "its identity.json is damaged: restore it, or delete it if the blobs are certainly yours"
        ) from error
    if marker.format > FORMAT:
        raise UnreadableMark("its identity.json was written by a newer version of BleepStore: run that version")
    return marker


def record_key(backend: str) -> str:
    return f"place:{backend}"


__all__ = [
    "RUN",
    "OwnershipMarker",
    "OwnershipRecord",
    "ServerRun",
    "UnreadableMark",
    "dump",
    "load",
    "record_key",
    "parse_marker",
]
