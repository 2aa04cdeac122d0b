"""A harness that compares the fast path (`short`) with the WSGI path (`long`), using one server for each.

The second server's data is a copy of the first's, so version ids, upload ids and dates match. Both servers receive the
same bytes. Values that a server generates per request are masked before the responses are compared.
"""

from __future__ import annotations

import contextlib
import json
import re
import shutil
import ssl
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from tests.support.servers import GUARD, RunningServer
from tests.support.signing import Draft, Keys, presign
from tests.support.waiting import eventually
from tests.system.server.wire import Answer, Truncated, Wire

# Values that differ between responses: request ids, times, and the ids of new versions, uploads and rules.
_HEADERS = re.compile(
    rb"^(Date|Last-Modified|x-bleepstore-bucket-created|x-amz-object-lock-retain-until-date|x-amz-request-id|x-amz-version-id|x-amz-object-version-id|x-amz-copy-source-version-id): (?!null\r)[^\r]*", re.MULTILINE | re.IGNORECASE
)  # fmt: skip
_RANDOM_RULE_ID = re.compile(rb'(?<=rule-id=")[\w%/]{48,}')  # of a lifecycle rule that was put without one
_ELEMENTS = re.compile(
    rb"<(RequestId|LastModified|RetainUntilDate|CreationDate|Initiated|UploadId|UploadIdMarker|NextUploadIdMarker|VersionId|DeleteMarkerVersionId|"
    rb"CopySourceVersionId|VersionIdMarker|NextVersionIdMarker|ServerTime|(?<=<Rule><)ID)>(?!null<)[^<]*<"
)
# A release before 0.37 explains no denial, in its response or in its log.
_DENIAL = re.compile(rb"(HTTP/1\.1 403 (?:[^\r]+\r\n)*?Content-Length: |<Code>AccessDenied</Code><Message>)[^\r<]*")
_DENIAL_FIELDS = ("action", "resource", "reason", "bytes_out")
_CLOSED = (Truncated, ConnectionError, ssl.SSLEOFError)
_OWN_FIELDS = ("time", "ms", "request_id", "pid")
_COMPARED_EVENTS = ("request.", "response.", "connection.")
_SAMPLE = re.compile(
    r"^(bleepstore_(?:s3_operations_total|http_requests_total|bytes_\w+_total|s3_request_duration_seconds_count)\S*) (\S+)$",
    re.MULTILINE,
)


@dataclass(frozen=True)
class Case:
    """The bytes that a client sends on a new connection. Each further step is sent after a 100 Continue.

    `status` is the expected status of the last response: 0 for no response, or None for any. With `ends`, the client
    half-closes the connection after the last step.
    """

    name: str
    status: int | None
    steps: tuple[bytes, ...]
    method: str = "GET"
    ends: bool = False


@dataclass(frozen=True)
class Heard:
    """The bytes received, with per-response values masked, and whether the connection can serve another request."""

    received: bytes
    statuses: tuple[int, ...]
    is_open: bool


@dataclass
class Ways:
    short: RunningServer
    long: RunningServer
    tls: ssl.SSLContext | None = None
    has_release: bool = False

    @property
    def servers(self) -> tuple[RunningServer, RunningServer]:
        return self.short, self.long

    def differences(self, cases: Sequence[Case]) -> list[str]:
        """Return a message for each difference between the two paths, and for each unexpected status."""
        found = []
        for case in cases:
            heard = (ask(server, case, self.tls) for server in self.servers)
            by_short, by_long = (replace(each, received=self._shared(each.received)) for each in heard)
            if by_short != by_long:
                found.append(f"{case.name}:\n    short: {_shown(by_short)}\n    long:  {_shown(by_long)}")
            elif case.status is not None and (by_short.statuses or (0,))[-1] != case.status:
                found.append(f"{case.name}: {case.status} expected, {_shown(by_short)}")
        return found + self.differences_in_log() + self.differences_in_metrics()

    def streams_differ(self, wire: bytes) -> str:
        """Send these bytes to both servers, and describe any difference in their responses. Return "" if none."""
        by_short, by_long = (self._shared(stream_of(server.port, wire, self.tls)) for server in self.servers)
        return "" if by_short == by_long else f"{wire[:600]!r}\n    short: {by_short!r}\n    long:  {by_long!r}"

    def replies_differ(self, case: Case, times: int) -> str:
        """Send the case's only step `times` times to both servers, and describe any difference. Return "" if none."""
        by_short, by_long = (self._shared(replies(server, case, times, self.tls)) for server in self.servers)
        return "" if by_short == by_long else f"{case.name}\n    short: {by_short!r}\n    long:  {by_long!r}"

    def differences_in_log(self) -> list[str]:
        """Compare the events in both logs in order, ignoring the fields that always differ."""
        if eventually(lambda: self._events(self.short) == self._events(self.long)):
            return []
        by_short, by_long = (self._events(server) for server in self.servers)
        first = next((pair for pair in zip(by_short, by_long, strict=False) if pair[0] != pair[1]), ("", ""))
        return [f"the logs have {len(by_short)} and {len(by_long)} events:\n    {first[0]}\n    {first[1]}"]

    def differences_in_metrics(self) -> list[str]:
        if eventually(lambda: self._samples(self.short) == self._samples(self.long)):
            return []
        by_short, by_long = (self._samples(server) for server in self.servers)
        names = sorted(set(by_short) | set(by_long))
        return [
            f"{name}: {by_short.get(name)} and {by_long.get(name)}"
            for name in names
            if by_short.get(name) != by_long.get(name)
        ]

    def _shared(self, received: bytes) -> bytes:
        return normalised(_DENIAL.sub(rb"\1~", received) if self.has_release else received)

    def _events(self, server: RunningServer) -> list[dict[str, Any]]:
        masked = dict.fromkeys(_DENIAL_FIELDS if self.has_release else ())
        return [each | masked if each.get("status") == 403 else each for each in events(server)]

    def _samples(self, server: RunningServer) -> dict[str, float]:
        found = samples(server, self.tls)
        return {name: value for name, value in found.items() if not (self.has_release and "bytes_sent" in name)}


