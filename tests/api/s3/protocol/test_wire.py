"""Tests protocol details that clients send or expect in addition to an operation's own parameters."""

from __future__ import annotations

import base64
import hashlib
from email.header import decode_header, make_header
from typing import Any
from urllib.parse import quote

import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.cases import for_each
from tests.support.exchange import exchange
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import STREAMING, Draft, Keys, Sign, anonymous, aws_chunked, presign, sign
from tests.system.server.wire import Answer, Wire


def ask(server: RunningServer, draft: Draft, by: Sign = sign) -> Answer:
    signed = by(draft, Keys(server.access_key, server.secret_key))
    return exchange(server.port, [(draft.method, signed.wire())])[0]


# -- Presigned uploads

COPIED = {
    "Content-Type": "image/png",
    "Content-MD5": base64.b64encode(hashlib.md5(b"hi").digest()).decode(),
    "Cache-Control": "no-cache",
    "Content-Disposition": 'attachment; filename="a b"',
    "Content-Encoding": "gzip",
    "Content-Language": "de",
    "Expires": "Thu, 01 Dec 2033 16:00:00 GMT",
}


@pytest.mark.parametrize("name", COPIED)
def test_presigned_upload_accepts_headers_repeated_in_the_query(
    server: RunningServer, s3: Any, bucket: str, name: str
) -> None:
    """The AWS SDK for JavaScript v2 signs this way. As at AWS, the server stores the values sent as headers."""
    target = f"/{bucket}/k?{name}={quote(COPIED[name], safe='')}"
    for headers in ([], [(name, COPIED[name])]):
        answer = ask(server, Draft("PUT", target, headers, b"hi"), presign)
        assert (answer.status, answer.code) == (200, "")
        stored = s3.head_object(Bucket=bucket, Key="k")["ResponseMetadata"]["HTTPHeaders"].get(name.lower())
        is_stored = bool(headers) and name != "Content-MD5"
        assert (stored == COPIED[name]) is is_stored


def test_header_in_the_query_is_rejected_unless_the_upload_is_presigned(server: RunningServer, bucket: str) -> None:
    answer = ask(server, Draft("PUT", f"/{bucket}/k?Content-Type=image%2Fpng", body=b"hi"))
    assert (answer.status, answer.code) == (400, "InvalidArgument")


def test_presigned_upload_ignores_response_parameters(server: RunningServer, s3: Any, bucket: str) -> None:
    """Bun signs the `type` of an upload in this way."""
    target = f"/{bucket}/k?response-content-disposition=inline&response-content-type=application%2Fjson"
    assert ask(server, Draft("PUT", target, [("Content-Type", "text/css")], b"{}"), presign).status == 200
    stored = s3.get_object(Bucket=bucket, Key="k")
    assert (stored["Body"].read(), stored["ContentType"], stored.get("ContentDisposition")) == (b"{}", "text/css", None)
    assert ask(server, Draft("PUT", f"/{bucket}/k?response-future=1"), presign).code == "InvalidArgument"


# -- The bucket's region


@for_each("by", [sign, presign])
def test_the_region_auto_is_accepted_in_a_signature(server: RunningServer, bucket: str, by: Sign) -> None:
    assert ask(server, Draft("PUT", f"/{bucket}/k", body=b"hi", region="auto"), by).status == 200
    for _ in range(3):  # later requests use what the server has cached about the first
        assert ask(server, Draft("GET", f"/{bucket}/k", region="auto"), by).body == b"hi"
    assert ask(server, Draft("GET", f"/{bucket}/k", region="automatic"), by).status == 400


def test_the_region_auto_is_accepted_in_signed_chunks(server: RunningServer, s3: Any, bucket: str) -> None:
    draft = Draft("PUT", f"/{bucket}/k", [("x-amz-decoded-content-length", "2")], payload_hash=STREAMING, region="auto")
    signed = sign(draft, Keys(server.access_key, server.secret_key))
    assert exchange(server.port, [("PUT", signed.wire(aws_chunked([b"h", b"i"], signed.chain)))])[0].status == 200
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hi"


def test_error_responses_include_the_region_of_an_existing_bucket(crowd: Crowd) -> None:
    """A client configured for another region finds the right one in this header, even for HEAD, which has no body."""
    crowd.root.s3.create_bucket(Bucket="region")
    stranger = Keys(crowd.server.access_key, "another secret")
    root = Keys(*crowd.root.keys)
    asked = [
        ("no signature", anonymous(Draft("GET", "/region/k")), 403),
        ("another user's", sign(Draft("GET", "/region"), Keys(*crowd.bob.keys)), 403),
        ("a wrong signature", sign(Draft("GET", "/region/k"), stranger), 403),
        ("another region", sign(Draft("GET", "/region/k", region="eu-west-1"), root), 400),
        ("another region, of a write", sign(Draft("PUT", "/region/k", region="eu-west-1"), root), 400),
        ("another region, in a URL", presign(Draft("GET", "/region/k", region="eu-west-1"), root), 400),
        ("a missing key", sign(Draft("GET", "/region/k"), root), 404),
        ("no such operation", sign(Draft("POST", "/region/k"), root), 405),
    ]
    for name, signed, status in asked:
        answer = exchange(crowd.server.port, [(signed.method, signed.wire())])[0]
        assert (answer.status, answer.header("x-amz-bucket-region")) == (status, "us-east-1"), name
        missing = exchange(crowd.server.port, [(signed.method, signed.wire().replace(b"/region", b"/absent"))])[0]
        assert missing.header("x-amz-bucket-region") is None, name


