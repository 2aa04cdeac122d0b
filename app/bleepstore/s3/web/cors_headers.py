"""Adds the CORS headers that let a page from another origin read a response.

If a rule allows the request, error responses get the headers too, so that the page can see what went wrong. The
bucket's CORS rules apply if it has any. Otherwise `server.cors_origins` applies.
Source: "Using cross-origin resource sharing (CORS)", AWS S3 user guide; specs/cors.md.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.core import lookup
from bleepstore.core.buckets import cors
from bleepstore.core.store import Store
from bleepstore.domain.config.cors import DOCUMENT, Rule, find, server_rules
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket
from bleepstore.s3.request import Headers, S3Response
from bleepstore.s3.response import VARY

REQUEST_METHOD: Final = "access-control-request-method"
REQUEST_HEADERS: Final = "access-control-request-headers"


class CrossOriginRequest:
    """A request with an Origin header, and the CORS headers that its response will get."""

    __slots__ = ("_allowed", "_bucket", "_headers", "_method", "_origins")

    def __init__(self, method: str, headers: Headers, origins: tuple[str, ...] = ()) -> None:
        """Start CORS handling for a request, whose `headers` must include Origin.

        `origins` is the value of the setting `server.cors_origins`.
        """
        # AWS also honours the preflight headers on ordinary requests, although browsers send them only in preflights.
        self._method = headers.get(REQUEST_METHOD) or method
        self._headers = headers
        self._origins = origins
        self._bucket: Bucket | None = None
        self._allowed: list[tuple[str, str]] = []

    def enter(self, bucket: Bucket) -> None:
        """Choose the response's CORS headers from the bucket's CORS rules.

        Call this before the view runs, because the view may change or delete the rules.
        Raises: InternalError if the rules cannot be read.
        """
        self._bucket = bucket
        self._apply(cors.rules(bucket))

    def find_bucket(self, store: Store, name: str) -> None:
        """Look up the bucket and choose the CORS headers from its rules, unless `enter()` has already been called.

        A request can fail before its bucket has been looked up, for example because of a wrong signature. The error
        response still needs CORS headers.
        """
        if self._bucket is None:
            with suppress(S3Error):
                bucket = bucket_or_none(store, name)
                if bucket is None:
                    self._apply(())
                else:
                    self.enter(bucket)

    def allow(self, response: S3Response) -> None:
        """Add the CORS headers to a response."""
        has_rules = self._origins or (self._bucket is not None and DOCUMENT in self._bucket.documents)
        if has_rules and VARY not in response.headers:
            response.headers.append(VARY)
        response.headers.extend(self._allowed)

    def _apply(self, bucket_rules: tuple[Rule, ...]) -> None:
        origin, requested = self._headers.get("origin") or "", requested_headers(self._headers)
        rule = find(bucket_rules or server_rules(self._origins, origin), origin, self._method, requested)
        if rule is not None:
            self._allowed = access_control_headers(rule, origin, requested)


def bucket_or_none(store: Store, name: str | None) -> Bucket | None:
    """Return the bucket called `name`, or None if no name is given or the bucket does not exist."""
    try:
        return lookup.bucket(store, name) if name else None
    except NoSuchBucket:
        return None


def requested_headers(headers: Headers) -> tuple[str, ...]:
    """Return the distinct names in Access-Control-Request-Headers, in lower case."""
    names = (headers.get(REQUEST_HEADERS) or "").lower().split(",")
    return tuple(dict.fromkeys(name.strip() for name in names if name.strip()))


def access_control_headers(rule: Rule, origin: str, requested: tuple[str, ...]) -> list[tuple[str, str]]:
    """Return the Access-Control response headers for a request that `rule` allows."""
    is_for_all = "*" in rule.origins
    exposed = ", ".join(filter(None, rule.exposed_headers))
    found = [
        ("Access-Control-Allow-Origin", "*" if is_for_all else origin),
        ("Access-Control-Allow-Methods", ", ".join(rule.methods)),
    ]
    if requested:
        found.append(("Access-Control-Allow-Headers", ", ".join(requested)))
    if exposed:
        found.append(("Access-Control-Expose-Headers", exposed))
    if rule.max_age_s is not None:
        found.append(("Access-Control-Max-Age", str(rule.max_age_s)))
    if not is_for_all:
        found.append(("Access-Control-Allow-Credentials", "true"))
    return found
