"""The documents that record which store owns a storage location.

A storage location is where a backend keeps its blobs: a directory, a database file, a bucket and prefix, or a
container. In the stored documents, the word for a storage location is "place".

The ownership marker (`OwnershipMarker`) is kept in the location itself, as identity.json. It says which store owns the
blobs and how recent that store's metadata is. The other documents are kept in the metadata, as system properties:

    Property                        Content
    "store"                         the store's id: 32 hexadecimal digits, created once
    "run" (ServerRun)               the most recent start of a server
    "place:NAME" (OwnershipRecord)  where the backend NAME keeps its blobs
    "ticks"                         a counter that reveals rollbacks: see core/clock/ticks.py

If two servers with separate metadata use one location, the marker is the only document that both can see. Each run of a
server (a "session") has a new id, and the marker names the session that wrote it. The two servers can therefore be told
apart even if their databases are copies of each other.
"""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple

FORMAT: Final = 1


class UnreadableMark(ValueError):
    """The ownership marker is damaged, or was written by a newer release."""


class OwnershipMarker(NamedTuple):
    """A document, stored alongside the blobs, that records which store and server own the storage location.

    The fields are stored by name, so they must not be renamed.
    """

    place: str  # the id of the storage location
    store: str  # the id of the store that owns the location
    session: str  # the id of the session (one run of a server) that wrote the marker
    format: int = FORMAT
    # A copy of the counter `MetadataStore.progress`, taken when the marker was written. If the counter is later found
    # to be lower than this copy, the metadata has been rolled back.
    progress: int = 0
    # The number of periodic checks in a row that found no other session's marker here. Counting stops at
    # HEARTBEATS_MIN, which is enough to treat the server as the location's only user.
    beats: int = 0
    metadata: str = ""  # for operators: where the store keeps its metadata
    seen: str = ""  # for operators: when the marker was written
    home: str = ""  # identifies the server's lock file (see `ServerRun`)
    is_volatile: bool = False  # the metadata is kept in memory
    is_disputed: bool = False  # two servers have found each other's markers in this location
    is_unsettled: bool = False  # deletes are suspended until the operator resumes them
    # Reveals rollbacks on engines that lack `MetadataStore.progress` (see core/clock/ticks.py). It cannot share the
    # field `progress`, because earlier releases would mistake it for a copy of the engine's counter.
    ticks: int = 0
    # The id of the cluster into which `bleepstore cluster init` has converted the store. Such a marker has the format 2,
    # so that releases without this field refuse it too.
    cluster: str = ""
    timeline: str = ""  # set in the cold tier of a tiered store (tiering/ownership.py), also with the format 2
    newest_file: str = ""  # in a cold tier: the last file of the history when `timeline` began


class ServerRun(NamedTuple):
    """The record of the most recent server start: a unique id for this run (`session`), and its start time.

    `home` identifies the lock file that the server holds while it runs. Only one server can hold that lock at a time,
    so a new server that has the same `home` knows that the recorded server has stopped.
    """

    session: str
    home: str  # "<boot id>:<device>:<inode>", so it changes when the machine reboots; "" if unknown
    since_ms: int


class OwnershipRecord(NamedTuple):
    """The metadata's record of a storage location. The fields are stored by name, so they must not be renamed.

    * `place`: the location's id.
    * `session`: the session (one run of a server) that last took ownership of the location.
    * `previous`: the session that owned the location before `session` did.
    * `location`: the location as it was configured when `session` took ownership.
    * `unsettled`: the reason why deletes are suspended in the location, or "" if they are not.
    * `token`: the value that the operator must pass to `--storage.adopt` to resume deletes.
    * `earlier`: the sessions that owned the location before, separated by spaces, with the latest last. They are
      recorded only if the marker has several copies, because a copy on a disk that was away names one of them.
    """

    place: str
    session: str
    previous: str = ""
    location: str = ""
    unsettled: str = ""
    token: str = ""
    earlier: str = ""

    def is_late(self, marker: OwnershipMarker) -> bool:
        """Return whether `marker` was written by a session that preceded this record's session."""
        return marker.session == self.previous or marker.session in self.earlier.split()


def dump(document: OwnershipMarker | ServerRun | OwnershipRecord) -> str:
    return json.dumps(document._asdict(), indent=1, ensure_ascii=False)


def load[T: (OwnershipMarker, ServerRun, OwnershipRecord)](kind: type[T], text: str | bytes) -> T:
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
    if marker.cluster:
        raise UnreadableMark(
            "this store has been converted into a cluster: start it with the `cluster` settings of that cluster's node"
        )
    if marker.timeline:
        raise UnreadableMark("this is the cold tier of a store with storage.backend: tiered")
    if marker.format > FORMAT:
        raise UnreadableMark("its identity.json was written by a newer version of BleepStore: run that version")
    return marker
