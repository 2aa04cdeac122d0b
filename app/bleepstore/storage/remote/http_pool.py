"""Connection pooling, request bodies and downloads for the `gcp` and `azure` backends, which use `requests`."""

from __future__ import annotations

import os
from collections.abc import Iterator

import requests
import urllib3.exceptions
from requests.adapters import HTTPAdapter
from requests.utils import get_environ_proxies
from urllib3.connection import HTTPConnection

from bleepstore.storage.remote.download import UNEXPECTED_RANGE, size_of_object
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError, describe
from bleepstore.storage.remote.upstream import CONNECTIONS_MAX, Download
from bleepstore.util import syscalls

HOSTS_MAX = 4  # the storage service, plus the hosts that issue credentials
CHUNK_BYTES = 1 << 16
# Firewalls and load balancers may drop an idle connection without notifying either side.
KEEPALIVE = syscalls.keepalive_options(idle_s=60, interval_s=15, probes=4)

_SOCKET_OPTIONS = [*HTTPConnection.default_socket_options, *KEEPALIVE]


def prepare(session: requests.Session, url: str) -> None:
    """Configure a session for the service at `url`: set up its connection pool, proxies and CA certificates.

    The proxies and CAs are read from the environment once, here. By default, `requests` reads them for every request,
    which adds about 25% to the cost of a request.

    The .netrc file is never read, because its credentials would replace the request's signature.
    """
    for adapter in session.adapters.values():
        # Keep the vendor's adapters, because they may hold a client certificate.
        assert isinstance(adapter, HTTPAdapter), "requests has no others"
        adapter.init_poolmanager(HOSTS_MAX, CONNECTIONS_MAX, socket_options=_SOCKET_OPTIONS)
    session.proxies = get_environ_proxies(url)
    session.verify = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE") or True
    session.trust_env = False


class BodyChunks:
    """A request body that is sent in small chunks, without copying or joining its buffers.

    The HTTP client applies its short connect timeout to each `sendall` call. A large body that was sent in one call
    would have to finish within that time. When the body is sent in chunks, each chunk gets the full timeout.
    """

    def __init__(self, contents: tuple[bytes | memoryview, ...]) -> None:
        self._contents = contents
        self._size_bytes = sum(len(content) for content in contents)

    def __len__(self) -> int:
        return self._size_bytes

    def __iter__(self) -> Iterator[memoryview]:
        """Yield the chunks. Each call starts from the beginning, because a request may be retried."""
        for content in self._contents:
            view = memoryview(content)
            for start in range(0, len(view), CHUNK_BYTES):
                yield view[start : start + CHUNK_BYTES]


class ResponseDownload(Download):
    """A GET response whose body has not been read yet."""

    def __init__(self, response: requests.Response, start: int) -> None:
        """Wrap the response to a GET request that asked for an object's bytes starting at the offset `start`.

        If the response begins at a different offset, close it and raise UpstreamError.
        """
        self._response = response
        size_bytes = size_of_object(response.status_code, response.headers, start)
        if size_bytes is None:
            self.close()
            raise UpstreamError(UNEXPECTED_RANGE)
        self.size_bytes = size_bytes

    def read(self, count: int) -> bytes:
        """Read up to `count` bytes of the response body.

        This returns as soon as any bytes have arrived, so that the caller can detect a service that is too slow.
        """
        content: bytes = self._response.raw.read1(count, decode_content=False)
        return content

    def close(self) -> None:
        self._response.close()


def transport_trouble(error: Exception) -> Trouble | None:
    """Classify a failed or broken connection reported by `requests` or urllib3. Return None for other exceptions."""
    if isinstance(error, (OSError, urllib3.exceptions.HTTPError)):  # the exceptions of `requests` are OSErrors
        return Trouble(Kind.AWAY, describe(error))
    return None
