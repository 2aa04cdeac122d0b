"""One gRPC call: its messages, its caller, and the S3 request that is made in the caller's name."""

from __future__ import annotations

import asyncio
import re
import socket
import time
from collections.abc import Iterable, Mapping
from typing import Any, Final
from urllib.parse import unquote

import grpc
from google.protobuf.message import DecodeError
from lxml import etree

from bleepstore.auth import payload_mode
from bleepstore.auth.credentials import Credential
from bleepstore.auth.public_secret import is_forwarding_header
from bleepstore.auth.signing import sign_headers
from bleepstore.config.values.addresses import is_loopback
from bleepstore.domain.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    InvalidArgument,
    MissingSecurityHeader,
    NotModified,
    RequestTimeout,
)
from bleepstore.domain.names import ERROR_HEADER, shown
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.grpc_api.errors import Rejected
from bleepstore.grpc_api.relay import HOST, Body, Exchange
from bleepstore.grpc_api.settings import Settings
from bleepstore.util import xml_reader

DOCUMENT_MAX_BYTES: Final = 16 << 20  # more than the longest page of a listing

ACCESS_KEY, SECRET_KEY, SESSION_TOKEN = "x-access-key", "x-secret-key", "x-session-token"
BINARY_SECRET_KEY = "x-secret-key-bin"  # in UTF-8, because gRPC limits other metadata to ASCII

# Metadata that becomes an S3 header. None of these selects another operation or changes the framing of the body. The
# workers believe x-forwarded-* only if the caller is one of `server.trusted_proxies`.
_is_forwarded = re.compile(
    r"user-agent|traceparent|cache-control|content-(disposition|language)|expires"
    r"|x-amz-(acl|storage-class|tagging(-directive)?|object-ownership|(source-)?expected-bucket-owner"
    r"|grant-(full-control|(read|write)(-acp)?)|bucket-object-lock-enabled|bypass-governance-retention"
    r"|object-lock-(mode|retain-until-date|legal-hold|event-hold(-duration-(days|years))?)"
    r"|server-side-encryption(-aws-kms-key-id|-context|-bucket-key-enabled)?"
    r"|(copy-source-)?server-side-encryption-customer-(algorithm|key|key-md5))"
).fullmatch
_is_s3_header = re.compile(r"(x-amz|if)-.*|range|content-(md5|encoding)").fullmatch
_is_token = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+").fullmatch
_has_control_character = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]").search
_has_separator = re.compile(r"[/,]|[^ -~]").search  # of the Authorization header


class Call:
    def __init__(self, context: Any, request_type: Any, relay: socket.socket, settings: Settings) -> None:
        self._context = context
        self._request_type = request_type
        self._relay = relay
        self._settings = settings
        self._exchange: Exchange | None = None
        # A peer is "ipv4:127.0.0.1:4711" or "ipv6:%5B::1%5D:4711".
        self.address = unquote(context.peer()).partition(":")[2].rpartition(":")[0].strip("[]").partition("%")[0]

    @property
    def request_id(self) -> str:
        """The id under which a worker has logged the call, or "" if no worker has responded."""
        return "" if self._exchange is None else self._exchange.headers.get("x-amz-request-id", "")

    def close(self) -> None:
        if self._exchange is not None:
            self._exchange.close()

    async def receive_first(self) -> Any:
        """Return the client's first message. Raises: RequestTimeout, InvalidArgument."""
        try:
            async with asyncio.timeout(self._settings.request_timeout_ms / 1_000):
                message = await self.receive()
        except TimeoutError:
            raise RequestTimeout("The first message did not arrive in time.") from None
        if message is None:
            raise InvalidArgument("The call has no message.")
        return message

    async def receive(self) -> Any:
        """Return the client's next message, or None if the stream has ended *or broken*. Raises: InvalidArgument."""
        data = await self._context.read()
        try:
            return None if data is grpc.aio.EOF else self._request_type.FromString(data)
        except DecodeError:
            raise InvalidArgument(f"The message is not a {self._request_type.__name__}.") from None

    async def send(self, message: Any) -> None:
        """Send one message of a stream, waiting until the client has room for it. Raises: RequestTimeout."""
        try:
            async with asyncio.timeout(self._settings.send_timeout_ms / 1_000):
                await self._context.write(message.SerializeToString())
        except TimeoutError, grpc.aio.InternalError:  # the latter if the client has gone
            raise RequestTimeout("The client did not read the response in time.") from None

    async def forward(
        self, method: str, target: str, headers: Mapping[str, str] | None = None, body: Body = b""
    ) -> Exchange:
        """Make an S3 request, and return its successful response. Raises: Rejected, S3Error.

        A streamed body must have the aws-chunked encoding inside the chunked transfer coding.
        """
        metadata = self._context.invocation_metadata()
        credential = credential_in(dict(metadata), self.address, is_secure=bool(self._settings.certificate))
        sent = [_for_wire(*each) for each in (*_headers_in(metadata), *(headers or {}).items())]
        sent.append(("host", HOST))
        mode = payload_mode.UNSIGNED_PAYLOAD if isinstance(body, bytes) else payload_mode.UNSIGNED_TRAILER
        if credential is None:
            sent.append((payload_mode.HEADER, mode))
        else:
            region, now_s = self._settings.region, time.time()
            sent = sign_headers(method, target, sent, credential, region=region, now_s=now_s, payload_hash=mode).headers
        if not isinstance(body, bytes):
            sent.append(("transfer-encoding", "chunked"))
        elif method in ("PUT", "POST"):
            sent.append(("content-length", str(len(body))))
        elif method == "HEAD":
            sent.append((ERROR_HEADER, "true"))
        self.close()
        tls_version = b"".join(self._context.auth_context().get("ssl_tls_version", ())).decode()
        exchange = self._exchange = Exchange(self._relay, self.address, tls_version)
        await exchange.request(method, target, sent, body)
        if exchange.status == NotModified.status:
            raise NotModified("The object has the ETag in if_none_match.")
        if exchange.status >= 300:
            raise await _rejection(exchange)
        return exchange


