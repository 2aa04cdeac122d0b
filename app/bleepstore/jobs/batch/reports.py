"""Writes a job's completion report: CSV files while the job runs, and manifest.json when it ends.

    PREFIX/job-ID/results/CREATED_MS-FIRST_TASK-STATUS-MD5.csv
    PREFIX/job-ID/manifest.json

The name of a result file holds everything that manifest.json says about it, so the checkpoint need not list the files.
"""

from __future__ import annotations

import csv
import hashlib
import io
import json
import re
from collections.abc import Iterator, Sequence
from typing import Final

from bleepstore import runtime
from bleepstore.core.iterate import versions_of
from bleepstore.core.store import Store
from bleepstore.domain.batch import REASON_MAX_CHARS, Job, JobFailed, Report, Task, TaskResult
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.names import shown
from bleepstore.jobs.batch.progress import ResultFile
from bleepstore.jobs.batch.session import Session, failing_job
from bleepstore.jobs.reports.csv_cells import key_cell, text_cell

FORMAT: Final = "Report_CSV_20180820"
# AWS's schema names ErrorCode before HTTPStatusCode, but its rows have them the other way round. So do these.
SCHEMA: Final = "Bucket, Key, VersionId, TaskStatus, ErrorCode, HTTPStatusCode, ResultMessage"

_FILE_NAME = re.compile(r"[0-9]+-(succeeded|failed)-([0-9a-f]{32})\.csv")


def require_writable(session: Session, job: Job, report: Report) -> None:
    """Check that the role may write the report, so that no task runs whose result would be lost. Raises: JobFailed."""
    with failing_job(f"Writing the report to {report.bucket}"):
        for key in (_manifest_key(job, report), f"{_results_prefix(job, report)}{0:09d}-succeeded-{0:032d}.csv"):
            session.require("s3:PutObject", report.bucket, key, report.expected_owner)


def row(task: Task, result: TaskResult) -> str:
    """Return a task's line. No cell begins with a character that makes a spreadsheet evaluate it."""
    message = shown(result.message, REASON_MAX_CHARS).encode("ascii", "backslashreplace").decode()
    status = "failed" if result.code else "succeeded"
    cells = (task.bucket, key_cell(task.key), key_cell(task.version_id or ""), status, result.status, result.code)
    line = io.StringIO()  # as at AWS, a cell is quoted only if it has to be
    csv.writer(line, lineterminator="\n").writerow((*cells, text_cell(message)))
    return line.getvalue()


def files(
    job: Job, report: Report, first_task: int, succeeded: Sequence[str], failed: Sequence[str]
) -> Iterator[ResultFile]:
    """Yield the files for the rows of consecutive tasks."""
    for status, rows in (("succeeded", () if report.only_failures else succeeded), ("failed", failed)):
        if text := "".join(rows):
            md5 = hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()
            yield ResultFile(f"{_results_prefix(job, report)}{first_task:09d}-{status}-{md5}.csv", text)


def write_files(session: Session, report: Report, unwritten: Sequence[ResultFile]) -> None:
    """Raises: JobFailed, ServiceUnavailable."""
    with failing_job(f"Writing the report to {report.bucket}"):
        for key, text in unwritten:
            session.write(report, key, text.encode(), "text/csv")


def write_manifest(store: Store, session: Session, job: Job, report: Report, expected_files: int) -> None:
    """Write manifest.json. Raises: ServiceUnavailable; JobFailed, also if result files have been deleted."""
    try:
        results = list(_results(store, job, report))
    except NoSuchBucket as error:
        raise JobFailed(error.code, f"Writing the report to {report.bucket}: {error.message}") from None
    text = (
        f'{{"Format":"{FORMAT}","ReportCreationDate":"{iso_date(store.now_ms())}",'
        f'"Results":[{",".join(results)}],"ReportSchema":"{SCHEMA}"}}\n'
    )
    with failing_job(f"Writing the report to {report.bucket}"):
        session.write(report, _manifest_key(job, report), text.encode(), "application/json")
    if len(results) != expected_files:
        reason = f"The job wrote {expected_files} result files, but the report's bucket now has {len(results)}."
        raise JobFailed("ReportIncomplete", reason)


def folder(job: Job, report: Report) -> str:
    return f"{report.prefix}job-{job.id}/"


def _results(store: Store, job: Job, report: Report) -> Iterator[str]:
    """Yield each result file's entry for manifest.json, as JSON."""
    prefix = _results_prefix(job, report)
    for version in runtime.paced(versions_of(store.metadata, report.bucket, prefix)):
        name = _FILE_NAME.fullmatch(version.key, len(prefix))
        if name is not None and version.is_current and not version.is_delete_marker:
            entry = {"TaskExecutionStatus": name[1], "Bucket": report.bucket, "MD5Checksum": name[2]}
            yield json.dumps(entry | {"Key": version.key}, separators=(",", ":"))


def _manifest_key(job: Job, report: Report) -> str:
    return f"{folder(job, report)}manifest.json"


def _results_prefix(job: Job, report: Report) -> str:
    # The time distinguishes this job from an expired one that had the same token, and therefore the same id.
    return f"{folder(job, report)}results/{job.created_ms}-"
