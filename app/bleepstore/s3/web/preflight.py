"""OPTIONS: a browser asks whether a page of another origin may send a request.

Source: "Using cross-origin resource sharing (CORS)", AWS S3 user guide; specs/cors.md.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.core.buckets import cors
from bleepstore.core.store import Store
from bleepstore.domain.config.cors import METHODS, find, of_server
from bleepstore.domain.errors import AccessForbidden, BadRequest
from bleepstore.domain.types import Bucket
from bleepstore.s3.request import Headers, S3Response, Target
from bleepstore.s3.web.cors_headers import REQUEST_METHOD, VARY, allowing, bucket_or_none, requested_headers

OPERATION: Final = "Preflight"  # in metrics and logs; AWS has no operation for it

_NOT_FOUND = "CORSResponse: Bucket not found"
# AWS's words, spelling included: clients compare them.
_NOT_ALLOWED = (
    "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request method / "
    "Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec."
)


def answer(
    store: Store, target: Target, headers: Headers, note_bucket: Callable[[Bucket], None], origins: tuple[str, ...] = ()
) -> S3Response:
    """Answer an OPTIONS request, which needs no signature. `note_bucket` is called with its bucket.

    `origins` are those that the server allows where no bucket has rules.
    Raises: BadRequest if it is no preflight request; AccessForbidden if no rule allows what the page wants.
    """
    origin, method = headers.get("origin"), headers.get(REQUEST_METHOD)
    if not origin:
        raise BadRequest("Insufficient information. Origin request header needed.")
    asked = method or "OPTIONS"
    bucket = bucket_or_none(store, target.bucket)
    if bucket is not None:
        note_bucket(bucket)
    rules = () if bucket is None else cors.rules(bucket)
    if not rules and not origins:
        if bucket is None:
            raise AccessForbidden(_NOT_FOUND, Method=asked, ResourceType="BUCKET")
        raise AccessForbidden(Method=asked, ResourceType="BUCKET")
    if method not in METHODS:
        raise BadRequest(f"Invalid Access-Control-Request-Method: {'null' if method is None else method}")
    requested = requested_headers(headers)
    rule = find(rules or of_server(origins, origin), origin, method, requested)
    if rule is None:
        raise AccessForbidden(_NOT_ALLOWED, Method=method, ResourceType="BUCKET" if target.key is None else "OBJECT")
    return S3Response(200, [VARY, *allowing(rule, origin, requested)])
