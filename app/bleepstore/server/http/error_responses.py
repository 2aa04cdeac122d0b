"""Renders S3 error responses for requests that the HTTP layer itself rejects."""

from __future__ import annotations

from http import HTTPStatus

from bleepstore.domain.dates import http_date
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import HOST_ID, new_request_id
from bleepstore.domain.xml_text import HEAD, element
from bleepstore.runtime import now_ms

SERVER_NAME = "BleepStore"

_RESOURCE_MAX_CHARS = 1_024


def render_error(error: S3Error, *, resource: str = "/", with_body: bool = True) -> bytes:
    """Return a complete error response. The caller must close the connection after sending it.

    `resource` is the path as received. It may contain any printable characters, and is truncated if it is long.
    `with_body` is False for HEAD, which still gets the Content-Length of the error document.
    """
    request_id = new_request_id()
    document = (
        f"{HEAD}<Error><Code>{error.code}</Code>{element('Message', error.message)}"
        f"{element('Resource', resource[:_RESOURCE_MAX_CHARS])}"
        f"<RequestId>{request_id}</RequestId><HostId>{HOST_ID}</HostId></Error>"
    ).encode()
    own = "".join([f"{name}: {value}\r\n" for name, value in error.headers])
    head = (
        f"HTTP/1.1 {error.status} {HTTPStatus(error.status).phrase}\r\n"
        f"Date: {http_date(now_ms())}\r\n"
        f"Server: {SERVER_NAME}\r\n"
        "Connection: close\r\n"
        f"{own}Content-Type: application/xml\r\n"
        f"Content-Length: {len(document)}\r\n"
        f"x-amz-request-id: {request_id}\r\n"
        f"x-amz-id-2: {HOST_ID}\r\n\r\n"
    ).encode("ascii")
    return head + document if with_body else head
