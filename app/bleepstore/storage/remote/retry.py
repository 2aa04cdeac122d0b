"""Retries requests to a storage service, and converts their failures to S3 errors.

The retries of the vendor's client library are disabled, so only this module's rules apply: at most ATTEMPTS_MAX
attempts, exponential backoff, and no new attempt after a deadline.

Every request is safe to retry. Each blob is written under a new, unique name (invariant I1 in DESIGN.md), so a repeated
write cannot overwrite other data.
"""

from __future__ import annotations

import enum
import logging
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn, Protocol

from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable, SlowDown

ATTEMPTS_MAX = 4
FIRST_PAUSE_S = 0.1
PAUSE_FACTOR = 3  # delays of 0.1 s, 0.3 s and 0.9 s, each with up to 50 % jitter
DEADLINE_S = 20.0
# Timeouts for the vendor's client. READ_TIMEOUT_S and JOIN_TIMEOUT_S limit how long a service may send nothing.
CONNECT_TIMEOUT_S = 3.0
READ_TIMEOUT_S = 10.0
JOIN_TIMEOUT_S = 120.0  # for completing a multipart upload, which can take a service minutes
JOIN_DEADLINE_S = 300.0  # replaces DEADLINE_S when completing a multipart upload

_log = logging.getLogger("bleepstore.storage")


class Kind(enum.Enum):
    """The category of a failed request to the storage service.

    Four kinds may be transient, so the request is retried: AWAY (the service is unavailable), THROTTLED, EXPIRED (the
    credentials have expired) and WRONG (a checksum or length does not match).
    """

    THROTTLED = "throttled"  # the service is limiting the request rate
    FULL = "full"  # out of space, or over a quota
    AWAY = "away"  # unavailable: no connection, a timeout, or a status of 500 or above
    EXPIRED = "expired"  # the credentials have just expired; the adapter gets new ones for the next attempt
    REFUSED = "refused"  # bad credentials or permissions, or a missing or misplaced bucket: the operator must act
    MISSING = "missing"  # there is no such object
    SHORT = "short"  # the object is shorter than the requested range
    WRONG = "wrong"  # a checksum or length does not match


_TRANSIENT = frozenset({Kind.THROTTLED, Kind.AWAY, Kind.EXPIRED, Kind.WRONG})
_BUSY = "The storage service is throttling requests. Please reduce your request rate."
_REFUSED = "The storage service rejects the server's requests. Please contact the operator."
_S3_ERRORS: dict[Kind, tuple[type[S3Error], str]] = {
    Kind.THROTTLED: (SlowDown, _BUSY),
    Kind.FULL: (SlowDown, "The storage service is full. Please free space, or try again later."),
    Kind.AWAY: (ServiceUnavailable, "The storage service is not responding. Please try again."),
    Kind.EXPIRED: (ServiceUnavailable, _REFUSED),
    Kind.REFUSED: (ServiceUnavailable, _REFUSED),
    Kind.MISSING: (BlobMissing, "A blob is missing."),
    Kind.SHORT: (InternalError, "A blob is shorter than its row says."),
    Kind.WRONG: (InternalError, "The storage service returned or stored different bytes than expected."),
}


@dataclass(frozen=True, slots=True)
class Trouble:
    """A classified failure. `code` is the vendor's error code, and `advice` tells the operator what to do.

    Neither may contain a secret.
    """

    kind: Kind
    code: str
    advice: str = ""

    def __str__(self) -> str:
        return f"{self.code}: {self.advice}" if self.advice else self.code


def kind_of_status(status: int) -> Kind | None:
    """Classify an HTTP status that came without an error code.

    Return None if the status means different things in different services.
    """
    return _KINDS_OF_STATUS.get(status) or (Kind.AWAY if status >= 500 else None)


_KINDS_OF_STATUS = {408: Kind.AWAY, 416: Kind.SHORT, 429: Kind.THROTTLED, 507: Kind.FULL}


class UpstreamError(Exception):
    """A failure that the backend's own code detects, rather than the vendor's client library.

    Examples are a wrong checksum and a truncated body.
    """

    def __init__(self, trouble: Trouble) -> None:
        super().__init__(str(trouble))
        self.trouble = trouble


class Watch(Protocol):
    """Receives the metrics of a storage backend's requests. May be called from any thread.

    In the methods, `op` names the operation, such as "put". `outcome` is "ok" or the name of the failure, such as
    "throttled" (see `Kind`).
    """

    def request(self, op: str, outcome: str, seconds: float) -> None:
        """Record a finished attempt."""

    def retry(self, op: str) -> None:
        """Record that a failed attempt is about to be retried."""


