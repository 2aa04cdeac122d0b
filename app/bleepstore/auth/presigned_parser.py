"""Parses the Signature Version 4 parameters of a presigned URL into a `Claim`, and checks that it has not expired.

Source: "Authenticating Requests: Using Query Parameters", AWS S3 API reference.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import (
    ALGORITHM,
    canonical_query,
    decode_part,
    query_pairs,
    signed_header_names,
)
from bleepstore.auth.credentials import CREDENTIAL_MAX_CHARS, Scope, read_scope, read_timestamp
from bleepstore.auth.signature_parser import (
    ECDSA,
    SKEW_MAX_S,
    Claim,
    Pairs,
    check_scope,
    time_limit_error,
)
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import (
    AuthorizationQueryParametersError,
    S3Error,
    S3NotImplemented,
)

EXPIRES_MAX_S = 604_800

_PARAMETERS = (
    "X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Signature", "X-Amz-Date", "X-Amz-SignedHeaders", "X-Amz-Expires",
)  # fmt: skip
_SPELLING = {name.lower(): name for name in _PARAMETERS}
_OF_QUERY_AUTH = frozenset({*_SPELLING, "x-amz-security-token"})
_OF_SIGNATURE_V2 = frozenset({"AWSAccessKeyId", "Signature"})


def presigned_version(query: Pairs) -> int:
    """Return the signature version that a presigned URL's query uses (4 or 2), or 0 if the query is not signed.

    One signature parameter is enough for a query to count as signed. This ensures that a request with an incomplete
    signature is rejected instead of being treated as anonymous.
    """
    is_v2 = False
    for name, _ in query:
        if name[:6].lower() == "x-amz-" and name.lower() in _OF_QUERY_AUTH:
            return 4
        is_v2 = is_v2 or name in _OF_SIGNATURE_V2
    return 2 if is_v2 else 0


class PresignedQuery(NamedTuple):
    """The parsed query of a presigned URL, without its signature.

    It can be cached, because it does not depend on the current time or on the request's headers.
    """

    scope: Scope
    timestamp: str
    moment_s: int
    expires_s: int
    signed: tuple[str, ...]
    payload_hash: str | None  # the value of X-Amz-Content-Sha256 in the query, still percent-encoded
    query: str
    has_token: bool

    def claim(self, signature: str, headers: Mapping[str, str], now_s: float) -> Claim:
        """Check that the URL is currently valid, and return a `Claim`: the parameters needed to verify its signature.

        Raises: AccessDenied (expired, not yet valid).
        """
        _check_validity(self.timestamp, self.moment_s, self.expires_s, now_s)
        payload_hash = _presigned_hash(self.payload_hash, headers, self.signed)
        return Claim(self.scope, self.timestamp, self.signed, signature, payload_hash, self.query)


def presigned_claim(query: Pairs, headers: Mapping[str, str], region: str, now_s: float) -> Claim:
    """Parse and validate a presigned query, with its parameters in any order.

    Raises: AuthorizationQueryParametersError, AccessDenied (expired, not yet valid), NotImplemented.
    """
    amz = _amz_parameters(query)
    return _read_query(amz, query, region).claim(amz["x-amz-signature"], headers, now_s)


def cached_presigned_claim(raw_query: str, headers: Mapping[str, str], region: str, now_s: float) -> Claim | None:
    """Parse a presigned query with the help of a cache. This is a faster alternative to `presigned_claim`.

    It handles only queries whose last parameter is the signature, which is the usual order. If the result is None, call
    `presigned_claim` instead.
    Raises: AccessDenied (expired, not yet valid).
    """
    presigned, signature = cached_presigned_query(raw_query, region)
    return None if presigned is None or presigned.has_token else presigned.claim(signature, headers, now_s)


def cached_presigned_query(raw_query: str, region: str) -> tuple[PresignedQuery | None, str]:
    """Split a presigned query into its parsed parameters and its signature.

    The parsed parameters are None if the query is invalid or if the signature is not the last parameter.

    The parameters are cached, because they are the same in all URLs that a client signs in one second for one kind of
    request. The result of verifying a signature is never cached.
    """
    before, signature = split_signature(raw_query, _SIGNATURE)
    return (_cached_query(before, region), signature) if signature else (None, "")


def split_signature(text: str, mark: str) -> tuple[str, str]:
    """Split `text` at the last occurrence of the separator `mark`, and return (prefix, signature).

    Callers use the prefix as a cache key. An empty signature tells them to bypass the cache: either the signature is
    missing or malformed, or the prefix is too long to cache.
    """
    before, _, signature = text.rpartition(mark)
    if (
        len(signature) == SIGNATURE_CHARS
        and len(before) <= _CACHED_MAX_CHARS
        and before
        and signature.isascii()
        and signature.isalnum()
    ):
        return before, signature
    return before, ""


_SIGNATURE = "&X-Amz-Signature="
_CACHED_MAX_CHARS = 512
SIGNATURE_CHARS = 64


@lru_cache(maxsize=256)
def _cached_query(before: str, region: str) -> PresignedQuery | None:
    """Parse `before`, the part of a presigned query that precedes the signature.

    Return None if it is invalid. The calling code then parses the whole query without the cache, which raises the
    specific error.
    """
    plain = _PLAIN_QUERY(before)
    try:
        if plain is not None:
            return _read_plain_query(plain, region)
        query = query_pairs(f"{before}{_SIGNATURE}{'0' * SIGNATURE_CHARS}")
        return _read_query(_amz_parameters(query), query, region)
    except S3Error:
        return None


# Matches a query that has only the signature parameters, as signers write it. Such a query is already canonical. With
# many users or signing times the cache misses often, and this pattern takes a quarter of the time of `_read_query`.
_PLAIN_QUERY = re.compile(
    f"X-Amz-Algorithm={ALGORITHM}"
    r"&X-Amz-Credential=([A-Za-z0-9._~-]++)%2F([0-9]{8})%2F([A-Za-z0-9-]++)%2F([a-z0-9]++)%2F([a-z0-9_]++)"
    r"&X-Amz-Date=([0-9TZ]++)&X-Amz-Expires=([0-9]++)&X-Amz-SignedHeaders=([a-z0-9-]++(?:%3B[a-z0-9-]++)*+)"
).fullmatch


def _read_plain_query(plain: re.Match[str], region: str) -> PresignedQuery | None:
    """Parse a presigned query that contains only the standard signature parameters, in their usual order.

    This is a faster equivalent of `_read_query()`. `plain` is the match object that _PLAIN_QUERY returned.

    Return None if the timestamp or the list of signed headers is malformed, or if the credential is too long.
    Raises: S3Error if the expiry or the credential scope is invalid.
    """
    access_key, date, scope_region, service, terminal, timestamp, expires, names = plain.groups()
    scope = Scope(access_key, date, scope_region, service, terminal)
    moment_s, signed = read_timestamp(timestamp), signed_header_names(names.replace("%3B", ";"))
    if moment_s is None or signed is None or sum(map(len, scope)) + len(scope) - 1 > CREDENTIAL_MAX_CHARS:
        return None
    expires_s = _expires(expires)
    check_scope(scope, timestamp, region, AuthorizationQueryParametersError, "")
    return PresignedQuery(scope, timestamp, moment_s, expires_s, signed, None, plain.string, False)


def _read_query(amz: Mapping[str, str], query: Pairs, region: str) -> PresignedQuery:
    algorithm = amz["x-amz-algorithm"]
    if algorithm == ECDSA:
        raise S3NotImplemented(f"{ECDSA} is not supported. Please use {ALGORITHM}.", Header="X-Amz-Algorithm")
    if algorithm != ALGORITHM:
        raise AuthorizationQueryParametersError(f'X-Amz-Algorithm only supports "{ALGORITHM}"')
    scope = read_scope(decode_part(amz["x-amz-credential"]))
    if scope is None:
        raise AuthorizationQueryParametersError(
            "Error parsing the X-Amz-Credential parameter; the Credential is mal-formed; "
            'expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".'
        )
    timestamp = amz["x-amz-date"]
    moment_s = read_timestamp(timestamp)
    if moment_s is None:
        raise AuthorizationQueryParametersError(
            "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\""
        )
    expires_s = _expires(amz["x-amz-expires"])
    signed = signed_header_names(decode_part(amz["x-amz-signedheaders"]))
    if signed is None:
        raise AuthorizationQueryParametersError(
            "X-Amz-SignedHeaders must be lower-case header names, sorted and without duplicates."
        )
    where = "Error parsing the X-Amz-Credential parameter"
    check_scope(scope, timestamp, region, AuthorizationQueryParametersError, where)
    text = canonical_query([pair for pair in query if pair[0] != "X-Amz-Signature"])
    has_token = "x-amz-security-token" in amz
    return PresignedQuery(scope, timestamp, moment_s, expires_s, signed, amz.get(payload_mode.HEADER), text, has_token)


def _amz_parameters(query: Pairs) -> dict[str, str]:
    """Return the encoded values of the X-Amz-* parameters, by lower-case name.

    Raises: AuthorizationQueryParametersError if a signature parameter is missing or has the wrong letter case, or if a
    parameter is repeated and therefore ambiguous.
    """
    amz: dict[str, str] = {}
    for name, value in query:
        if name[:6].lower() == "x-amz-":
            lower = name.lower()
            if lower in amz:
                raise AuthorizationQueryParametersError(f"{name} must not be given more than once.")
            amz[lower] = value if _SPELLING.get(lower, name) == name else ""
    if not all(map(amz.get, _SPELLING)):
        raise AuthorizationQueryParametersError
    return amz


def _expires(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        is_negative = text[:1] == "-" and text[1:].isascii() and text[1:].isdigit()
        raise AuthorizationQueryParametersError(
            "X-Amz-Expires must be non-negative" if is_negative else "X-Amz-Expires should be a number"
        )
    if len(text) > len(str(EXPIRES_MAX_S)) or not 1 <= int(text) <= EXPIRES_MAX_S:
        raise AuthorizationQueryParametersError(
            f"X-Amz-Expires must be between 1 second and a week, that is {EXPIRES_MAX_S} seconds."
        )
    return int(text)


def _check_validity(timestamp: str, moment_s: int, expires_s: int, now_s: float) -> None:
    """Check that a presigned URL is within its validity period. Raises: AccessDenied.

    The period starts 15 minutes before the URL's date, to allow for clock skew, and ends at exactly date + expires.
    """
    if moment_s - now_s > SKEW_MAX_S:
        raise time_limit_error("Request is not yet valid", now_s, {"X-Amz-Date": timestamp})
    if now_s > moment_s + expires_s:
        expired = {"X-Amz-Expires": str(expires_s), "Expires": iso_date((moment_s + expires_s) * 1000)}
        raise time_limit_error("Request has expired", now_s, expired)


def _presigned_hash(in_query: str | None, headers: Mapping[str, str], signed: Sequence[str]) -> str:
    """Return the payload hash that a presigned request's signature covers.

    The first of these that is present is used:

     1. The x-amz-content-sha256 header, if it is one of the signed headers.
     2. The query parameter of the same name (`in_query`).
     3. The x-amz-content-sha256 header, even though it is not signed.
     4. The default, UNSIGNED-PAYLOAD.
    """
    in_header = headers.get(payload_mode.HEADER)
    if in_header is not None and (in_query is None or payload_mode.HEADER in signed):
        return in_header.strip(" \t")
    return payload_mode.UNSIGNED_PAYLOAD if in_query is None else decode_part(in_query)
