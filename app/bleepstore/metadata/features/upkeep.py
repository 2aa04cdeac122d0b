"""Renewing several leases and system properties in one commit, and telling whether a store is idle (decision 0092)."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import NamedTuple


class Renewal(NamedTuple):
    """The arguments of `MetadataStore.lease`, with a positive `ttl_ms`."""

    name: str
    holder: str
    now_ms: int
    ttl_ms: int


class Swap(NamedTuple):
    """The arguments of `MetadataStore.put_note`."""

    name: str
    text: str
    expected: str | None


class Proposal(NamedTuple):
    """A swap that can share a commit. `confirm` is called if it succeeds. `after` is for `UpkeepTables.commit`."""

    swap: Swap
    confirm: Callable[[], object]
    after: Position | None = None


class Stored(NamedTuple):
    """The leases, as (name, holder), and the system properties that have the requested values after a commit."""

    leases: set[tuple[str, str]]
    notes: set[str]


class Position(NamedTuple):
    """The newest commit's number and id, and the number of the newest commit that was not upkeep."""

    number: int
    op_id: str
    last_change: int

    @property
    def is_counted(self) -> bool:
        """Whether the progress counter has advanced since all other commits."""
        return self.last_change < self.number


class UpkeepTables(ABC):
    """An engine's leases and system properties. Thread-safe. The methods raise what those of `MetadataStore` raise."""

    @abstractmethod
    def position(self) -> Position | None:
        """Return the newest commit of any process, or None if the engine does not number its commits."""

    @abstractmethod
    def leases(self) -> dict[str, tuple[str, int]]:
        """Return the holder and the expiry time of each lease, including those that have expired."""

    @abstractmethod
    def commit(self, renewals: Sequence[Renewal], swaps: Sequence[Swap], after: Position | None = None) -> Stored:
        """Make all the changes whose conditions hold, in one commit.

        Pass `after` only if one of the swaps advances the progress counter from a value that was read after it.
        """
