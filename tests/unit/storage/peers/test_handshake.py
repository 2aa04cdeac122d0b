"""Who may talk to a node, and what a refusal says."""

from __future__ import annotations

import socket
import ssl
from pathlib import Path

import pytest

from bleepstore.storage.peers import handshake, server, wire
from bleepstore.storage.peers.client import Peer
from bleepstore.storage.peers.errors import PeerRejected
from bleepstore.storage.peers.handshake import Identity
from tests.support.peers import CALLER, SECRET, SERVER, Listener, read_to_end
from tests.support.waiting import wait_until


def assert_refused(peer: Peer, reason: str, text: str) -> None:
    with pytest.raises(PeerRejected, match=text) as raised:
        peer.call("echo", {})
    assert raised.value.reason == reason
    assert peer.address in str(raised.value)


def test_a_wrong_secret_is_refused_by_name(listener: Listener, caplog: pytest.LogCaptureFixture) -> None:
    assert_refused(listener.peer(secret="another secret"), "secret", "same cluster.secret")
    record = wait_until(lambda: caplog.records, "the server's warning")[0]
    assert (record.message, record.reason, record.remote) == ("peer.rejected", "secret", "127.0.0.1")
    assert listener.peer().call("echo", {"a": 1}) == {"a": 1}


def test_tls_on_one_side_is_refused_by_name(listener: Listener) -> None:
    assert_refused(listener.peer(tls=not listener.config.cluster.tls), "tls", "same cluster.tls")


def test_the_server_refuses_a_caller_of_another_cluster(listener: Listener) -> None:
    peer = listener.peer(own=CALLER._replace(pool="other"), expected=Identity())
    assert_refused(peer, "cluster", r"different clusters \(one to pool, and two to other\)")


@pytest.mark.parametrize(
    ("expected", "reason", "text"),
    [
        (Identity(pool="other"), "cluster", "different clusters"),
        (Identity("three"), "node", "node one answers at the address of node three"),
        (Identity("one", "earlier"), "incarnation", "cluster replace"),
    ],
)
def test_the_caller_refuses_an_unexpected_node(listener: Listener, expected: Identity, reason: str, text: str) -> None:
    assert_refused(listener.peer(expected=expected), reason, text)


def test_an_open_connection_is_refused_once_the_node_joins_another_cluster(listener: Listener) -> None:
    listener.identity = SERVER._replace(pool="")
    peer = listener.peer()
    peer.call("echo", {})
    listener.identity = SERVER._replace(pool="other")
    assert_refused(peer, "cluster", "different clusters")


def test_a_caller_introduces_itself_again_when_its_identity_changes(plain: Listener) -> None:
    own = CALLER._replace(pool="")
    peer = Peer(plain.config, plain.address, lambda: own)
    peer.call("echo", {})
    own = CALLER._replace(pool="other")
    assert_refused(peer, "cluster", "different clusters")


def test_a_replayed_client_is_refused(plain: Listener) -> None:
    calls = []
    plain.server.route("count", lambda fields: calls.append(fields) or {})
    relay = plain.relay()
    plain.peer(relay.address).call("count", {})
    replay = plain.connect()
    replay.sendall(relay.requests)
    replay.shutdown(socket.SHUT_WR)
    assert handshake.WRONG_SECRET.encode() in read_to_end(replay)
    assert len(calls) == 1
    assert SECRET.encode() not in relay.requests + relay.responses


def test_a_replayed_server_is_refused(plain: Listener) -> None:
    relay = plain.relay()
    plain.peer(relay.address).call("echo", {})
    near, far = socket.socketpair()
    with near, far:
        far.sendall(relay.responses)
        connection = wire.Wire(near)
        with pytest.raises(PeerRejected, match="different secrets"):
            handshake.introduce(connection, SECRET, CALLER)
        connection.close()


def test_a_route_cannot_be_called_without_the_handshake(plain: Listener) -> None:
    connection = wire.Wire(plain.connect())
    connection.send(wire.request_line("echo"), {"marker": 1})
    response = read_to_end(connection.socket)
    connection.close()
    assert b"did not begin with a handshake" in response
    assert b"marker" not in response


def test_tls_requires_a_certificate_from_the_caller(node_dir: Path) -> None:
    """Otherwise a third party could relay a node's proof from one TLS connection to another."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with Listener(node_dir, tls=True) as listener:
        connection = wire.Wire(context.wrap_socket(listener.connect()))
        with pytest.raises((ssl.SSLError, ConnectionError)):
            handshake.introduce(connection, SECRET, CALLER)
        connection.close()


def test_tls_hides_the_messages(listener: Listener) -> None:
    relay = listener.relay()
    listener.peer(relay.address).call("echo", {"text": "confidential"})
    is_plain = not listener.config.cluster.tls
    assert (b"confidential" in relay.requests, b"confidential" in relay.responses) == (is_plain, is_plain)


@pytest.mark.parametrize(("offered", "text"), [([1, 2], b'"version":1'), ([2, 3], b"no protocol version in common")])
def test_a_newer_release_is_admitted_if_it_shares_a_version(plain: Listener, offered: list[int], text: bytes) -> None:
    connection = wire.Wire(plain.connect())
    connection.send(wire.request_line("hello"), {"versions": offered, "nonce": "n", "a_later_field": 1})
    connection.socket.shutdown(socket.SHUT_WR)
    assert text in read_to_end(connection.socket)
    connection.close()


def test_repeated_rejections_are_logged_once_and_counted(
    plain: Listener, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    peer = plain.peer(secret="another secret")
    for _ in range(5):
        assert_refused(peer, "secret", "secret")
    monkeypatch.setattr(server, "LOG_EVERY_S", 0)
    assert_refused(peer, "secret", "secret")
    assert [record.count for record in caplog.records] == [1, 5]