@contextlib.contextmanager
def both_ways(
    home: Path, seed: Any, *flags: str, certificate: Path | None = None, release: Path | None = None
) -> Iterator[Ways]:
    """Start one server for each path, on the same data.

    `seed(server)` fills one server beforehand, without TLS. The `certificate` file also contains the key. With the
    source of an earlier `release`, that release takes the place of the WSGI path.
    """
    settings = ["--server.log_format", "json", "--server.log_level", "debug", *flags]
    same = {"PYTHONHASHSEED": "0"}  # Flask lists a path's methods in set order
    short = RunningServer(home / "short", settings, same | {"BLEEPSTORE_SERVER_SHORT_WAY": "true"})
    long = RunningServer(home / "long", settings, same | {"BLEEPSTORE_SERVER_SHORT_WAY": "false"})
    if release is not None:
        long.environ, long.cwd = same | {"PYTHONPATH": f"{release}:{GUARD}"}, release
    tls = None if certificate is None else ssl.create_default_context(cafile=str(certificate))
    ways = Ways(short, long, tls, has_release=release is not None)
    try:
        first, second = (short, long) if release is None else (long, short)
        seed(first.start())
        first.terminate()
        first.log_path.unlink()
        shutil.copytree(first.data_dir, second.data_dir)
        for server in ways.servers:
            if certificate is not None:
                server.scheme = "https"
                server.args = [
                    *settings,
                    "--server.tls.cert_file",
                    str(certificate),
                    "--server.tls.key_file",
                    str(certificate),
                ]
            server.start()
        yield ways
    finally:
        for server in ways.servers:
            server.kill9()


# -- One exchange ------------------------------------------------------------------------------------------------


class _Recording(Wire):
    """A connection that records every byte that it receives."""

    heard = b""

    def _received(self) -> bytes:
        received = super()._received()
        self.heard += received
        return received


def ask(server: RunningServer, case: Case, tls: ssl.SSLContext | None = None) -> Heard:
    statuses = []
    with _Recording(server.port, tls) as wire:
        for answer in _answers(wire, case):
            statuses.append(answer.status)
        received = wire.heard
        return Heard(normalised(received), tuple(statuses), not case.ends and _brings_another(server, wire))


def _answers(wire: _Recording, case: Case) -> Iterator[Answer]:
    """Send the case's steps and yield the responses, up to the first final response."""
    try:
        for step in case.steps:
            wire.send(step)
            if case.ends and step is case.steps[-1]:
                wire.half_close()
            answer = wire.answer(case.method)
            yield answer
            if answer.status >= 200:
                return
        if case.steps:
            yield wire.answer(case.method)
    except _CLOSED:
        return


def replies(server: RunningServer, case: Case, times: int, tls: ssl.SSLContext | None = None) -> bytes:
    """Repeat the case's step `times` times or until the connection closes, and return all bytes received."""
    with _Recording(server.port, tls) as wire, contextlib.suppress(*_CLOSED):
        for _ in range(times):
            wire.send(case.steps[0])
            while wire.answer(case.method).status < 200:
                pass
    return wire.heard


def _brings_another(server: RunningServer, wire: _Recording) -> bool:
    probe = presign(Draft("GET", "/plain/empty"), Keys(server.access_key, server.secret_key))
    try:
        wire.send(probe.wire())
        return wire.answer().status == 200
    except _CLOSED:
        return False


def stream_of(port: int, wire: bytes, tls: ssl.SSLContext | None = None) -> bytes:
    """Send all the bytes, and return everything received until the server closes the connection."""
    received = b""
    with Wire(port, tls) as connection:
        with contextlib.suppress(OSError):  # rejected before everything was sent; the error response can still be read
            connection.send(wire)
            connection.half_close()
        with contextlib.suppress(*_CLOSED):
            while piece := connection.sock.recv(1 << 16):
                received += piece
    return received


def normalised(received: bytes) -> bytes:
    return _ELEMENTS.sub(rb"<\1>~<", _HEADERS.sub(rb"\1: ~", _RANDOM_RULE_ID.sub(b"~", received)))


def _shown(heard: Heard) -> str:
    return f"{heard.statuses}, {'open' if heard.is_open else 'closed'}: {heard.received[:2_000]!r}"


# -- Logs and metrics --------------------------------------------------------------------------------------------


def events(server: RunningServer) -> list[dict[str, Any]]:
    found = []
    for line in server.log().split("\n")[:-1]:  # the last line may be incomplete
        fields = json.loads(line) if line.startswith("{") else {"event": "response.none", "line": line}
        if str(fields["event"]).startswith(_COMPARED_EVENTS):
            found.append({name: value for name, value in fields.items() if name not in _OWN_FIELDS})
    return found


def samples(server: RunningServer, tls: ssl.SSLContext | None = None) -> dict[str, float]:
    request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    text = stream_of(server.port, request, tls).decode()
    return {match[1]: float(match[2]) for match in _SAMPLE.finditer(text)}
