"""The bounds on what a connection can take from a node, before and after it has authenticated."""

from __future__ import annotations

import pytest

from bleepstore.storage.peers import client, server, wire
from bleepstore.storage.peers.errors import PeerUnavailable
from tests.support.peers import Listener, read_to_end
from tests.support.waiting import takes_at_least, wait_until


def head(content_bytes: int, fields_bytes: int) -> bytes:
    lengths = b"Content-Length: %d\r\nFields-Length: %d\r\n" % (content_bytes, fields_bytes)
    return b"POST /hello HTTP/1.1\r\n" + lengths + b"Checksum: 0\r\n\r\n"


@pytest.mark.parametrize(
    ("sent", "text"),
    [
        (b"GET / HTTP/1.1\r\nHost: a\r\n\r\n", b"not from a BleepStore node"),
        (b"P" * wire.HEAD_MAX_BYTES, b"headers are longer"),
        (b"a:\r\n" * wire.HEAD_MAX_BYTES, b"headers are longer"),
        (head(wire.HANDSHAKE_MAX_BYTES + 1, wire.HANDSHAKE_MAX_BYTES + 1), b"too large"),
        (head(3, 2), b"too large"),
        (head(1, 2), b"contradict"),
    ],
    ids=["browser", "long line", "many lines", "fields", "data", "lengths"],
)
def test_a_stranger_is_refused_before_it_sends_a_body(plain: Listener, sent: bytes, text: bytes) -> None:
    connection = plain.connect()
    connection.sendall(sent)
    assert text in read_to_end(connection)


@pytest.mark.parametrize("sent", [head(wire.DATA_MAX_BYTES + 3, 2), head(*[wire.FIELDS_MAX_BYTES + 1] * 2)])
def test_a_node_is_refused_before_it_sends_too_large_a_body(plain: Listener, sent: bytes) -> None:
    connection = plain.authenticated().socket
    connection.sendall(sent)
    assert b"too large" in read_to_end(connection)


@pytest.mark.parametrize("sent", [b"", b"\x16\x03", b"POST /hel"])
def test_an_unfinished_handshake_is_ended(listener: Listener, sent: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "HANDSHAKE_MAX_S", 0.03)
    connection = listener.connect()
    connection.sendall(sent)
    read_to_end(connection)
    wait_until(lambda: not listener.server._connections, "the end of the connection's thread")


@pytest.mark.parametrize(("limit", "sent"), [("IDLE_MAX_S", b""), ("TRANSFER_MAX_S", head(9, 2) + b"{}")])
def test_a_stalled_node_is_disconnected(plain: Listener, limit: str, sent: bytes, monkeypatch) -> None:
    monkeypatch.setattr(server, limit, 0.03)
    with takes_at_least(0.03):
        connection = plain.authenticated().socket
        connection.sendall(sent)
        assert read_to_end(connection) == b""


def test_a_body_that_arrives_slowly_is_answered_with_heartbeats(plain: Listener, monkeypatch) -> None:
    """On a slow network, the caller has finished sending long before the node has finished receiving."""
    connection = plain.authenticated()
    monkeypatch.setattr(server, "HEARTBEAT_EVERY_S", 0)
    connection.socket.sendall(head(9, 2) + b"{}x")
    assert connection.read_head().first_line == wire.HEARTBEAT


def test_silent_strangers_do_not_keep_nodes_out(listener: Listener, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "HANDSHAKES_MAX", 2)
    earlier = listener.peer()
    earlier.call("echo", {})
    strangers = [listener.connect() for _ in range(3)]
    assert read_to_end(strangers[0]) == b""
    assert listener.peer().call("echo", {}) == {}
    assert read_to_end(strangers[1]) == b""
    assert earlier._idle[0].is_usable(earlier._identity())


def test_connections_are_limited(plain: Listener, monkeypatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(server, "CONNECTIONS_MAX", 1)
    first = plain.peer()
    first.call("echo", {})
    with pytest.raises(PeerUnavailable):
        plain.peer().call("echo", {})
    assert [record.reason for record in caplog.records] == ["overload"]
    first.close()
    wait_until(lambda: not plain.server._connections, "the end of the first connection")
    assert plain.peer().call("echo", {}) == {}


@pytest.mark.parametrize(("limit", "value"), [("IDLE_CONNECTIONS_MAX", 0), ("IDLE_MAX_S", -1)])
def test_a_client_limits_its_idle_connections(plain: Listener, limit: str, value: int, monkeypatch) -> None:
    monkeypatch.setattr(client, limit, value)
    plain.peer().call("echo", {})
    wait_until(lambda: not plain.server._connections, "the end of the connection")
