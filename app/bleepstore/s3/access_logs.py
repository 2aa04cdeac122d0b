"""Builds the records of a bucket's server access log.

A record is stored before the last byte of the response is sent. Every response that a client has received therefore has
a record, even if the server is killed immediately afterwards.
Source: "Amazon S3 server access log format", AWS S3 user guide; specs/access-logs.md.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from bleepstore.auth.authz import resource as access
from bleepstore.core.access_logs.config import source_of
from bleepstore.core.access_logs.spool import Spool, SpooledRecord
from bleepstore.core.store import Store
from bleepstore.domain.config.access_logs import ABSENT, DOCUMENT, Record
from bleepstore.domain.names import HOST_ID
from bleepstore.domain.object_records import ObjectRecord
from bleepstore.domain.types import Bucket
from bleepstore.runtime import paced
from bleepstore.s3.access import authorize
from bleepstore.s3.outcome import Outcome, Protocols
from bleepstore.s3.request import Headers, S3Request
from bleepstore.s3.routing.subresources import BUCKET_SUBRESOURCES
from bleepstore.util.signatures import MASK

WEBSITE_OPERATIONS: Final = ("GetWebsiteObject", "HeadWebsiteObject")

# The resource names in AWS's logs that are not simply the sub-resource in upper case.
_BUCKET_RESOURCES = {
    "delete": "MULTI_OBJECT_DELETE",
    "logging": "LOGGING_STATUS",
    "object-lock": "OBJECT_LOCK_CONFIGURATION",
    "ownershipControls": "OWNERSHIP_CONTROLS",
    "policy": "BUCKETPOLICY",
    "policyStatus": "POLICY_STATUS",
    "publicAccessBlock": "PUBLIC_ACCESS_BLOCK",
    "requestPayment": "REQUEST_PAYMENT",
    "versions": "BUCKETVERSIONS",
}
_OBJECT_RESOURCES = {"tagging": "OBJECT_TAGGING"}
# Operations whose resource name cannot be derived from the query string.
_OPERATION_RESOURCES = {
    "PostObject": "OBJECT",
    "ListTagsForResource": "TAGGING",
    "TagResource": "TAGGING",
    "UntagResource": "TAGGING",
}
# These parameters are masked, so that readers of the log cannot reuse a presigned URL.
_SECRETS = frozenset({"signature", "x-amz-signature", "x-amz-security-token"})


def describe(
    bucket: Bucket, raw_target: str, headers: Headers, store: Store, request: S3Request | None, protocols: Protocols
) -> RequestLog | None:
    """Return a `RequestLog`, the object that will write this request's record to the bucket's access log.

    The bucket must have logging enabled. Return None if the server cannot store access logs.

    The parameter `request` supplies details that are not in the headers. It is None if the request was rejected before
    it was fully parsed.
    """
    if (spool := store.access_logs) is None:
        return None
    return RequestLog(
        _spool=spool, _bucket=bucket, _raw_target=raw_target, _headers=headers, _request=request, _protocols=protocols
    )


@dataclass(slots=True, eq=False, repr=False)
class RequestLog:
    """Writes the access log record of one request."""

    _spool: Spool
    _bucket: Bucket
    _raw_target: str
    _headers: Headers
    _request: S3Request | None
    _protocols: Protocols
    _first_byte_s: float | None = None
    _is_stored: bool = False

    def begin(self, outcome: Outcome, whole_bytes: int | None) -> None:
        if self._first_byte_s is not None:
            return
        self._first_byte_s = time.perf_counter()
        if whole_bytes is None:
            self._spool.begin(self._waiting(outcome, self._record(outcome, None, None)))
        else:
            self._store(outcome, whole_bytes)

    def end(self, outcome: Outcome) -> None:
        if not self._is_stored:
            self._store(outcome, outcome.bytes_out)

    def _store(self, outcome: Outcome, sent_bytes: int) -> None:
        self._is_stored = True
        record = self._record(outcome, sent_bytes, time.perf_counter() - outcome.started)
        self._spool.add([self._waiting(outcome, record)])

    def _waiting(self, outcome: Outcome, record: Record) -> SpooledRecord:
        source = source_of(self._bucket, self._bucket.documents[DOCUMENT])
        return SpooledRecord(source, record.time_ms, outcome.request_id, record.line())

    def _record(self, outcome: Outcome, sent_bytes: int | None, seconds: float | None) -> Record:
        headers, request, protocols = self._headers, self._request, self._protocols
        time_ms = int((time.time() - time.perf_counter() + outcome.started) * 1_000)
        name = operation(outcome, self._raw_target, headers)
        return _record(self._bucket, name, time_ms, outcome, headers, self._raw_target, protocols)._replace(
            key=outcome.key or None,
            request_uri=f"{outcome.method} {_without_secrets(self._raw_target)} {protocols.http}",
            status=outcome.status,
            error_code=outcome.code,
            bytes_sent=sent_bytes or None,
            object_size=_object_size(outcome, request),
            total_ms=None if seconds is None else round(seconds * 1_000),
            turn_around_ms=self._turn_around_ms(outcome),
            referer=headers.get("referer") or ABSENT,
            user_agent=headers.get("user-agent") or ABSENT,
            version_id=None if request is None else request.version_id,
            acl_required="Yes" if request is not None and outcome.status < 400 and _needed_acl(request) else None,
        )

    def _turn_around_ms(self, outcome: Outcome) -> int | None:
        """Return the log's turn-around time: the milliseconds from the end of the request to the first response byte.

        Return None if the request had a body, or if the response was never started.
        """
        if self._first_byte_s is None or outcome.bytes_in:
            return None
        return round((self._first_byte_s - outcome.started) * 1_000)


def _without_secrets(raw_target: str) -> str:
    path, separator, query = raw_target.partition("?")
    if not separator:
        return raw_target
    shown = [
        f"{name}={MASK}" if unquote(name).lower() in _SECRETS else f"{name}{equals}{value}"
        for name, equals, value in (parameter.partition("=") for parameter in query.split("&"))
    ]
    return f"{path}?{'&'.join(shown)}"


def _record(
    bucket: Bucket,
    name: str,
    time_ms: int,
    client: Outcome | S3Request,
    headers: Headers,
    raw_target: str,
    protocols: Protocols,
) -> Record:
    """Return an access log record for the operation `name`, with only the bucket, client and time filled in."""
    signature, authentication = _signature(headers, raw_target)
    return Record(
        bucket_owner=bucket.owner_id,
        bucket=bucket.name,
        time_ms=time_ms,
        remote_ip=client.remote_address,
        requester=client.principal.caller_id,
        request_id=client.request_id,
        operation=name,
        host_id=HOST_ID,
        signature_version=signature,
        cipher_suite=protocols.cipher_suite,
        authentication_type=authentication,
        host_header=headers.get("host"),
        tls_version=protocols.tls_version,
        source_region=bucket.region,
    )


def log_objects(request: S3Request, bucket: Bucket, name: str, event: str, objects: Iterable[ObjectRecord]) -> None:
    """Log a record for each object, besides the request's own. The bucket must have access logging."""
    raw_target = f"{request.target.raw_path}?{request.target.raw_query}"
    common = _record(bucket, name, request.store.now_ms(), request, request.headers, raw_target, request.protocols)
    spool, source = request.store.access_logs, source_of(bucket, bucket.documents[DOCUMENT])

    def spooled(each: ObjectRecord) -> SpooledRecord:
        record = common._replace(
            key=each.key,
            version_id=each.version_id,
            status=each.status(event),
            error_code=each.error.code if each.error else None,
            object_size=each.size_bytes,
        )
        return SpooledRecord(source, record.time_ms, record.request_id, record.line())

    if spool is not None:
        spool.add([spooled(each) for each in paced(objects)])


