"""A small S3 client for one remote bucket. It waits for its sockets on the hub, so a request needs no thread.

boto3 would spend over a millisecond of CPU on each request, several times the cost of the write that it replicates.
"""

from __future__ import annotations

import json
import re
import select
import socket
import ssl
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from copy import copy
from functools import lru_cache, partial
from typing import Final, NamedTuple, Protocol
from urllib.parse import urlsplit

from bleepstore import runtime
from bleepstore.auth import canonical, payload_mode
from bleepstore.auth.credentials import Scope, write_timestamp
from bleepstore.auth.signing import authorization
from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.client import NO_CERTIFICATE, ClientCertificate
from bleepstore.domain import digests
from bleepstore.domain.errors import S3Error
from bleepstore.domain.xml_text import element, nested, optional
from bleepstore.s3_client.errors import Rejected, Unavailable
from bleepstore.util import xml_reader
from bleepstore.util.http_client import Connection, Head, dial, needs_writing
from bleepstore.util.tls_client import tls_context, why_refused

CONNECT_MAX_S: Final = 10.0
SILENCE_MAX_S: Final = 120.0  # a service may need this long to complete a multipart upload
CONTINUE_MAX_S: Final = 1.0  # some proxies never send "100 Continue", and wait for the body (RFC 9110, 10.1.1)
IDLE_MAX_S: Final = 15.0  # a firewall may silently forget an older connection
ONCE_IDLE_MAX_S: Final = 4.0  # for a request that cannot be repeated: many servers close a connection after 5 s
CONNECTING_MAX: Final = 4  # threads that resolve the name and shake hands
PARTS_AT_ONCE: Final = 4
RESPONSE_MAX_BYTES: Final = 1 << 20
REASON_MAX_CHARS: Final = 300
# These statuses say nothing about the object. Status 500 may, so the sender limits the attempts after it.
_PASSING: Final = frozenset({408, 429, 502, 503, 504, 507})
_PASSING_CODES: Final = frozenset(
    {
        "RequestTimeout",
        "OperationAborted",
        "ConditionalRequestConflict",
        "QuotaExceeded",
        "ThrottlingException",
        "KMS.ThrottlingException",
        "XMinioAdminBucketQuotaExceeded",
    }
)
_AWS: Final = re.compile(r"(https://(?:[a-z0-9-]+\.)?s3)(?:[.-][a-z0-9-]+)?(\.amazonaws\.com(?:\.cn)?)")
_EXPECT: Final = b"\r\nexpect: 100-continue"

Pairs = Sequence[tuple[str, str]]

_signing_key = lru_cache(maxsize=256)(canonical.signing_key)
_timestamp = lru_cache(maxsize=1)(write_timestamp)


class Chunks(Protocol):
    def __iter__(self) -> Iterator[bytes]: ...
    def close(self) -> None: ...


class Stream(NamedTuple):
    """A request body that is read while it is sent. `open` may be called more than once."""

    size_bytes: int
    open: Callable[[], Chunks]


class Response(NamedTuple):
    status: int
    headers: dict[str, str]  # with lower-case names
    body: bytes

    def texts(self, name: str) -> list[str]:
        return xml_reader.texts(self.body, name)

    def text(self, name: str) -> str:
        return xml_reader.text(self.body, name)


Request = Callable[[str, str, Pairs, Pairs, bytes], Response]  # like `Client.request`


class Download:
    """A response whose body has yet to be read. Reading raises Unavailable. The caller closes it."""

    def __init__(
        self, connection: _Connection, status: int, headers: dict[str, str], release: Callable[[_Connection], None]
    ) -> None:
        self.status, self.headers = status, headers
        self._connection, self._release = connection, release
        self._is_read = False

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._connection.body(self.status, self.headers)
        except OSError as error:
            raise Unavailable(f"no complete response: {error.strerror or error}") from error
        self._is_read = True

    def whole(self, max_bytes: int = RESPONSE_MAX_BYTES, too_long: Callable[[], Exception] | None = None) -> Response:
        """Read the body, and close the download. Raises: Unavailable, or the error from `too_long`."""
        received = bytearray()
        with closing(self):
            for piece in self:
                received += piece
                if len(received) > max_bytes:
                    raise too_long() if too_long else Unavailable("the response is too long")
        return Response(self.status, self.headers, bytes(received))

    def close(self) -> None:
        if self._is_read:
            self._release(self._connection)
        else:
            self._connection.abort()


