"""The canonical request and string to sign of Signature Version 4, for both signing and verification.

Strings are decoded as latin-1, one character per byte, so that exactly the received bytes are hashed. S3 decodes the
path once and does not normalise dot segments.

Source: "Signature Calculations for the Authorization Header", AWS S3 API reference.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import TYPE_CHECKING
from urllib.parse import unquote_to_bytes

from bleepstore.domain.errors import InvalidURI

if TYPE_CHECKING:
    from hashlib import _Hash as Hash

ALGORITHM = "AWS4-HMAC-SHA256"
SERVICE = "s3"
TERMINAL = "aws4_request"

QUERY_PARAMETERS_MAX = 1000

_UNRESERVED = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"

# These patterns match input that is already in canonical form, as a correct encoder writes it. The quantifiers are
# possessive, so hostile input cannot cause backtracking.
_ESCAPED_ANY = r"%(?:[0189A-F][0-9A-F]|2[0-9A-C]|3[A-F]|40|5[B-E]|60|7[BCDF])"
CANONICAL_PATH = rf"(?:[A-Za-z0-9\-._~/]++|{_ESCAPED_ANY})*+"
_CANONICAL_PATH = re.compile(CANONICAL_PATH).fullmatch
_CANONICAL_PART = re.compile(rf"(?:[A-Za-z0-9\-._~]++|{_ESCAPED_ANY}|%2F)*+").fullmatch
# A query of pairs in canonical form whose names begin with a lower-case letter other than x, as those of listings do.
_USUAL_PAIR = rf"[a-w][A-Za-z-]*+=(?:[A-Za-z0-9\-._~]++|{_ESCAPED_ANY}|%2F)*+"
_USUAL_QUERY = re.compile(rf"{_USUAL_PAIR}(?:&{_USUAL_PAIR})*+").fullmatch
_BROKEN_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})").search

_PART_ENCODING = tuple(chr(octet) if chr(octet) in _UNRESERVED else f"%{octet:02X}" for octet in range(256))
_PATH_ENCODING = tuple("/" if octet == 0x2F else _PART_ENCODING[octet] for octet in range(256))


_KEYS_MAX = 16_384  # signing keys to cache, at about 1,000 bytes each; more than the maximum number of users
_BLOCK_BYTES = 64  # SHA-256's block size, to which an HMAC pads its key
_INNER, _OUTER = (bytes(octet ^ mask for octet in range(256)) for mask in (0x36, 0x5C))


def canonical_path(raw_path: str) -> str:
    """Return the canonical form of a URL path, by percent-decoding it once and encoding it again.

    Raises: InvalidURI for a malformed percent escape.
    """
    if _CANONICAL_PATH(raw_path):
        return raw_path or "/"
    return "".join(map(_PATH_ENCODING.__getitem__, _decode(raw_path)))


def encode_path(key: str) -> str:
    """Percent-encode an object key as UTF-8 for a URL path. Unreserved characters and slashes are left as they are."""
    return "".join(map(_PATH_ENCODING.__getitem__, key.encode()))


def encode_part(text: str) -> str:
    """Return a query parameter's name or value as percent-encoded UTF-8."""
    return "".join(map(_PART_ENCODING.__getitem__, text.encode()))


def decode_part(encoded: str) -> str:
    """Decode a name or value from `query_pairs` into a latin-1 string."""
    return unquote_to_bytes(encoded).decode("latin-1") if "%" in encoded else encoded


def query_pairs(raw_query: str) -> list[tuple[str, str]]:
    """Parse a query string into (name, value) pairs, percent-encoded as Signature Version 4 requires.

    The pairs keep their order, and empty pairs are skipped. Because the encoding is normalised, names can be compared
    directly. Raises: InvalidURI.
    """
    if raw_query.count("&") >= QUERY_PARAMETERS_MAX:
        raise InvalidURI("The query has too many parameters.")
    if _USUAL_QUERY(raw_query):
        return [pair.partition("=")[::2] for pair in raw_query.split("&")]
    pairs = []
    for pair in raw_query.split("&"):
        if pair:
            name, _, value = pair.partition("=")
            pairs.append((_canonical_part(name), _canonical_part(value)))
    return pairs


def canonical_query(pairs: Iterable[tuple[str, str]]) -> str:
    """Return the canonical query string for encoded (name, value) pairs.

    The pairs are sorted by name and then by value. Each is written as "name=value", even if the value is empty.
    """
    return "&".join(map("=".join, sorted(pairs)))


