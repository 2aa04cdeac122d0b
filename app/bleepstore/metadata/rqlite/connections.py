"""Connections to rqlite, and its list of members. A node's supervisor uses this without the rest of `metadata`."""

from __future__ import annotations

import base64
import json
import os
import socket
import time
from collections.abc import Callable, Iterator
from functools import cache, partial
from operator import itemgetter
from typing import BinaryIO, Final, NamedTuple
from urllib.parse import urlsplit

from bleepstore import runtime
from bleepstore.util.http_client import SILENCE_S, Connection, dial, needs_writing
from bleepstore.util.tls_client import tls_context

_PIECE_BYTES: Final = 65_536
_member_fields = itemgetter("id", "addr", "voter", "leader", "reachable")


class RaftMember(NamedTuple):
    id: str
    address: str
    is_voter: bool
    is_leader: bool  # true only if the leader also responds
    is_reachable: bool
    url: str  # of its HTTP API, or "" if it is not reachable


def members_in(reply: bytes) -> list[RaftMember]:
    """Parse the response to GET /nodes?ver=2. Raises: OSError."""
    try:
        found = json.loads(reply)["nodes"] or ()
        return [RaftMember._make([*_member_fields(each), each.get("api_addr", "")]) for each in found]
    except (ValueError, KeyError, TypeError) as error:
        raise OSError("rqlite's list of nodes is malformed") from error


def leader_in(reply: bytes) -> str:
    """Return the leader's URL from that response, or "" if the node reaches no leader. Raises: OSError."""
    return next((each.url for each in members_in(reply) if each.is_leader and each.url), "")


class Response(NamedTuple):
    status: int
    location: str
    body: bytes


class NotSent(OSError):
    """The connection could not be opened, so the server has not received the request."""


class Dialer:
    """Opens connections that use Basic authentication, if `username` is set. Any thread may use it.

    If `ca_file` is set, it opens only HTTPS connections, and only to servers with a certificate from that authority. If
    `server_name` is set, a certificate must have that name instead of the host in the URL.

    Raises: OSError if `ca_file` cannot be read or has no certificate.
    """

    def __init__(self, username: str, password: str, ca_file: str, server_name: str) -> None:
        token = base64.b64encode(f"{username}:{password}".encode()).decode()
        self._headers = f"Authorization: Basic {token}\r\n" if username else ""
        self._needs_tls = bool(ca_file)
        self._server_name = server_name
        self._tls = cache(partial(tls_context, ca_file))
        if ca_file:
            self._tls()

    def connect(self, url: str, wait_max_s: float) -> RqliteConnection:
        """Connect to a server. `wait_max_s` applies to TCP, and again to the TLS handshake. Raises: NotSent."""
        parts = urlsplit(url)
        if self._needs_tls and parts.scheme != "https":
            raise NotSent(f"{url} does not use HTTPS, which metadata.raft.ca_file requires")
        try:
            opened = dial(parts, wait_max_s, self._tls, self._server_name)
        except (OSError, ValueError) as error:
            raise NotSent(f"{url}: {error}") from error
        return RqliteConnection(opened, f"Host: {parts.netloc.rpartition('@')[2]}\r\n{self._headers}")


class RqliteConnection(Connection):
    """In the methods, `start` is the HTTP method and the target. A request's body is JSON, or else a file."""

    def __init__(self, opened: socket.socket, headers: str) -> None:
        super().__init__(opened)
        opened.setblocking(False)  # so that a greenlet waits on the hub
        self._descriptor = opened.fileno()
        self._headers = headers

    def exchange(
        self, start: str, body: bytes, wait_max_s: float, on_silence: Callable[[], None] | None = None
    ) -> Response:
        """Send a request and return the response. Raises: TimeoutError after `wait_max_s`, or another OSError.

        While the server is silent, `on_silence` is called every SILENCE_S. It can raise an exception to end the wait.
        """
        self._allow_silence(wait_max_s, on_silence)
        self.send(self._head(start, "json", len(body)) + body)
        self.wait(BlockingIOError(), False)  # a read would find nothing yet
        status, headers = self.read_head()
        return Response(status, headers.get("location", ""), b"".join(self.read_body(status, headers)))

    def stream(self, start: str, body: bytes | BinaryIO, silence_max_s: float) -> tuple[int, Iterator[bytes]]:
        """Send a request, and return the status and the pieces of the response. Both bodies may have any size.

        Raises: TimeoutError after `silence_max_s` without progress, or another OSError. So does the iterator.
        """

        def renewing(pieces: Iterator[bytes]) -> Iterator[bytes]:
            for piece in pieces:
                yield piece
                self._allow_silence(silence_max_s)

        self._allow_silence(silence_max_s)
        if isinstance(body, bytes):
            self.send(self._head(start, "json", len(body)) + body)
        else:
            self.send(self._head(start, "octet-stream", os.fstat(body.fileno()).st_size))
            for piece in renewing(iter(lambda: body.read(_PIECE_BYTES), b"")):
                self.send(piece)
        status, headers = self.read_head()
        return status, renewing(self.read_body(status, headers))

    def _head(self, start: str, kind: str, size_bytes: int) -> bytes:
        content = f"Content-Type: application/{kind}\r\nContent-Length: {size_bytes}\r\n"
        return f"{start} HTTP/1.1\r\n{self._headers}{content}\r\n".encode()

    def _allow_silence(self, wait_max_s: float, on_silence: Callable[[], None] | None = None) -> None:
        until_s = time.monotonic() + wait_max_s

        def wait(error: OSError, is_write: bool) -> None:
            try:
                runtime.wait_for_socket(self._descriptor, SILENCE_S, is_write=needs_writing(error, is_write))
            except TimeoutError as silence:
                if silence is error or time.monotonic() > until_s:
                    raise
                if on_silence is not None:
                    on_silence()

        self.wait = wait
