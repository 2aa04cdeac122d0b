"""A fuzz target for a node's listener and its disk routes. It runs a server of its own, over a temporary pool.

The input's first byte selects how the rest is sent:

    S   unchanged, by a stranger
    H   as the fields of a stranger's `hello`
    N   unchanged, by an authenticated node
    R   by an authenticated node, as requests with valid framing; each line has a route, fields and data, with spaces
"""

from __future__ import annotations

import atexit
import json
import logging
import socket
import tempfile
import threading
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path
from typing import Final

import pytest
from awscrt.checksums import crc32c

from bleepstore.storage.peers import handshake, server, wire
from tests.support.peers import CALLER, SECRET, Listener, lift_peer_timeouts, read_to_end
from tests.support.pools import Disks

DISK: Final = b"DISK"  # stands for the id of the first disk


def read_requests(data: bytes) -> int:
    """Return the number of successful responses. No input may raise an unexpected exception or write elsewhere."""
    listener, disks = _node()
    failures: list[BaseException] = []

    def note_failure(record: logging.LogRecord) -> bool:
        failures.extend([record.exc_info[1]] if record.exc_info else [])
        return False

    mode, rest = data[:1], data[1:].replace(DISK, disks.member(0).id.encode())
    if mode == b"R":
        rest = b"".join(_framed(*line.split(b" ", 2)) for line in rest.splitlines())
    elif mode == b"H":
        rest = _framed(b"hello", rest) + _framed(b"prove", b'{"proof":"0"}')
    earlier_threads = set(threading.enumerate())
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        lift_peer_timeouts(patch)
        patch.setattr(server, "LOG_EVERY_S", 0)
        patch.setattr(threading, "excepthook", lambda failure: failures.append(failure.exc_value))
        patch.setattr(logging.getLogger("bleepstore.peers"), "filters", [note_failure])
        connection = stack.enter_context(socket.create_connection(("127.0.0.1", listener.port)))
        if is_node := mode in (b"R", b"N"):
            messages = wire.Wire(connection.dup())
            handshake.introduce(messages, SECRET, CALLER)
            messages.close()
        with suppress(OSError):  # the server may already have refused the input
            connection.sendall(rest)
            connection.shutdown(socket.SHUT_WR)
        responses = read_to_end(connection)
        for thread in set(threading.enumerate()) - earlier_threads:
            if thread.name == "peer":
                thread.join()
    if failures:
        raise failures.pop()
    assert is_node or b'"identity"' not in responses
    assert sorted(disks.root.iterdir()) == disks.paths
    assert not list(disks.root.glob("*/tmp/*/" + "[0-9a-f]" * 32))
    return responses.count(wire.OK)


@cache
def _node() -> tuple[Listener, Disks]:
    stack = ExitStack()
    atexit.register(stack.close)
    root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    disks = stack.enter_context(Disks(root / "disks", 2))
    listener = stack.enter_context(Listener(root, tls=False))
    listener.serve_disks(disks.pool)
    return listener, disks


def _framed(route: bytes, fields: bytes = b"", data: bytes = b"") -> bytes:
    line = b"POST /%b HTTP/1.1" % route
    numbers = (len(fields + data), len(fields), crc32c(line + fields + data))
    return line + b"\r\nContent-Length: %d\r\nFields-Length: %d\r\nChecksum: %d\r\n\r\n" % numbers + fields + data


def _request(verb: str, data: str = "", **fields: object) -> bytes:
    text = json.dumps({"disk": DISK.decode()} | fields, separators=(",", ":"))
    return f"disk.{verb} {text} {data}\n".encode()


_REF: Final = "4f" + "0" * 30
_FRAGMENT: Final = {"ref": _REF, "code": [2, 1]}
_HELLO: Final = json.dumps({"versions": [1], "nonce": "0", "identity": CALLER._asdict()}).encode()

SEEDS: Final = (
    b"S" + _framed(b"hello", _HELLO),
    b"H" + _HELLO,
    b"N" + _framed(b"echo", b"{}", b"data"),
    b"R"
    + _request("write", "ab", **_FRAGMENT, position=1, size_hint=3, offset=0)
    + _request("write", "c", ref=_REF, offset=2, blob_bytes=6),
    b"R" + _request("read", **_FRAGMENT, first_block=0, count=1) + _request("find", ref=_REF),
    b"R" + _request("fragments", set=79, after="") + _request("delete", **_FRAGMENT) + _request("state"),
    b"R" + _request("add_pending", ref=_REF) + _request("pending", after="4") + _request("remove_pending", ref=_REF),
    b"R" + _request("write_document", "text", name="note") + _request("read_document", name="note"),
    b"R" + _request("write_document", '{"format":1}', name="layout"),
)
WORDS: Final = (b"../", b"/", b"\r\n", b"\x16\x03\x01", b"9" * 13, b"[" * 1_500, b'"offset":0,', b'"code":null,')
