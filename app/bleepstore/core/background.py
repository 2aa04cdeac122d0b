"""The base class for background tasks, which work in batches while their process holds a lease (leases.py)."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Protocol, TypedDict, Unpack

from bleepstore import runtime
from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.leases import LEASE_EVERY_S, TaskLease, renewing, upkeep_of
from bleepstore.core.mode import Effect, Retired
from bleepstore.core.store import Store
from bleepstore.core.task_runner import MODE_POLL_S
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.runtime.back_off import pause_after

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

BATCH_PAUSE_S = 0.020  # between the batches of a step, so that requests take priority
BACKOFF_MIN_S = 5.0
BACKOFF_MAX_S = 300.0
BUSY_AFTER_S = 1.0  # a step that has run for this long has found work, so the lease is renewed early
REST_AFTER_S = 60.0
REST_MAX_S = 55.0


class StepObserver(Protocol):
    """Receives a task's metrics. A run of a step consists of all its batches, until it has no work left."""

    def ran(self, seconds: float) -> None: ...
    def failed(self) -> None: ...
    def did(self, action: str, count: int) -> None: ...


class Options(TypedDict, total=False):
    """The optional arguments of every background task."""

    monotonic: Callable[[], float]
    sleep: Callable[[float], object]
    watch: StepObserver | None


@dataclass(slots=True)
class Rest:
    """Lets a step skip its runs, for REST_MAX_S at a time, once the metadata has not changed for REST_AFTER_S.

    `has_news` looks for work that no commit announces. Only an engine that numbers its commits lets steps rest.
    """

    has_news: Callable[[], bool] = lambda: False
    _last_change: int | None = None
    _changed_s: float = 0.0
    _ran_s: float = 0.0

    def skips(self, last_change: int | None, now_s: float) -> bool:
        if last_change is None or last_change != self._last_change:
            self._last_change, self._changed_s = last_change, now_s
        elif self._ran_s - self._changed_s >= REST_AFTER_S and now_s - self._ran_s < REST_MAX_S and not self.has_news():
            return True
        self._ran_s = now_s
        return False


@dataclass(slots=True)
class Step:
    """A periodic step of background work. `run(now)` processes one batch, and returns whether more may remain."""

    name: str
    run: Callable[[Moment], bool]
    every_s: float
    duration_s: Callable[[], float] = lambda: 0.0  # returns the least time from the last batch's start to the next
    rest: Rest | None = None
    due_s: float = 0.0
    failures: int = 0
    before: dict[str, int] | None = None  # the report's counters at the start of the current run
    began_s: float = 0.0  # when the current run started

    def postpone(self, now_s: float) -> float:
        """Schedule a retry after a failure. Return the delay in seconds, which doubles up to BACKOFF_MAX_S."""
        self.failures += 1
        wait_s = pause_after(self.failures, BACKOFF_MIN_S, BACKOFF_MAX_S)
        self.due_s = now_s + wait_s
        return wait_s


