"""Names the operation, bucket and key of a request before it is authenticated, as the pipeline will see them."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.s3.outcome import RequestTracker
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Target
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.router import METHODS
from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX
from bleepstore.s3.routing.target import CONTROL_PREFIX, decode

UNKNOWN: Final = "Unknown"
_OBJECT: Final = "/<bucket>/<key:key>"
_WEBSITE_OPERATIONS: Final = {"GET": "GetWebsiteObject", "HEAD": "HeadWebsiteObject"}

# The blueprint, operation, methods and path of the requests that have no rule in the S3 router.
OTHER_ENDPOINTS: Final = (
    ("iam", "IAM", ("GET", "POST"), "/"),
    ("minio_admin", "MinioAdmin", METHODS, "/minio/admin/<path:call>"),
    ("iceberg", "Iceberg", METHODS, f"{ICEBERG_PREFIX}<path:call>"),
    ("s3_control", "S3Control", METHODS, f"{CONTROL_PREFIX}<path:call>"),
    ("preflight", "Preflight", ("OPTIONS",), _OBJECT),
    *(("website_pages", name, (method,), "/<key:key>") for method, name in _WEBSITE_OPERATIONS.items()),
    ("unknown", UNKNOWN, METHODS, _OBJECT),
)


def identify(pipeline: Pipeline, incoming: Incoming, routed: Routed | None) -> tuple[str, dict[str, str]]:
    """Return a request's operation and its view arguments. `routed` is the HTTP server's result, if it has one."""
    if routed is not None and not routed.query.in_headers:
        return routed.rule.operation, view_args_of(routed.target)
    if routed is None and (api := pipeline.api_of(incoming)) is not None:
        return api.name, {}
    try:
        target, query = pipeline.parse(incoming)
    except S3Error:
        return UNKNOWN, {}
    if incoming.method == "OPTIONS":
        return "Preflight", view_args_of(target)
    headers = incoming.headers
    if query.in_headers and "authorization" not in headers and ("X-Amz-Credential" in query or "Signature" in query):
        # A presigned URL may have x-amz-copy-source in its query, which turns a PutObject into a CopyObject.
        with_query = headers.added(query.in_headers)
        headers = with_query if "x-amz-copy-source" in with_query else headers
    try:
        return pipeline.router.match(incoming.method, target, query, headers).operation, view_args_of(target)
    except S3Error:
        return UNKNOWN, view_args_of(target)


def identify_page(bucket: str, incoming: Incoming) -> tuple[str, dict[str, str]]:
    """Like `identify`, for a request to a bucket's website."""
    view_args = {"bucket": bucket}
    with suppress(S3Error):  # the website reports the invalid path
        if key := decode(incoming.raw_target.partition("?")[0][1:]):
            view_args["key"] = key
    return _WEBSITE_OPERATIONS.get(incoming.method, UNKNOWN), view_args


def track_unhandled(pipeline: Pipeline, incoming: Incoming, operation: str, names: dict[str, str]) -> RequestTracker:
    """Begin to record a request that will not reach the pipeline."""
    tracker = pipeline.track(incoming)
    tracker.outcome.operation = operation
    tracker.outcome.bucket = names.get("bucket", "")
    tracker.outcome.key = names.get("key", "")
    return tracker


def view_args_of(target: Target) -> dict[str, str]:
    if target.bucket is None:
        return {}
    return {"bucket": target.bucket} if target.key is None else {"bucket": target.bucket, "key": target.key}
