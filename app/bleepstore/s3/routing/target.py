"""Parse the raw request target once. Signature, access checks and storage all use this result.

Flask's own router is not used for S3: it merges "//", refuses a key that begins with "/" and maps "%FF" and "%EF%BF%BD"
to the same key. Source: specs/wire.md, RFC 9112 section 3.2, RFC 3986 section 2.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from bleepstore.domain.errors import InvalidURI
from bleepstore.domain.names import bucket_of_host
from bleepstore.s3.request import Headers, Query, Target

ACCOUNT_ID = "x-amz-account-id"
CONTROL_PREFIX = "/v20180820/"  # before the paths of S3 Control

_BROKEN_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_ESCAPE = re.compile(rb"%([0-9A-Fa-f]{2})")


def parse_target(raw: str, host: str, domains: Sequence[str]) -> tuple[Target, Query]:
    """Return the target and the parameters of a request, from the request line's target and the Host header.

    `raw` is decoded as latin-1. `domains` are in lower case and without a leading dot.
    Raises: InvalidURI if the path or a parameter is not percent-encoded UTF-8, or if a key has no bucket before it.
    """
    raw_path, _, raw_query = _origin_form(raw).partition("?")
    bucket = bucket_of_host(host, domains)
    if bucket is not None:
        key = decode(raw_path[1:])
        return Target(raw_path, raw_query, bucket, key or None), parse_query(raw_query)
    raw_bucket, _, raw_key = raw_path[1:].partition("/")
    if raw_key and not raw_bucket:
        raise InvalidURI("The path has a key but no bucket.")
    return (
        Target(raw_path, raw_query, decode(raw_bucket) or None, decode(raw_key) or None),
        parse_query(raw_query),
    )


def is_control(raw_target: str, headers: Headers) -> bool:
    """Return whether a request is for S3 Control and not for a bucket called v20180820.

    Only clients of S3 Control send an account's id in a header. It must be signed, so nobody can add it to a request or
    a URL that another has signed.
    """
    return ACCOUNT_ID in headers.values and raw_target.startswith(CONTROL_PREFIX)


def parse_query(raw: str) -> Query:
    """Return the query parameters. "+" stands for a blank here, unlike in a path. Raises: InvalidURI.

    A signature at the end is left out, because it is checked elsewhere, on the raw query. What precedes it is the same
    in all URLs that a client presigns within one second, so it is parsed once and cached.
    """
    if not raw:
        return _NO_QUERY
    if len(raw) <= _SHORT_CHARS:
        return _short(raw)  # most name a sub-resource, or ask for a listing
    before, mark, signature = raw.rpartition(_SIGNATURE)
    if mark and len(before) <= _REMEMBERED_CHARS and len(signature) == 64 and signature.isalnum():
        return _remembered(before)
    return _read_query(raw)


_NO_QUERY = Query(())
_SIGNATURE = "&X-Amz-Signature="
_REMEMBERED_CHARS = 512
_SHORT_CHARS = 64


def _read_query(raw: str) -> Query:
    usual = _USUAL_QUERY(raw)
    if usual is not None:
        algorithm, credential, date, expires, names = usual.groups()
        return Query.of_signature(algorithm, credential.replace("%2F", "/"), date, expires, names.replace("%3B", ";"))
    return Query(query_items(raw))


def query_items(raw: str) -> Iterator[tuple[str, str]]:
    """Yield all parameters of a query, decoded, with those that are repeated. Raises: InvalidURI."""
    for pair in raw.split("&"):
        if pair:
            name, _, value = pair.partition("=")
            yield decode(name.replace("+", " ")), decode(value.replace("+", " "))


# The query that signers write before the signature when there are no other parameters. With many users or signing times
# the cache rarely helps; this pattern parses such a query in a quarter of the time.
_USUAL_QUERY = re.compile(
    r"X-Amz-Algorithm=([A-Z0-9-]++)&X-Amz-Credential=([A-Za-z0-9._~-]++(?:%2F[A-Za-z0-9._~-]++)*+)&X-Amz-Date=([0-9TZ]++)"
    r"&X-Amz-Expires=([0-9]++)&X-Amz-SignedHeaders=([a-z0-9-]++(?:%3B[a-z0-9-]++)*+)"
).fullmatch

_remembered = lru_cache(maxsize=256)(_read_query)
_short = lru_cache(maxsize=256)(_read_query)


def _origin_form(raw: str) -> str:
    """Return the path and query of a target. Of the absolute form ("http://host/path"), the host is ignored."""
    if raw.startswith("/"):
        return raw
    scheme, separator, rest = raw.partition("://")
    if not separator or scheme.lower() not in ("http", "https"):
        raise InvalidURI
    cut = min((at for at in (rest.find("/"), rest.find("?")) if at >= 0), default=len(rest))
    if cut == 0:
        raise InvalidURI  # an http URI must have a host (RFC 9110 section 4.2.1)
    path = rest[cut:]
    return path if path.startswith("/") else "/" + path


def decode(raw: str) -> str:
    """Return a percent-encoded text. Raises: InvalidURI unless it is UTF-8."""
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
