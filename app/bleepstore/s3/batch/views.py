"""The S3 Control operations on batch jobs. `s3/routing/control.py` routes them, and each view authorises itself."""

from __future__ import annotations

import hashlib
import re
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import chain
from typing import Final

from bleepstore.core import tasks
from bleepstore.core.tasks import BATCH
from bleepstore.domain.batch import (
    REASON_MAX_CHARS,
    BadJobRequest,
    Counts,
    InvalidNextToken,
    Job,
    JobStatus,
    NoSuchJob,
    TooManyJobTags,
)
from bleepstore.domain.errors import AccessDenied, InvalidTag, NoSuchBucket, S3NotImplemented
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.tags import validate_tags
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import element, optional, tag_elements
from bleepstore.jobs.batch import progress, records, roles
from bleepstore.s3.batch import definitions, elements, permissions, responses
from bleepstore.s3.batch.permissions import EVERYTHING, Keys
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Rule
from bleepstore.s3.routing.target import CONTROL_PREFIX, query_items
from bleepstore.s3.xml.tree import Element, parse

REQUEST_MAX_BYTES: Final = 32 << 10
PRIORITY_MAX: Final = 2_147_483_647
TAGS_MAX: Final = 50
PAGE_MAX: Final = 1_000

bp = S3Blueprint("jobs")

_JOBS: Final = f"{CONTROL_PREFIX}jobs"
_PATH = re.compile(rf"{_JOBS}(?:/([A-Za-z0-9_-]{{5,36}})(/[a-z]+)?)?")
_ROLE_ARN = re.compile(rf"arn:aws[a-z-]*:iam::{ACCOUNT_ID}:role/(?:[!-~]{{1,511}}/)?[\w+=,.@-]{{1,128}}", re.ASCII)
_NEXT_TOKEN = re.compile(r"[0-9]{15}_[0-9a-f-]{36}")
_SETTINGS: Final = ("ClientRequestToken", "ConfirmationRequired", "Description", "Priority", "RoleArn", "Tags")


def match(method: str, raw_path: str) -> Rule:
    """Return the rule for a request. Raises: S3NotImplemented."""
    if (found := _PATH.fullmatch(raw_path)) is not None:
        path = _JOBS if found[1] is None else f"{_JOBS}/<id>{found[2] or ''}"
        for rule in bp.rules:
            if (rule.method, rule.path) == (method, path):
                return replace(rule, authorises_itself=True)
    raise S3NotImplemented("This is not an operation on batch jobs.")


@bp.post(_JOBS, action="s3:CreateJob")
def create_job(request: S3Request) -> S3Response:
    store, given = request.store, elements.only(_body(request), *definitions.PARTS, *_SETTINGS)
    operation, template, _, _ = definitions.read(given, store)
    priority = elements.number("Priority", elements.need(given, "Priority").text.strip(), PRIORITY_MAX)
    tags, job_id, role_arn = _tags(given), _new_id(request, given), given.word("RoleArn") or ""
    keys = {
        "s3:requestjoboperation": (operation,),
        "s3:requestjobpriority": (str(priority),),
        **permissions.tag_keys(tags),
        **permissions.resource_keys(tags),  # so that one statement can cover tagging a new job and a team's own jobs
    }
    permissions.require(request, "s3:CreateJob", EVERYTHING, keys)
    if tags:
        permissions.require(request, "s3:PutJobTagging", roles.job_arn(store, job_id), keys)
    if not _ROLE_ARN.fullmatch(role_arn):
        raise BadJobRequest(f"RoleArn must be the ARN of a role, which is arn:aws:iam::{ACCOUNT_ID}:role/NAME.")
    job = Job(
        id=job_id,
        fingerprint=hashlib.sha256("".join(sorted(map(elements.rendered, given.children))).encode()).hexdigest(),
        document="".join(elements.rendered(each) for each in given.children if each.name in definitions.PARTS),
        operation=operation,
        role_arn=role_arn,
        role_id=permissions.pass_role(request, role_arn, job_id),
        writer_id=request.principal.writer_id or "",
        priority=priority,
        created_ms=store.now_ms(),
        description=elements.text(given, "Description", 256),
        tags=tags,
        needs_confirmation=elements.flag(given, "ConfirmationRequired"),
    )
    if template.target_bucket is not None:
        try:
            target = store.metadata.bucket(template.target_bucket)
        except NoSuchBucket:
            raise BadJobRequest(f"The target bucket {template.target_bucket} does not exist.") from None
        # The runner takes a target that is newer than the job for another bucket, and the nodes' clocks may differ.
        job = replace(job, created_ms=max(job.created_ms, target.created_ms))
    tasks.announce(store, BATCH)  # first, so that no crash leaves a job without a runner
    records.create(store.metadata, job)
    return responses.result(request, element("JobId", job_id))


@bp.get(f"{_JOBS}/<id>", action="s3:DescribeJob")
def describe_job(request: S3Request) -> S3Response:
    # The checkpoint is read first, because it is removed after the job has ended.
    started = {} if request.principal.is_anonymous else progress.read_all(request.store.metadata)
    job = _job(request)
    return responses.result(
        request, responses.described(job, _counts(job, started), roles.job_arn(request.store, job.id))
    )


