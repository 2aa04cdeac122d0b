"""Measures the memory that slow clients take, on a server whose control group has the chart's limit. Needs root.

    python -m loadtests.features.slow_clients [--clients 2000] [--seconds 15] [--workers 4] [KIND ...]

Each kind gets a new server with the default settings. The clients connect as fast as they can, and read or send 16 kB/s.
The exit status is 1 if a process was killed, a body was cut or wrong, or a status was neither 200 nor 503.
"""

from __future__ import annotations

import argparse
import io
import os
import resource
import socket
import ssl
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB
from loadtests.support.setups import Setup, bleepstore_environ, certificate
from tests.support import storages
from tests.support.process_tree import own_bytes
from tests.support.servers import RunningServer

LIMIT_BYTES = 1 << 30
RATE_BYTES_PER_S = 16_000
UPLOAD_BYTES = 3 * MIB
FIRST_BYTES = 300_000  # an upload starts with this much at once, so that the server takes its buffers
BUCKET = "slow"


class Kind(NamedTuple):
    backend: str = "local"
    setup: Setup = Setup()
    size_bytes: int = 16 * MIB
    is_multipart: bool = True
    is_upload: bool = False
    is_archive: bool = False


KINDS = {
    "whole": Kind(is_multipart=False),
    "multipart": Kind(),
    "tls": Kind(setup=Setup(tls=True)),
    "encrypted": Kind(setup=Setup(sse=True)),
    "encrypted-1mib": Kind(setup=Setup(sse=True), size_bytes=MIB, is_multipart=False),
    "erasure": Kind("erasure"),
    "erasure-encrypted-tls": Kind("erasure", Setup(tls=True, sse=True)),
    "remote": Kind("aws"),
    "archive": Kind(is_archive=True),
    "upload": Kind(is_upload=True),
    "upload-encrypted-tls": Kind(setup=Setup(tls=True, sse=True), is_upload=True),
    "upload-erasure": Kind("erasure", is_upload=True),
    "upload-remote": Kind("aws", is_upload=True),
}


class Group(NamedTuple):
    """A control group of version 1 or 2."""

    path: Path
    is_v1: bool

    def socket_bytes(self) -> int:
        if self.is_v1:
            return int((self.path / "memory.kmem.tcp.usage_in_bytes").read_text())
        return self._field("memory.stat", "sock")

    def kills(self) -> int:
        return self._field("memory.oom_control" if self.is_v1 else "memory.events", "oom_kill")

    def _field(self, file: str, name: str) -> int:
        words = (self.path / file).read_text().split()
        return int(words[words.index(name) + 1])


@contextmanager
def limited_group() -> Iterator[Group]:
    own = [
        line.partition(":memory:/")[2] for line in Path("/proc/self/cgroup").read_text().split() if ":memory:" in line
    ]
    parent = Path("/sys/fs/cgroup/memory", own[0]) if own else Path("/sys/fs/cgroup")
    group = Group(Path(tempfile.mkdtemp(prefix="bleepstore-", dir=parent)), bool(own))
    try:
        (group.path / ("memory.limit_in_bytes" if own else "memory.max")).write_text(str(LIMIT_BYTES))
        if own:  # version 1 counts sockets separately, and only if they have a limit
            (group.path / "memory.kmem.tcp.limit_in_bytes").write_text(str(64 * LIMIT_BYTES))
        yield group
    finally:
        while (group.path / "cgroup.procs").read_text():
            time.sleep(0.1)
        group.path.rmdir()


@dataclass
class LimitedServer(RunningServer):
    group: Path = Path()

    def command(self) -> list[str]:
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.group / "cgroup.procs"), *super().command()]


class Client:
    """One slow transfer. `state` is "waiting", "served", "SlowDown" or the name of a failure."""

    def __init__(self, port: int, tls: ssl.SSLContext | None, expected: bytes | None) -> None:
        sock = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.sock = sock if tls is None else tls.wrap_socket(sock, server_hostname="127.0.0.1")
        self.state = "waiting"
        self._expected = expected
        self._head = b""
        self._at = 0
        self._unsent = b""

    def begin(self, request: bytes) -> None:
        self.sock.sendall(request)
        self.sock.setblocking(False)

    def step(self, *, is_upload: bool) -> None:
        """Move one second's bytes."""
        try:
            if self.state == "waiting":
                self._read_head(is_upload)
            elif self.state == "served" and is_upload:
                self._unsent = self._unsent or bytes(RATE_BYTES_PER_S)
                self._unsent = self._unsent[self.sock.send(self._unsent) :]
            elif self.state == "served":
                self._check(self.sock.recv(RATE_BYTES_PER_S) or None)
        except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
            pass
        except OSError:
            self.state = "cut"

    def _read_head(self, is_upload: bool) -> None:
        self._head += (received := self.sock.recv(4_096))
        head, end, body = self._head.partition(b"\r\n\r\n")
        if end:
            status = head[9:12].decode()
            self.state = {"100": "served", "200": "served", "503": "SlowDown"}.get(status, status)
            if self.state == "served":
                self._check(body)
                self._unsent = bytes(FIRST_BYTES if is_upload else 0)
        elif not received:
            self.state = "cut"

    def _check(self, body: bytes | None) -> None:
        if body is None:
            self.state = "cut"
        elif self._expected is not None and not self._expected.startswith(body, self._at):
            self.state = "wrong"
        self._at += len(body or b"")