def operation(outcome: Outcome, raw_target: str, headers: Headers) -> str:
    """Return the name that AWS access logs use for the request's operation, such as REST.GET.OBJECT.

    This also works for a request that was rejected before it was routed to an operation.
    """
    method = outcome.method
    if outcome.operation in WEBSITE_OPERATIONS:
        return f"WEBSITE.{method}.OBJECT"
    if method == "OPTIONS":
        return "REST.OPTIONS.PREFLIGHT"
    names = _parameters(raw_target)
    is_copy = method == "PUT" and "x-amz-copy-source" in headers
    if outcome.operation in _OPERATION_RESOURCES:
        return f"REST.{method}.{_OPERATION_RESOURCES[outcome.operation]}"
    if not outcome.key:
        return f"REST.{method}.{_resource(names, _BUCKET_RESOURCES) or 'BUCKET'}"
    if "uploadId" in names:
        if method != "PUT":
            return f"REST.{method}.UPLOAD"
        return "REST.COPY.PART" if is_copy else "REST.PUT.PART"
    resource = _resource(names, _OBJECT_RESOURCES)
    return f"REST.{method}.{resource}" if resource else f"REST.{'COPY' if is_copy else method}.OBJECT"


def _parameters(raw_target: str) -> Collection[str]:
    """Return the names of a request's query parameters."""
    query = raw_target.partition("?")[2]
    return {unquote(parameter.partition("=")[0]) for parameter in query.split("&")} if query else ()


def _resource(names: Collection[str], special_names: dict[str, str]) -> str:
    """Return the name that AWS access logs use for the request's sub-resource, or "" if there is no sub-resource."""
    found = next((name for name in names if name in BUCKET_SUBRESOURCES), "")
    return special_names.get(found) or found.replace("-", "_").upper()


def _signature(headers: Headers, raw_target: str) -> tuple[str | None, str | None]:
    """Return the signature version and authentication type for the access log, or (None, None) if unsigned."""
    authorization = headers.get("authorization") or ""
    if authorization:
        return "SigV4" if authorization.startswith("AWS4-") else "SigV2", "AuthHeader"
    names = {name.lower() for name in _parameters(raw_target)}
    if "x-amz-signature" in names:
        return "SigV4", "QueryString"
    return ("SigV2", "QueryString") if "signature" in names else (None, None)


def _object_size(outcome: Outcome, request: S3Request | None) -> int | None:
    if outcome.object_bytes is not None:
        return outcome.object_bytes
    version = None if request is None else request.version
    return None if version is None or version.is_delete_marker else version.size_bytes


def _needed_acl(request: S3Request) -> bool:
    """Return whether the request's authorisation depended on an ACL.

    This is the case if the caller owns neither the bucket nor the object, and the bucket policy does not allow the
    action.
    """
    bucket, version, principal = request.bucket, request.version, request.principal
    owners = (bucket.owner_id, None if version is None else version.owner_id)
    if not request.enforces_access or principal.id in owners or access.is_enforced(bucket):
        return False
    action = request.rule.action_for(request.query)
    return not access.allows(principal, action, bucket, request.target.key, authorize.PolicyContext(request))