def minio_query(pairs: Iterable[tuple[str, str]]) -> str:
    """Return the query string that MinIO's Go SDK signs for a listener: the values of `events` stay in the order sent.

    The SDK sorts no values at all. That is accepted only for `events`, whose order has no meaning.
    """
    ordered = sorted(pairs, key=lambda pair: ("events", "") if pair[0] == "events" else pair)
    return "&".join([f"{name}={value}" for name, value in ordered])


def joined_headers(headers: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return header values by name, with repeated headers joined by commas in the order received.

    Whitespace inside the values is collapsed later, by `canonical_request`.
    """
    values: dict[str, str] = {}
    repeated: dict[str, list[str]] = {}
    for name, value in headers:
        if name not in values:
            values[name] = value
        elif name in repeated:
            repeated[name].append(value)
        else:
            repeated[name] = [values[name], value]
    for name, several in repeated.items():
        values[name] = ",".join([value.strip(" \t") for value in several])
    return values


def canonical_request(
    method: str, path: str, query: str, headers: Mapping[str, str], signed: Sequence[str], payload_hash: str
) -> bytes:
    """Return the canonical request. `path` and `query` must be canonical. A missing signed header counts as empty."""
    lines = "".join([f"{name}:{headers.get(name, '')}\n" for name in signed])
    if "  " in lines or "\t" in lines or ": " in lines or " \n" in lines:  # some value may have extra whitespace
        lines = "".join([f"{name}:{_collapse_whitespace(headers.get(name, ''))}\n" for name in signed])
    return f"{method}\n{path}\n{query}\n{lines}\n{';'.join(signed)}\n{payload_hash}".encode("latin-1")


def _collapse_whitespace(value: str) -> str:
    return " ".join([word for word in value.replace("\t", " ").split(" ") if word])


def string_to_sign(timestamp: str, scope: str, request: bytes) -> bytes:
    """Return the string to sign for a canonical request. `scope` is "date/region/service/aws4_request"."""
    return f"{ALGORITHM}\n{timestamp}\n{scope}\n{hashlib.sha256(request).hexdigest()}".encode("latin-1")


def signing_key(secret_key: str, date: str, region: str, service: str = SERVICE) -> bytes:
    key = ("AWS4" + secret_key).encode()
    for step in (date, region, service, TERMINAL):
        key = hmac.digest(key, step.encode("latin-1"), "sha256")
    return key


def sign(key: bytes, text: bytes) -> str:
    """Return the signature of `text` in lower-case hexadecimal. `key` comes from `signing_key`."""
    copy_inner, copy_outer = _keyed(key)
    inner, outer = copy_inner(), copy_outer()
    inner.update(text)
    outer.update(inner.digest())
    return outer.hexdigest()


@lru_cache(maxsize=_KEYS_MAX)
def _keyed(key: bytes) -> tuple[Callable[[], Hash], Callable[[], Hash]]:
    """Precompute the key-dependent state of HMAC-SHA256, so that it can be reused for many messages.

    Return the `copy` methods of the inner and outer hashes (RFC 2104), after both have processed the key. For a short
    message, starting from these copies saves half the work.
    """
    block = key.ljust(_BLOCK_BYTES, b"\0")
    # An `hmac.new` object could be copied too, but that takes three times as long as using these two hashes.
    return hashlib.sha256(block.translate(_INNER)).copy, hashlib.sha256(block.translate(_OUTER)).copy


def _canonical_part(raw: str) -> str:
    if _CANONICAL_PART(raw):
        return raw
    return "".join(map(_PART_ENCODING.__getitem__, _decode(raw.replace("+", " "))))


def _decode(raw: str) -> bytes:
    if _BROKEN_ESCAPE(raw):
        raise InvalidURI
    try:
        return unquote_to_bytes(raw.encode("latin-1"))
    except UnicodeEncodeError:
        raise InvalidURI from None


_HEADER_NAMES = re.compile(r"[!#$%&'*+\-.^_`|~0-9a-z]++(?:;[!#$%&'*+\-.^_`|~0-9a-z]++)*+").fullmatch


def signed_header_names(text: str) -> tuple[str, ...] | None:
    """Return the names in a SignedHeaders list.

    Return None if a name has upper-case letters, is out of ascending order or is repeated.
    """
    return _cached_names(text) if len(text) <= _CACHED_NAMES_MAX_CHARS else _split_names(text)


# Clients repeat the same few lists. Long lists are not cached, because unauthenticated clients could fill memory.
_CACHED_NAMES_MAX_CHARS = 512


def _split_names(text: str) -> tuple[str, ...] | None:
    if not _HEADER_NAMES(text):
        return None
    names = tuple(text.split(";"))
    return names if all(first < second for first, second in pairwise(names)) else None


_cached_names = lru_cache(maxsize=256)(_split_names)
