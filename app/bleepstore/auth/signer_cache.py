"""Caches the parsing of Authorization headers that differ only in their signature.

On a given day, a client signs almost all its requests with the same key and the same list of headers. The work that
depends only on those is done once, for the first request. The time, credential and signature are still checked for
every request.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from operator import itemgetter
from typing import Any

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import ALGORITHM, canonical_query, query_pairs
from bleepstore.auth.credentials import Scope
from bleepstore.auth.signature_parser import (
    SIGNATURE_CHARS,
    check_scope,
    presigned_version,
    read_authorization,
    split_signature,
)
from bleepstore.domain.errors import AccessDenied, S3Error

TOKEN = "x-amz-security-token"
NAMES_MAX = 256  # header names cached per SignedHeaders instance


def unsigned_headers(names: Iterable[str], signed: Sequence[str]) -> list[str]:
    """Return the header names that must be signed but are not. This applies to host and x-amz-*.

    If they could be unsigned, anyone with a presigned URL could add a copy source or an ACL. x-amz-content-sha256 is
    exempt, because its value is part of the signature anyway.
    """
    unsigned = []
    for name in names:
        if name[:6] == "x-amz-" and name not in signed and name != payload_mode.HEADER:
            unsigned.append(name)
    if "host" not in signed:
        unsigned.append("host")
    return unsigned


class SignedHeaders:
    """Precomputed state for one list of signed headers. One kind of client usually sends only one list."""

    __slots__ = ("_names", "_signed", "lines", "values")

    def __init__(self, signed: tuple[str, ...]) -> None:
        """Create the state for `signed`, which must have at least two names."""
        self._signed = signed
        self._names: frozenset[str] = frozenset()  # headers known to be signed or exempt from signing
        self.values: Callable[[Mapping[str, str]], tuple[Any, ...]] = itemgetter(*signed)
        lines = "".join([f"{name.replace('%', '%%')}:%s\n" for name in signed])
        self.lines = f"{lines}\n{';'.join(signed).replace('%', '%%')}\n"

    def covers(self, headers: Mapping[str, str]) -> bool:
        """Return whether every header in `headers` is signed or exempt from signing. A positive result is cached."""
        if headers.keys() <= self._names:
            return True
        if unsigned_headers(headers, self._signed):
            return False
        names = self._names | headers.keys()
        if len(names) <= NAMES_MAX:
            self._names = names
        return True


class KnownSigner:
    """Precomputed state for the requests that a client signs on one day with one key and one list of headers."""

    __slots__ = ("_headers", "_text", "scope")

    def __init__(self, scope: Scope, headers: SignedHeaders) -> None:
        self.scope = scope
        self._headers = headers
        self._text = f"{ALGORITHM}\n%s\n{scope.text.replace('%', '%%')}\n%s"

    def string_to_sign(
        self, method: str, path: str, query: str, headers: Mapping[str, str], timestamp: str, payload_hash: str
    ) -> bytes | None:
        """Return the request's string to sign, or None if the request needs full parsing.

        `path` and `query` must be canonical.
        """
        signed = self._headers
        if not signed.covers(headers):
            return None
        try:
            lines = signed.lines % signed.values(headers)
        except KeyError:
            return None
        if "  " in lines or "\t" in lines or ": " in lines or " \n" in lines:
            return None  # a value may have extra whitespace
        request = f"{method}\n{path}\n{query}\n{lines}{payload_hash}".encode("latin-1")
        return (self._text % (timestamp, sha256(request).hexdigest())).encode("latin-1")


def known_signer(authorization: str, region: str) -> tuple[KnownSigner | None, str]:
    """Return the cached signer for an Authorization header, and the header's signature.

    The signer is None if the header is unusual or invalid, or names a region other than `region`.
    """
    before, signature = split_signature(authorization, "Signature=")
    return (_cached_signer(before, region), signature) if signature else (None, "")


_CACHED_MAX_CHARS = 512  # longer queries are not cached


@lru_cache(maxsize=16_384)  # one entry of about 1,000 bytes for each user that a process can cache
def _cached_signer(before: str, region: str) -> KnownSigner | None:
    try:
        scope, signed, _ = read_authorization(f"{before}Signature={'0' * SIGNATURE_CHARS}")
        check_scope(scope, scope.date, region, AccessDenied, "")
    except S3Error:
        return None
    return KnownSigner(scope, _signed_headers(signed)) if len(signed) > 1 else None


_signed_headers = lru_cache(maxsize=1_024)(SignedHeaders)  # about 1,000 bytes each


def query_signed_in_header(raw_query: str) -> str | None:
    """Return the canonical query of a header-signed request, or None if the request needs full parsing."""
    return _cached_query(raw_query) if len(raw_query) <= _CACHED_MAX_CHARS else None


@lru_cache(maxsize=256)
def _cached_query(raw_query: str) -> str | None:
    try:
        pairs = query_pairs(raw_query)
    except S3Error:
        return None
    return None if presigned_version(pairs) else canonical_query(pairs)
