"""Tests CORS preflight requests: how a bucket's rules determine the response to OPTIONS."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.web.cors import PAGE, VARY, cors_headers, rule
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, presign
from tests.support.waiting import eventually

ORIGIN = {"Origin": PAGE}
METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")
NOT_ALLOWED = (
    "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request method / "
    "Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec."
)

Configure = Callable[..., str]


@pytest.fixture
def configure(s3: Any, bucket: str) -> Configure:
    """A function that sets the bucket's CORS rules and returns the bucket's name."""

    def put(*rules: dict[str, Any]) -> str:
        s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": list(rules)})
        return bucket

    return put


def asked(method: str | None, headers: str | None = None, origin: str = PAGE) -> dict[str, str]:
    sent = {
        "Origin": origin,
        "Access-Control-Request-Method": method,
        "Access-Control-Request-Headers": headers,
    }
    return {name: value for name, value in sent.items() if value is not None}


def ask(server: RunningServer, target: str, headers: dict[str, str]) -> raw.Reply:
    return raw.request(server, "OPTIONS", target, headers=headers, is_anonymous=True)


def refused(reply: raw.Reply, status: int, code: str) -> str:
    """Check that the response is the given error and has no Access-Control header. Return its message."""
    assert (reply.status, reply.code, cors_headers(reply)) == (status, code, {})
    return reply.text("Message")


@pytest.mark.parametrize("headers", [{}, {"Access-Control-Request-Method": "GET"}, {"Origin": ""}])
@pytest.mark.parametrize("target", ["/{}", "/{}/k", "/{}-absent/k"])
def test_preflight_without_an_origin_is_a_bad_request(
    server: RunningServer, configure: Configure, headers: dict[str, str], target: str
) -> None:
    reply = ask(server, target.format(configure(rule(["*"]))), headers)
    assert refused(reply, 400, "BadRequest") == "Insufficient information. Origin request header needed."


@pytest.mark.parametrize("method", [None, "", "PATCH", "OPTIONS", "get", "GET, PUT"])
def test_preflight_for_a_missing_or_unsupported_method_is_a_bad_request(
    server: RunningServer, configure: Configure, method: str | None
) -> None:
    reply = ask(server, f"/{configure(rule())}/k", asked(method))
    said = "null" if method is None else method
    assert refused(reply, 400, "BadRequest") == f"Invalid Access-Control-Request-Method: {said}"


@pytest.mark.parametrize("method", [*METHODS, None])
@pytest.mark.parametrize("target", ["/{}", "/{}/k"])
def test_without_rules_every_origin_is_rejected(
    server: RunningServer, bucket: str, target: str, method: str | None
) -> None:
    reply = ask(server, target.format(bucket), asked(method))
    assert refused(reply, 403, "AccessForbidden") == "CORSResponse: CORS is not enabled for this bucket."
    assert (reply.text("Method"), reply.text("ResourceType")) == (method or "OPTIONS", "BUCKET")


@pytest.mark.parametrize("target", ["/", "/absent-bucket", "/absent-bucket/k", "/Not_A_Bucket/k"])
def test_preflight_for_a_missing_bucket_is_forbidden(server: RunningServer, target: str) -> None:
    assert refused(ask(server, target, asked("GET")), 403, "AccessForbidden") == "CORSResponse: Bucket not found"


def test_matching_rule_determines_the_preflight_response_headers(server: RunningServer, configure: Configure) -> None:
    bucket = configure(
        rule(
            methods=["GET", "PUT"],
            AllowedHeaders=["*"],
            ExposeHeaders=["ETag", "x-amz-version-id"],
            MaxAgeSeconds=3_000,
        )
    )
    for target in (f"/{bucket}", f"/{bucket}/k", f"/{bucket}/a%20b?uploads", f"/{bucket}/k?partNumber=1&uploadId=x"):
        reply = ask(server, target, asked("PUT", "Content-Type, x-amz-meta-a,,content-type"))
        assert (reply.status, reply.body, reply.headers["vary"], reply.headers["content-length"]) == (
            200,
            b"",
            VARY,
            "0",
        )
        assert cors_headers(reply) == {
            "allow-origin": PAGE,
            "allow-methods": "GET, PUT",
            "allow-headers": "content-type, x-amz-meta-a",
            "expose-headers": "ETag, x-amz-version-id",
            "max-age": "3000",
            "allow-credentials": "true",
        }


def test_wildcard_origin_rule_does_not_allow_credentials(server: RunningServer, configure: Configure) -> None:
    reply = ask(server, f"/{configure(rule(['*']))}/k", asked("GET"))
    assert reply.status == 200
    assert cors_headers(reply) == {"allow-origin": "*", "allow-methods": "GET"}


@pytest.mark.parametrize(
    ("pattern", "origin", "is_allowed"),
    [
        ("https://*.example.com", "https://a.example.com", True),
        ("https://*.example.com", "https://a.b.example.com", True),
        ("https://*.example.com", "https://.example.com", True),
        ("https://*.example.com", "https://example.com", False),
        ("https://*.example.com", "http://a.example.com", False),
        ("https://*.example.com", "https://a.example.com.evil.org", False),
        ("https://*.example.com", "https://aXexample.com", False),
        ("http://localhost:*", "http://localhost:3000", True),
        ("*example.com", "https://example.com", True),
        ("aba*ab", "abab", False),
        ("aba*ab", "abaab", True),
        ("https://app.example.com", "https://APP.example.com", False),
        ("https://app.example.com", "https://app.example.com:443", False),
        ("https://app.example.com", "https://app.example.com/", False),
        ("null", "null", True),
        ("", "null", False),
    ],
)
def test_origin_is_matched_literally_apart_from_one_wildcard(
    server: RunningServer, configure: Configure, pattern: str, origin: str, is_allowed: bool
) -> None:
    reply = ask(server, f"/{configure(rule([pattern]))}/k", asked("GET", origin=origin))
    if is_allowed:
        assert (reply.status, cors_headers(reply)["allow-origin"]) == (200, origin)
    else:
        assert refused(reply, 403, "AccessForbidden") == NOT_ALLOWED


@pytest.mark.parametrize(
    ("allowed", "requested", "is_allowed"),
    [
        ([], "content-type", False),
        ([], None, True),
        ([], " , ", True),
        (["Content-Type"], "content-type", True),
        (["content-type"], "CONTENT-TYPE", True),
        (["content-type"], "content-type,x-amz-acl", False),
        (["content-type", "x-amz-*"], "x-amz-acl, Content-Type, x-amz-meta-a", True),
        (["X-Amz-*-Encryption"], "x-amz-server-side-encryption", True),
        (["x-amz-*"], "x-amz", False),
        (["*"], ",".join(f"x-{number}" for number in range(200)), True),
        (["*"], ",".join(f"x-{number}" for number in range(201)), False),
    ],
)
def test_all_requested_headers_have_to_be_allowed(
    server: RunningServer, configure: Configure, allowed: list[str], requested: str | None, is_allowed: bool
) -> None:
    reply = ask(server, f"/{configure(rule(AllowedHeaders=allowed))}/k", asked("GET", requested))
    assert reply.status == (200 if is_allowed else 403)
    if not is_allowed:
        assert refused(reply, 403, "AccessForbidden") == NOT_ALLOWED
        assert (reply.text("Method"), reply.text("ResourceType")) == ("GET", "OBJECT")


def test_first_rule_matching_origin_method_and_headers_applies(server: RunningServer, configure: Configure) -> None:
    bucket = configure(
        rule(methods=["PUT"], MaxAgeSeconds=1),
        rule(["https://other.example.com"], MaxAgeSeconds=2),
        rule(MaxAgeSeconds=3),
        rule(["*"], METHODS, AllowedHeaders=["x-a"], MaxAgeSeconds=4),
        rule(["*"], METHODS, AllowedHeaders=["*"], MaxAgeSeconds=5),
    )
    questions = (
        (asked("PUT"), "1"),
        (asked("GET"), "3"),
        (asked("GET", "x-a"), "4"),
        (asked("PUT", "x-a, x-b"), "5"),
        (asked("GET", origin="https://other.example.com"), "2"),
        (asked("DELETE"), "4"),
    )
    for headers, max_age in questions:
        assert cors_headers(ask(server, f"/{bucket}/k", headers))["max-age"] == max_age, headers


def test_changed_rule_applies_to_the_next_preflight(server: RunningServer, s3: Any, configure: Configure) -> None:
    """Every worker must apply the change, even if it has cached the bucket."""
    bucket = configure(rule())
    for _ in range(5):
        assert [ask(server, f"/{bucket}/k", asked("GET")).status for _ in range(4)] == [200] * 4
        configure(rule(methods=["PUT"]))
        assert [ask(server, f"/{bucket}/k", asked("GET")).status for _ in range(4)] == [403] * 4
        s3.delete_bucket_cors(Bucket=bucket)
        assert [ask(server, f"/{bucket}/k", asked("PUT")).status for _ in range(4)] == [403] * 4
        configure(rule())


@pytest.mark.ci
def test_preflight_works_for_virtual_hosts_and_presigned_urls(start_server: StartServer) -> None:
    server = start_server("--server.domain", "s3.test")
    s3 = server.client()
    s3.create_bucket(Bucket="pages")
    s3.put_bucket_cors(Bucket="pages", CORSConfiguration={"CORSRules": [rule(methods=["PUT"])]})
    keys = Keys(server.access_key, server.secret_key)
    presigned = presign(Draft("PUT", "/pages/k"), keys).target
    for target, host in (("/k", "pages.s3.test"), ("/", "pages.s3.test"), (presigned, "s3.test")):
        for method, status in (("PUT", 200), ("GET", 403)):
            assert ask(server, target, asked(method) | {"Host": host}).status == status, (target, method)
    # A line is logged after its response is sent.
    assert eventually(lambda: server.log().count("operation=Preflight bucket=pages") == 6)
