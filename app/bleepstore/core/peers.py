"""Coordinates a server's startup with other servers that share its metadata."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from typing import Final, Self

from bleepstore.core.clock.ticks import TICK_S, Ticks
from bleepstore.core.ownership.check import PlaceForeign, StorageLocation
from bleepstore.metadata.base import MetadataStore

LEASE: Final = "start"
LEASE_TTL_MS: Final = 10_000  # if a server is killed during startup, the next server waits at most this long
POLL_S: Final = 0.25
LEASE_WAIT_MAX_S: Final = 60.0  # after waiting this long, a server starts without the lease
SILENCE_S: Final = 3 * TICK_S  # if the tick counter does not change for this long, no other server is running


class Peers:
    """A context manager that holds a lease in the metadata during startup, so that only one server starts at a time.

    Servers that share their metadata must also share their storage. Without the lease, two servers could initialise a
    new store at the same time, and each could record its own disk as the place where the store's blobs are kept.
    """

    def __init__(self, metadata: MetadataStore, now_ms: Callable[[], int], sleep: Callable[[float], object]) -> None:
        self._metadata = metadata
        self._now_ms = now_ms
        self._sleep = sleep
        self._holder = secrets.token_hex(8)

    def __enter__(self) -> Self:
        for _ in range(round(LEASE_WAIT_MAX_S / POLL_S)):
            if self._lease(LEASE_TTL_MS):
                break
            self._sleep(POLL_S)
        return self

    def __exit__(self, *_: object) -> None:
        self._lease(0)

    def are_running(self) -> bool:
        """Return whether another running server uses the same metadata.

        Every running server regularly increments a counter in the metadata, like a heartbeat. This method waits for
        that counter to change. If no other server is running, the call takes SILENCE_S seconds.
        """
        ticks = Ticks(self._metadata)
        before = ticks.read()
        for _ in range(round(SILENCE_S / POLL_S)):
            self._sleep(POLL_S)
            self._lease(LEASE_TTL_MS)  # this commit also makes an idle server advance the counter
            if ticks.read() != before:
                return True
        return False

    def _lease(self, ttl_ms: int) -> bool:
        return self._metadata.lease(LEASE, self._holder, self._now_ms(), ttl_ms)


def unshared_storage_error(location: StorageLocation, theirs: str) -> PlaceForeign:
    """Return the startup error for a server that shares other servers' metadata but not their storage.

    `location` is this server's storage location. `theirs` describes the location that the other servers use.
    """
    return PlaceForeign(
        "The storage is not the one that the other servers use.",
        f"another server is running with this metadata, but its storage ({theirs}) is not what this server finds "
        f"at {location}. Servers that share metadata must also share storage: with a local disk each, they could "
        "not read each other's objects. Nothing was changed. Mount the same directory on all of them, use a storage "
        "service (storage.backend: aws, gcp or azure), or run only one server.",
    )