class Client:
    """Sends requests, signed if it has keys, and never follows a redirect. Greenlets or threads may use it at once."""

    def __init__(
        self,
        endpoint: str,
        bucket: str,
        region: str,
        access_key: str,
        secret_key: str,
        *,
        token: str = "",
        tls: ssl.SSLContext | None = None,
        certificate: ClientCertificate = NO_CERTIFICATE,
        ca_file: str = "",
        bucket_path: str | None = None,
        is_read_only: bool = False,
    ) -> None:
        """Give either a complete context as `tls`, or `ca_file` and a `certificate`, which may be renewed.

        `bucket_path` replaces "/BUCKET" in requests. It is empty if the endpoint's host names the bucket.
        """
        self._context = _Contexts(tls, ca_file, certificate).current
        self._bucket_path = bucket_path
        self._connect_max_s, self._silence_max_s = CONNECT_MAX_S, SILENCE_MAX_S
        self.endpoint, self.bucket, self.region, self.access_key = endpoint, bucket, region, access_key
        self._url = urlsplit(endpoint)
        self._secret_key, self._token = secret_key, token
        self._is_read_only = is_read_only
        self._may_resend = True
        self._threads = runtime.Threads(CONNECTING_MAX)
        self._idle: list[tuple[_Connection, float]] = []

    def for_bucket(self, bucket: str) -> Client:
        """Return a client for another bucket, which shares this one's connections."""
        client = copy(self)
        client.bucket = bucket
        return client

    def with_keys(self, access_key: str, secret_key: str, token: str) -> Client:
        client = copy(self)
        client.access_key, client._secret_key, client._token = access_key, secret_key, token
        return client

    def with_timeouts(self, connect_max_s: float, silence_max_s: float) -> Client:
        client = copy(self)
        client._connect_max_s, client._silence_max_s = connect_max_s, silence_max_s
        return client

    def without_resending(self) -> Client:
        """Return a client that fails if a reused connection breaks, because the service may have had the request."""
        client = copy(self)
        client._may_resend = False
        return client

    def redirected(self, error: Rejected) -> Client:
        """Return a client for the region that an error names. Raises: that error, if it names no other region."""
        if error.region == self.region or not re.fullmatch(r"[\w-]+", error.region, re.ASCII):
            raise error
        aws = _AWS.fullmatch(self.endpoint)
        endpoint = f"{aws[1]}.{error.region}{aws[2]}" if aws else self.endpoint
        client = copy(self)
        client.region = error.region
        if endpoint != self.endpoint:
            client.endpoint, client._url, client._idle = endpoint, urlsplit(endpoint), []
        return client

    def request(
        self, method: str, key: str = "", query: Pairs = (), headers: Pairs = (), body: bytes | Stream = b""
    ) -> Response:
        """Send a request for an object, or for the bucket if `key` is empty. Header names must be in lower case.

        Raises: Unavailable, Rejected, and the errors of reading a stream.
        """
        if self._is_read_only and method not in ("GET", "HEAD"):
            raise Rejected("this client only reads")
        head = self._head(method, key, query, headers, body)
        response = self._exchange(head, body).whole()
        if response.status == 417:  # Expectation Failed
            response = self._exchange(head.replace(_EXPECT, b""), body).whole()
        # CompleteMultipartUpload can report an error after it has sent the status 200.
        if response.status >= 300 or b"<Error>" in response.body:
            raise _error_in(response)
        return response

    def download(self, key: str, query: Pairs = (), headers: Pairs = (), *, is_head: bool = False) -> Download:
        """Send a GET whose response may have any size, or a HEAD. Raises: Unavailable, Rejected."""
        download = self._exchange(self._head("HEAD" if is_head else "GET", key, query, headers, b""), b"")
        if download.status >= 300:
            raise _error_in(download.whole())
        return download

    def upload_parts(
        self,
        key: str,
        query: Pairs,
        parts: Mapping[int, Callable[[Pairs], Response]],
        *,
        first: Pairs,
        last: Pairs,
        abort_headers: Pairs,
        before_commit: Callable[[list[Response]], object] = lambda _: None,
        on_begin: Callable[[str], object] = lambda _: None,
        on_end: Callable[[str], object] = lambda _: None,
        request: Request | None = None,
    ) -> Response:
        """Store an object with a multipart upload. After a failure, try to abort the upload, and raise that error.

        `parts` has a function for each part number, which sends the part with the given query. The headers `first` go
        with the first request, and `last` with the one that commits. `on_begin` gets the upload's id, and so does
        `on_end` once the upload is known to be completed or aborted. `request` sends all that is not a part.
        """
        request = request or self.request
        upload_id = request("POST", key, [("uploads", ""), *query], first, b"").text("UploadId")
        if not upload_id:  # without one, the service might store a part as the whole object
            raise Unavailable("the response has no upload id")
        on_begin(upload_id)
        upload = [("uploadId", upload_id)]
        try:
            sends = [partial(send, [*upload, ("partNumber", str(number))]) for number, send in parts.items()]
            stored = runtime.gather(sends, PARTS_AT_ONCE)
            before_commit(stored)
            algorithm = dict(first).get("x-amz-checksum-algorithm", "")
            listed = (_listed_part(*each, algorithm) for each in zip(parts, stored, strict=True))
            response = request("POST", key, upload, last, nested("CompleteMultipartUpload", *listed).encode())
        except Exception:
            with suppress(S3Error):
                self.abort_upload(key, upload_id, abort_headers, request)
                on_end(upload_id)
            raise
        on_end(upload_id)
        return response

    def abort_upload(self, key: str, upload_id: str, headers: Pairs, request: Request | None = None) -> None:
        with suppress(Rejected):  # it was completed
            (request or self.request)("DELETE", key, [("uploadId", upload_id)], headers, b"")

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[0].close()
        self._threads.close()

    def _head(self, method: str, key: str, query: Pairs, headers: Pairs, body: bytes | Stream) -> bytes:
        root = f"/{self.bucket}" if self._bucket_path is None else self._bucket_path
        path = f"{root}/{canonical.encode_path(key)}" if key else root or "/"
        parameters = canonical.canonical_query((name, canonical.encode_part(value)) for name, value in query)
        timestamp = _timestamp(int(time.time()))
        values = canonical.joined_headers(headers)
        values |= {
            "host": self._url.netloc,
            "x-amz-date": timestamp,
            payload_mode.HEADER: payload_mode.UNSIGNED_PAYLOAD,
        }
        if self._token:
            values["x-amz-security-token"] = self._token
        names = sorted(values.keys() - {"accept-encoding"})  # which proxies rewrite
        scope = Scope(self.access_key, timestamp[:8], self.region, canonical.SERVICE, canonical.TERMINAL)
        request = canonical.canonical_request(method, path, parameters, values, names, payload_mode.UNSIGNED_PAYLOAD)
        signing_key = _signing_key(self._secret_key, timestamp[:8], self.region)
        if self.access_key:
            values["authorization"], _ = authorization(signing_key, timestamp, scope, names, request)
        if isinstance(body, Stream):
            values |= {"content-length": str(body.size_bytes), "expect": "100-continue"}
        elif method in ("PUT", "POST"):
            values["content-length"] = str(len(body))
        lines = "".join([f"{name}: {value}\r\n" for name, value in values.items()])
        return f"{method} {path}{'?' if query else ''}{parameters} HTTP/1.1\r\n{lines}\r\n".encode("latin-1")

    def _exchange(self, head: bytes, body: bytes | Stream) -> Download:
        try:
            if connection := self._idle_connection():
                try:
                    return self._use(connection, head, body)
                except ConnectionError, ssl.SSLError:  # the service may have closed it while it was idle
                    if not self._may_resend:
                        raise
            return self._use(self._threads.offload(self._connect), head, body)
        except OSError as error:
            raise Unavailable(f"no response: {why_refused(error) or error.strerror or error}") from error

    def _idle_connection(self) -> _Connection | None:
        with suppress(IndexError):  # another thread has taken the last one
            while self._idle:
                connection, since_s = self._idle.pop()
                idle_s = time.monotonic() - since_s
                if idle_s <= IDLE_MAX_S if self._may_resend else idle_s <= ONCE_IDLE_MAX_S and connection.is_silent():
                    return connection
                connection.close()
        return None

    def _use(self, connection: _Connection, head: bytes, body: bytes | Stream) -> Download:
        try:
            return Download(connection, *connection.request(head, body, self._silence_max_s), self._release)
        except BaseException:
            connection.abort()
            raise

    def _release(self, connection: _Connection) -> None:
        if connection.is_reusable:
            self._idle.append((connection, time.monotonic()))
        else:
            connection.close()

    def _connect(self) -> _Connection:
        return _Connection(dial(self._url, self._connect_max_s, self._context))


