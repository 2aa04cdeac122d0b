"""The base class for background tasks, which work in batches.

A task runs in only one process at a time: the process that holds its lease, an expiring lock in the metadata.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from bleepstore import runtime
from bleepstore.core.clock.store_clock import Moment, StoreClock
from bleepstore.core.gc.sweep_steps import Step, StepObserver
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataUnavailable

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

BATCH_PAUSE_S = 0.020  # between the batches of a step, so that requests take priority
LEASE_TTL_MS = 60_000
LEASE_EVERY_S = 20.0
READ_ONLY_POLL_S = 1.0


class Background:
    """A background task that runs its steps only while this process holds the task's lease.

    A subclass defines the steps. The constructor's parameter `name` is the name of the lease, and `holder` identifies
    this process as the lease holder. The steps count their work in `report`, which is a dataclass of counters. Use an
    instance from one thread or greenlet at a time.
    """

    steps: Sequence[Step]
    lease_every_s = LEASE_EVERY_S

    def __init__(
        self,
        name: str,
        store: Store,
        holder: str,
        report: DataclassInstance,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] = runtime.sleep,
        watch: StepObserver | None = None,
    ) -> None:
        self._name = name
        self._log = logging.getLogger(f"bleepstore.{name}")
        self._store = store
        self._holder = holder
        self._counts: Any = report
        self._monotonic = monotonic
        self._sleep = sleep
        self._watch = watch
        self._clock = StoreClock(store)
        self._holds_lease = False

    def run_forever(self, stop: Callable[[], bool] = lambda: False) -> None:
        """Run the task's periodic steps until `stop()` returns True. A failed step is retried later.

        The steps run only while this process holds the task's lease, which the loop regularly tries to acquire or
        renew. Nothing runs while the store is read-only (I13).
        """
        lease = Step("lease", self._take_lease, self.lease_every_s)
        while not stop():
            if self._store.why_read_only():
                self._sleep(READ_ONLY_POLL_S)
                continue
            now_s = self._monotonic()
            step = lease
            if self._holds_lease and now_s < lease.due_s:
                step = min(self.steps, key=lambda each: each.due_s)
            wait_s = min(step.due_s, lease.due_s) - now_s
            if wait_s > 0:
                self._sleep(wait_s)
                continue
            result = self._attempt(step, now_s)
            self._attempted(now_s)
            if step is lease:
                self._holds_lease = result
            elif result:
                self._sleep(BATCH_PAUSE_S)

    def _attempt(self, step: Step, now_s: float) -> bool:
        """Run one batch of a periodic step, and schedule the step's next run.

        Return True if more work may remain. Return False if the work is done, or if the batch raised an exception.
        """
        if step.before is None:
            step.before, step.began_s = asdict(self._counts), now_s
        try:
            result = step.run(self._current_moment())
        except Exception as error:
            # Keep the loop alive, so that the work resumes once the fault is gone.
            wait_s = step.postpone(now_s)
            fields = {"step": step.name, "error": type(error).__name__, "retry_s": wait_s, "failures": step.failures}
            # An outage of the metadata is not a fault in the code, so its traceback would tell the operator nothing.
            if isinstance(error, MetadataUnavailable):
                fields["reason"] = error.advice or error.message
            self._log.warning(f"{self._name}.failed", extra=fields, exc_info="reason" not in fields)
            if self._watch is not None:
                self._watch.failed()
            return False
        step.failures = 0
        # A step with more work to do is due again immediately, but it queues behind the steps that are already due.
        step.due_s = now_s if result and step.name != "lease" else now_s + step.every_s
        if not result and step.name != "lease":
            self._finish(step, step.before)
        return result

    def _finish(self, step: Step, before: dict[str, int]) -> None:
        """Update the metrics when a step of the background task has finished its last batch.

        Also log the task's counters that changed during the step. The parameter `before` holds their values at the
        start of the step.
        """
        done = {name: count - before[name] for name, count in asdict(self._counts).items() if count != before[name]}
        if done:
            self._log.info(f"{self._name}.finished", extra={"step": step.name, **done})
        if self._watch is not None:
            self._watch.ran(self._monotonic() - step.began_s)
            for name, count in done.items():
                self._watch.did(name, count)
        step.before = None

    def _current_moment(self) -> Moment:
        """Return the current time, which is passed to `Step.run` each time a step runs."""
        return self._clock.read()

    def _take_lease(self, now: Moment) -> bool:
        holds_lease = self._store.metadata.lease(self._name, self._holder, now.steady_ms, LEASE_TTL_MS)
        if not holds_lease:
            self._lost()
        return holds_lease

    @contextmanager
    def renewing(self) -> Iterator[None]:
        """Keep renewing the lease while the `with` block runs.

        Use this for work that may take longer than the lease lasts. Without renewal, the lease would expire and another
        process would start the same work.
        """
        is_done = False

        def renew() -> None:
            while True:
                runtime.sleep(LEASE_EVERY_S)
                if is_done:
                    return
                with suppress(S3Error):  # the next renewal may succeed
                    self._take_lease(self._clock.read())

        if self._holds_lease:
            runtime.spawn(renew)
        try:
            yield
        finally:
            is_done = True

    def _attempted(self, now_s: float) -> None:
        """Hook for subclasses that is called after every run of a `Step`, whether or not the run succeeded."""

    def _lost(self) -> None:
        """Hook that is called when this process tries to acquire or renew the lease, but another process holds it.

        Subclasses may override this to discard any unfinished work from when this process held the lease.
        """
