"""The background task that runs each job under its lease."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.core import tasks
from bleepstore.core.leases import HeartbeatLease, renewing
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.history import jobs
from bleepstore.history.rounds import Round, Superseded
from bleepstore.runtime.back_off import pause_after

POLL_EVERY_S: Final = 0.5  # a poll reads one system property
LEASE_EVERY_S: Final = 1.0
RETRY_S: Final = (1.0, 15.0)  # the pause after a failure doubles from the first value to the second


def run_forever(store: Store) -> None:
    watched: set[str] = set()
    while not store.retirement.has_begun:
        _poll(store, watched)
        runtime.sleep(POLL_EVERY_S)


def run(store: Store, job_id: str) -> None:
    """Run a job to its end. Raises: as `Round.step`."""
    round_ = Round(store, job_id)
    while not round_.job.has_ended:
        if store.retirement.has_begun:
            raise Superseded
        round_.step()
    jobs.retire(store, job_id)


def _poll(store: Store, watched: set[str]) -> None:
    # Each announcement of the task now causes a poll, so that this worker's new jobs start at once.
    store.unstarted_tasks[tasks.HISTORY] = partial(_poll, store, watched)
    with suppress(S3Error):  # the metadata may be unavailable
        for job_id in set(jobs.running_ids(store)) - watched:
            watched.add(job_id)
            runtime.spawn(_watch, store, job_id, watched)


def _watch(store: Store, job_id: str, watched: set[str]) -> None:
    """Run a job whenever no other process does, until it has ended."""
    lease, failures, is_running = HeartbeatLease(store, tasks.history_lease(job_id)), 0, True
    try:
        while is_running:
            try:
                lease.keep()
                if lease.is_held:
                    with renewing(lease.keep, LEASE_EVERY_S), suppress(Superseded):
                        run(store, job_id)
                if store.retirement.has_begun:
                    lease.release()
                    return
                runtime.sleep(LEASE_EVERY_S)
                is_running = job_id in jobs.running_ids(store)
            except S3Error as error:
                jobs.log.warning("history.postponed", extra={"job": job_id, "reason": error.message})
                runtime.sleep(pause_after(failures := failures + 1, *RETRY_S))
    finally:
        watched.discard(job_id)
