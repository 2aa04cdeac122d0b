"""A client that sends one signed request at a time over a single connection."""

from __future__ import annotations

import http.client
import time
from collections.abc import Sequence
from urllib.parse import urlsplit

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.domain.principals import Principal
from loadtests.support.prepare import Signer
from tests.support.servers import RunningServer

MIB = 1 << 20


class Client:
    def __init__(self, server: RunningServer | Signer) -> None:
        self._server = server
        self._credential = Credential(server.access_key, server.secret_key, Principal(id=""))
        self._connection = http.client.HTTPConnection(urlsplit(server.endpoint).netloc, timeout=60)
        self._room = bytearray(4 * MIB)

    def ask(self, method: str, path: str, body: bytes = b"", headers: Sequence[tuple[str, str]] = ()) -> int:
        """Send a request and return the length of the response body. Raises: SystemExit unless it succeeds."""
        status, length = self._exchange(method, path, body, headers)
        if status not in (200, 206):
            raise SystemExit(f"{method} {path}: {status} {bytes(self._room[:300])!r}")
        return length

    def status(self, method: str, path: str) -> int:
        """Send a request and return the response's status."""
        return self._exchange(method, path, b"", ())[0]

    def _exchange(self, method: str, path: str, body: bytes, headers: Sequence[tuple[str, str]]) -> tuple[int, int]:
        signed = sign_headers(
            method, f"{self._server.endpoint}{path}", headers, self._credential, region="us-east-1", now_s=time.time(),
            payload_hash="UNSIGNED-PAYLOAD",
        )  # fmt: skip
        self._connection.request(method, path, body or None, dict(signed.headers))
        answer, length = self._connection.getresponse(), 0
        while count := answer.readinto(self._room):
            length += count
        return answer.status, length
