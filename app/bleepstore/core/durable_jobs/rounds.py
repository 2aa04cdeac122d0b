"""A *round* is one process's turn at a job. Each raises a number in the job's record, which stops all earlier ones."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Final, Protocol

from bleepstore import runtime
from bleepstore.core.hooks import Confirmation
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidBucketState, ServiceUnavailable

COLD_TIER_RETRY_S: Final = 1.0


class Superseded(Exception):
    """Another round has begun, the job's bucket has been replaced, or this worker has retired."""


class Refused(InvalidBucketState):
    """The job cannot go on until the operator decides. Trying again would not help."""


class Record(Protocol):
    @property
    def round(self) -> int: ...


class Round[R: Record](ABC):
    """Every method raises Superseded once the round must stop."""

    def __init__(self, store: Store, begin: Callable[[R], R]) -> None:
        """`begin` raises the record's number."""
        self.store = store
        self.stored = self._change(begin)

    def record(self, edit: Callable[[R], R]) -> None:
        self.store.mode.admit(Effect.CHANGE)
        self.stored = self._change(lambda old: edit(self._if_current(old)))

    def await_cold_tier(self) -> None:
        """Wait until the commits so far are as safe as a client's write. Call this before reporting a success."""
        reason, confirmation = "", self.store.features.get(Confirmation)
        while confirmation is not None:
            self._waits_for_cold_tier(reason)
            try:
                return confirmation.acknowledge()
            except ServiceUnavailable as error:
                reason = error.message
                runtime.sleep(COLD_TIER_RETRY_S)
        return None

    @abstractmethod
    def _change(self, edit: Callable[[R], R]) -> R:
        """Atomically edit the job's record, and return the result."""

    @abstractmethod
    def _waits_for_cold_tier(self, reason: str) -> None:
        """Tell the operator through `record`, which also stops a superseded round. `reason` is empty at first."""

    def _if_current(self, found: R) -> R:
        if found.round != self.stored.round or self.store.mode.is_retired:
            raise Superseded
        return found
