"""Connections, request bodies and responses for the clients that use `requests`: those of Google and Azure."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Iterator

import requests
import urllib3.exceptions
from requests.adapters import HTTPAdapter
from requests.utils import get_environ_proxies
from urllib3.connection import HTTPConnection

from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError, describe
from bleepstore.storage.remote.upstream import CONNECTIONS_MAX, Download

HOSTS_MAX = 4  # the service, and those that issue credentials
PIECE_BYTES = 1 << 16
# Firewalls and load balancers on the way may forget an idle connection without telling either side.
KEEPALIVE = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 60),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 15),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 4),
)

_SOCKET_OPTIONS = [*HTTPConnection.default_socket_options, *KEEPALIVE]
_CONTENT_RANGE = re.compile(r"bytes (\d+)-\d+/(\d+)", re.ASCII)


def prepare(session: requests.Session, url: str) -> None:
    """Make a session ready for requests to this service: a connection pool, and the environment's proxies and CAs.

    The environment is read once, because reading it for every request costs a fourth as much as everything else
    together. The file .netrc is never read, because its credentials would replace the signature.
    """
    for adapter in session.adapters.values():
        # The vendor's adapters stay, because they may have a client certificate to present.
        assert isinstance(adapter, HTTPAdapter), "requests has no others"
        adapter.init_poolmanager(HOSTS_MAX, CONNECTIONS_MAX, socket_options=_SOCKET_OPTIONS)
    session.proxies = get_environ_proxies(url)
    session.verify = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE") or True
    session.trust_env = False


class Pieces:
    """A request body that is sent in pieces, without copying them together.

    Each piece has the full time-out for sending. One call of `sendall` has to send everything within the time-out, for
    which the client uses the short one for connecting.
    """

    def __init__(self, contents: tuple[bytes | memoryview, ...]) -> None:
        self._contents = contents
        self._size_bytes = sum(len(content) for content in contents)

    def __len__(self) -> int:
        return self._size_bytes

    def __iter__(self) -> Iterator[memoryview]:
        """Yield all pieces, each time anew, because a request may be repeated."""
        for content in self._contents:
            view = memoryview(content)
            for start in range(0, len(view), PIECE_BYTES):
                yield view[start : start + PIECE_BYTES]


class ResponseDownload(Download):
    """The response to a GET whose body has not been read yet."""

    def __init__(self, response: requests.Response, start: int) -> None:
        """A response that does not begin at `start` is closed. Raises: UpstreamError in that case."""
        self._response = response
        size_bytes = _size_of_object(response, start)
        if size_bytes is None:
            self.close()
            raise UpstreamError(Trouble(Kind.WRONG, "UnexpectedRange"))
        self.size_bytes = size_bytes

    def read(self, count: int) -> bytes:
        """Return what has arrived, as soon as there is something, so that callers notice a service that is too slow."""
        content: bytes = self._response.raw.read1(count, decode_content=False)
        return content

    def close(self) -> None:
        self._response.close()


def transport_trouble(error: Exception) -> Trouble | None:
    """Return what an exception of `requests`, or of the transport below it, means: no connection, or one that broke."""
    if isinstance(error, (OSError, urllib3.exceptions.HTTPError)):  # the exceptions of `requests` are OSErrors
        return Trouble(Kind.AWAY, describe(error))
    return None


def _size_of_object(response: requests.Response, start: int) -> int | None:
    """Return the size of the whole object, from a response that should begin at `start`.

    None if it begins elsewhere.
    """
    status, headers = response.status_code, response.headers
    if status == requests.codes.partial_content:
        match = _CONTENT_RANGE.match(headers.get("Content-Range", ""))
        return int(match[2]) if match and int(match[1]) == start else None
    length = headers.get("Content-Length", "")
    is_whole = status == requests.codes.ok and not start
    return int(length) if is_whole and length.isascii() and length.isdigit() else None
