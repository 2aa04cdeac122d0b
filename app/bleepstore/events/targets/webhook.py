"""Delivers messages as HTTP POST requests, signed as the Standard Webhooks specification describes."""

from __future__ import annotations

import base64
import hashlib
import hmac
import socket
import struct
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote, urlsplit

from bleepstore.events.targets.base import Message, Refused, Unreachable
from bleepstore.events.targets.driver import TIMEOUT_S, Driver
from bleepstore.util.http_client import SILENCE_S, Connection, dial
from bleepstore.util.tls_client import tls_context
from bleepstore.version import __version__

if TYPE_CHECKING:
    import ssl

CERTIFICATES_KEEP_S: Final = 60
RESPONSE_MAX_BYTES: Final = 256 * 1024  # the head and the body together

_ABOUT_THE_MESSAGE: Final = frozenset({400, 413, 415, 422})  # any other status concerns the receiver as a whole
_SILENCE: Final = struct.pack("ll", 0, int(SILENCE_S * 1_000_000))


class WebhookTarget(Driver[Connection]):
    """A 2xx status confirms a request. Redirects are not followed, and proxy variables are ignored.

    If `batch_max` is above 1, every request's body is a JSON array of messages. `signing_secret` holds one or more
    secrets of the form whsec_BASE64, separated by spaces.
    """

    def __init__(
        self,
        *,
        url: str,
        auth_token: str = "",
        signing_secret: str = "",
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 1,
    ) -> None:
        super().__init__(timeout_s, batch_max)
        parts = self._url = urlsplit(url)
        self._tls_files = ca_file, cert_file, key_file
        self._tls: tuple[ssl.SSLContext, float] | None = None  # and the time until which it is used
        keys = (base64.b64decode(secret.removeprefix("whsec_")) for secret in signing_secret.split())
        self._signers = [hmac.new(key, digestmod=hashlib.sha256) for key in keys]
        if parts.username is not None and not auth_token:
            login = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
            auth_token = f"Basic {base64.b64encode(login.encode()).decode()}"
        lines = [
            f"POST {parts.path or '/'}{'?' if parts.query else ''}{parts.query} HTTP/1.1",
            f"Host: {parts.netloc.rpartition('@')[2]}",
            f"User-Agent: BleepStore/{__version__}",
            "Content-Type: application/json",
        ]
        if auth_token:
            lines.append(f"Authorization: {auth_token if ' ' in auth_token else f'Bearer {auth_token}'}")
        self._head = "\r\n".join(lines).encode()

    def _connect(self) -> Connection:
        opened = dial(self._url, self._timeout_s, self._context)
        if self._url.scheme != "https":
            # Python implements its timeouts with a poll() before each call. The kernel's timeouts halve the system
            # calls, and after each of those this thread must win the GIL back from a busy event loop. The ssl module
            # ignores them.
            opened.settimeout(None)
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _SILENCE)
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _SILENCE)
        return Connection(opened)

    def _publish(self, connection: Connection, batch: Sequence[Message]) -> int:
        if self._batch_max == 1:
            request = self._request(batch[0].id.encode(), batch[0].body)
        else:
            batch_id = hashlib.sha256(" ".join(each.id for each in batch).encode()).hexdigest()[:32]
            request = self._request(batch_id.encode(), b"[%b]" % b",".join(each.body for each in batch))
        status = self._post(connection, request)
        if status >= 300:
            hint = "; redirects are not followed" if status < 400 else ""
            raise (Refused if status in _ABOUT_THE_MESSAGE else Unreachable)(f"the webhook answered {status}{hint}")
        if not connection.is_reusable:
            self.close()
        return len(batch)

    def _probe(self, connection: Connection) -> None:
        """Open a second connection, because HTTP has no request that every receiver ignores."""
        self._connect().close()

    def _disconnect(self, connection: Connection) -> None:
        connection.abort()

    def _post(self, connection: Connection, request: bytes) -> int:
        """Send a request and return the response's status. The receiver is not trusted to end its response."""
        connection.limit(self._timeout_s, RESPONSE_MAX_BYTES)
        connection.send(request)
        status, headers = connection.read_head()
        while status < 200:
            status, headers = connection.read_head()
        try:
            for _ in connection.read_body(status, headers):
                pass
        except OSError:  # only the status counts
            connection.is_reusable = False
        return status

    def _context(self) -> ssl.SSLContext:
        """Return a cached TLS context. Loading one takes milliseconds, and some receivers close every connection."""
        if self._tls is None or time.monotonic() > self._tls[1]:
            self._tls = tls_context(*self._tls_files), time.monotonic() + CERTIFICATES_KEEP_S
        return self._tls[0]

    def _request(self, message_id: bytes, body: bytes) -> bytes:
        now_s = int(time.time())
        signatures = b""
        for signer in self._signers:
            signer = signer.copy()
            signer.update(b"%b.%d.%b" % (message_id, now_s, body))
            signatures += b" v1," + base64.b64encode(signer.digest())
        return b"%b\r\nContent-Length: %d\r\nwebhook-id: %b\r\nwebhook-timestamp: %d%b\r\n\r\n%b" % (
            self._head, len(body), message_id, now_s, signatures and b"\r\nwebhook-signature:" + signatures, body,
        )  # fmt: skip