def credential_in(metadata: Mapping[str, str | bytes], address: str, *, is_secure: bool) -> Credential | None:
    """Return the keys that a caller presents, or None for an anonymous call. A worker verifies them."""
    if metadata.keys().isdisjoint((ACCESS_KEY, SECRET_KEY, BINARY_SECRET_KEY, SESSION_TOKEN, "authorization")):
        return None
    if not (is_secure or is_loopback(address)):
        raise AccessDenied("Credentials are accepted only over TLS or from a loopback address.")
    keys = metadata.get(ACCESS_KEY, ""), metadata.get(SECRET_KEY) or metadata.get(BINARY_SECRET_KEY, "")
    access_key, secret_key = (each.decode(errors="replace") if isinstance(each, bytes) else each for each in keys)
    if not (access_key and secret_key):
        raise MissingSecurityHeader(f"Send the metadata {ACCESS_KEY} and {SECRET_KEY}, or no credentials at all.")
    if _has_separator(access_key):
        raise InvalidAccessKeyId
    return Credential(access_key, secret_key, ANONYMOUS)


async def read_document(exchange: Exchange) -> etree._Element:
    return xml_reader.parse(await exchange.read(DOCUMENT_MAX_BYTES))


def _headers_in(metadata: Iterable[tuple[str, str | bytes]]) -> Iterable[tuple[str, str]]:
    for name, value in metadata:
        if isinstance(value, str) and name == SESSION_TOKEN:
            yield "x-amz-security-token", value
        elif isinstance(value, str) and (_is_forwarded(name) or is_forwarding_header(name)):
            yield name, value
        elif _is_s3_header(name):  # ignoring it could drop a protection that the caller relies on
            raise InvalidArgument(f"The metadata {shown(name)} is not supported.")


def _for_wire(name: str, value: str) -> tuple[str, str]:
    """Return a header with its value in UTF-8, provided that HTTP carries it unchanged. Raises: InvalidArgument."""
    if not _is_token(name):
        raise InvalidArgument(f"The name {shown(name)} has a character that HTTP does not allow in a header's name.")
    if _has_control_character(value) or value != value.strip(" \t"):
        raise InvalidArgument(f"The value of {shown(name)} has a control character, or begins or ends with a space.")
    return name, value.encode().decode("latin-1")


async def _rejection(exchange: Exchange) -> Rejected:
    body = await exchange.read(DOCUMENT_MAX_BYTES)
    if not body:  # a response to HEAD; it lacks the header if the HTTP parser has rejected the request
        code, _, message = exchange.headers.get(ERROR_HEADER, "BadRequest The request is too large.").partition(" ")
        return Rejected(exchange.status, code, unquote(message))
    code, message, key = (xml_reader.text(body, name) for name in ("Code", "Message", "Key"))
    return Rejected(exchange.status, code, f"{message} Key: {key}" if key else message)
