"""Builds the responses for S3 errors."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING
from urllib.parse import quote

from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import (
    Denial,
    InvalidAccessKeyId,
    InvalidRequest,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    PreconditionFailed,
    S3Error,
    SignatureDoesNotMatch,
)
from bleepstore.domain.identity_errors import SessionEnded
from bleepstore.domain.names import ERROR_HEADER, HOST_ID
from bleepstore.domain.principals import Principal
from bleepstore.s3 import request_filters, xml
from bleepstore.s3.outcome import Outcome
from bleepstore.s3.request import Headers, S3Response
from bleepstore.s3.routing.routed import Api, Incoming
from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX, MINIO_ADMIN_PATHS

if TYPE_CHECKING:
    from bleepstore.s3.access.rate_limits import FailureLimit

BUCKET_REGION = "x-amz-bucket-region"


_WRITE_CONDITIONS = ("If-None-Match", "If-Match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time")


NOT_SIGNED_FOR_MINIO_ADMIN = (
    "Requests to MinIO's admin API must be signed for no region, because a bucket can also be called minio. Omit the "
    "region, as mc does: MinioAdmin(endpoint=…, credentials=…)."
)
_MISROUTED_ADMIN_ERRORS = (NoSuchBucket, MethodNotAllowed)


class ErrorResponder:
    """Turns S3 errors into responses.

    If a `FailureLimit` is given, failed authentication attempts are counted. A client address that has had too many
    failures then gets SlowDown instead of the original error.
    """

    def __init__(self, store: Store, failures: FailureLimit | None) -> None:
        self._store = store
        self._failures = failures

    def respond(self, error: S3Error, incoming: Incoming, outcome: Outcome, api: Api | None) -> S3Response:
        """Record an error in `outcome` and return the error response.

        The response uses the error format of `api`, or S3's format if `api` is None.
        """
        record_signer(error, outcome, self._store)
        if self._failures is not None:
            error = self._failures.judge(error, outcome.remote_address)
        error = unless_unknown(error, self._store)
        outcome.fail_with(error)
        if api is not None:
            return api.wire.rejection(error, incoming, outcome.request_id)
        add_context(error, incoming.headers, outcome)
        region = "" if error.status == 304 else self._region(error, outcome, incoming)
        return render_error(error, incoming, outcome.request_id, region)

    def _region(self, error: S3Error, outcome: Outcome, incoming: Incoming) -> str:
        """Return the region that clients must sign for, to be included in an error response.

        This lets a client that is configured for the wrong region learn the right one. Return "" unless the request
        names a bucket and the server can confirm that it exists.
        """
        if not outcome.bucket or isinstance(error, NoSuchBucket) or outcome.method == "OPTIONS":
            return ""
        if outcome.has_bucket and self._store.region:
            return self._store.region
        if error.status >= 500:
            return ""  # skip the bucket lookup, because the metadata engine may be what failed
        try:
            bucket = lookup.bucket(self._store, outcome.bucket)
        except S3Error:
            return ""  # the client gets the original error
        if documents.ACCESS_LOG in bucket.documents and not outcome.has_bucket:
            # The request was rejected before the bucket lookup, but it still belongs in the bucket's access log.
            from bleepstore.s3 import access_logs

            outcome.access_log = access_logs.describe(
                bucket, incoming.raw_target, incoming.headers, self._store, None, incoming.protocols
            )
        if documents.METRICS in bucket.documents and not outcome.has_bucket:
            outcome.filters = request_filters.matcher(bucket, None)
        return self._store.region or bucket.region


def with_hint(error: S3Error, incoming: Incoming) -> S3Error:
    """Replace `error` with a helpful one if the request was probably meant for MinIO's admin API or for Iceberg.

    An admin request that is signed with a region is mistaken for an S3 request to a bucket called "minio". The
    replacement error tells the client to sign without a region. For other requests, return `error` unchanged.
    """
    is_for_admin = incoming.raw_target.startswith(MINIO_ADMIN_PATHS) and "authorization" in incoming.headers
    if is_for_admin and isinstance(error, _MISROUTED_ADMIN_ERRORS):
        return InvalidRequest(NOT_SIGNED_FOR_MINIO_ADMIN)
    target = incoming.raw_target
    if "/v1/config?warehouse=" in target or (incoming.method == "POST" and target.endswith("/v1/oauth/tokens")):
        return InvalidRequest(f"The URI of the Iceberg catalogue is this server's address with {ICEBERG_PREFIX[:-1]}.")
    return error


def render_error(error: S3Error, incoming: Incoming, request_id: str, region: str) -> S3Response:
    """Render an error as a response. `region` is the region that the client must sign for, or an empty string."""
    headers = list(error.headers)
    if error.status == 304:
        return S3Response(304, headers)
    if region:
        headers.append((BUCKET_REGION, region))
    if incoming.method == "HEAD":
        if ERROR_HEADER in incoming.headers:
            headers.append((ERROR_HEADER, f"{error.code} {quote(error.message, errors='replace')}"))
        return S3Response(error.status, [*headers, ("Content-Type", "application/xml")])
    resource = incoming.raw_target.partition("?")[0]
    document = xml.results.error(error, resource=resource, request_id=request_id, host_id=HOST_ID)
    return S3Response(error.status, [*headers, ("Content-Type", "application/xml")], document)


def record_signer(error: S3Error, outcome: Outcome, store: Store) -> None:
    """If a request was rejected for a wrong signature or a key that no longer works, record the key's ID for the logs.

    Only IDs that the server knows are recorded. An unknown ID could be a secret key that a user sent as the ID by
    mistake.
    """
    access_key = error.fields.get("AWSAccessKeyId", "")
    if not access_key or not outcome.principal.is_anonymous:
        return
    why = ""
    if isinstance(error, SessionEnded):
        why = "the session has ended"
    elif isinstance(error, InvalidAccessKeyId):
        with suppress(S3Error):
            why = store.identities().why_refused(access_key)
    if why:
        outcome.denial = Denial("", "", why)
    if why or isinstance(error, SignatureDoesNotMatch):
        outcome.principal = Principal("", access_key=access_key)


def add_context(error: S3Error, headers: Headers, outcome: Outcome) -> None:
    """Add details to the fields of an error's XML response, without overwriting fields that are already set.

    Depending on the error, the detail is the missing bucket, the missing key, or the precondition header that failed.
    """
    if isinstance(error, NoSuchBucket) and outcome.bucket:
        error.fields.setdefault("BucketName", outcome.bucket)
    elif isinstance(error, NoSuchKey | NoSuchVersion) and outcome.key:
        error.fields.setdefault("Key", outcome.key)
    elif isinstance(error, PreconditionFailed):
        named = next((name for name in _WRITE_CONDITIONS if name.lower() in headers), None)
        if named is not None:
            error.fields.setdefault("Condition", named)


def unless_unknown(error: S3Error, store: Store) -> S3Error:
    """Return the error to send: `error`, unless it denies the existence of something that a rebuild may bring."""
    if isinstance(error, NoSuchBucket | NoSuchKey | InvalidAccessKeyId):
        try:
            store.mode.admit(Effect.READ)
        except S3Error as reason:
            return reason
    return error
