"""Batch jobs: their definition, states, progress and errors.

Source: "Performing object operations in bulk with Batch Operations", AWS S3 user guide; specs/batch-jobs.md.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass
from typing import Final, NamedTuple

from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import shown
from bleepstore.domain.types import Tags

SERVICE_NAME: Final = "batchoperations.s3.amazonaws.com"
REPLICATE: Final = "S3ReplicateObject"
TASKS_MAX: Final = 100_000_000  # in one job
REASON_MAX_CHARS: Final = 256


class JobStatus(enum.StrEnum):
    NEW = "New"
    PREPARING = "Preparing"
    SUSPENDED = "Suspended"
    READY = "Ready"
    ACTIVE = "Active"
    PAUSING = "Pausing"  # never entered, but clients may filter by it
    PAUSED = "Paused"
    COMPLETING = "Completing"
    COMPLETE = "Complete"
    CANCELLING = "Cancelling"
    CANCELLED = "Cancelled"
    FAILING = "Failing"
    FAILED = "Failed"


UNPREPARED: Final = (JobStatus.NEW, JobStatus.PREPARING)
RUNNABLE: Final = (JobStatus.READY, JobStatus.ACTIVE, JobStatus.PAUSED)
# The states in which only the report remains to be written, and the final state that follows each.
ENDING: Final = {
    JobStatus.COMPLETING: JobStatus.COMPLETE,
    JobStatus.CANCELLING: JobStatus.CANCELLED,
    JobStatus.FAILING: JobStatus.FAILED,
}


class Task(NamedTuple):
    bucket: str
    key: str
    version_id: str | None = None


class TaskResult(NamedTuple):
    status: int  # of HTTP
    code: str = ""  # the S3 error code, if the task failed
    message: str = "Successful"


class Location(NamedTuple):
    """An object that a job reads. If `etag` is set, the object must have it."""

    bucket: str
    key: str
    version_id: str | None = None
    etag: str | None = None


class Manifest(NamedTuple):
    """A list of tasks: a CSV file with the columns `fields`, or the manifest.json of an inventory."""

    location: Location
    is_inventory: bool
    fields: tuple[str, ...] = ()  # empty means Bucket, Key and optionally VersionId


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The objects of a generated manifest. An empty tuple or None sets no condition."""

    bucket: str
    expected_owner: str | None = None
    prefixes: tuple[str, ...] = ()
    suffixes: tuple[str, ...] = ()
    substrings: tuple[str, ...] = ()
    storage_classes: tuple[str, ...] = ()
    replication_statuses: tuple[str, ...] = ()
    only_replicable: bool = False
    created_after_s: int | None = None
    created_before_s: int | None = None
    larger_than_bytes: int | None = None
    smaller_than_bytes: int | None = None


class Report(NamedTuple):
    """The destination of a completion report."""

    bucket: str
    prefix: str  # empty, or ends with "/"
    only_failures: bool
    expected_owner: str | None = None


class Counts(NamedTuple):
    succeeded: int = 0
    failed: int = 0
    active_ms: int = 0

    @property
    def done(self) -> int:
        return self.succeeded + self.failed


class Failure(NamedTuple):
    code: str
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    id: str
    fingerprint: str  # of the CreateJob request, to tell a retry from another request with the same token
    document: str  # the request's Operation, Manifest or ManifestGenerator, and Report, as XML
    operation: str
    role_arn: str
    role_id: str  # empty if the job was created without authentication
    writer_id: str  # the creator, whose quota is charged for the job's writes
    priority: int
    created_ms: int
    epoch: str = ""  # see jobs/batch/records.py
    description: str = ""
    tags: Tags = ()
    needs_confirmation: bool = False
    status: JobStatus = JobStatus.NEW
    status_reason: str = ""
    suspended_ms: int | None = None
    suspended_cause: str = ""
    ended_ms: int | None = None
    total: int = 0  # the number of tasks, known once the job is prepared
    counts: Counts = Counts()  # set when the job ends; until then, see jobs/batch/progress.py
    failures: tuple[Failure, ...] = ()


class JobFailed(Exception):
    """A fault that ends the whole job, because a retry would not help."""

    def __init__(self, code: str, reason: str) -> None:
        super().__init__(reason)
        self.failure = Failure(code, shown(reason, REASON_MAX_CHARS))


class BadJobRequest(S3Error):
    code, status, default = "BadRequestException", 400, "The request is not valid."


class TokenReused(S3Error):
    code, status, default = "IdempotencyException", 400, "This ClientRequestToken was used for a different request."


class InvalidNextToken(S3Error):
    code, status, default = "InvalidNextTokenException", 400, "The NextToken is not one that ListJobs returned."


class WrongJobStatus(S3Error):
    code, status, default = "JobStatusException", 400, "The job's status does not allow this change."


class NoSuchJob(S3Error):
    code, status, default = "NotFoundException", 404, "The job does not exist."


class TooManyJobs(S3Error):
    code, status, default = "TooManyRequestsException", 429, "There are too many unfinished jobs."


class TooManyJobTags(S3Error):
    code, status, default = "TooManyTagsException", 400, "The job has too many tags."
