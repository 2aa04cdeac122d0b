"""Lists the tasks of a generated manifest, straight from the bucket."""

from __future__ import annotations

import os.path
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.core import lookup
from bleepstore.core.store import Store
from bleepstore.domain.batch import REPLICATE, Job, JobFailed, Selection, Task, TaskResult
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import Bucket, Version, VersionQuery
from bleepstore.jobs.batch import reports
from bleepstore.jobs.batch.manifests import Entry
from bleepstore.jobs.batch.progress import Cursor
from bleepstore.jobs.batch.session import RequestFailed, Session, failing_job
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.replication import sender
else:
    sender = LazyModule("bleepstore.replication.sender")

PAGE_ROWS: Final = 500
LEFT_OUT: Final = TaskResult(412, "ObjectNewerThanJob", "The object was written after the job was created.")


class LeftOut(Task):
    """A listed object that gets no task. It is reported with the result LEFT_OUT (I18)."""

    __slots__ = ()


def entries(store: Store, session: Session, job: Job, selection: Selection, after: Cursor) -> Iterator[Entry]:
    """Yield the entries that follow `after`: versions for a replication job, and current objects for any other.

    Objects that were written after the job's creation are left out. Otherwise a job would act on objects that nobody
    has confirmed, and a copy within one bucket would never end. Raises: JobFailed, ServiceUnavailable.
    """
    has_versions = job.operation == REPLICATE
    prefix = os.path.commonprefix(selection.prefixes)  # noqa: RUF071 - keys are not paths
    while True:
        _require_listing(session, selection, "s3:ListBucketVersions" if has_versions else "s3:ListBucket")
        query = VersionQuery(
            bucket=selection.bucket, prefix=prefix, delimiter="", after=after.key, after_version_id=after.version_id,
            limit=PAGE_ROWS,
        )  # fmt: skip
        try:
            bucket, page = store.metadata.bucket(selection.bucket), store.metadata.list_versions(query)
        except NoSuchBucket as error:
            raise JobFailed(error.code, f"Listing {selection.bucket}: {error.message}") from None
        lookup.require_indexed(bucket)
        for version in runtime.paced(page.entries):
            assert isinstance(version, Version), "a listing that is not brief has whole rows"
            version_id = version.version_id if has_versions else None
            after = after._replace(key=version.key, version_id=version_id)
            is_listed = has_versions or (version.is_current and not version.is_delete_marker)
            if not (is_listed and _matches(selection, bucket, version)) or lookup.is_hidden(store, bucket, version):
                yield None, after
            elif version.modified_ms <= job.created_ms:
                yield Task(selection.bucket, version.key, version_id), after
            elif _needs_no_task(store, session, job, version):
                yield None, after
            else:
                after = after._replace(line=after.line + 1)
                yield LeftOut(selection.bucket, version.key, version_id), after
        if not page.is_truncated:
            return


def oldest_first(tasks: Iterable[Task]) -> list[Task]:
    """Reverse the listed versions of each key, because most replicas are ordered by their arrival."""
    return [task for _, versions in groupby(tasks, lambda task: task.key) for task in reversed(list(versions))]


def _needs_no_task(store: Store, session: Session, job: Job, version: Version) -> bool:
    """Return whether a version that is newer than the job is its own output, or is being replicated anyway."""
    report, target, key = session.report, session.target, version.key
    if report and report.bucket == version.bucket and key.startswith(reports.folder(job, report)):
        return True
    if target and target.bucket == version.bucket and target.prefix and key.startswith(target.prefix):
        original = key.removeprefix(target.prefix)
        found = store.metadata.look_up(version.bucket, original).version if original else None
        return found is not None and not found.is_delete_marker and found.size_bytes == version.size_bytes
    return job.operation == REPLICATE and _replication_status(version) in ("PENDING", "COMPLETED")


def _require_listing(session: Session, selection: Selection, action: str) -> None:
    """Check that the role may list the bucket, or have it listed in an inventory, which is what AWS requires."""
    with failing_job(f"Listing {selection.bucket} (with {action} or s3:PutInventoryConfiguration)"):
        try:
            session.require(action, selection.bucket, None, selection.expected_owner)
        except RequestFailed:
            session.require("s3:PutInventoryConfiguration", selection.bucket, None, selection.expected_owner)


def _matches(selection: Selection, bucket: Bucket, version: Version) -> bool:
    key, size_bytes, created_s = version.key, version.size_bytes, version.modified_ms // 1000
    return (
        key.startswith(selection.prefixes or "")
        and key.endswith(selection.suffixes or "")
        and any(each in key for each in selection.substrings or ("",))
        and (not selection.storage_classes or version.storage_class in selection.storage_classes)
        and (selection.created_after_s is None or created_s > selection.created_after_s)
        and (selection.created_before_s is None or created_s < selection.created_before_s)
        and (selection.larger_than_bytes is None or size_bytes > selection.larger_than_bytes)
        and (selection.smaller_than_bytes is None or size_bytes < selection.smaller_than_bytes)
        and (not selection.replication_statuses or _replication_status(version) in selection.replication_statuses)
        and (not selection.only_replicable or sender.is_eligible(bucket, version))
    )


def _replication_status(version: Version) -> str:
    return version.attributes.replication_status or "NONE"
