"""The background task that runs each job under its lease. The lease only avoids duplicate work: rounds do the fencing."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from contextlib import suppress
from math import inf
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.durable_jobs.rounds import Superseded
from bleepstore.core.leases import HeartbeatLease, renewing
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.system_property import Property
from bleepstore.runtime.back_off import pause_after

POLL_EVERY_S: Final = 0.5  # a poll reads one system property
LOOK_EVERY_S: Final = 30.0  # at all jobs, in case a change was missed
LEASE_EVERY_S: Final = 1.0


class DurableJob(ABC):
    """What one process knows about a job."""

    retry_s = 1.0, 15.0  # the pause after a failure doubles from the first value to the second

    def __init__(self, store: Store, lease_name: str) -> None:
        self.store, self.lease_name = store, lease_name
        self.due_s = 0.0
        self.failures = 0  # in a row
        self._lease = HeartbeatLease(store, lease_name)
        self._is_running = False

    @abstractmethod
    def wait_s(self) -> float:
        """Return the seconds until a round is due. Return `inf` if none will be, unless the job changes."""

    @abstractmethod
    def work(self) -> None:
        """Run a round. Raises: Superseded. After any other error, a later round tries again."""

    @abstractmethod
    def log_postponed(self, error: Exception) -> None: ...

    def start_if_due(self) -> None:
        is_due = not self._is_running and self.store.monotonic() >= self.due_s
        if is_due and not self.store.mode.refusal(Effect.CHANGE | Effect.TASK):
            self._is_running, self.due_s = True, inf
            self.store.tasks.run(self.lease_name, Effect.NONE, self._run)

    def step(self) -> float:
        """Run a round if one is due and the lease is free. Return the seconds until the next step."""
        if (wait_s := self.wait_s()) > 0:
            return wait_s
        if not self.keep_lease():
            return LEASE_EVERY_S
        try:
            with renewing(self._lease.keep, LEASE_EVERY_S), suppress(Superseded):
                self.work()
        finally:
            self._lease.release()
        return 0.0

    def keep_lease(self) -> bool:
        """Take or renew the lease. Return False if another process has it, or if this one must not work."""
        self._lease.keep()
        return self._lease.is_held

    def _run(self) -> None:
        wait_s = LEASE_EVERY_S
        try:
            wait_s, self.failures = self.step(), 0
        except Exception as error:
            self.log_postponed(error)
            self.failures += 1
            wait_s = pause_after(self.failures, *self.retry_s)
        finally:
            self._is_running, self.due_s = False, min(self.due_s, self.store.monotonic() + wait_s)


class JobKind(NamedTuple):
    task: str  # as in `core.tasks`
    signal: Property[str]  # changes whenever a job is added, or gets something to do
    find: Callable[[Store], Iterable[DurableJob]]  # the jobs that have not ended


class Runner:
    def __init__(self, store: Store, kind: JobKind) -> None:
        self._store, self._kind = store, kind
        self._jobs: dict[str, DurableJob] = {}
        self._seen: str | None = None
        self._look_s = 0.0

    def run_forever(self) -> None:
        while not self._store.mode.is_retired:
            self.poll()
            runtime.sleep(POLL_EVERY_S)

    def poll(self) -> None:
        store, kind = self._store, self._kind
        # Each announcement of the task now causes a poll, so that this worker's new jobs start at once.
        store.tasks.on_announcement[kind.task] = self.poll
        with suppress(S3Error):  # the metadata may be unavailable
            signal = kind.signal.text(store.metadata)
            if signal != self._seen or store.monotonic() >= self._look_s:
                found = list(kind.find(store))
                self._jobs = {each.lease_name: self._jobs.get(each.lease_name, each) for each in found}
                for job in self._jobs.values():
                    if signal != self._seen or not job.failures:
                        job.due_s = 0.0
                self._seen, self._look_s = signal, store.monotonic() + LOOK_EVERY_S
        for job in self._jobs.values():
            job.start_if_due()
