"""The headers by which a browser lets a page of another origin read an answer.

Every answer has them if a rule allows the request: errors too, so that the page learns what went wrong. The rules are
the bucket's, or the server's (`server.cors_origins`) where there is no bucket with rules.
Source: "Using cross-origin resource sharing (CORS)", AWS S3 user guide; specs/cors.md.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.core import lookup
from bleepstore.core.buckets import cors
from bleepstore.core.store import Store
from bleepstore.domain.config.cors import DOCUMENT, Rule, find, of_server
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket
from bleepstore.s3.request import Headers, S3Response

REQUEST_METHOD: Final = "access-control-request-method"
REQUEST_HEADERS: Final = "access-control-request-headers"
# Every answer of a bucket with rules has it, even to requests without Origin. Otherwise a cache could give an answer
# without Access-Control headers to a page that needs them.
VARY: Final = ("Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method")


class Page:
    """A page of another origin that has sent a request, and what the rules allow it."""

    __slots__ = ("_allowed", "_bucket", "_headers", "_method", "_origins")

    def __init__(self, method: str, headers: Headers, origins: tuple[str, ...] = ()) -> None:
        """`headers` include Origin. `origins` are those that the server allows."""
        # AWS compares the headers of a preflight request here too, although browsers do not send them with others.
        self._method = headers.get(REQUEST_METHOD) or method
        self._headers = headers
        self._origins = origins
        self._bucket: Bucket | None = None
        self._allowed: list[tuple[str, str]] = []

    def enter(self, bucket: Bucket) -> None:
        """Apply the rules that the bucket has before the request is carried out, which may change or delete them.

        Raises: InternalError if they cannot be read.
        """
        self._bucket = bucket
        self._apply(cors.rules(bucket))

    def find_bucket(self, store: Store, name: str) -> None:
        """Apply the rules of a bucket that was not looked up, for example because the signature was wrong."""
        if self._bucket is None:
            with suppress(S3Error):
                bucket = bucket_or_none(store, name)
                if bucket is None:
                    self._apply(())
                else:
                    self.enter(bucket)

    def allow(self, answer: S3Response) -> None:
        """Add the headers to an answer."""
        has_rules = self._origins or (self._bucket is not None and DOCUMENT in self._bucket.documents)
        if has_rules and VARY not in answer.headers:
            answer.headers.append(VARY)
        answer.headers.extend(self._allowed)

    def _apply(self, of_bucket: tuple[Rule, ...]) -> None:
        origin, requested = self._headers.get("origin") or "", requested_headers(self._headers)
        rule = find(of_bucket or of_server(self._origins, origin), origin, self._method, requested)
        if rule is not None:
            self._allowed = allowing(rule, origin, requested)


def bucket_or_none(store: Store, name: str | None) -> Bucket | None:
    """Return the bucket of a request, or None if it names none or one that does not exist."""
    try:
        return lookup.bucket(store, name) if name else None
    except NoSuchBucket:
        return None


def requested_headers(headers: Headers) -> tuple[str, ...]:
    """Return the names in Access-Control-Request-Headers in lower case, each once."""
    names = (headers.get(REQUEST_HEADERS) or "").lower().split(",")
    return tuple(dict.fromkeys(name.strip() for name in names if name.strip()))


def allowing(rule: Rule, origin: str, requested: tuple[str, ...]) -> list[tuple[str, str]]:
    """Return the Access-Control headers of an answer to a request that the rule allows."""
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
