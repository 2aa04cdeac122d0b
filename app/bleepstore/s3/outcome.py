"""Collects the outcome of each request for metrics and logs."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.domain.types import Described

if TYPE_CHECKING:
    from bleepstore.observe.metrics.filters import FilterCounts


class Protocols(NamedTuple):
    """The HTTP version, TLS version and cipher suite of a request. The last two are None without TLS.

    `client_tls` is the value of s3:TlsVersion, such as "1.3". It is also None if the peer is a trusted proxy.
    """

    http: str = "HTTP/1.1"
    tls_version: str | None = None
    cipher_suite: str | None = None
    client_tls: str | None = None


PLAIN: Final = (Protocols("HTTP/1.0"), Protocols())  # without TLS; indexed by the HTTP minor version
INTERNAL: Final = Protocols()  # this very instance marks the requests of batch jobs and state files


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

    def begin(self, outcome: HandledOutcome, whole_bytes: int | None) -> None:
        """Record the start of the response. `whole_bytes` is the body's size, or None if the body is streamed."""

    def end(self, outcome: HandledOutcome) -> None: ...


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
    started: float = field(default_factory=time.perf_counter)
    broken_by: str = ""  # "server" or "client" if the response was not sent to its end


@dataclass(slots=True)
class HandledOutcome(Outcome):
    """The outcome of a request that was not served from the response cache, with extra fields for metrics and traces.

    The field `has_bucket` is true if the request's bucket was looked up and exists. If the request wrote an object, the
    field `object_bytes` is the object's size.
    """

    has_bucket: bool = False
    object_bytes: int | None = None
    traceparent: str = ""  # the traceparent header, if tracing is enabled
    access_log: AccessLog | None = None  # set if the bucket has access logging
    # Set if the bucket has metrics configurations. Given `key`, it returns the ids of those that select the request.
    filters: Callable[[str], Sequence[str]] | None = None


Recorder = Callable[[Outcome, float], None]  # takes an outcome and the duration in seconds


class Counts(Protocol):
    """The interface through which requests are counted and timed for the metrics.

    Its methods are documented in the implementation, `bleepstore.observe.metrics.requests.RequestCounts`.
    """

    values: memoryview[float]

    @property
    def by_filter(self) -> FilterCounts: ...
    def begun(self) -> None: ...
    def over(self) -> None: ...
    def whole(self, request: HandledOutcome, seconds: float, sent_bytes: int) -> None: ...
    def first(self, request: HandledOutcome, seconds: float) -> int: ...
    def last(self, offset: int, seconds: float, sent_bytes: int) -> None: ...
    def cached_offset(self, request: HandledOutcome, sent_bytes: int) -> int: ...
    def again(self, cached_offset: int, seconds: float, sent_bytes: int) -> None: ...


class RequestTracker:
    """Updates metrics and logs when a response starts and when it ends.

    Call `tracker.begin()` before sending the first byte, so that the request appears in the metrics before its client
    has the complete response. Call `tracker(sent_bytes)` when sending has ended.

    If `counts` is None, no metrics are collected.
    """

    __slots__ = ("_counts", "_filter_labels", "_is_begun", "_offset", "_record", "outcome")

    def __init__(self, outcome: HandledOutcome, counts: Counts | None, record: Recorder) -> None:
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
        if self.outcome.access_log is not None:
            self.outcome.access_log.begin(self.outcome, whole_bytes)
        counts = self._counts
        if counts is None or self._is_begun:
            return
        self._is_begun = True
        seconds = time.perf_counter() - self.outcome.started
        if self.outcome.filters is not None:
            self._filter_labels = counts.by_filter.first(self.outcome, self.outcome.filters(self.outcome.key), seconds)
        if whole_bytes is None:
            self._offset = counts.first(self.outcome, seconds)
        else:
            counts.whole(self.outcome, seconds, whole_bytes)

    def fail(self, broken_by: str, error: S3Error | None) -> None:
        """Record that the response cannot be sent to its end. The first cause counts."""
        outcome = self.outcome
        if not outcome.broken_by:
            outcome.broken_by, outcome.code = broken_by, outcome.code if error is None else error.code

    def __call__(self, sent_bytes: int) -> None:
        """Record the end of the response, complete or not. `sent_bytes` is the number of body bytes sent."""
        outcome = self.outcome
        outcome.bytes_out = sent_bytes
        seconds = time.perf_counter() - outcome.started
        if self._counts is not None:
            self._count_end(self._counts, seconds, sent_bytes)
        if outcome.access_log is not None:
            outcome.access_log.end(outcome)
        self._record(outcome, seconds)

    def _count_end(self, counts: Counts, seconds: float, sent_bytes: int) -> None:
        if self._offset:
            counts.last(self._offset, seconds, sent_bytes)
        elif not self._is_begun:
            # The response could not be sent, so the server sends InternalError instead.
            self.outcome.status, self.outcome.code = InternalError.status, InternalError.code
            counts.whole(self.outcome, seconds, 0)
        if self.outcome.filters is not None and self._is_begun:
            counts.by_filter.last(self._filter_labels, seconds, sent_bytes)
        counts.over()


class CachedResponse(NamedTuple):
    """A complete 200 response from the cache, already counted in the metrics. Call `finish` after sending it."""

    described: Described
    body: bytes
    outcome: Outcome
    record: Recorder
    seconds: float  # from the start of the request until the response was ready

    def finish(self, sent_bytes: int, *, has_waited: bool = False) -> None:
        """Record the end of the response. `sent_bytes` is the number of body bytes sent.

        Set `has_waited` if the socket did not accept the whole response at once, so that the server had to wait to send
        the rest. The request's recorded duration then includes that wait.
        """
        outcome = self.outcome
        outcome.bytes_out = sent_bytes
        if has_waited and sent_bytes < len(self.body):
            outcome.broken_by = "client"
        self.record(outcome, time.perf_counter() - outcome.started if has_waited else self.seconds)
