"""Background tasks that start only after a feature has been used, so that other servers never import them.

The system property "tasks" lists the names of these tasks. A name is never removed.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.core.leases import upkeep_of
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

if TYPE_CHECKING:
    from bleepstore.core.store import Store

FEED: Final = "feed"  # the task that runs the consumers of the change feed
REPORTS: Final = "reports"
BATCH: Final = "batch"
ORIGINS: Final = "origins"
HISTORY: Final = "history"
CHECK_EVERY_S: Final = 5.0


def announce(store: Store, name: str) -> None:
    """Make every worker run a task: this one immediately, the others within CHECK_EVERY_S, and all after a restart."""
    record(store.metadata, name)
    store.tasks.notice(name)


def record(metadata: MetadataStore, name: str) -> None:
    """Add a task to the list, without starting it in this process."""
    properties.TASKS.update(metadata, lambda names: names if name in names.split() else f"{names} {name}".lstrip())


def drop_history_jobs(metadata: MetadataStore) -> None:
    """Forget all rewinds and forks, which stops the running ones after their current batch."""
    if job_ids := properties.HISTORY_JOBS.as_json().read(metadata):
        for job_id in job_ids:
            delete_history_job(metadata, job_id)
        properties.HISTORY_JOBS.as_json().offer(metadata, {})


def delete_history_job(metadata: MetadataStore, job_id: str) -> None:
    """Delete a job's record and its lease, but not its entry in the list of jobs."""
    for each in (properties.HISTORY_JOB.of(job_id), properties.LEASES.of(history_lease(job_id))):
        if text := each.read(metadata):
            metadata.delete_note(each.name, text)


def history_lease(job_id: str) -> str:
    return f"{HISTORY}.{job_id}"


def watch_announcements(store: Store) -> None:
    """Notice what other processes have announced, for as long as this worker has tasks that wait for that."""
    upkeep, seen = upkeep_of(store), -1

    def check() -> None:
        nonlocal seen
        last_change = upkeep.last_change()
        if store.tasks.on_announcement and last_change != seen:
            with suppress(S3Error):  # the metadata may be unavailable
                for name in properties.TASKS.read(store.metadata).split():
                    store.tasks.notice(name)
                seen = -1 if last_change is None else last_change

    upkeep.listeners.append(check)
    while store.tasks.on_announcement:
        check()
        runtime.sleep(CHECK_EVERY_S)
