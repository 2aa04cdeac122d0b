"""The interface that an adapter implements for its vendor's service.

Each method makes one attempt and raises the vendor's own exceptions. `classify` says what they mean, and `Calls`
repeats requests whose failure may be temporary. So each method must allow a repetition after an attempt whose outcome
is unknown.
All methods are called from many native threads at once. They share one client of the vendor, with its own retries off,
the time-outs of remote_calls and a pool of at least CONNECTIONS_MAX connections.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import NamedTuple

from bleepstore.runtime import REMOTE_THREADS
from bleepstore.storage.remote.part_memory import PARTS_MAX
from bleepstore.storage.remote.retry import Trouble

CONNECTIONS_MAX = REMOTE_THREADS + PARTS_MAX  # parts are sent by additional threads


class Entry(NamedTuple):
    """One object of a listing. `modified_ms` is by the service's clock."""

    name: str
    size_bytes: int
    modified_ms: int


class Page(NamedTuple):
    """One page of a listing. `cursor` gets the next page, and is None on the last one."""

    entries: list[Entry]
    cursor: str | None


class Download(ABC):
    """The response to a request for an object's bytes. It may be opened in one thread and read in another."""

    size_bytes: int  # of the whole object, not of the range

    @abstractmethod
    def read(self, count: int) -> bytes:
        """Return the next bytes, at most `count`. Empty at the end of the stream, even if that comes too early.

        Raises: the vendor's exceptions if the connection breaks.
        """

    @abstractmethod
    def close(self) -> None:
        """Return the connection to the pool if everything was read, else close it. May be repeated. Raises nothing."""


class Upload(ABC):
    """An upload in parts. After a failure a part may be sent again, with the same bytes."""

    @abstractmethod
    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        """Send part `number`, counted from 1, with a checksum for the service to verify.

        Each part has PART_BYTES, only the last one may be shorter. Its memory is used for something else after this
        returns.
        """

    @abstractmethod
    def complete(self, size_bytes: int) -> None:
        """Join the parts into one durable object of `size_bytes`.

        After an attempt with an unknown outcome, check whether the object exists. The service may be silent for
        JOIN_TIMEOUT_S (remote_calls).
        """

    @abstractmethod
    def abort(self) -> None:
        """Drop the parts. Does nothing if there are none."""


class Upstream(ABC):
    """One bucket or container of a vendor's service. Names are complete, with the prefix.

    `flights_max`: how many parts of one upload may be sent at the same time. If it is 1, they are sent strictly in
    order.
    """

    parts_max = 10_000
    flights_max = 1

    @abstractmethod
    def classify(self, error: Exception) -> Trouble | None:
        """Return what an exception of the vendor's client, or of the transport below it, means.

        None for any other exception.
        """

    @abstractmethod
    def put(self, name: str, content: memoryview) -> None:
        """Store an object in one request, with a checksum that the service verifies. Repeating it does no harm."""

    def replace(self, name: str, content: memoryview) -> None:
        """Store an object as `put` does, but replace an existing one. A reader finds either the old one or the new one.

        Only for a back end with `keeps_mark`: nothing but the mark is ever replaced (I1).
        """
        raise NotImplementedError

    @abstractmethod
    def begin(self, name: str) -> Upload:
        """Begin an upload in parts. One that is never finished must expire, or be found by `clean_up`."""

    @abstractmethod
    def get(self, name: str, start: int, end: int | None) -> Download:
        """Request the bytes [start, end) of an object, or all from `start` if `end` is None.

        Returns when the response has begun. `end` is greater than `start`. If the object ends within the range, return
        what exists, or fail as SHORT.
        """

    @abstractmethod
    def size(self, name: str) -> int:
        """Return the size of an object in bytes."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete an object. A missing one is no error."""

    @abstractmethod
    def page(self, prefix: str, cursor: str | None) -> Page:
        """Return objects whose names begin with `prefix`, from a cursor on. A page has at most a few thousand."""

    @abstractmethod
    def close(self) -> None:
        """Close the connections. Nothing depends on it."""
