"""Tests for responses: application and server headers, correct framing, and files sent with sendfile."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from tests.support.waiting import eventually, takes_at_least, wait_until
from tests.system.server.conftest import SHORT_MS, SHORT_S, AppServer, StartApp
from tests.system.server.http.framing_checks import check_refusal
from tests.system.server.http.response_checks import LARGE_ANSWERS, large_answer, read_slowly, stop_reading
from tests.system.server.wire import Truncated, get


def test_a_response_has_the_applications_headers_and_one_date_and_server(app_server: AppServer) -> None:
    answer = app_server.get(
        "/bare?status=200+OK&body=x&Date=1&server=Werkzeug&connection=x&transfer-encoding=chunked&keep-alive=1"
        "&ETag=%22a%22&x-amz-meta-b=%C3%BF"
    )
    assert answer.header("server") == "BleepStore"
    assert answer.header("date") != "1"
    assert answer.header("transfer-encoding") is None
    assert answer.header("connection") is None
    assert answer.header("etag") == '"a"'
    assert answer.header("x-amz-meta-b") == "\xff"
    assert (answer.header("content-length"), answer.body) == ("1", b"x")


@pytest.mark.parametrize("status", ["204 No Content", "304 Not Modified"])
def test_a_status_without_body_has_neither_body_nor_length(app_server: AppServer, status: str) -> None:
    with app_server.wire() as wire:
        wire.send(get(f"/bare?status={status.replace(' ', '+')}&body=surplus&content-length=7&ETag=x") + get("/x"))
        answer = wire.answer()
        assert answer.header("content-length") is None
        assert answer.header("etag") == "x"
        assert wire.answer().json["target"] == "/x"


def test_head_keeps_the_length_and_sends_no_body(app_server: AppServer, tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(b"content")
    with app_server.wire() as wire:
        for target in ("/pieces?count=2&size=500", f"/span?path={file}&length=7", "/pieces?count=1&size=3&declared="):
            wire.send(get(target, method="HEAD"))
        lengths = [wire.answer("HEAD").header("content-length") for _ in range(3)]
        wire.send(get("/x"))
        assert wire.answer().status == 200
    assert lengths == ["1000", "7", None]


def test_a_body_of_unknown_length_is_chunked_or_ends_the_connection(app_server: AppServer) -> None:
    request = get("/pieces?count=3&size=5&declared=")
    with app_server.wire() as wire:
        wire.send(request + get("/x"))
        answer = wire.answer()
        assert (answer.header("transfer-encoding"), answer.body) == ("chunked", b"x" * 15)
        assert wire.answer().status == 200
    with app_server.wire() as wire:
        wire.send(request.replace(b"HTTP/1.1", b"HTTP/1.0"))
        answer = wire.answer()
        assert (answer.header("connection"), answer.body) == ("close", b"x" * 15)


def test_body_of_many_small_chunks_arrives_intact(app_server: AppServer) -> None:
    assert app_server.get("/pieces?count=20000&size=7").body == b"x" * 140_000


def test_a_body_that_is_too_short_closes_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/pieces?count=2&size=10&declared=30") + get("/x"))
        with pytest.raises(Truncated):
            wire.answer()


def test_body_that_is_too_long_is_truncated_and_closes_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/pieces?count=5&size=10&declared=30") + get("/x"))
        assert wire.answer().body == b"x" * 30
        assert wire.is_closed()


@pytest.mark.parametrize("declared", ["1000000", ""])
def test_body_that_fails_mid_stream_never_looks_complete(app_server: AppServer, declared: str) -> None:
    with app_server.wire() as wire:
        wire.send(get(f"/pieces?count=10&size=100000&fail=5&declared={declared}"))
        with pytest.raises(Truncated):
            wire.answer()


@pytest.mark.parametrize("path", ["/boom", "/pieces?count=3&size=1&fail=0", "/bare?status=200+OK&x=a%0D%0Ab%3A+c",
                                  "/bare?status=200+OK&x=a%00", "/bare?status=200+OK&x=%E2%82%AC",
                                  "/bare?status=200+OK&content-length=ten"])  # fmt: skip
def test_application_fault_returns_internal_error(app_server: AppServer, path: str) -> None:
    """S-18: a header value can never inject a line of its own."""
    if "x=%E2" not in path:  # the others are Latin-1, as PEP 3333 requires
        path = path.replace("%0D%0A", "%0d%0a")
    answer = app_server.get(path)
    assert (answer.status, answer.code) == (500, "InternalError")
    assert "disk" not in answer.body.decode()
    check_refusal(answer)


def test_wsgi_write_and_exc_info_work(app_server: AppServer) -> None:
    assert app_server.get("/legacy").body == b"onetwoend"
    answer = app_server.get("/twice")
    assert (answer.status, answer.body) == (503, b"sad\n")


# -- Files -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("offset", "length"), [(0, 0), (0, 1), (5, 1_000), (1, 3_999_999), (0, 4_000_001)])
def test_a_file_arrives_byte_for_byte(app_server: AppServer, tmp_path: Path, offset: int, length: int) -> None:
    content = random.Random(1).randbytes(4_000_001)
    file = tmp_path / "file"
    file.write_bytes(content)
    with app_server.wire() as wire:
        wire.send(get(f"/span?path={file}&offset={offset}&length={length}") + get("/x"))
        assert wire.answer().body == content[offset : offset + length]
        assert wire.answer().status == 200


def test_offsets_beyond_2_gib_are_honoured(app_server: AppServer, tmp_path: Path) -> None:
    """The file is a sparse 5 GiB, with a marker at 4 GiB."""
    file = tmp_path / "sparse"
    place = (4 << 30) - 3
    with open(file, "wb") as sparse:
        sparse.truncate(5 << 30)
        os.pwrite(sparse.fileno(), b"the mark", place)
    answer = app_server.get(f"/span?path={file}&offset={place - 2}&length=12")
    assert answer.body == b"\0\0the mark\0\0"


@pytest.mark.nightly
def test_more_than_2_gib_of_a_file_are_sent(app_server: AppServer, tmp_path: Path) -> None:
    """The response has 2 GiB and 5 bytes, which is more than one sendfile call can send."""
    file = tmp_path / "sparse"
    length = (2 << 30) + 5
    with open(file, "wb") as sparse:
        sparse.truncate(length)
    with app_server.wire() as wire:
        wire.send(get(f"/span?path={file}&length={length}") + get("/x"))
        while b"\r\n\r\n" not in wire.rest:
            wire.rest += wire.sock.recv(1_024)
        left = length - len(wire.rest.partition(b"\r\n\r\n")[2])
        buffer = bytearray(1 << 20)
        while left:
            left -= wire.sock.recv_into(buffer, min(left, len(buffer)))
        wire.rest = b""
        assert wire.answer().json["target"] == "/x"


def test_a_file_shorter_than_its_span_closes_the_connection(app_server: AppServer, tmp_path: Path) -> None:
    file = tmp_path / "short"
    file.write_bytes(b"12345")
    with app_server.wire() as wire:
        wire.send(get(f"/span?path={file}&length=10") + get("/x"))
        with pytest.raises(Truncated):
            wire.answer()


def test_descriptors_of_sent_files_are_closed(app_server: AppServer, tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(bytes(100_000))
    before = app_server.get("/x").json["fds"]
    for method in ("GET", "HEAD"):
        for _ in range(20):
            app_server.get(f"/span?path={file}&length=100000", method=method)
    assert eventually(lambda: app_server.get("/x").json["fds"] <= before + 1)


@pytest.mark.parametrize("target", LARGE_ANSWERS)
def test_stalled_reader_does_not_block_other_clients(app_server: AppServer, tmp_path: Path, target: str) -> None:
    """R-19."""
    with app_server.wire() as wire:
        wire.send(large_answer(target, tmp_path))
        wait_until(wire.has_input, "the answer to begin")
        for _ in range(10):  # more loop iterations than it takes to fill the socket
            assert app_server.get("/x").status == 200


@pytest.mark.full
@pytest.mark.parametrize("target", LARGE_ANSWERS)
def test_stalled_reader_is_disconnected(shared_app: StartApp, tmp_path: Path, target: str) -> None:
    """R-19: the server aborts a response that makes no progress for the stall timeout."""
    server = shared_app(limits={"send_stall_ms": SHORT_MS})
    with takes_at_least(SHORT_S):
        stop_reading(server, large_answer(target, tmp_path))


@pytest.mark.full
@pytest.mark.parametrize("size", [0, 1, 8_192, 8_193, 65_536, 300_001])
def test_buffered_responses_arrive_intact_when_the_socket_fills_up(app_server: AppServer, size: int) -> None:
    """This includes a socket that fills up mid-response: the client requests more than fits before reading anything."""
    count = min(150, 1 + 12_000_000 // (size + 200))
    expected = b"".join(b"%08d" % number for number in range(size // 8 + 1))[:size]
    with app_server.wire(receive_buffer=8_192) as wire, app_server.wire() as other:
        wire.send(get(f"/whole?size={size}") * count)
        for _ in range(count):  # the worker serves one per loop iteration, until the socket is full
            other.send(get("/turn"))
            other.answer()
        for _ in range(count):
            assert wire.answer().body == expected


def test_slow_but_steady_reader_gets_the_whole_response(app_server: AppServer, tmp_path: Path) -> None:
    read_slowly(app_server, tmp_path, pause_s=0.001)
