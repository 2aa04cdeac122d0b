"""Answers `bleepstore healthcheck` on a TLS port that refuses it for want of a client certificate.

A container's health check has no certificate, and may know nothing of the server but its port. It therefore sends one
of two fixed request lines without TLS. Only the server's own machine gets an answer. See specs/decisions/0068.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from bleepstore.config.values.addresses import is_loopback, unmapped
from bleepstore.s3.routing.service_paths import LISTENER
from bleepstore.server.listeners import METRICS

QUERY: Final = "?local"
_PATHS: Final = {f"GET {path}{QUERY} HTTP/1.1".encode(): path for path in ("/healthz", "/readyz")}
_LINE_MAX_BYTES: Final = 64


def probed_path(sock: socket.socket) -> str | None:
    """Return the path that a local probe asks for, or None for any other client. Consumes nothing. Raises: OSError."""
    path = _PATHS.get(sock.recv(_LINE_MAX_BYTES, socket.MSG_PEEK).partition(b"\r\n")[0])
    if path is None or sock.family == socket.AF_UNIX:
        return None
    peer = sock.getpeername()[0]
    return path if peer == sock.getsockname()[0] or is_loopback(unmapped(peer)) else None


def answer(sock: socket.socket, application: Callable[..., Iterable[bytes]], base_environ: dict[str, Any]) -> bool:
    """Respond if the client is a local probe, and return whether it was. The caller closes the socket."""
    with suppress(OSError):
        if path := probed_path(sock):
            request = {"REQUEST_METHOD": "GET", "PATH_INFO": path, "QUERY_STRING": "", "bleepstore.target": path}
            statuses: list[str] = []
            environ = base_environ | request | {LISTENER: METRICS}
            body = b"".join(application(environ, lambda status, *_: statuses.append(status)))
            head = f"HTTP/1.1 {statuses[-1]}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
            sock.sendall(head.encode() + body)
            return True
    return False
