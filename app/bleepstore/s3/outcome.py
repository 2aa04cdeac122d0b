"""What metrics and logs need to know about a request that has been answered."""

from __future__ import annotations

import time
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol

from bleepstore.domain.errors import InternalError
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.domain.types import Described


class Protocols(NamedTuple):
    """The protocols by which a request came. Without TLS the last two are None."""

    http: str = "HTTP/1.1"
    tls_version: str | None = None
    cipher_suite: str | None = None


PLAIN: Final = (Protocols("HTTP/1.0"), Protocols())  # by the minor version of HTTP


def over_tls(version: str | None, cipher: tuple[str, str, int] | None) -> tuple[Protocols, Protocols]:
    """Return what PLAIN is for a connection over TLS. The arguments are what an `ssl.SSLSocket` tells."""
    suite = None if cipher is None else cipher[0]
    return Protocols("HTTP/1.0", version, suite), Protocols("HTTP/1.1", version, suite)


class AccessLog(Protocol):
    """Keeps the record of one request for the access log of its bucket. See `bleepstore.s3.access_logs`."""

    def begin(self, outcome: Handled, whole_bytes: int | None) -> None:
        """Note that the answer begins. `whole_bytes` is the size of its body if all of it is sent at once, else None."""

    def end(self, outcome: Handled) -> None: ...


@dataclass(slots=True)
class Outcome:
    """What is known of a request at its end. `record` gets it when the last byte was sent or sending has failed."""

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


@dataclass(slots=True)
class Handled(Outcome):
    """The outcome of a request that was not answered from memory, with more values for metrics and traces.

    `has_bucket` is true if the bucket was looked up and exists. `object_bytes` is the size of the object written.
    """

    has_bucket: bool = False
    object_bytes: int | None = None
    traceparent: str = ""  # the request's header, if requests are traced
    access_log: AccessLog | None = None  # if the bucket has one


class Recorder(Protocol):
    def __call__(self, outcome: Outcome, seconds: float) -> None: ...


class Counts(Protocol):
    """Counts requests. See `bleepstore.observe.metrics.requests.RequestCounts` for the meaning of each method."""

    values: memoryview[float]

    def begun(self) -> None: ...
    def over(self) -> None: ...
    def whole(self, request: Handled, seconds: float, sent_bytes: int) -> None: ...
    def first(self, request: Handled, seconds: float) -> int: ...
    def last(self, place: int, seconds: float, sent_bytes: int) -> None: ...
    def repeat_place(self, request: Handled, sent_bytes: int) -> int: ...
    def again(self, repeat_place: int, seconds: float, sent_bytes: int) -> None: ...


class Ending:
    """Counts and records the end of a request.

    Call `begin` before the answer's first byte is sent, and the object itself when sending has ended. So a request is
    counted before its client can know that it has ended. Without `counts` nothing is counted.
    """

    __slots__ = ("_counts", "_is_begun", "_place", "_record", "outcome")

    def __init__(self, outcome: Handled, counts: Counts | None, record: Recorder) -> None:
        self.outcome = outcome
        self._counts = counts
        self._record = record
        self._is_begun = False
        self._place = 0  # where an answer that is sent in pieces is counted
        if counts is not None:
            counts.begun()

    def begin(self, whole_bytes: int | None) -> None:
        """Count the answer. Call this just before its first byte is sent.

        `whole_bytes` is the number of bytes of the body if all of it is sent at once, else None.
        """
        if self.outcome.access_log is not None:
            self.outcome.access_log.begin(self.outcome, whole_bytes)
        counts = self._counts
        if counts is None or self._is_begun:
            return
        self._is_begun = True
        seconds = time.perf_counter() - self.outcome.started
        if whole_bytes is None:
            self._place = counts.first(self.outcome, seconds)
        else:
            counts.whole(self.outcome, seconds, whole_bytes)

    def __call__(self, sent_bytes: int) -> None:
        """Record the end of the answer, complete or not. `sent_bytes` counts the bytes of its body."""
        outcome = self.outcome
        outcome.bytes_out = sent_bytes
        seconds = time.perf_counter() - outcome.started
        if self._counts is not None:
            self._count_end(self._counts, seconds, sent_bytes)
        if outcome.access_log is not None:
            outcome.access_log.end(outcome)
        self._record(outcome, seconds)

    def _count_end(self, counts: Counts, seconds: float, sent_bytes: int) -> None:
        if self._place:
            counts.last(self._place, seconds, sent_bytes)
        elif not self._is_begun:
            # The answer could not be sent, so the server sends InternalError instead.
            self.outcome.status, self.outcome.code = InternalError.status, InternalError.code
            counts.whole(self.outcome, seconds, 0)
        counts.over()


class Repeat(NamedTuple):
    """A complete 200 answer from memory, which has already been counted. Call `finish` when it has been sent."""

    described: Described
    body: bytes
    outcome: Outcome
    record: Recorder
    seconds: float  # from the beginning of the request until this answer was ready

    def finish(self, sent_bytes: int, *, has_waited: bool = False) -> None:
        """Record the end of the answer. `sent_bytes` counts the bytes of its body.

        `has_waited` is true if the kernel did not take the whole answer at once. The duration then includes the wait.
        """
        outcome = self.outcome
        outcome.bytes_out = sent_bytes
        self.record(outcome, time.perf_counter() - outcome.started if has_waited else self.seconds)