class NoWatch:
    def request(self, op: str, outcome: str, seconds: float) -> None:
        """Ignore the finished attempt, because `NoWatch` records no metrics."""

    def retry(self, op: str) -> None:
        """Ignore the retry, because `NoWatch` records no metrics."""


class Calls:
    """Runs one backend's requests, with retries, metrics and logging.

    `classify` converts a vendor's exception to a Trouble, and returns None for any other exception.
    """

    def __init__(
        self,
        back_end: str,
        classify: Callable[[Exception], Trouble | None],
        *,
        sleep: Callable[[float], None] = time.sleep,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.watch: Watch = NoWatch()
        self._backend = back_end
        self._classify = classify
        self.sleep = sleep
        self.monotonic = monotonic

    def run[T](
        self,
        op: str,
        request: Callable[..., T],
        *args: object,
        attempts_max: int = ATTEMPTS_MAX,
        deadline_s: float = DEADLINE_S,
    ) -> T:
        """Call `request(*args)` with retries, and return its result. `op` names the operation, such as "put".

        Raises: the S3 error for the last failure. An exception that cannot be classified is raised unchanged.
        """
        attempts = Attempts(self, op, attempts_max, deadline_s)
        while True:
            try:
                return self.once(op, request, *args)
            except Exception as error:
                attempts.after(error)

    def once[T](self, op: str, request: Callable[..., T], *args: object) -> T:
        """Call `request(*args)` once, without retries, and record the outcome. Its exceptions are raised unchanged."""
        began_s = self.monotonic()
        outcome = "ok"
        try:
            return request(*args)
        except Exception as error:
            trouble = self.trouble(error)
            outcome = "error" if trouble is None else trouble.kind.value
            raise
        finally:
            self.watch.request(op, outcome, self.monotonic() - began_s)

    def trouble(self, error: Exception) -> Trouble | None:
        return error.trouble if isinstance(error, UpstreamError) else self._classify(error)

    def refuse(self, op: str, trouble: Trouble, attempts: int) -> NoReturn:
        """Give up on a request: log the failure for the operator, and raise the corresponding S3 error.

        The S3 error has a fixed message, so clients never see text from the storage service.
        """
        kind = trouble.kind
        _log.log(
            logging.INFO if kind is Kind.MISSING else logging.WARNING,
            "storage.request_failed",
            extra={
                "back_end": self._backend, "operation": op, "outcome": kind.value, "reason": str(trouble),
                "attempts": attempts,
            },
        )  # fmt: skip
        error_class, message = _S3_ERRORS[kind]
        error = error_class(message)
        error.add_note(str(trouble))
        raise error from None


class Attempts:
    """Counts the failed attempts of one request, and decides whether to retry.

    A download calls `renew` before each chunk, so that every chunk gets the full number of attempts and a new deadline.
    """

    def __init__(self, calls: Calls, op: str, attempts_max: int = ATTEMPTS_MAX, deadline_s: float = DEADLINE_S) -> None:
        """Allow up to `attempts_max` attempts, all of which must begin within `deadline_s` seconds of the first."""
        self._calls = calls
        self._op = op
        self._attempts_max = attempts_max
        self._deadline_s = deadline_s
        self.renew()

    def renew(self) -> None:
        self._failures = 0
        self._began_s = self._calls.monotonic()

    def after(self, error: Exception) -> None:
        """Handle a failed attempt. If the request may be retried, sleep until the next attempt is due and return.

        Raises: the corresponding S3 error if the request must not be retried; `error` itself if it cannot be
        classified.
        """
        calls = self._calls
        trouble = calls.trouble(error)
        if trouble is None:
            raise error
        self._failures += 1
        pause_s = FIRST_PAUSE_S * PAUSE_FACTOR ** (self._failures - 1) * random.uniform(0.5, 1.5)
        is_late = calls.monotonic() + pause_s - self._began_s >= self._deadline_s
        if trouble.kind not in _TRANSIENT or self._failures >= self._attempts_max or is_late:
            calls.refuse(self._op, trouble, self._failures)
        calls.sleep(pause_s)
        calls.watch.retry(self._op)


def describe(error: BaseException) -> str:
    """Return an exception's class name. Its message is omitted, because it might contain a signed URL."""
    return type(error).__name__
