"""Tests CORS: a bucket's configuration, and which responses pages from other origins may read."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.forms import BOUNDARY, form, signed as signed_form
from tests.api.s3.naming import fresh_name
from tests.api.s3.web.cors import PAGE, VARY, cors_headers, rule
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, presign
from tests.system.server.wire import Wire

ORIGIN = {"Origin": PAGE}
STRANGER = {"Origin": "https://other.example.com"}
GIVEN = {"allow-origin": PAGE, "allow-methods": "GET, PUT, POST, DELETE", "allow-credentials": "true"}
RULE = rule(methods=["GET", "PUT", "POST", "DELETE"], ExposeHeaders=["ETag"])
ALLOWED = GIVEN | {"expose-headers": "ETag"}
LARGE = hashlib.shake_128(b"large").digest(3 << 20)
TIMES = 6  # the first responses are computed, and later ones may come from the cache


def put(s3: Any, bucket: str, *rules: dict[str, Any]) -> None:
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": list(rules)})


# -- The configuration -------------------------------------------------------------------------------------------


def test_cors_configuration_round_trips_and_can_be_deleted(server: RunningServer, s3: Any, bucket: str) -> None:
    rules = [
        rule(
            ["https://*.example.com", "*"],
            ["GET", "PUT", "HEAD", "POST", "DELETE"],
            ID='first <&"ü',
            AllowedHeaders=["X-Amz-*", "*"],
            ExposeHeaders=["ETag", "x-amz-meta-a_b"],
            MaxAgeSeconds=0,
        ),
        rule([""], ["HEAD"]),
    ]
    put(s3, bucket, *rules)
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == rules
    put(s3, bucket, RULE)
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [RULE]
    for _ in range(2):
        assert s3.delete_bucket_cors(Bucket=bucket)["ResponseMetadata"]["HTTPStatusCode"] == 204
        with pytest.raises(ClientError) as caught:
            s3.get_bucket_cors(Bucket=bucket)
        error = caught.value.response["Error"]
        assert (error["Code"], error["Message"], error["BucketName"]) == (
            "NoSuchCORSConfiguration",
            "The CORS configuration does not exist",
            bucket,
        )


@pytest.mark.full
def test_cors_configuration_survives_a_kill(start_server: StartServer) -> None:
    server = start_server()
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    put(s3, "kept", RULE)
    server.restart()
    assert s3.get_bucket_cors(Bucket="kept")["CORSRules"] == [RULE]


MINIMAL = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"


@pytest.mark.parametrize(
    ("document", "code", "message"),
    [
        ("", "MalformedXML", ""),
        ("<CORSConfiguration/>", "MalformedXML", ""),
        ("<CORSConfiguration><Rule/></CORSConfiguration>", "MalformedXML", ""),
        ("<CORSConfiguration><CORSRule>", "MalformedXML", ""),
        ("<Cors/>", "MalformedXML", ""),
        ("{}", "MalformedXML", ""),
        ("{<AllowedOrigin>*</AllowedOrigin>}", "MalformedXML", ""),
        ("{<AllowedMethod>GET</AllowedMethod>}", "MalformedXML", ""),
        (f"{{{MINIMAL}<AllowedHeaders>*</AllowedHeaders>}}", "MalformedXML", ""),
        (f"{{{MINIMAL}<ID>a</ID><ID>b</ID>}}", "MalformedXML", ""),
        (f"{{{MINIMAL}<MaxAgeSeconds>soon</MaxAgeSeconds>}}", "MalformedXML", ""),
        (f"{{{MINIMAL}<MaxAgeSeconds>-1</MaxAgeSeconds>}}", "MalformedXML", ""),
        (f"{{{MINIMAL}<MaxAgeSeconds>2147483648</MaxAgeSeconds>}}", "MalformedXML", ""),
        (
            f"{{{MINIMAL}<AllowedMethod>PATCH</AllowedMethod>}}",
            "InvalidRequest",
            "Found unsupported HTTP method in CORS config. Unsupported method is PATCH",
        ),
        (
            f"{{{MINIMAL}<AllowedMethod>get</AllowedMethod>}}",
            "InvalidRequest",
            "Found unsupported HTTP method in CORS config. Unsupported method is get",
        ),
        (
            f"{{{MINIMAL}<AllowedOrigin>http://*.*</AllowedOrigin>}}",
            "InvalidRequest",
            'AllowedOrigin "http://*.*" can not have more than one wildcard.',
        ),
        (
            f"{{{MINIMAL}<AllowedHeader>x-*-*</AllowedHeader>}}",
            "InvalidRequest",
            'AllowedHeader "x-*-*" can not have more than one wildcard.',
        ),
        (
            f"{{{MINIMAL}<ExposeHeader>x-amz-*</ExposeHeader>}}",
            "InvalidRequest",
            'ExposeHeader "x-amz-*" contains wildcard. We currently do not support wildcard for ExposeHeader.',
        ),
        (
            f"{{{MINIMAL}<ExposeHeader>a&#13;&#10;b: c</ExposeHeader>}}",
            "InvalidRequest",
            'ExposeHeader "a\r\nb: c" contains invalid character.',
        ),
        (f"{{{MINIMAL}<ID>{'i' * 256}</ID>}}", "InvalidArgument", "ID length should not exceed allowed limit of 255"),
        (
            f"{{{MINIMAL}}}" * 101,
            "InvalidRequest",
            "The number of CORS rules should not exceed allowed limit of 100 rules.",
        ),
    ],
)
def test_invalid_cors_configuration_is_rejected_and_changes_nothing(
    server: RunningServer, s3: Any, bucket: str, document: str, code: str, message: str
) -> None:
    """In `document`, a pair of braces stands for a CORSRule element."""
    put(s3, bucket, RULE)
    if document.startswith("{"):
        rules = document.replace("{", "<CORSRule>").replace("}", "</CORSRule>")
        document = f"<CORSConfiguration>{rules}</CORSConfiguration>"
    reply = raw.request(server, "PUT", f"/{bucket}?cors", document.encode())
    assert (reply.status, reply.code) == (400, code)
    assert message in reply.text("Message")
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [RULE]


def test_cors_configuration_may_have_100_rules(server: RunningServer, s3: Any, bucket: str) -> None:
    put(s3, bucket, *(rule([f"https://{number}.example.com"], ID="i" * 255) for number in range(100)))
    asked = {"Origin": "https://99.example.com", "Access-Control-Request-Method": "GET"}
    reply = raw.request(server, "OPTIONS", f"/{bucket}/k", headers=asked, is_anonymous=True)
    assert (reply.status, cors_headers(reply)["allow-origin"]) == (200, "https://99.example.com")


def test_only_the_owner_may_access_the_cors_configuration(crowd: Crowd) -> None:
    crowd.alice.s3.create_bucket(Bucket="cors-of-alice")
    put(crowd.alice.s3, "cors-of-alice", RULE)
    for method, body in (("GET", b""), ("PUT", b"<CORSConfiguration/>"), ("DELETE", b"")):
        for person in (crowd.bob, None):
            reply = crowd.request(method, "/cors-of-alice?cors", body, by=person)
            assert (reply.status, reply.code) == (403, "AccessDenied")
    assert crowd.alice.s3.get_bucket_cors(Bucket="cors-of-alice")["CORSRules"] == [RULE]


# -- Responses to cross-origin requests --------------------------------------------------------------------------


@pytest.fixture(scope="module", params=["true", pytest.param("false", marks=pytest.mark.ci)], ids=["short way", "WSGI"])
def pages(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[RunningServer]:
    """A server with the buckets "ruled", which has RULE, and "plain", which has none."""
    environ = {"BLEEPSTORE_SERVER_SHORT_WAY": request.param}
    running = RunningServer(tmp_path_factory.mktemp("pages") / "data", environ=environ)
    try:
        s3 = running.start().client()
        for bucket in ("ruled", "plain"):
            s3.create_bucket(Bucket=bucket)
            s3.put_object(Bucket=bucket, Key="small", Body=b"small")
            s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
        put(s3, "ruled", RULE)
        yield running
    finally:
        running.kill9()


REQUESTS: tuple[tuple[str, str, bytes, int], ...] = (
    ("GET", "/{}/small", b"", 200),
    ("GET", "/{}/large", b"", 200),
    ("GET", "/{}/small?tagging", b"", 200),
    ("GET", "/{}/absent", b"", 404),
    ("GET", "/{}/small?partNumber=0", b"", 400),
    ("GET", "/{}", b"", 200),
    ("GET", "/{}?cors&policy", b"", 400),
    ("PUT", "/{}/new", b"new", 200),
    ("PUT", "/{}/new?torrent", b"new", 405),
    ("POST", "/{}/new?uploads", b"", 200),
    ("DELETE", "/{}/new", b"", 204),
)


@pytest.mark.parametrize(("method", "target", "body", "status"), REQUESTS)
def test_cors_headers_are_sent_only_when_a_rule_matches(
    pages: RunningServer, method: str, target: str, body: bytes, status: int
) -> None:
    """Each request is repeated, because later responses may come from the cache."""
    for _ in range(TIMES):
        ruled, plain = target.format("ruled"), target.format("plain")
        reply = raw.request(pages, method, ruled, body, ORIGIN)
        assert (reply.status, cors_headers(reply), reply.headers["vary"]) == (status, ALLOWED, VARY)
        for where, headers in ((ruled, STRANGER), (ruled, {}), (plain, ORIGIN)):
            reply = raw.request(pages, method, where, body, headers)
            assert (reply.status, cors_headers(reply)) == (status, {}), (where, headers)
            # Without Vary, an HTTP cache could serve a page the response that it stored for another origin.
            is_kept = status < 300 or headers == STRANGER
            assert reply.headers.get("vary") == (VARY if where == ruled and is_kept else None)


@pytest.mark.each_backend
def test_full_and_ranged_reads_of_a_large_object_have_cors_headers(pages: RunningServer) -> None:
    for _ in range(TIMES):
        reply = raw.request(pages, "GET", "/ruled/large", headers=ORIGIN)
        assert (reply.body, cors_headers(reply)) == (LARGE, ALLOWED)
        reply = raw.request(pages, "GET", "/ruled/large", headers=ORIGIN | {"Range": "bytes=5-9"})
        assert (reply.status, reply.body, cors_headers(reply)) == (206, LARGE[5:10], ALLOWED)


def test_error_and_not_modified_responses_have_cors_headers(pages: RunningServer) -> None:
    wrong = (pages.access_key, "not-the-secret-key")
    for headers, allowed in ((ORIGIN, ALLOWED), (STRANGER, {}), ({}, {})):
        for method, body in (("GET", b""), ("PUT", b"x"), ("DELETE", b"")):
            reply = raw.request(pages, method, "/ruled/small", body, headers, keys=wrong)
            assert (reply.status, reply.code) == (403, "SignatureDoesNotMatch")
            assert cors_headers(reply) == allowed
            reply = raw.request(pages, method, "/ruled/small", body, headers, is_anonymous=True)
            assert (reply.status, reply.code) == (403, "AccessDenied")
            assert cors_headers(reply) == allowed
    reply = raw.request(pages, "GET", "/ruled/small", headers=ORIGIN | {"If-None-Match": "*"})
    assert (reply.status, cors_headers(reply)) == (304, ALLOWED)


def test_rule_for_get_does_not_match_head(pages: RunningServer) -> None:
    """As at AWS, CORS rules treat HEAD as a separate method from GET."""
    assert cors_headers(raw.request(pages, "HEAD", "/ruled/small", headers=ORIGIN)) == {}


def test_preflight_request_headers_also_apply_to_other_methods(pages: RunningServer) -> None:
    """Access-Control-Request-* headers apply to any method, as at AWS, though browsers send them only with OPTIONS."""
    for asked, allowed in (
        ({"Access-Control-Request-Method": "HEAD"}, {}),
        ({"Access-Control-Request-Method": "PUT"}, ALLOWED),
        ({"Access-Control-Request-Headers": "x-amz-acl"}, {}),
    ):
        assert cors_headers(raw.request(pages, "GET", "/ruled/small", headers=ORIGIN | asked)) == allowed


def test_response_uses_the_cors_rules_in_effect_before_the_request(pages: RunningServer) -> None:
    """Otherwise a page could not read the response to its own deletion of a bucket or of the bucket's rules."""
    s3 = pages.client()
    s3.create_bucket(Bucket="short-lived")
    put(s3, "short-lived", RULE)
    for target in ("/short-lived?cors", "/short-lived"):
        put(s3, "short-lived", RULE)
        reply = raw.request(pages, "DELETE", target, headers=ORIGIN)
        assert (reply.status, cors_headers(reply)) == (204, ALLOWED)
    for method, target, status in (("GET", "/short-lived", 404), ("PUT", "/short-lived", 200), ("GET", "/", 200)):
        reply = raw.request(pages, method, target, headers=ORIGIN)
        assert (reply.status, cors_headers(reply)) == (status, {})