@own_server_only
def test_client_configured_for_another_region_discovers_the_bucket_region(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    for ask_first in ("head_object", "get_object"):
        other = boto_client(server.endpoint, server.access_key, server.secret_key, region="eu-west-1")
        assert getattr(other, ask_first)(Bucket=bucket, Key="k")["ContentLength"] == 1
        other.put_object(Bucket=bucket, Key="k", Body=b"y")
    assert other.head_bucket(Bucket=bucket)["BucketRegion"] == "us-east-1"


@pytest.mark.each_path
@pytest.mark.full
def test_reported_bucket_region_follows_a_change_of_server_region(start_server: StartServer) -> None:
    """A bucket keeps the region in which it was created, but the server's region may have changed since then."""
    server = start_server("--server.region", "eu-north-1")
    client = boto_client(server.endpoint, server.access_key, server.secret_key, region="eu-north-1")
    client.create_bucket(Bucket="moved", CreateBucketConfiguration={"LocationConstraint": "eu-north-1"})
    server.args = ("--server.region", "us-west-2")
    server.restart()
    client = boto_client(server.endpoint, server.access_key, server.secret_key, region="eu-north-1")
    assert client.head_bucket(Bucket="moved")["BucketRegion"] == "us-west-2"
    assert client.list_objects_v2(Bucket="moved")["KeyCount"] == 0


# -- Errors without a body, and disallowed methods


@pytest.mark.parametrize(("target", "status"), [("/absent-bucket", 404), ("/{}/absent", 404), ("/{}/k?acl", 405)])
def test_head_error_omits_content_length_and_keeps_the_connection_open(
    server: RunningServer, bucket: str, target: str, status: int
) -> None:
    """Content-Length would have to be that of the GET response (RFC 9110, section 8.6). The connection stays open."""
    signed = sign(Draft("HEAD", target.format(bucket)), Keys(server.access_key, server.secret_key))
    wire = Wire(server.port)
    try:
        for _ in range(3):
            wire.send(signed.wire())
            answer = wire.answer("HEAD")
            assert (answer.status, answer.header("content-length"), answer.header("connection")) == (status, None, None)
    finally:
        wire.close()


@pytest.mark.parametrize(
    ("method", "target", "allowed"),
    [
        ("POST", "/{}/k", "GET, HEAD, PUT, DELETE"),
        ("PATCH", "/{}/k", "GET, HEAD, PUT, DELETE"),
        ("HEAD", "/{}/k?acl", "GET, PUT"),
        ("POST", "/{}?policy", "GET, PUT, DELETE"),
        ("PUT", "/{}/k?uploads", "POST"),
        ("PUT", "/", "GET"),
        ("BREW", "/{}/k", "GET, HEAD, PUT, POST, DELETE"),
    ],
)
def test_405_response_lists_the_allowed_methods(
    server: RunningServer, bucket: str, method: str, target: str, allowed: str
) -> None:
    """Source: RFC 9110, section 15.5.6."""
    answer = ask(server, Draft(method, target.format(bucket)))
    assert (answer.status, answer.header("allow")) == (405, allowed)


# -- Metadata


@pytest.mark.each_engine
@pytest.mark.parametrize(
    ("sent", "text"),
    [
        ("Grüße".encode(), "Grüße"),
        ("日本語 ".encode() * 50 + b".", "日本語 " * 50 + "."),
        (b"\xe4", "ä"),
        (b"a  b=", "a  b="),
    ],
)
def test_non_ascii_metadata_is_returned_in_rfc_2047_encoding(
    server: RunningServer, bucket: str, sent: bytes, text: str
) -> None:
    """Non-ASCII metadata is encoded as in RFC 2047, because clients written in Rust reject non-ASCII headers.

    Source: "Working with object metadata", AWS S3 user guide.
    """
    value = sent.decode("latin-1")
    assert ask(server, Draft("PUT", f"/{bucket}/k", [("x-amz-meta-note", value)], b"x")).status == 200
    for method in ("GET", "HEAD"):
        answer = ask(server, Draft(method, f"/{bucket}/k"))
        found = answer.header("x-amz-meta-note") or ""
        assert found.isascii()
        assert str(make_header(decode_header(found))) == text


@pytest.mark.ci
def test_empty_region_is_accepted_if_the_server_accepts_any_region(shared_server: StartServer) -> None:
    """Apache Libcloud's MinIO driver signs with an empty region."""
    server, target = shared_server("--server.region", ""), f"/{fresh_name()}"
    keys = Keys(server.access_key, server.secret_key)
    drafts = [Draft("PUT", target, region=""), Draft("GET", target, region="")]
    requests = [(draft.method, by(draft, keys).wire()) for draft in drafts for by in (sign, presign)]
    assert [answer.status for answer in exchange(server.port, requests, lanes=1)] == [200, 200, 200, 200]


def test_empty_region_is_rejected_if_the_server_has_a_region(server: RunningServer) -> None:
    answer = ask(server, Draft("GET", "/", region=""))
    assert (answer.status, answer.code) == (400, "AuthorizationHeaderMalformed")