@bp.get(_JOBS, action="s3:ListJobs")
def list_jobs(request: S3Request) -> S3Response:
    permissions.require(request, "s3:ListJobs", EVERYTHING, {})
    statuses = {value for name, value in query_items(request.target.raw_query) if name == "jobStatuses"}
    if unknown := statuses - set(JobStatus):
        raise BadJobRequest(f'"{shown(min(unknown))}" is not the status of a job.')
    limit = elements.number("MaxResults", request.query.get("maxResults") or "0", PAGE_MAX) or PAGE_MAX
    token, metadata = request.query.get("nextToken"), request.store.metadata
    if token and not _NEXT_TOKEN.fullmatch(token):
        raise InvalidNextToken
    started = progress.read_all(metadata)
    entries = {
        position: responses.listed(job, _counts(job, started))
        for job in chain(records.unfinished(metadata), records.ended(metadata))
        if (position := f"{job.created_ms:015d}_{job.id}") < (token or "~") and job.status in (statuses or JobStatus)
    }
    page = sorted(entries, reverse=True)[:limit]
    next_token = page[-1] if len(entries) > limit else None
    return responses.result(
        request, optional("NextToken", next_token), "<Jobs>", *map(entries.__getitem__, page), "</Jobs>"
    )


@bp.post(f"{_JOBS}/<id>/status", action="s3:UpdateJobStatus")
def update_job_status(request: S3Request) -> S3Response:
    wanted, reason = request.query.get("requestedJobStatus"), request.query.get("statusUpdateReason") or ""
    if wanted not in (JobStatus.READY, JobStatus.CANCELLED):
        raise BadJobRequest("RequestedJobStatus must be Ready or Cancelled.")
    if reason != shown(reason, REASON_MAX_CHARS):
        raise BadJobRequest(f"StatusUpdateReason must be at most {REASON_MAX_CHARS} printable characters.")
    if wanted == JobStatus.READY:
        job = _update(request, lambda old: records.confirmed(request.store.metadata, old, reason))
    else:
        job = _update(request, lambda old: records.cancelled(old, reason))
    status = element("Status", job.status)
    return responses.result(
        request, element("JobId", job.id), status, optional("StatusUpdateReason", job.status_reason)
    )


@bp.post(f"{_JOBS}/<id>/priority", action="s3:UpdateJobPriority")
def update_job_priority(request: S3Request) -> S3Response:
    priority = elements.number("Priority", request.query.get("priority") or "", PRIORITY_MAX)
    job = _update(request, lambda old: replace(old, priority=priority), {"s3:requestjobpriority": (str(priority),)})
    return responses.result(request, element("JobId", job.id), element("Priority", str(priority)))


@bp.get(f"{_JOBS}/<id>/tagging", action="s3:GetJobTagging")
def get_job_tagging(request: S3Request) -> S3Response:
    return responses.result(request, "<Tags>", tag_elements(_job(request).tags, "member"), "</Tags>")


@bp.put(f"{_JOBS}/<id>/tagging", action="s3:PutJobTagging")
def put_job_tagging(request: S3Request) -> S3Response:
    tags = _tags(elements.only(_body(request), "Tags"))
    _update(request, lambda old: replace(old, tags=tags), permissions.tag_keys(tags))
    return responses.result(request)


@bp.delete(f"{_JOBS}/<id>/tagging", action="s3:DeleteJobTagging")
def delete_job_tagging(request: S3Request) -> S3Response:
    _update(request, lambda old: replace(old, tags=()))
    return responses.result(request)


def _body(request: S3Request) -> Element:
    if request.principal.is_anonymous:
        raise AccessDenied
    return parse(read_all(request.payload, REQUEST_MAX_BYTES), f"{request.rule.operation}Request", REQUEST_MAX_BYTES)


def _tags(given: Element) -> Tags:
    tags = elements.tags(given, "Tags")
    if len(tags) > TAGS_MAX:
        raise TooManyJobTags(f"A job has at most {TAGS_MAX} tags.")
    if len({name.lower() for name, _ in tags}) < len(tags):  # policies could not tell them apart
        raise InvalidTag("The keys of a job's tags must differ in more than case.")
    return validate_tags(tags, TAGS_MAX)


def _new_id(request: S3Request, given: Element) -> str:
    """Derive the job's id from the caller and the token, so that concurrent retries create one job."""
    token = elements.text(given, "ClientRequestToken", 64)
    if not token:
        raise BadJobRequest("CreateJobRequest needs ClientRequestToken.")
    digest = hashlib.sha256(f"{request.principal.caller_id}\n{token}".encode()).digest()
    return str(uuid.UUID(bytes=digest[:16], version=4))


def _job(request: S3Request, keys: Keys | None = None) -> Job:
    """Return the job in the request's path. Raises: AccessDenied, and only then NoSuchJob."""
    if request.principal.is_anonymous:
        raise AccessDenied
    job_id = request.target.raw_path.removeprefix(f"{_JOBS}/").partition("/")[0]
    job = records.find(request.store.metadata, job_id)
    permissions.require_on_job(request, job_id, job, keys or {})
    if job is None:
        raise NoSuchJob
    return job


def _update(request: S3Request, edit: Callable[[Job], Job], keys: Keys | None = None) -> Job:
    return records.update(request.store.metadata, _job(request, keys).id, edit)


def _counts(job: Job, started: Mapping[str, progress.Progress]) -> Counts:
    return started[job.id].task_counts if job.ended_ms is None and job.id in started else job.counts