def prepare(s3: Any, kind: Kind, content: bytes) -> bytes:
    """Store what the clients need, and return their request."""
    from boto3.s3.transfer import TransferConfig

    s3.create_bucket(Bucket=BUCKET)
    if kind.setup.sse:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(Bucket=BUCKET, ServerSideEncryptionConfiguration={"Rules": [rule]})
    policy = f"""{{"Statement": [{{"Effect": "Allow", "Principal": "*", "Action": "s3:*",
        "Resource": ["arn:aws:s3:::{BUCKET}", "arn:aws:s3:::{BUCKET}/*"]}}]}}"""
    s3.delete_public_access_block(Bucket=BUCKET)
    s3.put_bucket_policy(Bucket=BUCKET, Policy=policy)
    if kind.is_upload:
        return f"PUT /{BUCKET}/key HTTP/1.1\r\nHost: h\r\nContent-Length: {UPLOAD_BYTES}\r\nExpect: 100-continue\r\n\r\n".encode()
    if kind.is_archive:
        for number in range(100):
            s3.put_object(Bucket=BUCKET, Key=str(number), Body=content[:200_000])
        return f"GET /{BUCKET}?bleepstore-archive=tar HTTP/1.1\r\nHost: h\r\n\r\n".encode()
    threshold = 1 if kind.is_multipart else 2 * len(content)
    s3.upload_fileobj(io.BytesIO(content), BUCKET, "key", Config=TransferConfig(multipart_threshold=threshold))
    return f"GET /{BUCKET}/key HTTP/1.1\r\nHost: h\r\n\r\n".encode()


def measure(name: str, options: argparse.Namespace, directory: Path, stack: ExitStack) -> bool:
    """Print one row, and return whether the server has passed."""
    kind, group = KINDS[name], stack.enter_context(limited_group())
    environ = {
        **stack.enter_context(storages.running(kind.backend, directory)),
        **bleepstore_environ(kind.setup, directory),
    }
    server = LimitedServer(directory / "data", (), environ, options.workers, scheme=kind.setup.scheme, group=group.path)
    stack.callback(server.kill9)
    trusted = str(certificate(directory)[0]) if kind.setup.tls else None
    content = os.urandom(kind.size_bytes)
    request = prepare(server.start().client(verify=trusted), kind, content)
    tls = None if trusted is None else ssl.create_default_context(cafile=trusted)
    clients: list[Client] = []
    process_bytes = socket_bytes = seconds = 0
    while seconds < options.seconds:
        until_s, old = time.monotonic() + 1, len(clients)
        while len(clients) < options.clients and time.monotonic() < until_s:
            clients.append(Client(server.port, tls, None if kind.is_archive else content))
            stack.callback(clients[-1].sock.close)
        for client in clients[old:]:
            client.begin(request)
        seconds += len(clients) == options.clients
        for client in clients:
            client.step(is_upload=kind.is_upload)
        process_bytes, socket_bytes = max(process_bytes, own_bytes(server.pid)), max(socket_bytes, group.socket_bytes())
        time.sleep(max(0, until_s - time.monotonic()))
    states = Counter(client.state for client in clients)
    served, refused = states.pop("served", 0), states.pop("SlowDown", 0)
    states += Counter(killed=group.kills(), broken=server.log().count("broken_by"))
    memory = f"{process_bytes // MIB} | {socket_bytes // MIB}"
    print(f"| {name} | {served} | {refused} | {memory} | {dict(states) or 'none'} |", flush=True)
    return not states


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.slow_clients", description=__doc__)
    parser.add_argument("--clients", type=int, default=2_000)
    parser.add_argument("--seconds", type=int, default=15, help="at most 60, or the shortest transfers end")
    parser.add_argument("--workers", type=int, default=4)
    parser.add_argument("kinds", nargs="*", metavar="KIND", help=f"of {', '.join(KINDS)}; default: all")
    options = parser.parse_args(arguments)
    if unknown := set(options.kinds) - KINDS.keys():
        parser.error(f"there is no kind {min(unknown)}")
    end_in_order()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    print("| Kind | Served | SlowDown | Processes, MiB | Sockets, MiB | Failures |\n|---|---:|---:|---:|---:|---|")
    has_passed = True
    for name in options.kinds or KINDS:
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            has_passed &= measure(name, options, Path(folder), stack)
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
