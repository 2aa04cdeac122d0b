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
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.system_property import Property
from bleepstore.runtime.back_off import pause_after

POLL_EVERY_S: Final = 0.5  # a poll reads one system property
LOOK_EVERY_S: Final = 30.0  # at all jobs, in case a change was missed
LEASE_EVERY_S: Final = 1.0
RETRY_S: Final = (1.0, 15.0)  # the pause after a failure doubles from the first value to the second


class DurableJob(ABC):
    """What one process knows about a job."""

    def __init__(self, store: Store, lease_name: str) -> None:
        self.store, self.lease_name = store, lease_name
        self.due_s = 0.0
        self._lease = HeartbeatLease(store, lease_name)
        self._is_running = False
        self._failures = 0

    @abstractmethod
    def wait_s(self) -> float:
        """Return the seconds until a round is due. Return `inf` if none will be, unless the job changes."""

    @abstractmethod
    def work(self) -> None:
        """Run a round. Raises: Superseded; S3Error if a later round may succeed."""

    @abstractmethod
    def log_postponed(self, error: S3Error) -> None: ...

    def start_if_due(self) -> None:
        if not (self._is_running or self.store.retirement.has_begun) and self.store.monotonic() >= self.due_s:
            self._is_running, self.due_s = True, inf
            runtime.spawn(self._run)

    def step(self) -> float:
        """Run a round if one is due and the lease is free. Return the seconds until the next step."""
        if (wait_s := self.wait_s()) > 0:
            return wait_s
        self._lease.keep()
        if not self._lease.is_held:
            return LEASE_EVERY_S
        try:
            with renewing(self._lease.keep, LEASE_EVERY_S), suppress(Superseded):
                self.work()
        finally:
            self._lease.release()
        return 0.0

    def _run(self) -> None:
        wait_s = LEASE_EVERY_S
        try:
            wait_s, self._failures = self.step(), 0
        except S3Error as error:
            self.log_postponed(error)
            self._failures += 1
            wait_s = pause_after(self._failures, *RETRY_S)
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
        while not self._store.retirement.has_begun:
            self.poll()
            runtime.sleep(POLL_EVERY_S)

    def poll(self) -> None:
        store, kind = self._store, self._kind
        # Each announcement of the task now causes a poll, so that this worker's new jobs start at once.
        store.unstarted_tasks[kind.task] = self.poll
        with suppress(S3Error):  # the metadata may be unavailable
            signal = kind.signal.text(store.metadata)
            if signal != self._seen or store.monotonic() >= self._look_s:
                found = list(kind.find(store))
                self._jobs = {each.lease_name: self._jobs.get(each.lease_name, each) for each in found}
                self._seen, self._look_s = signal, store.monotonic() + LOOK_EVERY_S
                for job in self._jobs.values():
                    job.due_s = 0.0
        for job in self._jobs.values():
            job.start_if_due()
