"""The documents that record which store owns a storage location.

A storage location ("place" in stored names) is where a backend keeps its blobs: a directory, a database file, a bucket
and prefix, or a container. One document, the ownership marker, is stored in the location itself. The others are named
properties in the metadata:

    location   identity.json: OwnershipMarker           the store that owns the blobs, and how recent its metadata is
    metadata   property "store"                         the store's id: 32 hexadecimal digits, created once
               property "run": ServerRun                the most recent start of a server
               property "place:NAME": OwnershipRecord   where the backend NAME keeps its blobs
               property "ticks"                         a counter that reveals rollbacks: see core/clock/ticks.py

If two servers with separate metadata use one location, the marker is the only document that both can see. Each run of a
server (a "session") has a new id, and the marker names the session that wrote it. The two servers can therefore be told
apart even if their databases are copies of each other.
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
    """A document, stored alongside the blobs, that records which store and server own the storage location.

    The fields are stored by name, so they must not be renamed.

    * `place`: the id of the storage location.
    * `store`: the id of the store that owns the location.
    * `session`: the id of the session (one run of a server) that wrote the marker.
    * `beats`: how many periodic checks in a row found no other session's marker here, up to HEARTBEATS_MIN.
    * `metadata`: where the store keeps its metadata, as information for operators.
    * `seen`: when the marker was written, as information for operators.
    * `home`: identifies the server's lock file (see `ServerRun`).
    * `is_volatile`: the store's metadata is kept in memory.
    * `is_disputed`: two servers have found each other's markers in this location.
    * `is_unsettled`: deletes are suspended until the operator resumes them.
    * `progress`: the counter `MetadataStore.progress` when the marker was written. A lower value in the metadata
      reveals that the metadata was rolled back.
    * `ticks`: a similar counter, for engines that lack `MetadataStore.progress` (core/clock/ticks.py). It needs its own
      field, because earlier releases would compare any value in `progress` with `MetadataStore.progress`.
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
    """The record of the most recent server start: a unique id for this run (`session`), and its start time.

    The field `home` identifies the server's lock file, and remains valid until the machine reboots. Only one server at
    a time can lock that file. If a new server has the same `home` as an earlier server, the earlier server has
    therefore stopped.
    """

    session: str
    home: str
    since_ms: int


class OwnershipRecord(NamedTuple):
    """The metadata's record of a storage location. The fields are stored by name, so they must not be renamed.

    * `place`: the location's id.
    * `session`: the session (one run of a server) that last took ownership of the location.
    * `previous`: the session that owned the location before `session` did.
    * `location`: the location as it was configured when `session` took ownership.
    * `unsettled`: the reason why deletes are suspended in the location, or "" if they are not.
    * `token`: the value that the operator must pass to `--storage.adopt` to resume deletes.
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