@pytest.mark.each_engine
def test_cached_responses_follow_a_changed_cors_rule(pages: RunningServer) -> None:
    s3, keys = pages.client(), Keys(pages.access_key, pages.secret_key)
    s3.create_bucket(Bucket="changing")
    s3.put_object(Bucket="changing", Key="k", Body=b"body")
    with Wire(pages.port) as wire:

        def found(headers: dict[str, str]) -> set[tuple[str | None, str | None]]:
            request = presign(Draft("GET", "/changing/k", list(headers.items())), keys, unsigned=["origin"]).wire()
            answers = []
            for _ in range(TIMES):
                wire.send(request)
                answers.append(wire.answer())
            assert {(answer.status, answer.body) for answer in answers} == {(200, b"body")}
            return {(answer.header("access-control-allow-origin"), answer.header("vary")) for answer in answers}

        for _ in range(3):
            assert found({}) == found(ORIGIN) == {(None, None)}
            put(s3, "changing", RULE)
            assert found({}) == found(STRANGER) == {(None, VARY)}
            assert found(ORIGIN) == {(PAGE, VARY)}
            put(s3, "changing", rule(["*"]))
            assert found(STRANGER) == {("*", VARY)}
            s3.delete_bucket_cors(Bucket="changing")


def test_form_upload_response_has_cors_headers(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    put(crowd.alice.s3, name, RULE)
    fields = signed_form(crowd, name, {"success_action_status": "201"}, [{"success_action_status": "201"}])
    headers = ORIGIN | {"Content-Type": f"multipart/form-data; boundary={BOUNDARY}"}
    reply = crowd.request("POST", f"/{name}", form(fields), headers=headers)
    assert (reply.status, cors_headers(reply)) == (201, ALLOWED)
    reply = crowd.request("POST", f"/{name}", form([("key", "k")]), headers=headers)
    assert (reply.status, cors_headers(reply)) == (403, ALLOWED)
