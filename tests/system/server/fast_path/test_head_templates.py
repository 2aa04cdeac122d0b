"""Tests for request head templates: a signed read that resembles an earlier one is still verified like any other."""

from __future__ import annotations

import time
import uuid
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from bleepstore import create_app
from bleepstore.auth.parsed_signature import INVOCATION_ID
from bleepstore.config import load_config
from bleepstore.domain.errors import S3Error
from bleepstore.s3.fast_path import FastPath
from bleepstore.server.http.head_template import MISMATCHES_MAX, SharedTemplates, TemplateMatcher
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.parser import HeadReader
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, Signed, sign
from tests.system.server.wire import Answer, Wire

BUCKET = "alike"
LIMITS = WireLimits()
KEYS = Keys("someaccesskey", "somesecretkey")


def read(target: str, keys: Keys, *, signs_id: bool = True, **fields: Any) -> Signed:
    """Return a signed GET with the headers that an AWS SDK sends."""
    headers = [("User-Agent", "sdk/1.0 (linux; x86_64)"), (INVOCATION_ID, str(uuid.uuid4()))]
    headers += [("Range", f"bytes=0-{10 ** len(target)}"), ("Referer", f"100% of {target}"), ("x-amz-te", "%s")]
    unsigned = ["user-agent"] if signs_id else ["user-agent", INVOCATION_ID]
    return sign(Draft("GET", target, headers, **fields), keys, unsigned=unsigned)


# -- The parser ----------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def short_way(tmp_path_factory: pytest.TempPathFactory) -> FastPath:
    path: Path = tmp_path_factory.mktemp("samples")
    options = {"data_dir": str(path), "auth.access_key": KEYS.access_key, "auth.secret_key": KEYS.secret_key}
    found: FastPath = create_app(load_config(options, {})).lifecycle.short_way
    return found


def learned(short_way: FastPath, request: Signed) -> TemplateMatcher:
    samples, block = TemplateMatcher(SharedTemplates()), request.head()[:-4]
    head = HeadReader(LIMITS).read(block)
    routed = short_way.route(head.method, head.target, head.fields)
    assert routed is not None
    for _ in range(2):
        samples.learn(block, head, routed, short_way.template_router)
    return samples


def is_read_as_parsed(short_way: FastPath, samples: TemplateMatcher, block: bytes) -> bool:
    """Return whether the head matches the template. If it does, check that the result equals the full parser's."""
    found = samples.read(block)
    if found is None:
        return False
    head = HeadReader(LIMITS).read(block)
    routed = short_way.route(head.method, head.target, head.fields)
    assert routed is not None
    assert found.routed is not None
    assert found.routed._replace(parsed_signature=None) == routed._replace(parsed_signature=None)
    authenticator = short_way._pipeline.authenticator
    parsed_signature, target = found.routed.parsed_signature, head.target.partition("?")
    assert parsed_signature is not None
    try:
        expected = authenticator.authenticate(head.method, target[0], target[2], head.fields.values)
    except S3Error:
        expected = None
    assert authenticator.verify(parsed_signature) == expected
    assert found.head.headers == head.headers
    assert dict(found.head.fields.values) == dict(head.fields.values)
    for name in (
        "method",
        "target",
        "minor_version",
        "content_length",
        "is_chunked",
        "expects_continue",
        "keeps_alive",
    ):
        assert getattr(found.head, name) == getattr(head, name)
    return True


TARGETS = (
    "/bucket/first",
    "/bucket/second/and/longer",
    "/bucket/~._-",
    "/bucket/a%20b%C3%A9",
    "/bucket/first?tagging",
    "/bucket?list-type=2&prefix=a%20b%2F&delimiter=%2F",
    "/bucket?location=",
)


@pytest.mark.parametrize("first", TARGETS)
@pytest.mark.parametrize("signs_id", [True, False])
def test_reads_from_one_client_match_the_same_template(short_way: FastPath, first: str, signs_id: bool) -> None:
    # A template is only valid until midnight.
    signed = partial(read, keys=KEYS, signs_id=signs_id, moment_s=time.time())
    samples = learned(short_way, signed(first))
    for target in TARGETS:
        assert is_read_as_parsed(short_way, samples, signed(target).head()[:-4])


@pytest.mark.parametrize("header", [("Connection", "close"), ("Content-Length", "0"), ("Expect", "100-continue")])
def test_template_keeps_what_a_header_says_about_the_connection(short_way: FastPath, header: tuple[str, str]) -> None:
    request = sign(Draft("GET", "/bucket/key", [header]), KEYS)
    assert is_read_as_parsed(short_way, learned(short_way, request), request.head()[:-4])


