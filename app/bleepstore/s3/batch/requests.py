"""Makes a job's S3 requests, in the name of its role.

They go through a `Pipeline` that differs from the server's only in how it authenticates. Policies, locks, quotas,
encryption, events, access logs and the audit log therefore apply as they do to a client.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple
from urllib.parse import quote

from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.batch import REPLICATE, Job, JobFailed, Location, Report, Task, TaskResult
from bleepstore.domain.errors import NoSuchKey, NoSuchVersion, S3Error
from bleepstore.domain.principals import Principal
from bleepstore.jobs.batch import roles
from bleepstore.jobs.batch.session import Block, RequestFailed, Target
from bleepstore.s3 import internal_client, slashes
from bleepstore.s3.batch import definitions
from bleepstore.s3.batch.operations import Header
from bleepstore.s3.outcome import Recorder
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.routed import Routed
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Level, Rule
from bleepstore.s3.routing.target import parse_target
from bleepstore.s3.settings import Settings

# Policies that demand Signature Version 4 in a header are satisfied, as they are by AWS's own requests.
_HEADERS: Final = (("authorization", "AWS4-HMAC-SHA256"), ("user-agent", "bleepstore-batch"))


class Server(NamedTuple):
    """The parts of the server's own pipeline that a job's requests share."""

    store: Store
    router: Router
    record: Recorder
    everybody: Principal | None = None  # the principal of all requests, if authentication is disabled


class RoleSession:
    """Implements `jobs.batch.session.Session`."""

    def __init__(self, server: Server, job: Job) -> None:
        try:
            _, self._template, self.source, self.report = definitions.of_job(job, server.store)
        except S3Error as error:  # for example, the job names a storage class that has since been removed
            raise JobFailed(error.code, error.message) from None
        bucket = self._template.target_bucket
        self.target = None if bucket is None else Target(bucket, self._template.target_prefix)
        self._server = server
        self._job = job
        self._cached: tuple[int, Pipeline] | None = None  # with the generation of identities that it reflects

    def run(self, task: Task) -> TaskResult:
        template, headers = self._template, self._template.headers
        rule = _REPLICATE if self._job.operation == REPLICATE else None
        try:
            # A copy gets the key that its source is stored under, however the manifest spells that.
            task = task._replace(key=slashes.stored_key(self._server.store, task.bucket, task.key))
            target = _target(*task, template.subresource)
            if template.target_bucket is not None:
                headers += (("x-amz-copy-source", target),)
                target = _target(template.target_bucket, template.target_prefix + task.key)
            self._send(template.method, target, (*headers, *self._precondition(task)), template.body, rule)
        except RequestFailed as error:
            return error.result
        except S3Error as error:  # the role or the object could not be looked up
            return TaskResult(error.status, error.code, error.message)
        return TaskResult(200)

    def read(self, location: Location, start: int, max_bytes: int) -> Block:
        headers = [("range", f"bytes={start}-{start + max_bytes - 1}")]
        if location.etag is not None:
            headers.append(("if-match", f'"{location.etag}"'))
        try:
            found, data = self._send("GET", _target(location.bucket, location.key, location.version_id), headers)
        except RequestFailed as error:
            if error.result.status == 416:  # the object is empty
                return Block(b"", location.etag or "", 0)
            raise
        size_bytes = found.get("content-range", f"/{len(data)}").rpartition("/")[2]
        return Block(data, found["etag"].strip('"'), int(size_bytes))

    def write(self, report: Report, key: str, body: bytes, content_type: str) -> None:
        headers = [("content-type", content_type), *_owner_header(report.expected_owner)]
        self._send("PUT", _target(report.bucket, key), headers, body)

    def require(self, action: str, bucket: str, key: str | None, expected_owner: str | None) -> None:
        level = Level.BUCKET if key is None else Level.OBJECT
        rule = Rule(
            operation="CheckJobPermission",
            method="GET",
            level=level,
            action=action,
            effect=Effect.READ,
            view=lambda _: S3Response(),
        )
        self._send("GET", _target(bucket, key or ""), _owner_header(expected_owner), rule=rule)

    def _precondition(self, task: Task) -> list[Header]:
        """Keep a copy of an object onto itself from undoing a client's write in the meantime (I11)."""
        if self.target != Target(task.bucket, "") or task.version_id is not None:
            return []
        current = self._server.store.metadata.look_up(task.bucket, task.key).version
        return [] if current is None or current.is_delete_marker else [("if-match", f'"{current.etag}"')]

    def _send(
        self, method: str, target: str, headers: Iterable[Header], body: bytes = b"", rule: Rule | None = None
    ) -> tuple[dict[str, str], bytes]:
        """Return the headers and the body of the response. `rule` is for an operation that clients cannot call."""
        incoming = internal_client.unsigned(method, target, (*_HEADERS, *headers), body)
        routed = None if rule is None else Routed(*parse_target(target, "", ()), rule)
        try:
            response = internal_client.send(self._pipeline(), incoming, routed)
        except internal_client.Refused as error:
            code = error.code or "InternalError"
            raise RequestFailed(TaskResult(error.status, code, error.reason or code)) from None
        return response.headers, response.read()

    def _pipeline(self) -> Pipeline:
        """Return a pipeline with the role's present rights, so that a change to them applies to the next task."""
        store, router, record, everybody = self._server
        generation = store.metadata.identities_generation()
        if self._cached is None or self._cached[0] != generation or generation & 1:
            principal = everybody or roles.assume(store, self._job)
            settings = Settings(enforces_access=everybody is None)
            self._cached = generation, Pipeline(router, DisabledAuthenticator(principal), store, settings, record)
        return self._cached[1]


def _initiate_replication(request: S3Request) -> S3Response:
    from bleepstore.replication.sender import replicate_version  # most jobs do not need the replication client

    # The route does not look up the version, because the pipeline would not check the action on a delete marker.
    found = lookup.version(request.store, request.bucket.name, request.key, request.version_id)
    if found.version is None:
        raise NoSuchKey if request.version_id is None else NoSuchVersion
    replicate_version(request.store, found.bucket, found.version)
    return S3Response()


_REPLICATE: Final = Rule(
    operation="InitiateReplication",
    method="POST",
    level=Level.OBJECT,
    action="s3:InitiateReplication",
    effect=Effect.WRITE,
    view=_initiate_replication,
    parameters=frozenset({"versionId"}),
)


def _target(bucket: str, key: str, version_id: str | None = None, subresource: str = "") -> str:
    query = "&".join(filter(None, (subresource, version_id and f"versionId={quote(version_id)}")))
    return internal_client.target(bucket, key, query)


def _owner_header(expected_owner: str | None) -> list[Header]:
    return [] if expected_owner is None else [("x-amz-expected-bucket-owner", expected_owner)]
