"""R-08: aborts many requests, and checks that they leave nothing behind."""

from __future__ import annotations

import base64
import os
import random
import socket
import struct
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually

ABORTS = 1_000
DESCRIPTORS_SLACK = 5
SIZES = (1_000, 60_000, 200_000, 1_500_000)  # inline, and as files


def warmed_up(start_server: StartServer, kind: str) -> tuple[RunningServer, Callable[[], None]]:
    """Return a server that has handled a few aborted requests, and a function that aborts ABORTS more.

    The function also checks that the worker closes their file descriptors.
    """
    key = base64.b64encode(os.urandom(32)).decode()
    by_default = {"BLEEPSTORE_ENCRYPTION_KEYS": f"own:{key}", "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "true"}
    server = start_server(environ=by_default if kind == "encrypted" else {})
    s3 = server.client(signature_version="s3v4")
    s3.create_bucket(Bucket="aborts")
    s3.put_object(Bucket="aborts", Key="there", Body=os.urandom(1_500_000))
    body = os.urandom(max(SIZES))
    dice = random.Random(8)
    for number in range(100):
        _abort(server, s3, dice, body, number)
    worker = server.worker_pids()[0]
    descriptors_max = _descriptors(worker) + DESCRIPTORS_SLACK

    def abort_many() -> None:
        for number in range(ABORTS):
            _abort(server, s3, dice, body, number)
        s3.head_bucket(Bucket="aborts")
        assert server.worker_pids() == [worker]
        assert eventually(lambda: _descriptors(worker) <= descriptors_max)  # closing takes a moment

    return server, abort_many


def _abort(server: RunningServer, s3: Any, dice: random.Random, body: bytes, number: int) -> None:
    """Start an upload or a download, and reset its connection."""
    with socket.create_connection((server.host, server.port), timeout=PATIENCE_S) as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if number % 3:
            size = dice.choice(SIZES)
            target = _presigned(s3, "put_object", f"gone{number}")
            head = f"PUT {target} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\nContent-Length: {size}\r\n\r\n"
            whole = head.encode() + body[:size]
            # Omit at least one byte. A complete request is a valid upload even if the client does not wait for the
            # response.
            connection.sendall(whole[: dice.randrange(1, len(whole))])
        else:
            target = _presigned(s3, "get_object", "there")
            connection.sendall(f"GET {target} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\n\r\n".encode())
            left = dice.randrange(1_500_000)
            while left > 0 and (piece := connection.recv(min(left, 65_536))):
                left -= len(piece)


def _presigned(s3: Any, operation: str, key: str) -> str:
    url = urlsplit(s3.generate_presigned_url(operation, Params={"Bucket": "aborts", "Key": key}))
    return f"{url.path}?{url.query}"


def _descriptors(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/fd"))
