"""Reads and writes the documents that record which store owns a storage location. marker.py defines them.

Ownership markers are stored in the storage locations. The other documents are stored in the metadata.
"""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable
from typing import Final

from bleepstore.core.ownership.check import StorageLocation
from bleepstore.core.ownership.marker import (
    RUN,
    OwnershipMarker,
    OwnershipRecord,
    ServerRun,
    dump,
    load,
    parse_marker,
    record_key,
)
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import STORE_ID_BYTES, STORE_NOTE, MetadataStore, attempts_at
from bleepstore.storage.base import MAIN

# After this many heartbeats in a row find its own marker, a server counts as the location's only user.
HEARTBEATS_MIN: Final = 3


class MarkerStore:
    """Reads and writes ownership markers, ownership records and the current session.

    `home` is called when a session begins, and returns the value for `ServerRun.home`. `seen_as` describes where this
    store's metadata is. It is written into each marker, so that the operator of another server can identify the owner.
    """

    def __init__(
        self, metadata: MetadataStore, home: Callable[[], str], seen_as: str, now_ms: Callable[[], int]
    ) -> None:
        self._metadata = metadata
        self._home = home
        self._seen_as = seen_as
        self._now_ms = now_ms

    def store_id(self) -> str:
        found = self._metadata.note(STORE_NOTE)
        if found is None:
            self._metadata.put_note(STORE_NOTE, secrets.token_hex(STORE_ID_BYTES), None)
            found = self._metadata.note(STORE_NOTE)
        if found is None:
            raise ServiceUnavailable("The metadata engine does not support system properties.")
        return found

    def begin(self) -> None:
        """Begin a new session. Call this when a server starts, or after its metadata was rolled back."""
        run = dump(ServerRun(secrets.token_hex(8), self._home(), self._now_ms()))
        for _ in attempts_at("the store's session"):
            if self._metadata.put_note(RUN, run, self._metadata.note(RUN)):
                return

    def run(self) -> ServerRun:
        """Return the most recent session, beginning one if there is none."""
        text = self._metadata.note(RUN)
        if text is None:
            self.begin()
            text = self._metadata.note(RUN) or ""
        return load(ServerRun, text)

    def record(self, backend: str) -> OwnershipRecord | None:
        text = self._metadata.note(record_key(backend))
        return None if text is None else load(OwnershipRecord, text)

    def change(self, backend: str, old: OwnershipRecord | None, new: OwnershipRecord) -> OwnershipRecord:
        """Replace a backend's ownership record with `new`, if it still equals `old`. Return the record now stored."""
        name = record_key(backend)
        text = self._metadata.note(name)
        if (None if text is None else load(OwnershipRecord, text)) == old:
            self._metadata.put_note(name, dump(new), text)
        return self.record(backend) or new

    def known_as(self, location_id: str) -> str | None:
        """Return the name of the backend whose location has this id, or None if the id is not on record."""
        for name in (MAIN, *self._metadata.backends()):
            record = self.record(name)
            if record is not None and record.place == location_id:
                return name
        return None

    def read_marker(self, location: StorageLocation) -> OwnershipMarker | None:
        """Read a location's marker, if it has one. Raises: UnreadableMark, and any error from the backend."""
        return parse_marker(location.storage.read_mark())

    def write(
        self,
        location: StorageLocation,
        record: OwnershipRecord,
        *,
        beats: int,
        is_disputed: bool = False,
        ticks: int = 0,
    ) -> None:
        """Write a location's ownership marker, which names this store as the owner.

        The marker also records the metadata's progress counter, so that a later rollback of the metadata can be
        detected.
        """
        marker = OwnershipMarker(
            place=record.place,
            store=self.store_id(),
            session=record.session,
            progress=self._metadata.progress(),
            beats=min(beats, HEARTBEATS_MIN),
            metadata=self._seen_as,
            seen=time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(self._now_ms() / 1_000)),
            home=self.run().home,
            is_volatile=self._metadata.is_volatile,
            is_disputed=is_disputed,
            is_unsettled=bool(record.unsettled),
            ticks=ticks,
        )
        location.storage.write_mark(dump(marker).encode())


def home_in(data_dir: str | None) -> str:
    """Return a string that identifies the lock file in `data_dir` until the machine reboots, or "" if that fails.

    The string is stored as `ServerRun.home`. Only one server at a time can lock the file, so a new server that finds
    its own string there knows that the earlier server is dead.
    """
    if data_dir is None:
        return ""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
            boot_id = file.read().strip()
        lock = os.stat(os.path.join(data_dir, ".lock"))
    except OSError:
        return ""
    return f"{boot_id}:{lock.st_dev}:{lock.st_ino}"
