"""Tests for the request head cache: a repeated request is parsed once, but authorised every time."""

from __future__ import annotations

import random
import re
import socket
import struct
import urllib.request
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bleepstore.s3.routing.routed import Routed
from bleepstore.server.http.head_cache import (
    BLOCK_MAX_BYTES,
    GENERATION_MAX_BYTES,
    GENERATION_MAX_S,
    PARSED_BYTES,
    HeadCache,
)
from bleepstore.server.http.parser import RequestHead
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, anonymous, presign, sign
from tests.support.waiting import PATIENCE_S, eventually, let_pass
from tests.system.server.clocked import Clock
from tests.system.server.wire import Answer, Wire

BUCKET = "again"
GENERATION = GENERATION_MAX_BYTES // (PARSED_BYTES + 40)  # capacity, in heads like those from `blocks`
TIMES = 6  # The first request is new, the second caches the head, the third caches the response, and the rest reuse it.


@pytest.fixture(scope="module")
def again(tmp_path_factory: pytest.TempPathFactory) -> Any:
    server = RunningServer(tmp_path_factory.mktemp("again") / "data").start()
    server.client().create_bucket(Bucket=BUCKET, ObjectOwnership="ObjectWriter")
    yield server
    server.kill9()


def keys(server: RunningServer) -> Keys:
    return Keys(server.access_key, server.secret_key)


