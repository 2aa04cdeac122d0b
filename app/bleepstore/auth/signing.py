"""Signs requests with Signature Version 4, for `bleepstore presign`, the console, the benchmark and the tests.

The canonical request is built by the same code that the server uses to verify signatures.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import (
    ALGORITHM,
    SERVICE,
    canonical_path,
    canonical_query,
    canonical_request,
    encode_part,
    joined_headers,
    query_pairs,
    sign,
    signing_key,
    string_to_sign,
)
from bleepstore.auth.chunked import ChunkSigner
from bleepstore.auth.credentials import Credential, Scope, scope_of, write_timestamp
from bleepstore.auth.presigned_parser import EXPIRES_MAX_S

Pairs = Sequence[tuple[str, str]]


class Signed(NamedTuple):
    """A signed request.

    `headers` holds all headers to send, with lower-case names. `seed` is the signer for the chunks of an aws-chunked
    body.
    """

    headers: list[tuple[str, str]]
    seed: ChunkSigner


def sign_headers(
    method: str,
    url: str,
    headers: Pairs,
    credential: Credential,
    *,
    region: str,
    now_s: float,
    payload_hash: str = payload_mode.UNSIGNED_PAYLOAD,
    service: str = SERVICE,
) -> Signed:
    """Sign a request with an Authorization header. All `headers` are signed and included in the result.

    The result also has host (from the URL, unless given), x-amz-date, x-amz-content-sha256 and Authorization. The path
    and the query of `url` must be percent-encoded.
    """
    parts = urlsplit(url)
    sent = [(name.lower(), value) for name, value in headers]
    if not any(name == "host" for name, _ in sent):
        sent.append(("host", parts.netloc))
    timestamp = write_timestamp(now_s)
    sent += [("x-amz-date", timestamp), (payload_mode.HEADER, payload_hash)]
    scope = scope_of(credential, timestamp, region)._replace(service=service)
    values = joined_headers(sent)
    signed = tuple(sorted(values))
    key = signing_key(credential.secret_key, scope.date, region, service)
    path, query = canonical_path(parts.path), canonical_query(query_pairs(parts.query))
    request = canonical_request(method, path, query, values, signed, payload_hash)
    header, signature = authorization(key, timestamp, scope, signed, request)
    return Signed([*sent, ("authorization", header)], ChunkSigner(key, timestamp, scope.text, signature))


def authorization(key: bytes, timestamp: str, scope: Scope, signed: Sequence[str], request: bytes) -> tuple[str, str]:
    """Return the Authorization header for a canonical request, and the signature in it."""
    signature, credential = _signature(key, timestamp, scope, request), f"{scope.access_key}/{scope.text}"
    return f"{ALGORITHM} Credential={credential}, SignedHeaders={';'.join(signed)}, Signature={signature}", signature


def presign(
    method: str,
    url: str,
    credential: Credential,
    *,
    expires_s: int,
    region: str,
    now_s: float,
    query: Pairs = (),
    headers: Mapping[str, str] | None = None,
) -> str:
    """Return a presigned URL that lets anyone send a `method` request for `expires_s` seconds.

    The path and the query of `url` must be percent-encoded. `query` holds additional, unencoded parameters. To restrict
    the URL to one specific body, put the body's hash in `query` as "X-Amz-Content-Sha256". `headers` holds the headers
    that the request must send, with lower-case names.

    Raises: ValueError if `expires_s` is outside the range that S3 allows.
    """
    if not 1 <= expires_s <= EXPIRES_MAX_S:
        raise ValueError(f"a presigned URL must be valid for 1 to {EXPIRES_MAX_S} seconds, not {expires_s}")
    parts = urlsplit(url)
    values = {"host": parts.netloc, **(headers or {})}
    signed = tuple(sorted(values))
    timestamp = write_timestamp(now_s)
    scope = scope_of(credential, timestamp, region)
    added = [
        *query,
        ("X-Amz-Algorithm", ALGORITHM),
        ("X-Amz-Credential", f"{scope.access_key}/{scope.text}"),
        ("X-Amz-Date", timestamp),
        ("X-Amz-Expires", str(expires_s)),
        ("X-Amz-SignedHeaders", ";".join(signed)),
    ]
    pairs = query_pairs(parts.query) if parts.query else []
    text = canonical_query(pairs + [(encode_part(name), encode_part(value)) for name, value in added])
    path = canonical_path(parts.path)
    payload_hash = dict(query).get("X-Amz-Content-Sha256", payload_mode.UNSIGNED_PAYLOAD)
    request = canonical_request(method, path, text, values, signed, payload_hash)
    signature = _signature(signing_key(credential.secret_key, scope.date, region), timestamp, scope, request)
    return f"{parts.scheme}://{parts.netloc}{path}?{text}&X-Amz-Signature={signature}"


def _signature(key: bytes, timestamp: str, scope: Scope, request: bytes) -> str:
    return sign(key, string_to_sign(timestamp, scope.text, request))