class _Contexts:
    """Keeps one TLS context for a client and its copies, and replaces it when the certificate is renewed."""

    def __init__(self, tls: ssl.SSLContext | None, ca_file: str, certificate: ClientCertificate) -> None:
        self._tls, self._ca_file, self._certificate, self._presented = tls, ca_file, certificate, ""

    def current(self) -> ssl.SSLContext:
        try:
            current = self._certificate.read()
            if self._tls is None or current != self._presented:
                self._tls, self._presented = self._certificate.add_to(tls_context(self._ca_file)), current
        except ConfigError as error:  # the files may be half renewed
            raise Unavailable(str(error)) from None
        return self._tls


def _listed_part(number: int, stored: Response, algorithm: str) -> str:
    checksum = optional(
        digests.element_name(algorithm), algorithm and stored.headers.get(digests.header_name(algorithm))
    )
    return nested("Part", element("PartNumber", str(number)), element("ETag", stored.headers.get("etag", "")), checksum)


def _error_in(response: Response) -> Unavailable | Rejected:
    status = response.status if response.status >= 300 else 500
    code, message = response.text("Code"), response.text("Message")
    with suppress(ValueError, TypeError, KeyError, RecursionError):
        document = json.loads(response.body)  # MinIO's admin API reports its errors in JSON
        code, message = str(document["Code"]), str(document["Message"])
    reason = f"{status} {code} {message}".strip()[:REASON_MAX_CHARS]
    if status in _PASSING or code in _PASSING_CODES:
        passing = Unavailable(reason)
        passing.answer, passing.remote_code = status, code
        return passing
    region = response.headers.get("x-amz-bucket-region") or response.text("Region")
    is_marker = response.headers.get("x-amz-delete-marker") == "true"
    return Rejected(reason, status, code, region, key=response.text("Key"), is_marker=is_marker)


