"""Builds valid and hostile headers for the authenticator of examples.py."""

from __future__ import annotations

import pytest

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.domain.errors import S3Error
from tests.unit.auth.examples import CREDENTIAL, HOST, NOW_S, REGION, SCOPE, Headers, authenticate

URL = f"http://{HOST}/key"
ZEROS = "0" * 64
GOOD = f"Credential={CREDENTIAL.access_key}/{SCOPE}"


def signed(
    method: str = "GET",
    url: str = URL,
    headers: Headers = (),
    *,
    credential: Credential = CREDENTIAL,
    region: str = REGION,
    now_s: float = NOW_S,
    payload_hash: str = "UNSIGNED-PAYLOAD",
) -> list[tuple[str, str]]:
    return sign_headers(method, url, headers, credential, region=region, now_s=now_s, payload_hash=payload_hash).headers


def refusal(headers: Headers, target: str = "/key", *, region: str = REGION) -> S3Error:
    with pytest.raises(S3Error) as caught:
        authenticate("GET", target, headers, region=region)
    return caught.value


HOSTILE = [
    ("authorization", "AWS4-HMAC-SHA256 " + "," * 65_536),
    ("authorization", "AWS4-HMAC-SHA256 " + "Credential=" + "/" * 65_536),
    ("authorization", f"AWS4-HMAC-SHA256 {GOOD},SignedHeaders={'a;' * 8000},Signature={ZEROS}"),
    ("authorization", f"AWS4-HMAC-SHA256 {GOOD},SignedHeaders={'a' * 16_000},Signature={ZEROS}"),
    ("authorization", " " * 65_536),
    ("authorization", "\t" * 65_536 + "AWS4"),
    ("x-amz-content-sha256", "a" * 65_536),
    ("x-amz-date", "2" * 65_536),
    ("date", ", " * 32_768),
    ("x-amz-meta-a", " \t" * 32_768),
    ("host", "  a" * 21_845),
]


def signed_but_for(name: str, value: str) -> Headers:
    """Return the headers of a signed request, with one header replaced."""
    replaced = {name, "x-amz-date"} if name == "date" else {name}
    return [pair for pair in signed(headers=[("x-amz-meta-a", "b")]) if pair[0] not in replaced] + [(name, value)]


def many_headers() -> Headers:
    return [(f"a{number % 3}", "v") for number in range(10_000)] + [(f"b{number}", "v") for number in range(10_000)]
