"""Collects the outcome of each request for metrics and logs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from time import perf_counter
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from bleepstore.domain.errors import AccessDenied, Denial, InternalError, S3Error
from bleepstore.domain.principals import ANONYMOUS, Principal

if TYPE_CHECKING:
    from bleepstore.observe.metrics.requests import RequestCounts


class Protocols(NamedTuple):
    """The HTTP version, TLS version and cipher suite of a request. The last two are None without TLS.

    `client_tls` is the value of s3:TlsVersion, such as "1.3". It is also None if the peer is a trusted proxy. `via` names the
    part of this server that has sent the request, if any, for the audit log.
    """

    http: str = "HTTP/1.1"
    tls_version: str | None = None
    cipher_suite: str | None = None
    client_tls: str | None = None
    via: str = ""


PLAIN: Final = (Protocols("HTTP/1.0"), Protocols())  # without TLS; indexed by the HTTP minor version
INTERNAL: Final = Protocols(via="job")  # this very instance marks the requests of batch jobs and state files


def over_tls(
    version: str | None, cipher: tuple[str, str, int] | None, *, is_proxy: bool
) -> tuple[Protocols, Protocols]:
    """Return the possible `Protocols` of a request on a TLS connection, indexed by the HTTP minor version (0 or 1).

    The arguments are the results of `SSLSocket.version()` and `SSLSocket.cipher()`.
    """
    suite = None if cipher is None else cipher[0]
    client_tls = None if is_proxy or version is None else version.removeprefix("TLSv")
    return Protocols("HTTP/1.0", version, suite, client_tls), Protocols("HTTP/1.1", version, suite, client_tls)


class AccessLog(Protocol):
    """Writes one request's record to its bucket's access log. See `bleepstore.s3.access_logs`."""

    def begin(self, outcome: Outcome, whole_bytes: int | None) -> None:
        """Record the start of the response. `whole_bytes` is the body's size, or None if the body is streamed."""

    def end(self, outcome: Outcome) -> None: ...


class Arrived(Protocol):
    """What watchers read of an `Incoming`, whose module depends on this one."""

    @property
    def raw_target(self) -> str: ...
    @property
    def headers(self) -> Any: ...
    @property
    def wire(self) -> Any: ...


@dataclass(slots=True)
class Outcome:
    """The result of a request.

    It is passed to the `Recorder` once the response has been sent, or has failed to send.
    """

    request_id: str
    method: str
    operation: str = "Unknown"
    bucket: str = ""
    key: str = ""
    principal: Principal = ANONYMOUS
    remote_address: str = ""
    status: int = 500
    code: str = ""
    bytes_in: int = 0
    bytes_out: int = 0
    started: float = field(default_factory=perf_counter)
    broken_by: str = ""  # "server" or "client" if the response was not sent to its end
    has_bucket: bool = False  # the request's bucket was looked up and exists
    object_bytes: int | None = None  # the size of the object that the request wrote
    traceparent: str = ""  # the traceparent header, if tracing is enabled
    access_log: AccessLog | None = None  # set if the bucket has access logging
    # Set if the bucket has metrics configurations. Given `key`, it returns the ids of those that select the request.
    filters: Callable[[str], Sequence[str]] | None = None
    incoming: Arrived | None = None  # set while the request is running; `admin top` finds the request by this
    first_byte_s: float | None = None  # the time from `started` to the beginning of the response
    denial: Denial | None = None
    # Set if there is an audit log.
    version_id: str = ""
    delete_marker: str = ""
    via: str = ""

    def fail_with(self, error: S3Error) -> None:
        self.code = error.code
        if isinstance(error, AccessDenied):
            self.denial = error.explained


Recorder = Callable[[Outcome, float], None]  # takes an outcome and the duration in seconds

WATCHERS: Final[list[Recorder]] = []  # of this process; empty unless somebody runs `admin trace`


def tell_watchers(outcome: Outcome, seconds: float) -> None:
    for watcher in WATCHERS:
        watcher(outcome, seconds)


class RequestTracker:
    """Updates metrics and logs when a response starts and when it ends.

    Call `tracker.begin()` before sending the first byte, so that the request appears in the metrics before its client
    has the complete response. Call `tracker.end(sent_bytes)` when sending has ended.

    If `counts` is None, no metrics are collected.
    """

    __slots__ = ("_counts", "_filter_labels", "_is_begun", "_offset", "_record", "outcome")

    def __init__(self, outcome: Outcome, counts: RequestCounts | None, record: Recorder) -> None:
        self.outcome = outcome
        self._counts = counts
        self._record = record
        self._is_begun = False
        self._offset = 0  # index of the metric record for a streamed response
        if counts is not None:
            counts.begun()

    def begin(self, whole_bytes: int | None) -> None:
        """Record the start of the response in the metrics and the access log.

        Call this just before sending the first byte. `whole_bytes` is the size of the body if it is sent in one piece,
        or None if it is streamed.
        """
        outcome, counts = self.outcome, self._counts
        if outcome.access_log is not None:
            outcome.access_log.begin(outcome, whole_bytes)
        if self._is_begun:
            return
        self._is_begun = True
        outcome.first_byte_s = seconds = perf_counter() - outcome.started
        if counts is None:
            return
        if outcome.filters is not None:
            self._filter_labels = counts.by_filter.first(outcome, outcome.filters(outcome.key), seconds)
        if whole_bytes is None:
            self._offset = counts.first(outcome, seconds)
        else:
            counts.whole(outcome, seconds, whole_bytes)

    def fail(self, broken_by: str, error: S3Error | None) -> None:
        """Record that the response cannot be sent to its end. The first cause counts."""
        outcome = self.outcome
        if not outcome.broken_by:
            outcome.broken_by = broken_by
            if error is not None:
                outcome.fail_with(error)

    def end(self, sent_bytes: int) -> None:
        """Record the end of the response, complete or not. `sent_bytes` is the number of body bytes sent."""
        outcome, counts = self.outcome, self._counts
        outcome.bytes_out = sent_bytes
        seconds = perf_counter() - outcome.started
        if counts is not None:
            if not self._is_begun:
                # The response could not be sent, so the server sends InternalError instead.
                outcome.status, outcome.code = InternalError.status, InternalError.code
                counts.whole(outcome, seconds, 0)
            elif outcome.filters is not None:
                counts.by_filter.last(self._filter_labels, seconds, sent_bytes)
            if self._offset:
                counts.last(self._offset, seconds, sent_bytes)
            counts.over()
        if outcome.access_log is not None:
            outcome.access_log.end(outcome)
        if WATCHERS:
            tell_watchers(outcome, seconds)
        outcome.incoming = None
        self._record(outcome, seconds)

    __call__ = end