class _Connection(Connection):
    """A connection that lets other greenlets run while it waits."""

    def __init__(self, opened: socket.socket) -> None:
        super().__init__(opened)
        opened.setblocking(False)
        self._descriptor = opened.fileno()
        self._has_body = True
        self._sends_continue = True

    def request(self, head: bytes, body: bytes | Stream, silence_max_s: float) -> Head:
        self.wait = partial(_wait_on_hub, self._descriptor, silence_max_s)
        self._has_body = not head.startswith(b"HEAD")
        if isinstance(body, Stream):
            return self._stream(head, body)
        self.send(head + body)
        runtime.wait_for_socket(self._descriptor, silence_max_s, is_write=False)  # a read would find nothing yet
        return self._final_head()

    def is_silent(self) -> bool:
        """Return whether there is nothing to read. An idle connection becomes readable when the service closes it."""
        poll = select.poll()
        poll.register(self._descriptor, select.POLLIN)
        return not poll.poll(0)

    def body(self, status: int, headers: dict[str, str]) -> Iterator[bytes]:
        return self.read_body(status, headers) if self._has_body else iter(())

    def _stream(self, head: bytes, body: Stream) -> Head:
        self.send(head)
        early = self._early_head() if self._sends_continue and _EXPECT in head else None
        if early is None or early[0] < 200:
            try:
                with closing(body.open()) as chunks:
                    for chunk in runtime.paced(chunks):
                        self.send(chunk)
            except ConnectionError, ssl.SSLError:
                early = self._early_head()  # the service may have said why it closed the connection
                if early is None or early[0] < 300:
                    raise
            else:
                return self._final_head()
        self.is_reusable = False  # the service has answered without the body, and may still expect it
        return early

    def _early_head(self) -> Head | None:
        """Wait briefly for a response. If none comes, the next request on this connection does not wait."""
        usual, self.wait = self.wait, partial(_wait_on_hub, self._descriptor, CONTINUE_MAX_S)
        try:
            return self.read_head()
        except TimeoutError:
            self._sends_continue = False
            return None
        finally:
            self.wait = usual

    def _final_head(self) -> Head:
        status, headers = self.read_head()
        while status < 200:
            self._sends_continue = True
            status, headers = self.read_head()
        return status, headers


def _wait_on_hub(descriptor: int, silence_max_s: float, error: OSError, is_write: bool) -> None:
    runtime.wait_for_socket(descriptor, silence_max_s, is_write=needs_writing(error, is_write))
