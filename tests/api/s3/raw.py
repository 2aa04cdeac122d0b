"""Sends signed requests exactly as a test specifies them, and returns the responses unprocessed."""

from __future__ import annotations

import hashlib
import http.client
from dataclasses import dataclass
from typing import Any, Protocol
from xml.etree import ElementTree as ET

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.waiting import LONG_PATIENCE_S

NAMESPACE = "{http://s3.amazonaws.com/doc/2006-03-01/}"
TIMEOUT_S = LONG_PATIENCE_S  # one request for an archive may need a thousand lookups


class Place(Protocol):
    """A running server and its access keys. An `Endpoint` has a URL and a region instead of a host and a port."""

    host: str
    port: int
    access_key: str
    secret_key: str


@dataclass(frozen=True)
class Reply:
    """An HTTP response. The names in `headers` are in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def xml(self) -> Any:
        return ET.fromstring(self.body)

    @property
    def code(self) -> str:
        """The error code, or "" if the response has no XML body."""
        return self.text("Code") if self.body else ""

    def text(self, path: str) -> str:
        """Return the text of the first element at `path`, in the S3 namespace or in no namespace."""
        found = self.xml.find("/".join(f"{NAMESPACE}{name}" for name in path.split("/")))
        if found is None:
            found = self.xml.find(path)
        return "" if found is None else found.text or ""


def request(
    place: Place,
    method: str,
    target: str,
    body: bytes = b"",
    headers: dict[str, str] | None = None,
    *,
    keys: tuple[str, str] | None = None,
    is_anonymous: bool = False,
) -> Reply:
    """Send one request on a new connection, signed with `keys` (by default the server's).

    `target` is sent unchanged.
    """
    sent = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), **(headers or {})}
    if not is_anonymous:
        sent = signed(place, method, target, sent, keys=keys)
    connection = connect(place)
    try:
        connection.request(method, target, body or None, sent)
        answer = connection.getresponse()
        return Reply(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())
    finally:
        connection.close()


def announce(place: Place, method: str, target: str, size_bytes: int, **options: Any) -> Reply:
    """Send only the headers of a request whose body is too long.

    Sending the body would race with the server's close.
    """
    return request(place, method, target, headers={"Content-Length": str(size_bytes)}, **options)


def signed(
    place: Place, method: str, target: str, headers: dict[str, str], *, keys: tuple[str, str] | None = None
) -> dict[str, str]:
    """Return the headers, signed with `keys`. They must include x-amz-content-sha256."""
    request = AWSRequest(method, f"{_origin(place)}{target}", headers)
    credentials = Credentials(*(keys or (place.access_key, place.secret_key)))
    _Signer(credentials, getattr(place, "service", "s3"), region_of(place)).add_auth(request)
    return dict(request.headers.items())


def connect(place: Place) -> http.client.HTTPConnection:
    scheme, _, address = _origin(place).partition("://")
    kind = http.client.HTTPSConnection if scheme == "https" else http.client.HTTPConnection
    return kind(address, timeout=TIMEOUT_S)


def region_of(place: Place) -> str:
    return getattr(place, "region", "us-east-1")


def _origin(place: Any) -> str:
    return str(place.endpoint) if hasattr(place, "region") else f"http://{place.host}:{place.port}"


class _Signer(S3SigV4Auth):  # type: ignore[misc]
    """botocore's signer, changed to use the payload hash that is already in the headers."""

    def payload(self, request: AWSRequest) -> str:
        return self._hash

    def add_auth(self, request: AWSRequest) -> None:
        self._hash = request.headers["x-amz-content-sha256"]
        super().add_auth(request)
