"""Requests to a storage service: a limited number of attempts, and failures as S3 errors.

The retries of the vendor's client are switched off, so only these rules apply: at most ATTEMPTS_MAX attempts, growing
pauses, and no new attempt after a deadline. Every request may be repeated, because references are fresh (I1).
"""

from __future__ import annotations

import enum
import logging
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn, Protocol, TypeVar

from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable, SlowDown

T = TypeVar("T")

ATTEMPTS_MAX = 4
FIRST_PAUSE_S = 0.1
PAUSE_FACTOR = 3  # 0.1 s, 0.3 s, 0.9 s, each varied at random by up to half
DEADLINE_S = 20.0
# Time-outs for the vendor's client. READ_TIMEOUT_S and JOIN_TIMEOUT_S limit how long a service may be silent.
CONNECT_TIMEOUT_S = 3.0
READ_TIMEOUT_S = 10.0
JOIN_TIMEOUT_S = 120.0  # for joining an upload's parts into one object, which takes services up to minutes
JOIN_DEADLINE_S = 300.0  # replaces DEADLINE_S for the same request

_log = logging.getLogger("bleepstore.storage")


class Kind(enum.Enum):
    """What went wrong with a request.

    AWAY, THROTTLED, EXPIRED and WRONG may be temporary, so these requests are repeated.
    """

    THROTTLED = "throttled"  # the service asks for fewer requests
    FULL = "full"  # no room, or over a quota
    AWAY = "away"  # no connection, a time-out, a status of 500 and above
    EXPIRED = "expired"  # credentials that were valid until now; the adapter gets new ones for the next attempt
    REFUSED = "refused"  # credentials, permissions, or a bucket that is missing or elsewhere: the operator has to act
    MISSING = "missing"  # there is no such object
    SHORT = "short"  # the object is shorter than the range asked for
    WRONG = "wrong"  # a checksum or a length does not fit


_MAY_PASS = frozenset({Kind.THROTTLED, Kind.AWAY, Kind.EXPIRED, Kind.WRONG})
_BUSY = "The storage service asks for fewer requests. Please reduce your request rate."
_REFUSED = "The storage service refuses our requests. The operator has to look at it."
_ANSWERS: dict[Kind, tuple[type[S3Error], str]] = {
    Kind.THROTTLED: (SlowDown, _BUSY),
    Kind.FULL: (SlowDown, "The storage service has no room. Please free space, or try again later."),
    Kind.AWAY: (ServiceUnavailable, "The storage service does not answer. Please try again."),
    Kind.EXPIRED: (ServiceUnavailable, _REFUSED),
    Kind.REFUSED: (ServiceUnavailable, _REFUSED),
    Kind.MISSING: (BlobMissing, "A blob is missing."),
    Kind.SHORT: (InternalError, "A blob is shorter than its row says."),
    Kind.WRONG: (InternalError, "The storage service returned or stored different bytes than expected."),
}


@dataclass(frozen=True, slots=True)
class Trouble:
    """One failure. `code` is the vendor's name for it, `advice` tells an operator what to do.

    Neither contains a secret.
    """

    kind: Kind
    code: str
    advice: str = ""

    def __str__(self) -> str:
        return f"{self.code}: {self.advice}" if self.advice else self.code


def kind_of_status(status: int) -> Kind | None:
    """Return what an HTTP status means if the service gives no code of its own. None if that depends on the service."""
    return _KINDS_OF_STATUS.get(status) or (Kind.AWAY if status >= 500 else None)


_KINDS_OF_STATUS = {408: Kind.AWAY, 416: Kind.SHORT, 429: Kind.THROTTLED, 507: Kind.FULL}


class UpstreamError(Exception):
    """Raised by an adapter that finds a failure itself, such as a wrong checksum or a body that ends early."""

    def __init__(self, trouble: Trouble) -> None:
        super().__init__(str(trouble))
        self.trouble = trouble


class Watch(Protocol):
    """Counts requests, from any thread.

    `op` names the operation; `outcome` is "ok" or names the failure, such as a Kind's value.
    """

    def request(self, op: str, outcome: str, seconds: float) -> None:
        """One attempt has ended."""

    def retry(self, op: str) -> None:
        """An attempt that failed is about to be repeated."""


class NoWatch:
    def request(self, op: str, outcome: str, seconds: float) -> None:
        """Do nothing."""

    def retry(self, op: str) -> None:
        """Do nothing."""


class Calls:
    """The requests of one back end.

    `classify` returns what a vendor's exception means, and None for any other exception.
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
        self._back_end = back_end
        self._classify = classify
        self.sleep = sleep
        self.monotonic = monotonic

    def run(
        self,
        op: str,
        request: Callable[..., T],
        *args: object,
        attempts_max: int = ATTEMPTS_MAX,
        deadline_s: float = DEADLINE_S,
    ) -> T:
        """Call `request(*args)` until it succeeds, and return its result. `op` is one word: "put", "get", "delete" …

        Raises: the S3 error of the last Trouble; other exceptions of `request` as they are.
        """
        attempts = Attempts(self, op, attempts_max, deadline_s)
        while True:
            try:
                return self.once(op, request, *args)
            except Exception as error:
                attempts.after(error)

    def once(self, op: str, request: Callable[..., T], *args: object) -> T:
        """Make one attempt, and count it. Raises: what `request` raises."""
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
        """Log the failure for the operator, and raise the S3 error for the client, without any of the vendor's text."""
        kind = trouble.kind
        _log.log(
            logging.INFO if kind is Kind.MISSING else logging.WARNING,
            "storage.request_failed",
            extra={
                "back_end": self._back_end, "operation": op, "outcome": kind.value, "reason": str(trouble),
                "attempts": attempts,
            },
        )  # fmt: skip
        made, message = _ANSWERS[kind]
        raise made(message) from None


class Attempts:
    """Counts the attempts of one request, or of a download since its last progress."""

    def __init__(self, calls: Calls, op: str, attempts_max: int = ATTEMPTS_MAX, deadline_s: float = DEADLINE_S) -> None:
        """No attempt begins later than `deadline_s` after the first one."""
        self._calls = calls
        self._op = op
        self._attempts_max = attempts_max
        self._deadline_s = deadline_s
        self.renew()

    def renew(self) -> None:
        self._made = 0
        self._began_s = self._calls.monotonic()

    def after(self, error: Exception) -> None:
        """Wait until the next attempt is due.

        Raises: the S3 error if there is to be none; `error` if it is not the vendor's.
        """
        calls = self._calls
        trouble = calls.trouble(error)
        if trouble is None:
            raise error
        self._made += 1
        pause_s = FIRST_PAUSE_S * PAUSE_FACTOR ** (self._made - 1) * random.uniform(0.5, 1.5)
        is_late = calls.monotonic() + pause_s - self._began_s >= self._deadline_s
        if trouble.kind not in _MAY_PASS or self._made >= self._attempts_max or is_late:
            calls.refuse(self._op, trouble, self._made)
        calls.sleep(pause_s)
        calls.watch.retry(self._op)


def describe(error: BaseException) -> str:
    """Return an exception's name for an operator. Its text is left out, because it might contain a signed URL."""
    return type(error).__name__
