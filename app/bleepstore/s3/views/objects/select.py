"""The S3 operation SelectObjectContent, which runs an SQL query on one object. See specs/select.md."""

from __future__ import annotations

from functools import partial

from bleepstore.core.mode import Effect
from bleepstore.core.objects.read import Chunks, hold_of, open_content
from bleepstore.domain.errors import BlobMissing
from bleepstore.domain.types import Version
from bleepstore.s3.parsing.body import read_all, require_client
from bleepstore.s3.parsing.encryption import CUSTOMER, key_of
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.s3.views.common import require_content, require_replacement

bp = S3Blueprint("select")


@bp.post(
    "/<bucket>/<key:key>",
    subresource="select",
    action="s3:GetObject",
    effect=Effect.READ,
    version_action="s3:GetObjectVersion",
    needs=Needs.CONTENT,
    parameters=("select-type", "versionId"),
)
def select_object_content(request: S3Request) -> S3Response:
    # The modules of Select are imported only now, because most servers never run a query.
    from bleepstore.s3.xml.select import REQUEST_MAX_BYTES

    document = read_all(request.payload, REQUEST_MAX_BYTES)
    try:
        return _run(request, require_content(request), document)
    except BlobMissing:
        return _run(request, require_replacement(request), document)


def _run(request: S3Request, version: Version, document: bytes) -> S3Response:
    from bleepstore.s3 import select_events
    from bleepstore.s3.xml.select import read_select
    from bleepstore.select import runner

    store = request.store
    open_range = partial(open_content, store, version, data_key=key_of(request, version))
    hold = hold_of(store, version.content)  # a query reads the object in many ranges
    query = read_select(document)
    check_client = partial(require_client, request.payload)
    results = runner.run(store, query, version.size_bytes, open_range, check_client, _caller(request))
    events = select_events.stream(results, request.request_id, wants_progress=query.wants_progress)
    headers = [("Content-Type", "application/octet-stream"), ("X-Accel-Buffering", "no")]
    # The first step may still fail with an error response.
    body = Chunks(next(events), events)
    body.hold = hold
    return S3Response(200, headers, body)


def _caller(request: S3Request) -> tuple[str, str] | None:
    """Return the identity whose queries may share a process, or None if this query must not share one.

    A presigned URL does not tell who uses it. An SSE-C object is secret even from others with the same access key.
    """
    principal, headers = request.principal, request.headers
    if "authorization" not in headers or f"{CUSTOMER}algorithm" in headers:
        return None
    return principal.caller_id, principal.access_key