def ask(server: RunningServer, request: bytes, method: str = "GET") -> list[Answer]:
    """Send a request TIMES times, alternating between two connections, and return the responses."""
    with Wire(server.port) as first, Wire(server.port) as second:
        answers = []
        for wire in (first, second) * (TIMES // 2):
            wire.send(request)
            answers.append(wire.answer(method))
        return answers


def _without_what_changes(answer: Answer) -> list[tuple[str, str]]:
    """Return the headers in order, with the values of the date and the request id blanked out."""
    return [(name, "" if name in ("date", "x-amz-request-id") else value) for name, value in answer.headers]


@pytest.mark.parametrize("signer", [sign, presign])
@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_repeated_request_returns_the_current_object(again: RunningServer, signer: Any, method: str) -> None:
    client = again.client()
    request = signer(Draft(method, f"/{BUCKET}/changing"), keys(again)).wire()
    for body in (b"first", b"second one", b"third"):
        client.put_object(Bucket=BUCKET, Key="changing", Body=body)
        answers = ask(again, request, method)
        assert [answer.status for answer in answers] == [200] * TIMES
        assert {answer.header("content-length") for answer in answers} == {str(len(body))}
        assert {answer.body for answer in answers} == {body if method == "GET" else b""}
        assert len({answer.header("x-amz-request-id") for answer in answers}) == TIMES
        assert len({tuple(_without_what_changes(answer)) for answer in answers}) == 1
    client.delete_object(Bucket=BUCKET, Key="changing")
    assert [answer.status for answer in ask(again, request, method)] == [404] * TIMES


def test_repeated_request_returns_the_current_tags(again: RunningServer) -> None:
    client = again.client()
    client.put_object(Bucket=BUCKET, Key="tagged", Body=b"body")
    owners = sign(Draft("GET", f"/{BUCKET}/tagged?tagging"), keys(again)).wire()
    strangers = anonymous(Draft("GET", f"/{BUCKET}/tagged?tagging")).wire()
    for value in ("first", "second one", "v" * 256):
        client.put_object_tagging(
            Bucket=BUCKET, Key="tagged", Tagging={"TagSet": [{"Key": f"k{n}", "Value": value} for n in range(2)]}
        )
        answers = ask(again, owners)
        assert [(answer.status, answer.body.count(f">{value}<".encode())) for answer in answers] == [(200, 2)] * TIMES
        assert len({tuple(_without_what_changes(answer)) for answer in answers}) == 1
        assert [answer.status for answer in ask(again, strangers)] == [403] * TIMES


@pytest.mark.ci
def test_cached_presigned_url_still_expires(start_server: StartServer, tmp_path: Path) -> None:
    clock = Clock(tmp_path)
    server = start_server("--server.default_buckets", BUCKET, **clock.fields)
    server.client().put_object(Bucket=BUCKET, Key="soon", Body=b"body")
    request = presign(Draft("GET", f"/{BUCKET}/soon", expires_s=600), keys(server)).wire()
    assert [answer.status for answer in ask(server, request)] == [200] * TIMES
    clock.advance(601)
    answers = ask(server, request)
    assert [(answer.status, answer.code) for answer in answers] == [(403, "AccessDenied")] * TIMES
    assert b"Request has expired" in answers[-1].body


def test_repeated_wrong_signature_is_always_rejected(again: RunningServer) -> None:
    again.client().put_object(Bucket=BUCKET, Key="mine", Body=b"body")
    request = presign(Draft("GET", f"/{BUCKET}/mine"), Keys(again.access_key, "guessed")).wire()
    answers = ask(again, request)
    assert [(answer.status, answer.code) for answer in answers] == [(403, "SignatureDoesNotMatch")] * TIMES


def test_cached_anonymous_read_is_denied_once_the_object_is_private(again: RunningServer) -> None:
    client = again.client()
    client.put_object(Bucket=BUCKET, Key="public", Body=b"body", ACL="public-read")
    request = anonymous(Draft("GET", f"/{BUCKET}/public")).wire()
    assert [answer.status for answer in ask(again, request)] == [200] * TIMES
    client.put_object_acl(Bucket=BUCKET, Key="public", ACL="private")
    assert [answer.status for answer in ask(again, request)] == [403] * TIMES


def test_response_cached_for_the_owner_is_not_served_to_anonymous_callers(again: RunningServer) -> None:
    again.client().put_object(Bucket=BUCKET, Key="private", Body=b"body")
    owners = presign(Draft("GET", f"/{BUCKET}/private"), keys(again)).wire()
    strangers = anonymous(Draft("GET", f"/{BUCKET}/private")).wire()
    for _ in range(2):
        assert [answer.status for answer in ask(again, owners)] == [200] * TIMES
        assert [answer.status for answer in ask(again, strangers)] == [403] * TIMES


@pytest.mark.ci
def test_cached_and_uncached_requests_are_logged_and_counted_identically(again: RunningServer) -> None:
    again.client().put_object(Bucket=BUCKET, Key="logged", Body=b"body")
    before = _counted(again)
    ask(again, presign(Draft("GET", f"/{BUCKET}/logged"), keys(again)).wire())

    def logged() -> list[str]:
        return [line for line in again.log().splitlines() if "key=logged" in line and "GetObject" in line]

    assert eventually(lambda: len(logged()) >= TIMES)  # log lines are written after the responses
    lines = logged()
    assert len(lines) == TIMES
    said = {re.sub(r"^\S+|request_id=\S+|ms=\S+", "", line) for line in lines}
    assert len(said) == 1
    assert "bytes_out=4 " in said.pop()
    assert _counted(again) - before == TIMES


def _counted(server: RunningServer) -> float:
    with urllib.request.urlopen(f"{server.endpoint}/metrics", timeout=PATIENCE_S) as answer:
        text = answer.read().decode()
    found = re.search(r'bleepstore_s3_operations_total\{operation="GetObject",status="200"\} (\S+)', text)
    return float(found[1]) if found else 0.0


def test_a_client_that_reads_late_gets_every_byte(again: RunningServer) -> None:
    """The client requests so many responses that the last ones do not fit into the socket buffer."""
    body = random.Random(0).randbytes(50_000)
    again.client().put_object(Bucket=BUCKET, Key="late", Body=body)
    request = presign(Draft("GET", f"/{BUCKET}/late"), keys(again)).wire()
    ask(again, request)
    with Wire(again.port, receive_buffer=4_096) as wire:
        for _ in range(200):
            wire.send(request)
            let_pass(0.001)
        assert all(wire.answer().body == body for _ in range(200))
    assert [answer.status for answer in ask(again, request)] == [200] * TIMES


def test_disconnect_before_the_response_does_not_affect_other_clients(again: RunningServer) -> None:
    again.client().put_object(Bucket=BUCKET, Key="left", Body=b"body")
    request = presign(Draft("GET", f"/{BUCKET}/left"), keys(again)).wire()
    ask(again, request)
    for _ in range(50):
        with Wire(again.port) as wire:
            wire.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            wire.send(request)
    assert [answer.status for answer in ask(again, request)] == [200] * TIMES
    assert "Traceback" not in again.log()


# -- Which heads are cached ----------------------------------------------------------------------------------------


class Heads:
    """A worker's head cache, and the number of times that it had to parse a signature."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.kept = HeadCache(lambda: self.now_s)
        self.proved = 0

    def come(self, block: bytes) -> bool:
        """Present a head to the cache, and return whether it was a hit."""
        if self.kept.find(block) is not None:
            return True
        self.kept.note(block, cast("RequestHead", SimpleNamespace(fields=None)), cast("Routed", object()), self._prove)
        return False

    def _prove(self, routed: Routed, _: object) -> Routed:
        self.proved += 1
        return routed


def blocks(count: int, name: str = "key") -> list[bytes]:
    return [f"GET /bucket/{name}-{number} HTTP/1.1".encode() for number in range(count)]


def test_head_is_cached_on_its_second_occurrence() -> None:
    heads = Heads()
    few = blocks(100)
    assert [heads.come(block) for block in few * 2] == [False] * 200
    known = sum(heads.come(block) for block in few)
    assert known > 90, "two of a hundred may have the same place"
    assert heads.proved >= known


def test_cache_holds_a_full_generation_and_never_more_than_two() -> None:
    heads = Heads()
    many = blocks(GENERATION - 1)
    for block in many * 8:
        heads.come(block)
    # Three heads that hash to the same slots evict each other. This affects 0.3 % of heads, and over 1 % with some hash
    # seeds.
    assert sum(heads.come(block) for block in many) > 0.97 * len(many)
    for round_ in range(5):
        for block in blocks(GENERATION, f"round-{round_}") * 2:
            heads.come(block)
    known = [heads.kept.find(block) for round_ in range(5) for block in blocks(GENERATION, f"round-{round_}")]
    assert 0 < sum(found is not None for found in known) <= 2 * GENERATION


def test_unused_heads_are_evicted_for_new_ones() -> None:
    """The hit rate stays high for a client that signs its requests again every 15 minutes."""
    heads = Heads()
    for round_ in range(6):
        again = blocks(GENERATION // 2, f"round-{round_}")
        for block in again * 2:
            heads.come(block)
        found = [heads.come(block) for _ in range(3) for block in again]
        assert sum(found) > 0.95 * len(found), round_


@pytest.mark.ci
def test_working_set_larger_than_the_cache_causes_few_insertions() -> None:
    heads, dice = Heads(), random.Random(0)
    many = blocks(20 * GENERATION)
    walk = [dice.choice(many) for _ in range(200_000)]
    for block in walk:
        heads.come(block)
    assert heads.proved < len(walk) / 5


def test_unused_heads_are_evicted_by_age_long_before_the_cache_is_full() -> None:
    heads, trickle = Heads(), blocks(100)
    assert [heads.come(b"popular") for _ in range(3)] == [False, False, True]
    for block in trickle:
        heads.now_s += GENERATION_MAX_S / 10
        assert [heads.come(each) for each in (block, block, b"popular")] == [False, False, True]
    assert not any(heads.kept.find(block) for block in trickle[:-20])


def test_oversized_head_is_not_cached() -> None:
    heads = Heads()
    assert not any(heads.come(b"x" * (BLOCK_MAX_BYTES + 1)) for _ in range(4))
