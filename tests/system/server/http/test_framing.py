"""Requests that two HTTP implementations could read differently are rejected with S3 errors (S-21, S-29; S-12)."""

from __future__ import annotations

import pytest

from tests.system.server.conftest import AppServer
from tests.system.server.http.framing_checks import (
    BROKEN_CHUNKS,
    CHUNKED,
    REFUSED,
    SMUGGLED,
    assert_refused,
    check_refusal,
    head,
    put,
)
from tests.system.server.wire import get


@pytest.mark.parametrize("name", REFUSED)
def test_ambiguous_or_oversized_head_is_rejected_and_closes_the_connection(app_server: AppServer, name: str) -> None:
    """S-21, S-29: the rejection does not wait for more input, and anything that follows is never served."""
    assert_refused(app_server, name)


@pytest.mark.parametrize("name", BROKEN_CHUNKS)
def test_malformed_chunks_are_rejected_and_close_the_connection(app_server: AppServer, name: str) -> None:
    """S-21: nothing after a malformed body is read as a request."""
    with app_server.wire() as wire:
        wire.send(put(CHUNKED, body=BROKEN_CHUNKS[name]) + SMUGGLED)
        answer = wire.answer()
        assert (answer.status, answer.code) == (400, "BadRequest")
        check_refusal(answer)
        assert wire.is_closed()


def test_error_includes_the_path_but_not_the_signed_query(app_server: AppServer) -> None:
    answer = app_server.ask(head(b"GET /b/k%20<&?X-Amz-Signature=00 HTTP/1.1", b"Host: a", b"Host: b"))
    assert b"<Resource>/b/k%20&lt;&amp;</Resource>" in answer.body
    assert b"Signature" not in answer.body


