"""The leases that choose one process for a piece of background work. core/DESIGN.md says when to use each kind."""

from __future__ import annotations

import fcntl
import json
import os
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final, Protocol

from bleepstore import runtime
from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock, boot_id
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.core.upkeep import Upkeep
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.features.upkeep import Renewal
from bleepstore.util import file_modes

LEASE_TTL_MS = 60_000
LEASE_EVERY_S = 20.0
HEARTBEAT_TTL_S: Final = 10.0
HEARTBEAT_EVERY_S: Final = 3.0
ERROR_MAX_CHARS: Final = 500


class TaskLease(Protocol):
    """A lease that `Background` holds for as long as it can."""

    every_s: float  # how often to call `take`
    again_s: float  # how soon after its last call, if that is sooner

    def take(self, now: Moment, *, is_idle: bool = False) -> bool:
        """Acquire or renew the lease, and return whether this process holds it.

        If the task `is_idle`, the renewal may wait until little of the lease is left.
        """

    def release(self, now: Moment) -> None:
        """Give up the lease, so that another process can take it at once."""


class ExpiringLease:
    """A row in the metadata that expires by the store's clock. `holder` identifies this process.

    If the task `writes_dates`, a machine whose clock is far ahead of another's does not take the lease, because the
    dates would lie in the future.
    """

    def __init__(self, store: Store, name: str, holder: str, *, writes_dates: bool = False) -> None:
        self.every_s = self.again_s = LEASE_EVERY_S
        self._upkeep = upkeep_of(store)
        self._upkeep.propose_clock = StoreClock(store).propose
        store.mode.on_retire.append(lambda: self._upkeep.withdraw(name, holder))
        self._store = store
        self._name = name
        self._holder = holder
        self._writes_dates = writes_dates

    def take(self, now: Moment, *, is_idle: bool = False) -> bool:
        if self._writes_dates and now.is_ahead:
            self._upkeep.withdraw(self._name, self._holder)
            self.again_s = self.every_s
            return False
        spare_s = self.every_s / 2 if is_idle else LEASE_TTL_MS / 1_000 - self.every_s
        answer = self._upkeep.keep(Renewal(self._name, self._holder, now.steady_ms, LEASE_TTL_MS), spare_s)
        self.again_s = answer.again_s
        return answer.is_held

    def release(self, now: Moment) -> None:
        self._upkeep.withdraw(self._name, self._holder)
        self._store.metadata.lease(self._name, self._holder, now.steady_ms, 0)


class FileLease:
    """A lock on the file `.lock` in a directory, once that exists. The kernel releases it when its holder ends."""

    def __init__(self, directory: str, every_s: float) -> None:
        self.every_s = self.again_s = min(every_s, LEASE_EVERY_S)
        self._directory = directory
        self._held_fd: int | None = None

    def take(self, now: Moment, *, is_idle: bool = False) -> bool:
        if self._held_fd is None and os.path.isdir(self._directory):
            fd = file_modes.open_file(os.path.join(self._directory, ".lock"), os.O_RDWR)
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self._held_fd = fd
            except OSError as error:
                os.close(fd)
                if not isinstance(error, BlockingIOError):
                    raise
        return self._held_fd is not None

    def release(self, now: Moment) -> None:
        fd, self._held_fd = self._held_fd, None
        if fd is not None:
            os.close(fd)


class HeartbeatLease:
    """A lease that changes hands within seconds and needs no shared clock.

    Two machines can disagree by a minute on when an `ExpiringLease` ends, and events must not wait so long after a
    crash. This lease is a system property that its holder keeps rewriting:

        {"holder": [MACHINE, PID, TOKEN] or null, "beat": 17, "error": "the reason for a failure that persists"}

    Another process takes over when it has seen the same text for HEARTBEAT_TTL_S on its own monotonic clock. If the
    holder was a process on the same machine and no longer exists, it takes over immediately.
    """

    def __init__(self, store: Store, name: str, effect: Effect = Effect.CHANGE) -> None:
        self._effect = effect
        self.error = ""  # published with the next renewal
        self._store = store
        self._stored = properties.LEASES.of(name)
        self._holder: list[object] = [_machine(), os.getpid(), secrets.token_hex(4)]
        self._seen: str | None = None
        self._seen_s = 0.0
        self._renewed_s: float | None = None
        self._abstains_until_s = 0.0
        self._beat = 0

    @property
    def is_held(self) -> bool:
        return self._renewed_s is not None and self._store.monotonic() - self._renewed_s < HEARTBEAT_TTL_S

    def keep(self) -> None:
        """Renew the lease if that is due, or take it if it is free. Call this about once a second."""
        if self._store.mode.refusal(self._effect):
            self._renewed_s = None
            return
        if self._store.mode.is_retired:
            if self._renewed_s is not None:
                self.release()
            return
        started_s = self._store.monotonic()
        if self._renewed_s is not None and started_s - self._renewed_s < HEARTBEAT_EVERY_S:
            return
        if started_s < self._abstains_until_s:
            return
        text = self._stored.text(self._store.metadata)
        if text != self._seen:
            self._seen, self._seen_s = text, self._store.monotonic()
        is_taken = False
        if not text or started_s - self._seen_s >= HEARTBEAT_TTL_S or self._may_replace(json.loads(text)["holder"]):
            is_taken = self._write(self._holder, text)
        self._renewed_s = started_s if is_taken else None

    def release(self, abstain_s: float = 0.0) -> None:
        """Give up the lease, and leave it to other processes for `abstain_s`."""
        self._renewed_s, self._abstains_until_s = None, self._store.monotonic() + abstain_s
        text = self._stored.text(self._store.metadata)
        if text and json.loads(text)["holder"] == self._holder:
            self._write(None, text)

    def _write(self, holder: list[object] | None, expected: str | None) -> bool:
        self._beat += 1
        text = json.dumps({"holder": holder, "beat": self._beat, "error": self.error[:ERROR_MAX_CHARS]})
        return self._stored.swap(self._store.metadata, text, expected)

    def _may_replace(self, holder: list[object] | None) -> bool:
        if holder is None or holder == self._holder:
            return True
        machine, pid, _ = holder
        return machine == self._holder[0] and not os.path.exists(f"/proc/{pid}")


def upkeep_of(store: Store) -> Upkeep:
    """Return the object that keeps this process's expiring leases."""
    return store.upkeep or Upkeep(store.metadata, store.monotonic)


@contextmanager
def renewing(renew: Callable[[], object], every_s: float) -> Iterator[None]:
    """Call `renew` regularly in the background while the `with` block runs."""
    is_done = False

    def repeat() -> None:
        runtime.sleep(every_s)
        while not is_done:
            with suppress(S3Error):  # the next renewal may succeed
                renew()
            runtime.sleep(every_s)

    runtime.spawn(repeat)
    try:
        yield
    finally:
        is_done = True


def last_error(store: Store, name: str) -> str:
    """Return the reason why a consumer is failing, or "" if it is not. The reason can be a few seconds old."""
    text = properties.LEASES.of(name).text(store.metadata)
    return str(json.loads(text)["error"]) if text else ""


def _machine() -> str:
    """Return a name that two processes share only if their process ids are comparable."""
    with suppress(OSError):
        return f"{boot_id()}/{os.getuid()}/{os.readlink('/proc/self/ns/pid')}"
    return secrets.token_hex(8)
