"""A real peer server in the test's process, its clients, and a relay that injects network faults between them."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config.model import Config
from bleepstore.config.sections.cluster import Cluster
from bleepstore.storage.erasure.disks import remote, routes
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers import client, handshake, server, wire
from bleepstore.storage.peers.handshake import Identity
from tests.contract.patience import lift, set_default
from tests.support.ports import free_port
from tests.support.waiting import NEVER_S, PATIENCE_S

SECRET = "the secret of a cluster in a test"
SERVER = Identity("one", "first", "pool")
CALLER = Identity("two", "second", "pool")


def lift_peer_timeouts(patch: pytest.MonkeyPatch) -> None:
    lift(patch, client, "SILENCE_MAX_S", "IDLE_MAX_S")
    lift(patch, server, "HANDSHAKE_MAX_S", "TRANSFER_MAX_S", "IDLE_MAX_S", "STOP_MAX_S", "LOG_EVERY_S")
    lift(patch, remote, "READ_MAX_S", "WORK_MAX_S")
    set_default(patch, client.Peer.call, "timeout_s", NEVER_S)


class Listener(ExitStack):
    """A running server with the route `echo`. Closing it closes everything that it has returned.

    Tests can share `data_dir`, which saves them from creating the certificates again.
    """

    def __init__(self, data_dir: Path, *, tls: bool) -> None:
        super().__init__()
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        cluster = Cluster(node_id=CALLER.node, bind_addr=self.address, data_dir=str(data_dir), secret=SECRET, tls=tls)
        self.config = Config(cluster=cluster)
        self.identity = SERVER
        self.start()

    def start(self) -> None:
        self.server = server.PeerServer(self.config, lambda: self.identity)
        self.server.route("echo", lambda fields: fields)
        self.server.start()
        self.callback(self.server.stop)

    def peer(
        self, address: str = "", own: Identity = CALLER, expected: Identity = SERVER, **cluster: Any
    ) -> client.Peer:
        """Return a client, whose settings differ from the server's by `cluster`."""
        config = Config(cluster=replace(self.config.cluster, **cluster))
        peer = client.Peer(config, address or self.address, lambda: own, expected)
        self.callback(peer.close)
        return peer

    def serve_disks(self, pool: Pool) -> None:
        routes.add_routes(self.server, pool)

    def connect(self) -> socket.socket:
        return self.enter_context(socket.create_connection(("127.0.0.1", self.port), PATIENCE_S))

    def authenticated(self) -> wire.Wire:
        """Return a connection without TLS that has completed the handshake."""
        connection = wire.Wire(self.connect())
        self.callback(connection.close)
        handshake.introduce(connection, SECRET, CALLER)
        return connection

    def relay(self) -> Relay:
        relay = Relay(self.port)
        self.callback(relay.close)
        return relay


class Relay:
    """Forwards connections to a port, and records their bytes in `requests` and `responses`.

    Bytes pass through `on_request` or `on_response`, which return the bytes to forward, or None to end the connection.
    """

    def __init__(self, port: int) -> None:
        self.on_request: Callable[[bytes], bytes | None] = bytes
        self.on_response: Callable[[bytes], bytes | None] = bytes
        self.requests, self.responses = bytearray(), bytearray()
        self.connections = 0
        self._port = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        wire.shut_down(self._listener)
        self._listener.close()

    def lose_next_response(self) -> None:
        """End the connection on which the next response arrives."""

        def lose(chunk: bytes) -> bytes | None:
            if chunk.startswith(wire.HEARTBEAT):
                return b"" if wire.OK not in chunk else lose(b"")
            self.on_response = bytes
            return None

        self.on_response = lose

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                caller, _ = self._listener.accept()
                self.connections += 1
                threading.Thread(target=self._serve, args=(caller,), daemon=True).start()

    def _serve(self, caller: socket.socket) -> None:
        with caller, socket.create_connection(("127.0.0.1", self._port)) as upstream:
            back = threading.Thread(target=self._pump, args=(upstream, caller, self.responses, "on_response"))
            back.daemon = True
            back.start()
            self._pump(caller, upstream, self.requests, "on_request")
            back.join()

    def _pump(self, source: socket.socket, target: socket.socket, record: bytearray, hook: str) -> None:
        with suppress(OSError):
            wire.tune(target)
            while chunk := source.recv(1 << 16):
                record += chunk
                if (changed := getattr(self, hook)(chunk)) is None:
                    break
                target.sendall(changed)
        wire.shut_down(source)
        wire.shut_down(target)


def read_to_end(connection: socket.socket) -> bytes:
    """Return everything that the server sends until it ends the connection."""
    received = b""
    with suppress(ConnectionResetError):
        while chunk := connection.recv(1 << 16):
            received += chunk
    return received
