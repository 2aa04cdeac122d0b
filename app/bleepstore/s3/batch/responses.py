"""Renders the responses of the operations on jobs."""

from __future__ import annotations

from bleepstore.domain.batch import Counts, Job
from bleepstore.domain.dates import iso_date
from bleepstore.domain.xml_text import HEAD, boolean, element, optional
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.xml.control import NAMESPACE


def result(request: S3Request, *fragments: str) -> S3Response:
    root = f"{request.rule.operation}Result"
    return xml_response(f'{HEAD}<{root} xmlns="{NAMESPACE}">{"".join(fragments)}</{root}>'.encode())


def described(job: Job, counts: Counts, arn: str) -> str:
    failures = "".join(
        f"<member>{element('FailureCode', code)}{element('FailureReason', reason)}</member>"
        for code, reason in job.failures
    )
    return (
        f"<Job>{_summary(job, counts)}{element('JobArn', arn)}{element('RoleArn', job.role_arn)}{job.document}"
        f"{boolean('ConfirmationRequired', job.needs_confirmation)}{optional('StatusUpdateReason', job.status_reason)}"
        f"<FailureReasons>{failures}</FailureReasons>"
        f"{_date('SuspendedDate', job.suspended_ms)}{optional('SuspendedCause', job.suspended_cause)}</Job>"
    )


def listed(job: Job, counts: Counts) -> str:
    return f"<member>{_summary(job, counts)}{element('Operation', job.operation)}</member>"


def _summary(job: Job, counts: Counts) -> str:
    return (
        f"<JobId>{job.id}</JobId>{optional('Description', job.description)}<Priority>{job.priority}</Priority>"
        f"<Status>{job.status}</Status>{_date('CreationTime', job.created_ms)}{_date('TerminationDate', job.ended_ms)}"
        f"<ProgressSummary><TotalNumberOfTasks>{job.total}</TotalNumberOfTasks>"
        f"<NumberOfTasksSucceeded>{counts.succeeded}</NumberOfTasksSucceeded>"
        f"<NumberOfTasksFailed>{counts.failed}</NumberOfTasksFailed>"
        f"<Timers><ElapsedTimeInActiveSeconds>{counts.active_ms // 1000}</ElapsedTimeInActiveSeconds></Timers>"
        "</ProgressSummary>"
    )


def _date(name: str, moment_ms: int | None) -> str:
    return "" if moment_ms is None else element(name, iso_date(moment_ms))
