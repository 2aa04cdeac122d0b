"""An HTTP client that distinguishes two failures: the request was never sent, or its outcome is unknown."""

from __future__ import annotations

import hashlib
import http.client
import socket
from types import TracebackType
from typing import Self

from tests.api.s3.raw import Place, Reply, signed
from tests.support.waiting import PATIENCE_S


class NotSent(Exception):
    """The connection could not be opened, so the request was not sent."""


class CutOff(Exception):
    """The connection broke before the whole response arrived. The server has stopped processing the request too."""


class Caller:
    """A client with one keep-alive connection, which it reopens after a failure. Not thread-safe."""

    def __init__(self, place: Place, timeout_s: float = PATIENCE_S) -> None:
        self._place = place
        self._timeout_s = timeout_s
        self._connection: http.client.HTTPConnection | None = None

    def call(self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None) -> Reply:
        """Send a signed request and return the response.

        Raises: NotSent, CutOff or TimeoutError. After a TimeoutError the request may still be in progress.
        """
        wanted = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), **(headers or {})}
        sent = signed(self._place, method, target, wanted)
        connection = self._connection or self._connect()
        try:
            connection.request(method, target, body or None, sent)
            answer = connection.getresponse()
            return Reply(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())
        except (OSError, http.client.HTTPException) as error:
            self.close()
            if isinstance(error, TimeoutError):
                raise
            raise CutOff(repr(error)) from error

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def _connect(self) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection(self._place.host, self._place.port, timeout=self._timeout_s)
        try:
            connection.connect()
        except OSError as error:
            connection.close()
            raise NotSent(repr(error)) from error
        assert connection.sock is not None
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connection = connection
        return connection