def test_rejected_head_request_gets_no_body(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(head(b"HEAD /b/k HTTP/1.1"))
        answer = wire.answer("HEAD")
        assert answer.status == 400
        assert wire.is_closed()


def test_garbage_arriving_byte_by_byte_is_rejected_before_the_line_ends(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        for byte in (b"\r", b"\n", b"\x80"):
            wire.send(byte)
            app_server.catch_up()
        assert wire.answer().code == "BadRequest"


def test_only_one_empty_line_before_a_request_is_tolerated(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        for _ in range(2):
            wire.send(b"\r\n" + get("/x"))
            assert wire.answer().status == 200
        wire.send(b"\r\n\r\n" + get("/x"))
        assert wire.answer().status == 400


def test_headers_reach_the_application_unchanged(app_server: AppServer) -> None:
    """Underscores, repeats, case, order, bytes above 127 and inner spaces survive.

    The WSGI environ cannot be forged.
    """
    sent = [
        "x-amz-meta-my_key: one", "x-amz-meta-my-key: two", "X-Amz-Meta-Caf\xe9s:  a \t b ".replace("\xe9", "e"),
        "x-amz-meta-bytes: \xff\xfe", "x-repeated: 1", "X-Repeated: 2", "X_Forwarded_For: 6.6.6.6", "empty:",
        "Content_Length: 7",
    ]  # fmt: skip
    answer = app_server.get("/x", *sent).json
    assert answer["headers"][1:] == [
        ["x-amz-meta-my_key", "one"], ["x-amz-meta-my-key", "two"], ["X-Amz-Meta-Cafes", "a \t b"],
        ["x-amz-meta-bytes", "\xff\xfe"], ["x-repeated", "1"], ["X-Repeated", "2"],
        ["X_Forwarded_For", "6.6.6.6"], ["empty", ""], ["Content_Length", "7"],
    ]  # fmt: skip
    environ = answer["environ"]
    assert environ["HTTP_X_AMZ_META_MY_KEY"] == "two"
    assert environ["HTTP_X_REPEATED"] == "1,2"
    assert not {"HTTP_X_FORWARDED_FOR", "HTTP_CONTENT_LENGTH", "CONTENT_LENGTH"} & set(environ)


def test_forwarding_headers_change_nothing(app_server: AppServer) -> None:
    """S-12: they change neither the scheme, the peer address nor the script name."""
    environ = app_server.get(
        "/x", "X-Forwarded-For: 6.6.6.6", "X-Forwarded-Proto: https", "X-Forwarded-Host: evil", "Forwarded: for=6.6.6.6",
        "Script-Name: /x", "Path-Info: /y", "Remote-User: root",
    ).json["environ"]  # fmt: skip
    assert environ["wsgi.url_scheme"] == ("https" if app_server.certificate else "http")
    assert environ["REMOTE_ADDR"] == "127.0.0.1"
    assert environ["HTTP_HOST"] == "localhost"
    assert (environ["SCRIPT_NAME"], environ["PATH_INFO"]) == ("", "/x")
    assert "REMOTE_USER" not in environ


@pytest.mark.parametrize(
    ("target", "path", "query"),
    [
        ("/b/a%2Fb%20c+d?x=%20+", "/b/a/b c+d", "x=%20+"),
        ("//b//k/../", "//b//k/../", ""),
        ("/b/k?a?b", "/b/k", "a?b"),
        ("http://other:9/b/k?q", "/b/k", "q"),
        ("http://other", "/", ""),
        ("http://other?q", "/", "q"),
        ("/b/%FF%0A", "/b/\xff\n", ""),
    ],
)  # fmt: skip
def test_the_target_reaches_the_application_raw(app_server: AppServer, target: str, path: str, query: str) -> None:
    answer = app_server.get(target).json
    assert answer["target"] == target
    assert (answer["environ"]["PATH_INFO"], answer["environ"]["QUERY_STRING"]) == (path, query)


def test_a_1024_byte_key_with_a_presigned_query_and_token_fits(app_server: AppServer) -> None:
    target = "/bucket/" + "%E2%82%AC" * 341 + "?X-Amz-Security-Token=" + "t" * 2_500
    assert app_server.get(target).json["target"] == target


def test_200_headers_and_long_values_fit(app_server: AppServer) -> None:
    """S-04: the limits match the documentation."""
    assert app_server.get("/x", *["X: y"] * 199).status == 200
    assert app_server.get("/x", "X: " + "a" * 8_187).status == 200


def test_pipelined_requests_are_served_in_order(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        bodies = [b"a" * size for size in (0, 1, 70_000, 3)]
        wire.send(b"".join(get(f"/n{n}", method="PUT", body=body) for n, body in enumerate(bodies)) + get("/last"))
        answers = [wire.answer().json for _ in range(5)]
    assert [answer["target"] for answer in answers] == ["/n0", "/n1", "/n2", "/n3", "/last"]
    assert [sum(answer["pieces"]) for answer in answers] == [0, 1, 70_000, 3, 0]


@pytest.mark.parametrize(
    ("version", "header", "keeps"),
    [
        ("1.1", "X: y", True),
        ("1.1", "Connection: close", False),
        ("1.1", "Connection: x, CLOSE", False),
        ("1.0", "X: y", False),
        ("1.0", "Connection: Keep-Alive", True),
    ],
)
def test_keep_alive_follows_the_http_version_and_connection_header(
    app_server: AppServer, version: str, header: str, keeps: bool
) -> None:
    with app_server.wire() as wire:
        wire.send(get("/x", header).replace(b"HTTP/1.1", b"HTTP/" + version.encode()))
        answer = wire.answer()
        if not keeps:
            assert answer.header("connection") == "close"
            assert wire.is_closed()
            return
        assert answer.header("connection") == (None if version == "1.1" else "keep-alive")
        wire.send(get("/again"))
        assert wire.answer().json["target"] == "/again"


def test_request_split_at_any_byte_is_parsed_identically(app_server: AppServer) -> None:
    request = b"\r\n" + put(CHUNKED, body=b"3;x=y\r\nabc\r\n2\r\nde\r\n0\r\nX: y\r\n\r\n")
    with app_server.wire() as wire:
        for cut in range(1, len(request)):
            wire.send(request[:cut])
            app_server.catch_up()
            wire.send(request[cut:])
            answer = wire.answer().json
            assert sum(answer["pieces"]) == 5
            assert answer["sha256"].startswith("36bbe50ed968")
