"""What all drivers share: connecting on demand, dividing messages into batches, and recovering from failures."""

from __future__ import annotations

import time
from abc import abstractmethod
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Protocol

from bleepstore.events.targets.base import Message, Refused, Target, TargetError, Unreachable

TIMEOUT_S: Final = 10
SEND_SLICE_S: Final = 0.25  # after this time `send` starts no further batch, so its caller can save progress or stop

DENIED: Final = "the target denies access"
FAILED: Final = "the target reports an error"
REFUSED: Final = "the target refuses the message"
UNREACHABLE: Final = "the target cannot be reached"


class _Closable(Protocol):
    def close(self) -> object: ...


class Driver[C: _Closable](Target):
    """A target with one connection, of type C. `batch_max` is the number of messages that may be unconfirmed at a time.

    The abstract methods raise TargetError, OSError, or an exception that `_translate` converts. ConnectionError means
    that the connection was lost. After any error the connection is discarded, so a late reply is never taken for the
    confirmation of another message.
    """

    def __init__(self, timeout_s: float, batch_max: int) -> None:
        self._timeout_s = timeout_s
        self._batch_max = batch_max
        self._connection: C | None = None
        self._postponed: tuple[str, TargetError] | None = None  # a message's id, and its unreported failure
        # How many of the next messages may have caused the last failure. Half of them are sent at a time. Otherwise each
        # retry of a message that keeps failing would also repeat the messages behind it.
        self._suspects = 0

    def send(self, messages: Sequence[Message]) -> int:
        postponed, self._postponed = self._postponed, None
        if postponed is not None and postponed[0] == messages[0].id:
            raise postponed[1]
        done, until_s = 0, time.monotonic() + SEND_SLICE_S
        while done < len(messages):
            batch = messages[done : done + (max(1, self._suspects // 2) if self._suspects else self._batch_max)]
            try:
                count = self._attempt(self._publish, batch)
            except TargetError as error:
                if isinstance(error, Refused) and len(batch) > 1:
                    self._suspects = len(batch)  # halving them finds the message that is at fault
                    continue
                self._suspects = 1
                if not done:
                    raise
                self._postponed = batch[0].id, error
                break
            done += count
            self._suspects = 1 if count < len(batch) else max(0, self._suspects - count)
            if time.monotonic() > until_s:
                break
        return done

    def check(self) -> None:
        self._attempt(lambda connection, _: self._probe(connection), ())

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(Exception):  # the connection may be broken in any way
                self._disconnect(connection)

    @abstractmethod
    def _connect(self) -> C: ...

    @abstractmethod
    def _publish(self, connection: C, batch: Sequence[Message]) -> int:
        """Send a batch and return how many leading messages are confirmed. Raise an error instead of returning 0."""

    @abstractmethod
    def _probe(self, connection: C) -> None:
        """Verify that the connection still works."""

    def _disconnect(self, connection: C) -> None:
        connection.close()

    def _translate(self, error: Exception) -> Exception:
        """Convert an exception of the client library into a TargetError or an OSError. Return others unchanged."""
        return error

    def _attempt[T](self, call: Callable[[C, Sequence[Message]], T], batch: Sequence[Message]) -> T:
        was_connected = self._connection is not None
        try:
            if self._connection is None:
                self._connection = self._connect()
            return call(self._connection, batch)
        except Exception as raised:
            self.close()
            error = self._translate(raised)
            if isinstance(error, TimeoutError):
                raise Unreachable(f"the target did not answer within {self._timeout_s} s") from None
            if not isinstance(error, OSError):
                raise error from None
            if not (was_connected and isinstance(error, ConnectionError)):
                raise Unreachable(UNREACHABLE, error) from None
        # Servers and proxies close idle connections, so the loss of an old connection is not yet a failure.
        return self._attempt(call, batch)
