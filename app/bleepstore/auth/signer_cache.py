"""Verifies Authorization headers that differ from earlier ones only in their signature.

A client signs almost all its requests of a day with the same key and for the same headers. What follows from these is
found out once, for the first of them. Time, credential and signature are checked for each request.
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
NAMES_MAX = 256  # of headers that a signer is known to send


def unsigned_headers(names: Iterable[str], signed: Sequence[str]) -> list[str]:
    """Return those of the names that must be signed and are not: x-amz-* and host.

    Otherwise anyone who holds a URL could add a copy source or an ACL. x-amz-content-sha256 may be missing from the
    list of signed headers, because its value is part of the signature anyway.
    """
    unsigned = []
    for name in names:
        if name[:6] == "x-amz-" and name not in signed and name != payload_mode.HEADER:
            unsigned.append(name)
    if "host" not in signed:
        unsigned.append("host")
    return unsigned


class SignedHeaders:
    """What requests have in common that sign the same headers. Usually all that one kind of client sends."""

    __slots__ = ("_names", "_signed", "lines", "values")

    def __init__(self, signed: tuple[str, ...]) -> None:
        """`signed` are at least two names."""
        self._signed = signed
        self._names: frozenset[str] = frozenset()  # headers that are signed or need not be
        self.values: Callable[[Mapping[str, str]], tuple[Any, ...]] = itemgetter(*signed)
        lines = "".join([f"{name.replace('%', '%%')}:%s\n" for name in signed])
        self.lines = f"{lines}\n{';'.join(signed).replace('%', '%%')}\n"

    def are_enough(self, headers: Mapping[str, str]) -> bool:
        """Return whether all these headers are signed or need not be, and remember it."""
        if headers.keys() <= self._names:
            return True
        if unsigned_headers(headers, self._signed):
            return False
        names = self._names | headers.keys()
        if len(names) <= NAMES_MAX:
            self._names = names
        return True


class KnownSigner:
    """What the requests have in common that a client signs on one day, with one key and for the same headers."""

    __slots__ = ("_headers", "_text", "scope")

    def __init__(self, scope: Scope, headers: SignedHeaders) -> None:
        self.scope = scope
        self._headers = headers
        self._text = f"{ALGORITHM}\n%s\n{scope.text.replace('%', '%%')}\n%s"

    def string_to_sign(
        self, method: str, path: str, query: str, headers: Mapping[str, str], timestamp: str, payload_hash: str
    ) -> bytes | None:
        """Return the string to sign of a request, or None if it has to be examined fully.

        `path` and `query` must be canonical.
        """
        signed = self._headers
        if not signed.are_enough(headers):
            return None
        try:
            lines = signed.lines % signed.values(headers)
        except KeyError:
            return None
        if "  " in lines or "\t" in lines or ": " in lines or " \n" in lines:
            return None  # a value has a blank too many
        request = f"{method}\n{path}\n{query}\n{lines}{payload_hash}".encode("latin-1")
        return (self._text % (timestamp, sha256(request).hexdigest())).encode("latin-1")


def known_signer(authorization: str, region: str) -> tuple[KnownSigner | None, str]:
    """Return who signed a request with this Authorization header, and the signature.

    The signer is None if the header is unusual or invalid, or names another region than `region`.
    """
    before, signature = split_signature(authorization, "Signature=")
    return (_remembered_signer(before, region), signature) if signature else (None, "")


_REMEMBERED_CHARS = 512  # of a query


@lru_cache(maxsize=16_384)  # about 1,000 bytes each: as many as there are users whom a process remembers
def _remembered_signer(before: str, region: str) -> KnownSigner | None:
    try:
        scope, signed, _ = read_authorization(f"{before}Signature={'0' * SIGNATURE_CHARS}")
        check_scope(scope, scope.date, region, AccessDenied, "")
    except S3Error:
        return None
    return KnownSigner(scope, _signed_headers(signed)) if len(signed) > 1 else None


_signed_headers = lru_cache(maxsize=1_024)(SignedHeaders)  # about 1,000 bytes each


def query_signed_in_header(raw_query: str) -> str | None:
    """Return the canonical query of a request that is signed in its header, or None if it has to be examined fully."""
    return _remembered_query(raw_query) if len(raw_query) <= _REMEMBERED_CHARS else None


@lru_cache(maxsize=256)
def _remembered_query(raw_query: str) -> str | None:
    try:
        pairs = query_pairs(raw_query)
    except S3Error:
        return None
    return None if presigned_version(pairs) else canonical_query(pairs)
