"""Builds the texts that a Signature Version 4 signature may cover. The `sigv4` module verifies it against them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import canonical_request, string_to_sign
from bleepstore.auth.credentials import write_timestamp
from bleepstore.auth.signature_parser import Claim, header_time
from bleepstore.domain.errors import S3Error, SignatureDoesNotMatch


def signed_variants(
    headers: Mapping[str, str], claim: Claim, hosts: Sequence[str]
) -> Iterator[tuple[Mapping[str, str], Claim]]:
    """Yield the forms, other than the one received, in which a client may have signed a request."""
    forms = [(headers, claim)]
    if claim.other_query:
        forms.append((headers, claim._replace(query=claim.other_query)))
    if claim.payload_hash == payload_mode.UNSIGNED_TRAILER and headers.get("x-amz-date") == claim.timestamp:
        # mc reads the clock again after it has signed such a request, and sends the later time
        # (github.com/minio/minio-go/pull/2096).
        earlier = write_timestamp(header_time(headers)[1] - 1)
        forms.append(({**headers, "x-amz-date": earlier}, claim._replace(timestamp=earlier)))
    yield from forms[1:]
    for host in hosts:  # a proxy may have changed the Host header
        yield from (({**fields, "host": host}, claimed) for fields, claimed in forms)


def signed_texts(method: str, path: str, headers: Mapping[str, str], claim: Claim) -> tuple[bytes, bytes]:
    """Return the canonical request and the string to sign."""
    request = canonical_request(method, path, claim.query, headers, claim.signed, claim.payload_hash)
    return request, string_to_sign(claim.timestamp, claim.scope.text, request)


def mismatch_error(access_key: str, signature: str, text: bytes, request: bytes = b"") -> S3Error:
    """Return the error that shows a client the expected string to sign, and the canonical request if there is one."""
    error = SignatureDoesNotMatch(
        AWSAccessKeyId=access_key,
        StringToSign=text.decode("utf-8", "replace"),
        SignatureProvided=signature,
        StringToSignBytes=text.hex(" "),
    )
    if request:
        error.fields.update(CanonicalRequest=request.decode("utf-8", "replace"), CanonicalRequestBytes=request.hex(" "))
    return error
