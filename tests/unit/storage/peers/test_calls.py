"""Calls between nodes: results, errors, the reuse of connections, and nodes that are slow or silent."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.storage.peers import client, wire
from bleepstore.storage.peers.errors import PeerUnavailable, RemoteError, UnknownRoute
from tests.support.peers import Listener
from tests.support.waiting import NEVER_S, PATIENCE_S, takes_at_least, wait_until


class Refused(Exception):
    pass


class RefusedByLaterRelease(Refused):
    pass


def raising(error: Exception) -> Callable[[wire.Fields], wire.Fields]:
    def handler(_: wire.Fields) -> wire.Fields:
        raise error

    return handler


def test_calls_share_a_connection(listener: Listener) -> None:
    relay = listener.relay()
    peer = listener.peer(relay.address)
    for payload in ({}, {"text": "é\ud800\n", "list": [1, None]}, {"large": "x" * 300_000}):
        assert peer.call("echo", payload) == payload
    assert relay.connections == 1


def test_calls_run_at_the_same_time(listener: Listener) -> None:
    together = threading.Barrier(4, timeout=PATIENCE_S)
    listener.server.route("meet", lambda fields: (together.wait(), fields)[1])
    peer, payloads = listener.peer(), [{"n": n} for n in range(12)]
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(lambda payload: peer.call("meet", payload), payloads)) == payloads


@pytest.mark.parametrize(
    ("error", "seen"),
    [
        (SlowDown("why"), SlowDown),
        (ValueError("why"), ValueError),
        (Refused("why"), Refused),
        (RefusedByLaterRelease("why"), Refused),
        (OSError("why"), RemoteError),
    ],
)
def test_errors_keep_their_class_and_the_connection(plain: Listener, error: Exception, seen: type[Exception]) -> None:
    plain.server.route("fail", raising(error))
    relay = plain.relay()
    peer = plain.peer(relay.address)
    with pytest.raises(seen, match=r"^why$") as raised:
        peer.call("fail", {}, errors=[Refused])
    assert type(raised.value) is seen
    assert (peer.call("echo", {}), relay.connections) == ({}, 1)


def test_only_undeclared_errors_are_logged(plain: Listener, caplog: pytest.LogCaptureFixture) -> None:
    plain.server.route("declared", raising(Refused()), errors=[Refused])
    plain.server.route("bug", raising(Refused()))
    for name in ("declared", "bug"):
        with pytest.raises(RemoteError):
            plain.peer().call(name, {})
    assert [(record.message, record.reason) for record in caplog.records] == [("peer.call_failed", "bug")]


def test_an_unknown_route_is_named(listener: Listener) -> None:
    with pytest.raises(UnknownRoute, match=r"Node one has no route 'later'.*older release"):
        listener.peer().call("later", {})


def test_a_message_that_is_too_large_is_not_sent(plain: Listener) -> None:
    large = {"text": "x" * wire.FIELDS_MAX_BYTES}
    plain.server.route("large", lambda _: large)
    for name, payload in (("echo", large), ("large", {})):
        with pytest.raises(ValueError, match="too large"):
            plain.peer().call(name, payload)


def test_a_stopped_node_is_unavailable_until_it_starts_again(listener: Listener) -> None:
    peer = listener.peer()
    peer.call("echo", {})
    listener.server.stop()
    with pytest.raises(PeerUnavailable, match=f"node one at {listener.address}: Connection refused"):
        peer.call("echo", {})
    listener.start()
    assert peer.call("echo", {}) == {}


def test_a_call_that_is_not_repeatable_avoids_a_closed_connection(listener: Listener) -> None:
    peer = listener.peer()
    peer.call("echo", {})
    listener.server.stop()
    listener.start()
    assert peer.call("echo", {}) == {}


def test_only_a_repeatable_call_is_sent_again(plain: Listener) -> None:
    calls = []
    plain.server.route("count", lambda fields: calls.append(fields) or {})
    relay = plain.relay()
    peer = plain.peer(relay.address)
    peer.call("echo", {})
    relay.lose_next_response()
    peer.call("count", {}, is_repeatable=True)
    assert len(calls) == 2
    relay.lose_next_response()
    with pytest.raises(PeerUnavailable, match="closed"):
        peer.call("count", {})
    assert len(calls) == 3


def test_a_call_is_sent_again_only_once(plain: Listener) -> None:
    relay = plain.relay()
    peer = plain.peer(relay.address)
    peer.call("echo", {})
    relay.on_request = lambda chunk: None if b"/echo" in chunk else chunk
    with pytest.raises(PeerUnavailable):
        peer.call("echo", {}, is_repeatable=True)
    assert relay.connections == 2


def test_a_silent_node_fails_the_call(listener: Listener, monkeypatch: pytest.MonkeyPatch) -> None:
    relay = listener.relay()
    peer = listener.peer(relay.address)
    peer.call("echo", {})
    relay.on_response = lambda _: b""
    monkeypatch.setattr(client, "SILENCE_MAX_S", 0.05)
    assert peer._idle[0].stream.silence_max_s == NEVER_S  # the limit that applied when the connection was opened
    peer._idle[0].stream.silence_max_s = 0.05
    for _ in ("on the open connection", "in the handshake"):
        with pytest.raises(PeerUnavailable, match=r"did not respond for 0\.05 s"), takes_at_least(0.05):
            peer.call("echo", {})


def test_a_slow_handler_is_not_silent(listener: Listener) -> None:
    """The handler returns only after the relay has seen three heartbeats."""
    relay = listener.relay()

    def slow(fields: wire.Fields) -> wire.Fields:
        for _ in range(3):
            before = len(relay.responses)
            wait_until(lambda before=before: len(relay.responses) > before, "a heartbeat")
        return fields

    listener.server.route("slow", slow)
    assert listener.peer(relay.address).call("slow", {"a": 1}) == {"a": 1}


def test_a_hanging_handler_fails_the_call_at_its_timeout(listener: Listener) -> None:
    released = threading.Event()
    listener.callback(released.set)
    listener.server.route("hang", lambda _: {"late": released.wait()})
    peer = listener.peer()
    with pytest.raises(PeerUnavailable, match=r"within 0\.05 s"), takes_at_least(0.05):
        peer.call("hang", {}, 0.05)
    released.set()
    assert peer.call("echo", {}) == {}


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_leaves_the_connections_of_its_parent_alone(listener: Listener) -> None:
    relay = listener.relay()
    peer = listener.peer(relay.address)
    peer.call("echo", {})
    if (child := os.fork()) == 0:
        try:
            os._exit(peer.call("echo", {"status": 7})["status"])
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert (peer.call("echo", {}), relay.connections) == ({}, 2)
