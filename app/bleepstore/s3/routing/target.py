"""Parses a request's URL into bucket, key and query. Signature checks, access checks and storage all use this result.

Flask's router is unsuitable for S3: it merges "//", rejects keys that begin with "/", and maps "%FF" and "%EF%BF%BD" to
the same key. Source: specs/wire.md, RFC 9112 section 3.2, RFC 3986 section 2.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from bleepstore.domain.errors import InvalidURI
from bleepstore.domain.names import bucket_of_host
from bleepstore.s3.request import Headers, Query, Target
from bleepstore.util.frozen import new_tuple

ACCOUNT_ID = "x-amz-account-id"
CONTROL_PREFIX = "/v20180820/"  # the path prefix of S3 Control

_BROKEN_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_ESCAPE = re.compile(rb"%([0-9A-Fa-f]{2})")


def parse_target(raw: str, host: str, domains: Sequence[str]) -> tuple[Target, Query]:
    """Parse a request's URL and Host header into its `Target` (bucket and key) and its query parameters.

    The parameter `raw` is the target from the HTTP request line, decoded as latin-1. The parameter `domains` lists the
    base domains for virtual-hosted-style requests, in lower case and without a leading dot.

    Raises: InvalidURI if the path or a query parameter is not percent-encoded UTF-8, or if the path has an object key
    but no bucket name.
    """
    raw_path, _, raw_query = (raw if raw[:1] == "/" else _origin_form(raw)).partition("?")
    bucket = bucket_of_host(host, domains) if domains else None
    if bucket is not None:
        key = decode(raw_path[1:])
        return Target(raw_path, raw_query, bucket, key or None), parse_query(raw_query)
    bucket, _, key = raw_path[1:].partition("/")
    if key and not bucket:
        raise InvalidURI("The path has a key but no bucket.")
    if "%" in raw_path or not raw_path.isascii():
        bucket, key = decode(bucket), decode(key)
    target = new_tuple(Target, (raw_path, raw_query, bucket or None, key or None))
    return target, parse_query(raw_query) if raw_query else _NO_QUERY


def is_control(raw_target: str, headers: Headers) -> bool:
    """Return whether a request is for the S3 Control API, whose paths start with /v20180820/.

    A bucket could also be called v20180820, so the request must also have x-amz-account-id, which only S3 Control
    clients send. An attacker cannot add this header to another user's signed request or presigned URL, because
    authentication rejects the request if the signature does not cover the header.
    """
    return ACCOUNT_ID in headers.values and raw_target.startswith(CONTROL_PREFIX)


def parse_query(raw: str) -> Query:
    """Parse a query string, in which "+" means a space (unlike in a path). Raises: InvalidURI.

    Do not rely on finding X-Amz-Signature in the result. Authentication reads the signature from the raw query.
    """
    if not raw:
        return _NO_QUERY
    if len(raw) <= _SHORT_CHARS:
        return _cached_short(raw)  # short queries are usually a sub-resource or a listing
    before, separator, signature = raw.rpartition(_SIGNATURE)
    if separator and len(before) <= _CACHED_MAX_CHARS and len(signature) == 64 and signature.isalnum():
        # URLs that a client presigns within one second have the same query, apart from the signature at the end.
        # Dropping the signature lets them share one cache entry.
        return _cached_presigned(before)
    return _read_query(raw)


_NO_QUERY = Query(())
_SIGNATURE = "&X-Amz-Signature="
_CACHED_MAX_CHARS = 512
_SHORT_CHARS = 64


def _read_query(raw: str) -> Query:
    usual = _USUAL_QUERY(raw)
    if usual is not None:
        algorithm, credential, date, expires, names = usual.groups()
        return Query.of_signature(algorithm, credential.replace("%2F", "/"), date, expires, names.replace("%3B", ";"))
    return Query(query_items(raw))


def query_items(raw: str) -> Iterator[tuple[str, str]]:
    """Yield every decoded parameter of a query, including repeated ones. Raises: InvalidURI."""
    for pair in raw.replace("+", " ").split("&"):
        if pair:
            name, _, value = pair.partition("=")
            yield (name, value) if "%" not in pair and pair.isascii() else (decode(name), decode(value))


# Matches the query of a typical presigned URL, up to the signature, if it has only signature parameters. This pattern
# is four times as fast as the general parser. That matters when there are many users or signing times, because the
# cache then rarely has a hit.
_USUAL_QUERY = re.compile(
    r"X-Amz-Algorithm=([A-Z0-9-]++)&X-Amz-Credential=([A-Za-z0-9._~-]++(?:%2F[A-Za-z0-9._~-]++)*+)&X-Amz-Date=([0-9TZ]++)"
    r"&X-Amz-Expires=([0-9]++)&X-Amz-SignedHeaders=([a-z0-9-]++(?:%3B[a-z0-9-]++)*+)"
).fullmatch

_cached_presigned = lru_cache(maxsize=256)(_read_query)
_cached_short = lru_cache(maxsize=256)(_read_query)


def _origin_form(raw: str) -> str:
    """Return the path and query of an absolute URL, such as "http://host/path". Its host is ignored."""
    scheme, separator, rest = raw.partition("://")
    if not separator or scheme.lower() not in ("http", "https"):
        raise InvalidURI
    cut = min((at for at in (rest.find("/"), rest.find("?")) if at >= 0), default=len(rest))
    if cut == 0:
        raise InvalidURI  # an http URI must have a host (RFC 9110 section 4.2.1)
    path = rest[cut:]
    return path if path.startswith("/") else "/" + path


def decode(raw: str) -> str:
    """Decode a percent-encoded string. Raises: InvalidURI if the result is not valid UTF-8."""
    if "%" in raw and "%" not in (slashed := raw.replace("%2F", "/")):  # the only escape in most prefixes
        raw = slashed
    if "%" not in raw:
        if raw.isascii():
            return raw
        raise InvalidURI
    if _BROKEN_ESCAPE.search(raw):
        raise InvalidURI
    try:
        octets = _ESCAPE.sub(lambda match: bytes((int(match[1], 16),)), raw.encode("ascii"))
        return octets.decode("utf-8")
    except UnicodeError:
        raise InvalidURI from None
