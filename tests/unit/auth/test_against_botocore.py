"""S-01: requests and presigned URLs signed by botocore are accepted, with unusual characters in every position."""

from __future__ import annotations

import datetime as dt
from unittest.mock import patch
from urllib.parse import quote, urlsplit

import pytest
from botocore import auth as botocore_auth
from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from hypothesis import given, strategies as st

from bleepstore.auth.credentials import write_timestamp
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import UNSIGNED_PAYLOAD, UNSIGNED_TRAILER
from bleepstore.auth.signing import presign
from bleepstore.domain.errors import SignatureDoesNotMatch
from tests.unit.auth.examples import CREDENTIAL, NOW_S, OWNER, REGION, authenticate

KEYS = Credentials(CREDENTIAL.access_key, CREDENTIAL.secret_key)
MOMENT = dt.datetime.fromtimestamp(NOW_S, tz=dt.UTC)
ENDPOINT = "http://127.0.0.1:9000"


def sign(method: str, url: str, headers: dict[str, str], body: bytes = b"") -> tuple[str, list[tuple[str, str]]]:
    """Return the target and headers that botocore would send."""
    request = AWSRequest(method=method, url=url, headers=headers, data=body)
    with patch.object(botocore_auth, "get_current_datetime", return_value=MOMENT):
        S3SigV4Auth(KEYS, "s3", REGION).add_auth(request)
    return target_of(request.url), sent(request, url)


def sign_query(method: str, url: str, headers: dict[str, str]) -> tuple[str, list[tuple[str, str]]]:
    request = AWSRequest(method=method, url=url, headers=headers)
    with patch.object(botocore_auth, "get_current_datetime", return_value=MOMENT):
        S3SigV4QueryAuth(KEYS, "s3", REGION, expires=60).add_auth(request)
    return target_of(request.url), sent(request, url)


def target_of(url: str) -> str:
    return url[len(ENDPOINT) :]


def sent(request: AWSRequest, url: str) -> list[tuple[str, str]]:
    """Return the headers as a server decodes them, with one character per byte."""
    headers = [("host", urlsplit(url).netloc)]
    for name, value in request.headers.items():
        text = value if isinstance(value, bytes) else value.encode()
        headers.append((name.lower(), text.decode("latin-1")))
    return headers


def url_of(key: str, query: list[tuple[str, str]]) -> str:
    text = "&".join(f"{quote(name, safe='-._~')}={quote(value, safe='-._~')}" for name, value in query)
    return f"{ENDPOINT}/bucket/{quote(key, safe='/~')}" + (f"?{text}" if text else "")


TABLE = [
    ("GET", "key", [], {}),
    ("GET", "a b+c%d/é/%2F?#&=;:@,!*'()", [], {}),
    ("GET", "//a/./../b//", [], {}),
    ("GET", "key", [("acl", "")], {}),
    ("GET", "key", [("prefix", "a+b c/é"), ("delimiter", "/"), ("a", "2"), ("a", "1"), ("A", "")], {}),
    ("PUT", "key", [("partNumber", "1"), ("uploadId", "x~y-z")], {"Content-Type": "text/plain; charset=utf-8"}),
    ("PUT", "key", [], {"x-amz-meta-a_b": "1", "x-amz-meta-a-b": "2", "x-amz-meta-ab": "  a   b\tc "}),
    ("PUT", "key", [], {"x-amz-meta-utf8": "zażółć"}),
]


@pytest.mark.parametrize(("method", "key", "query", "headers"), TABLE)
def test_botocore_header_signatures_are_accepted(
    method: str, key: str, query: list[tuple[str, str]], headers: dict[str, str]
) -> None:
    target, received = sign(method, url_of(key, query), headers, b"body" if method == "PUT" else b"")
    assert authenticate(method, target, received).principal is OWNER


@pytest.mark.parametrize(("method", "key", "query", "headers"), TABLE)
def test_botocore_presigned_urls_are_accepted(
    method: str, key: str, query: list[tuple[str, str]], headers: dict[str, str]
) -> None:
    target, received = sign_query(method, url_of(key, query), headers)
    assert authenticate(method, target, received).principal is OWNER


text = st.text(st.characters(codec="utf-8"), max_size=20)
pairs = st.lists(st.tuples(st.text(st.characters(codec="utf-8"), min_size=1, max_size=8), text), max_size=5).filter(
    lambda items: (
        not any(name.lower().startswith("x-amz-") or name in ("AWSAccessKeyId", "Signature") for name, _ in items)
    )
)
# botocore collapses every kind of white space, but only spaces and tabs remain white space on the wire.
values = st.text(
    st.characters(min_codepoint=0x20, max_codepoint=0x24FF, exclude_categories=("Zs", "Zl", "Zp", "Cc", "Cs"))
    | st.just(" "),
    max_size=20,
)
metadata = st.dictionaries(st.from_regex(r"x-amz-meta-[a-z0-9_-]{1,8}", fullmatch=True), values, max_size=4)


@given(key=text, query=pairs, headers=metadata)
def test_any_request_signed_by_botocore_is_accepted(
    key: str, query: list[tuple[str, str]], headers: dict[str, str]
) -> None:
    target, received = sign("GET", url_of(key, query), headers)
    assert authenticate("GET", target, received).principal is OWNER


@given(key=text, query=pairs, headers=metadata)
def test_any_url_presigned_by_botocore_is_accepted(
    key: str, query: list[tuple[str, str]], headers: dict[str, str]
) -> None:
    target, received = sign_query("GET", url_of(key, query), headers)
    assert authenticate("GET", target, received).principal is OWNER


@given(key=text, query=pairs)
def test_own_presigned_url_is_valid_only_for_its_method_and_key(key: str, query: list[tuple[str, str]]) -> None:
    url = presign("GET", url_of(key, []), CREDENTIAL, expires_s=60, region=REGION, now_s=NOW_S, query=query)
    host = [("host", "127.0.0.1:9000")]
    assert authenticate("GET", target_of(url), host).principal is OWNER
    with pytest.raises(SignatureDoesNotMatch):
        authenticate("PUT", target_of(url), host)
    with pytest.raises(SignatureDoesNotMatch):
        authenticate("GET", target_of(url).replace("/bucket/", "/bucket/x", 1), host)


def put_with_another_date(payload_hash: str, later_s: int) -> Authenticated:
    """Sign a PUT, and send it with an x-amz-date that is `later_s` after the signed one."""
    with patch.object(S3SigV4Auth, "payload", return_value=payload_hash):
        target, received = sign("PUT", url_of("key", []), {})
    headers = dict(received) | {"x-amz-date": write_timestamp(int(NOW_S) + later_s)}
    return authenticate("PUT", target, list(headers.items()))


def test_an_upload_with_a_trailer_may_be_dated_a_second_after_its_signature_as_by_mc() -> None:
    assert put_with_another_date(UNSIGNED_TRAILER, 1).principal is OWNER


@pytest.mark.parametrize(("payload_hash", "later_s"), [(UNSIGNED_TRAILER, 2), (UNSIGNED_PAYLOAD, 1)])
def test_no_other_request_may_differ_from_its_signed_date(payload_hash: str, later_s: int) -> None:
    with pytest.raises(SignatureDoesNotMatch):
        put_with_another_date(payload_hash, later_s)