class Background:
    """Runs a task's steps while this process holds `lease`. If that is None, every process runs them.

    A subclass defines the steps. They count their work in `report`, a dataclass of counters, which become metrics after
    each batch. Use an instance from one thread or greenlet at a time.
    """

    steps: Sequence[Step]
    logs_counters = True  # at the end of each run of a step

    def __init__(
        self, name: str, store: Store, lease: TaskLease | None, report: DataclassInstance, **options: Unpack[Options]
    ) -> None:
        self.name = name
        self._log = logging.getLogger(f"bleepstore.{name}")
        self._store = store
        self._lease = lease
        self._lease_every_s = LEASE_EVERY_S if lease is None else lease.every_s
        self._lease_step = Step("lease", self._keep_lease, self._lease_every_s)
        self._was_idle = False  # when the loop last asked for the lease
        self._holds_lease = False
        self._is_in_batch = False
        self._counts = report
        self._published = asdict(report)
        self._monotonic = options.get("monotonic", time.monotonic)
        self._sleep = options.get("sleep", runtime.sleep)
        self._watch = options.get("watch")
        self._clock = StoreClock(store)
        self._upkeep = upkeep_of(store)

    def run_forever(self, stop: Callable[[], bool] = lambda: False) -> None:
        """Run the task's periodic steps until `stop()` returns True or the worker retires. A failed step is retried.

        The loop regularly tries to acquire or renew the lease. Nothing runs while the store is read-only (I13).
        """
        lease, mode = self._lease_step, self._store.mode
        lease.due_s = 0.0
        mode.on_retire.append(self._retire)
        while not (stop() or mode.is_retired):
            if mode.refusal(Effect.CHANGE):
                self._sleep(MODE_POLL_S)
                continue
            now_s = self._monotonic()
            step = lease
            is_near = lease.due_s - now_s <= self._lease_every_s / 100  # not worth a wake-up of its own
            if is_near or (self._holds_lease and self._was_idle and self._is_busy(now_s)):
                lease.due_s = now_s
            if self._holds_lease and now_s < lease.due_s:
                step = min(self.steps, key=lambda each: each.due_s)
            wait_s = min(step.due_s, lease.due_s) - now_s
            if wait_s > 0:
                self._sleep(wait_s)
                continue
            self._is_in_batch = True
            result = self._attempt(step, now_s)
            self._is_in_batch = False
            step.due_s = max(step.due_s, now_s + step.duration_s())
            self._publish_counters()
            self._attempted(now_s)
            if step is lease:
                self._holds_lease = result
            elif result:
                self._sleep(BATCH_PAUSE_S)
        if mode.is_retired:
            self._retire()

    def renewing(self) -> AbstractContextManager[None]:
        """Keep renewing the lease during a long batch, so that no other process starts the same work."""
        if not self._holds_lease:
            return nullcontext()
        return renewing(lambda: self._take_lease(self._current_moment()), self._lease_every_s / 4)

    def _retire(self) -> None:
        """Give up the lease. During a batch, `run_forever` does that afterwards."""
        if self._holds_lease and not self._is_in_batch:
            self._holds_lease = False
            if self._lease is not None:
                with suppress(S3Error):  # the lease then expires
                    self._lease.release(self._current_moment())

    def _attempt(self, step: Step, now_s: float) -> bool:
        """Run one batch of a periodic step, and schedule the step's next run.

        Return True if more work may remain. Return False if the work is done, or if the batch raised an exception.
        """
        is_new_run = step.before is None
        if step.before is None:
            step.before, step.began_s = asdict(self._counts), now_s
        try:
            if is_new_run and step.rest is not None and step.rest.skips(self._upkeep.last_change(), now_s):
                step.before, step.due_s = None, now_s + step.every_s
                return False
            is_lease = step is self._lease_step
            result = step.run(
                self._upkeep.shared("clock", self._current_moment) if is_lease else self._current_moment()
            )
        except Retired:
            return False
        except Exception as error:
            # Keep the loop alive, so that the work resumes once the fault is gone.
            wait_s = step.postpone(now_s)
            fields = {"step": step.name, "error": type(error).__name__, "retry_s": wait_s, "failures": step.failures}
            # An outage of the metadata is not a fault in the code, so its traceback would tell the operator nothing.
            if isinstance(error, MetadataUnavailable):
                fields["reason"] = error.advice or error.message
            self._log.warning(f"{self.name}.failed", extra=fields, exc_info="reason" not in fields)
            if self._watch is not None:
                self._watch.failed()
            return False
        step.failures = 0
        # A step with more work to do is due again immediately, but it queues behind the steps that are already due.
        step.due_s = now_s if result and step is not self._lease_step else now_s + step.every_s
        if not result and step is not self._lease_step:
            self._finish(step, step.before)
        return result

    def _finish(self, step: Step, before: dict[str, int]) -> None:
        """Record the end of a step's run, and log the counters that differ from their values `before` the run."""
        done = {name: count - before[name] for name, count in asdict(self._counts).items() if count != before[name]}
        if done and self.logs_counters:
            self._log.info(f"{self.name}.finished", extra={"step": step.name, **done})
        if self._watch is not None:
            self._watch.ran(self._monotonic() - step.began_s)
        step.before = None

    def _publish_counters(self, *, with_zeros: bool = False) -> None:
        """Add the new work to the metrics. Prometheus sees a series' first increase only if it starts with a zero."""
        if self._watch is not None:
            before, self._published = self._published, asdict(self._counts)
            for name, count in self._published.items():
                if with_zeros or count != before[name]:
                    self._watch.did(name, count - before[name])

    def _current_moment(self) -> Moment:
        """Return the time to pass to `Step.run`."""
        return self._clock.read()

    def _is_busy(self, now_s: float) -> bool:
        return any(each.before is not None and now_s - each.began_s >= BUSY_AFTER_S for each in self.steps)

    def _keep_lease(self, now: Moment) -> bool:
        self._was_idle = not self._is_busy(self._monotonic())
        holds_lease = self._take_lease(now, is_idle=self._was_idle)
        if self._lease is not None:
            self._lease_step.every_s = min(self._lease_every_s, self._lease.again_s)
        return holds_lease

    def _take_lease(self, now: Moment, *, is_idle: bool = False) -> bool:
        holds_lease = self._lease is None or self._lease.take(now, is_idle=is_idle)
        if not holds_lease:
            self._lost()
        return holds_lease

    def _attempted(self, now_s: float) -> None:
        """Hook that is called after every batch, whether or not it succeeded."""

    def _lost(self) -> None:
        """Hook that is called whenever this process is refused the lease. A subclass discards unfinished work here."""