@pytest.mark.parametrize("query", ["", "?a=b"])
@pytest.mark.parametrize(
    "path", ["/.bleepstore/docs/docs.css", "/minio/admin/v3/info", "/minio/health/live", "/metrics"]
)
def test_template_does_not_take_other_services_for_buckets(short_way: FastPath, path: str, query: str) -> None:
    signed = partial(read, keys=KEYS, moment_s=time.time())
    assert learned(short_way, signed("/bucket/first")).read(signed(path + query).head()[:-4]) is None


PIECES = st.sampled_from([b"\r\n", b"\n", b" ", b"\t", b":", b"\0", b"%2F", b"?", b"#", b"..", b"/", b"\xff", b"HEAD"])


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    st.sampled_from(TARGETS),
    st.lists(st.tuples(st.integers(0, 800), st.booleans(), PIECES | st.binary(min_size=1, max_size=3)), max_size=3),
)
def test_template_agrees_with_the_full_parser_on_a_mutated_head_or_does_not_match(
    short_way: FastPath, target: str, mutations: list[tuple[int, bool, bytes]]
) -> None:
    samples = learned(short_way, read("/bucket/first", KEYS))
    block = read(target, KEYS).head()[:-4]
    for place, replaces, piece in mutations:
        block = block[:place] + piece + block[place + len(piece) * replaces :]
    is_read_as_parsed(short_way, samples, block)


# -- The server ----------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def alike(tmp_path_factory: pytest.TempPathFactory) -> Any:
    server = RunningServer(tmp_path_factory.mktemp("alike") / "data").start()
    client = server.client()
    client.create_bucket(Bucket=BUCKET)
    for number in range(4):
        client.put_object(Bucket=BUCKET, Key=f"key{number}", Body=f"body {number}".encode())
    yield server
    server.kill9()


def keys(server: RunningServer) -> Keys:
    return Keys(server.access_key, server.secret_key)


def ask(wire: Wire, request: Signed) -> Answer:
    wire.send(request.wire())
    return wire.answer(request.method)


@pytest.mark.ci
def test_each_of_many_reads_gets_its_own_object(alike: RunningServer) -> None:
    with Wire(alike.port) as wire:
        for turn in range(40):
            answer = ask(wire, read(f"/{BUCKET}/key{turn % 4}", keys(alike), signs_id=turn < 20))
            assert (answer.status, answer.body) == (206, f"body {turn % 4}".encode())


@pytest.mark.ci
def test_first_requests_share_a_template_but_not_its_result(alike: RunningServer) -> None:
    right, wrong = keys(alike), Keys(alike.access_key, "guessed")
    for turn in range(MISMATCHES_MAX + 8):  # by then, these requests have replaced any earlier template
        draft = Draft("GET", f"/{BUCKET}/key{turn % 4}", [("Connection", "close")])
        with Wire(alike.port) as wire:
            assert ask(wire, sign(draft, right)).body == f"body {turn % 4}".encode()
            assert wire.is_closed()
        with Wire(alike.port) as wire:
            assert ask(wire, sign(draft, wrong)).code == "SignatureDoesNotMatch"


def spoiled(request: Signed, name: str, old: str, new: str) -> Signed:
    """Return the request with part of one header's value replaced by a string of the same length."""
    assert len(old) == len(new)
    headers = [(each, value.replace(old, new) if each == name else value) for each, value in request.headers]
    assert headers != request.headers
    request.headers = headers
    return request


@pytest.mark.ci
def test_invalid_request_is_rejected_after_similar_valid_requests(alike: RunningServer) -> None:
    right, day_s = keys(alike), 86_400.0
    now = Draft("GET", "/")
    date, dated = now.timestamp[:8], read(f"/{BUCKET}/key1", right, moment_s=now.moment_s)
    with Wire(alike.port) as wire:
        for expected, request in (
            ((403, "SignatureDoesNotMatch"), read(f"/{BUCKET}/key1", Keys(right.access_key, "guessed"))),
            ((403, "InvalidAccessKeyId"), read(f"/{BUCKET}/key1", Keys("x" * len(right.access_key), "guessed"))),
            (
                (403, "RequestTimeTooSkewed"),
                read(f"/{BUCKET}/key1", right, moment_s=now.moment_s - day_s),
            ),
            ((403, "SignatureDoesNotMatch"), spoiled(read(f"/{BUCKET}/key1", right), INVOCATION_ID, "-", "_")),
            ((403, "SignatureDoesNotMatch"), spoiled(read(f"/{BUCKET}/key1", right), "Host", "localhost", "localhorn")),
            ((403, "AccessDenied"), spoiled(dated, "x-amz-date", date, "20009999")),
            ((404, "NoSuchKey"), read(f"/{BUCKET}/key9", right)),
            ((404, "NoSuchBucket"), read("/alien/key1", right)),
        ):
            for number in range(4):
                answer = ask(wire, read(f"/{BUCKET}/key{number}", right))
                assert (answer.status, answer.body) == (206, f"body {number}".encode())
            answer = ask(wire, request)
            assert (answer.status, answer.code) == expected
