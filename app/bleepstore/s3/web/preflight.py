"""CORS preflight requests (OPTIONS), with which a browser checks whether a cross-origin request is allowed.

Source: "Using cross-origin resource sharing (CORS)", AWS S3 user guide; specs/cors.md.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.core.buckets import cors
from bleepstore.core.store import Store
from bleepstore.domain.config.cors import METHODS, find, server_rules
from bleepstore.domain.errors import AccessForbidden, BadRequest
from bleepstore.domain.types import Bucket
from bleepstore.s3.request import Headers, S3Response, Target
from bleepstore.s3.response import VARY
from bleepstore.s3.web.cors_headers import (
    REQUEST_METHOD,
    access_control_headers,
    bucket_or_none,
    requested_headers,
)

OPERATION: Final = "Preflight"  # the name in metrics and logs; AWS defines no operation for preflights

_NOT_FOUND = "CORSResponse: Bucket not found"
# AWS's exact message, including the misspelling, because clients compare it.
_NOT_ALLOWED = (
    "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request method / "
    "Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec."
)


def respond(
    store: Store, target: Target, headers: Headers, on_bucket: Callable[[Bucket], None], origins: tuple[str, ...] = ()
) -> S3Response:
    """Respond to a CORS preflight (OPTIONS) request, which needs no signature.

    If the requested bucket exists, the callback `on_bucket` is called with it. The parameter `origins` lists the
    origins that the server allows if the bucket has no CORS rules.

    Raises: BadRequest (not a preflight request), AccessForbidden (no rule allows the request).
    """
    origin, method = headers.get("origin"), headers.get(REQUEST_METHOD)
    if not origin:
        raise BadRequest("Insufficient information. Origin request header needed.")
    asked = method or "OPTIONS"
    bucket = bucket_or_none(store, target.bucket)
    if bucket is not None:
        on_bucket(bucket)
    rules = () if bucket is None else cors.rules(bucket)
    if not rules and not origins:
        if bucket is None:
            raise AccessForbidden(_NOT_FOUND, Method=asked, ResourceType="BUCKET")
        raise AccessForbidden(Method=asked, ResourceType="BUCKET")
    if method not in METHODS:
        raise BadRequest(f"Invalid Access-Control-Request-Method: {'null' if method is None else method}")
    requested = requested_headers(headers)
    rule = find(rules or server_rules(origins, origin), origin, method, requested)
    if rule is None:
        raise AccessForbidden(_NOT_ALLOWED, Method=method, ResourceType="BUCKET" if target.key is None else "OBJECT")
    return S3Response(200, [VARY, *access_control_headers(rule, origin, requested)])
