"""Reads and writes the documents that record which store owns a directory or bucket of blobs.

One document, the ownership marker, is stored next to the blobs. The others are stored in the metadata database.
marker.py defines all of them.
"""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable
from typing import Final

from bleepstore.core.ownership.check import StorageLocation
from bleepstore.core.ownership.marker import OwnershipMarker, OwnershipRecord, ServerRun, dump, load, parse_marker
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import STORE_ID_BYTES, MetadataStore
from bleepstore.storage.base import MAIN
from bleepstore.util import syscalls

# After this many heartbeats in a row find its own marker, a server counts as the location's only user.
HEARTBEATS_MIN: Final = 3


class MarkerStore:
    """Reads and writes the documents that record which store owns each storage location.

    A storage location is the directory, bucket or file in which a backend keeps its blobs. There are three documents:

      * The ownership marker is stored in the location, and names the owner.
      * The ownership record is stored in the metadata, and identifies the location that a backend uses.
      * `ServerRun` is stored in the metadata, and identifies the most recent server start.
    """

    def __init__(
        self, metadata: MetadataStore, home: Callable[[], str], seen_as: str, now_ms: Callable[[], int]
    ) -> None:
        self._metadata = metadata
        # Returns a string that identifies the server's lock file. `begin()` calls it for each new `ServerRun`.
        self._home = home
        # Describes where this store keeps its metadata. It is written into each marker, so that the operator of
        # another server can identify the owner.
        self._seen_as = seen_as
        self._now_ms = now_ms

    def store_id(self) -> str:
        unsupported = ServiceUnavailable("The metadata engine does not support system properties.")
        return properties.STORE_ID.update(
            self._metadata, lambda old: old or secrets.token_hex(STORE_ID_BYTES), unsupported
        )

    def begin(self) -> None:
        """Record in the metadata that a new run of the server has begun, with a new random id.

        Call this when a server starts, or after its metadata was rolled back.
        """
        run = dump(ServerRun(secrets.token_hex(8), self._home(), self._now_ms()))
        properties.SESSION.update(self._metadata, lambda _: run)

    def run(self) -> ServerRun:
        """Return the record of the most recent run of a server, creating one if the metadata has none."""
        text = properties.SESSION.text(self._metadata)
        if text is None:
            self.begin()
            text = properties.SESSION.read(self._metadata)
        return load(ServerRun, text)

    def record(self, backend: str) -> OwnershipRecord | None:
        text = properties.OWNERSHIP.of(backend).text(self._metadata)
        return None if text is None else load(OwnershipRecord, text)

    def change(self, backend: str, old: OwnershipRecord | None, new: OwnershipRecord) -> OwnershipRecord:
        """Compare and swap the metadata's record of the storage location that a backend uses.

        `new` is stored only if the current record equals `old`. In either case, return the record that is stored
        afterwards.
        """
        stored = properties.OWNERSHIP.of(backend)
        text = stored.text(self._metadata)
        if (None if text is None else load(OwnershipRecord, text)) == old:
            stored.swap(self._metadata, dump(new), text)
        return self.record(backend) or new

    def known_as(self, location_id: str) -> str | None:
        """Return the name of the backend whose storage location has this id, or None if the metadata knows of none."""
        for name in (MAIN, *self._metadata.backends()):
            record = self.record(name)
            if record is not None and record.place == location_id:
                return name
        return None

    def read_marker(self, location: StorageLocation) -> OwnershipMarker | None:
        """Read the ownership marker, a document next to the blobs that names their owner. Return None if there is none.

        Raises: UnreadableMark, and any error from the backend.
        """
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
        """Write the ownership marker, a document next to the blobs that names this store as their owner.

        `beats`, `is_disputed` and `ticks` set the `OwnershipMarker` fields of the same names.
        """
        marker = OwnershipMarker(
            place=record.place,
            store=self.store_id(),
            session=record.session,
            # If the metadata's change counter is ever lower than the value saved here, the metadata was rolled back.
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
    """Return a string that identifies the server's lock file in `data_dir`, or "" if the file cannot be identified.

    The string stays the same until the machine reboots. Each server stores it in the metadata at start-up, as
    `ServerRun.home`. A server that holds the lock then knows that any earlier server with the same string has stopped,
    because two servers cannot lock the same file at once.
    """
    if data_dir is None or (boot_id := syscalls.kernel_boot_id()) is None:
        return ""
    try:
        lock = os.stat(os.path.join(data_dir, ".lock"))
    except OSError:
        return ""
    return f"{boot_id}:{lock.st_dev}:{lock.st_ino}"
