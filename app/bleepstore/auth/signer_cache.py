"""Caches the parsing of Authorization headers that differ only in their signature.

On a given day, a client signs almost all its requests with the same access key and the same list of signed headers. The
server parses each combination of date, key and header list only once. It still checks the time, credential and
signature of every request.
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
from bleepstore.auth.presigned_parser import SIGNATURE_CHARS, presigned_version, split_signature
from bleepstore.auth.signature_parser import check_scope, read_authorization
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.util.sized_cache import Shared, sized_cache

TOKEN = "x-amz-security-token"
NAMES_MAX = 256  # header names cached per SignedHeaders instance
NAMES_MAX_CHARS = 4_096  # their total length
SIGNERS_MAX_BYTES = 32 << 20  # enough for a signer for each user


def unsigned_headers(names: Iterable[str], signed: Sequence[str]) -> list[str]:
    """Return the names of the headers that must be signed but are not. Host and all x-amz-* headers must be signed.

    Without this rule, anyone with a presigned URL could add a header that sets a copy source or an ACL.
    x-amz-content-sha256 is exempt, because its value is part of the signature anyway.
    """
    unsigned = []
    for name in names:
        if name[:6] == "x-amz-" and name not in signed and name != payload_mode.HEADER:
            unsigned.append(name)
    if "host" not in signed:
        unsigned.append("host")
    return unsigned


class SignedHeaders:
    """Precomputed data for verifying requests that sign the same list of headers.

    A given client program usually signs the same list in all its requests.
    """

    __slots__ = ("_names", "_signed", "lines", "values")

    def __init__(self, signed: tuple[str, ...]) -> None:
        """Precompute the data for a list of signed header names. The list (`signed`) must have at least two names."""
        self._signed = signed
        self._names: frozenset[str] = frozenset()  # headers known to be signed or exempt from signing
        self.values: Callable[[Mapping[str, str]], tuple[Any, ...]] = itemgetter(*signed)
        lines = "".join([f"{name.replace('%', '%%')}:%s\n" for name in signed])
        self.lines = f"{lines}\n{';'.join(signed).replace('%', '%%')}\n"

    def covers(self, headers: Mapping[str, str]) -> bool:
        """Return whether the signature covers every header in `headers` that must be signed.

        Header names that pass the check are cached, so that later requests are checked faster.
        """
        if headers.keys() <= self._names:
            return True
        if unsigned_headers(headers, self._signed):
            return False
        names = self._names | headers.keys()
        if len(names) <= NAMES_MAX and sum(map(len, names)) <= NAMES_MAX_CHARS:
            self._names = names
        return True


class KnownSigner:
    """Precomputed data for verifying requests that share a signing date, an access key and a list of signed headers."""

    __slots__ = ("_text", "headers", "scope")

    def __init__(self, scope: Scope, headers: SignedHeaders) -> None:
        self.scope = scope
        self.headers = headers
        self._text = f"{ALGORITHM}\n%s\n{scope.text.replace('%', '%%')}\n%s"

    def string_to_sign(
        self, method: str, path: str, query: str, headers: Mapping[str, str], timestamp: str, payload_hash: str
    ) -> bytes | None:
        """Return the SigV4 "string to sign" for a request, by filling its values into precomputed format strings.

        Return None if the request needs more than that, for example because a signed header is missing or has extra
        whitespace. The caller must then parse the request in full.

        `path` and `query` must already be in canonical form.
        """
        signed = self.headers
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
    """Split an Authorization header into (signer, signature).

    The signer is a cached `KnownSigner`, which holds the parsed credential and list of signed headers. It is None if
    the header is invalid, has a layout that the cache does not handle, or names a region other than `region`.
    """
    before, signature = split_signature(authorization, "Signature=")
    return (_cached_signer((before, region)), signature) if signature else (None, "")


_CACHED_MAX_CHARS = 512  # longer queries are not cached
_SIGNER_BYTES = 1_200  # without the text of the header
_HEADERS_MAX_BYTES = 48 << 10


def _shared_by(signer: KnownSigner | None) -> Shared:
    """Count each list of signed headers at the size that it can reach."""
    return () if signer is None else [(signer.headers, lambda _: _HEADERS_MAX_BYTES)]


@sized_cache(SIGNERS_MAX_BYTES, lambda key: _SIGNER_BYTES + 2 * len(key[0]), _shared_by)
def _cached_signer(key: tuple[str, str]) -> KnownSigner | None:
    before, region = key
    try:
        scope, signed, _ = read_authorization(f"{before}Signature={'0' * SIGNATURE_CHARS}")
        check_scope(scope, scope.date, region, AccessDenied, "")
    except S3Error:
        return None
    return KnownSigner(scope, _signed_headers(signed)) if len(signed) > 1 else None


_signed_headers = lru_cache(maxsize=256)(SignedHeaders)  # usually about 1,000 bytes each


def query_signed_in_header(raw_query: str) -> str | None:
    """Return the canonical query of a request that is signed in its Authorization header.

    Return None if the query is too long to cache, is invalid or has signature parameters. The request then needs full
    parsing.
    """
    return _cached_query(raw_query) if len(raw_query) <= _CACHED_MAX_CHARS else None


@lru_cache(maxsize=256)
def _cached_query(raw_query: str) -> str | None:
    try:
        pairs = query_pairs(raw_query)
    except S3Error:
        return None
    return None if presigned_version(pairs) else canonical_query(pairs)
