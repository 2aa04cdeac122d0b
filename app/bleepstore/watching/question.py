"""What a watcher asks each worker. Nodes send its fields by name, and ignore those that they do not know."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple, Self

ACTION: Final = "admin:ServerTrace"
ROUTE: Final = "node.requests"  # of a supervisor
ANSWER_MAX_BYTES: Final = 2 << 20  # the records of one poll, from all nodes together
WORKER_MAX_S: Final = 2.0  # a worker that takes longer is reported


class Question(NamedTuple):
    """Asks for the running requests or, with `watcher`, for those that have finished since its last question.

    Each node and each worker gets a share of `budget_bytes`.
    """

    watcher: str = ""
    user: str = ""
    bucket: str = ""
    operation: str = ""
    errors: bool = False
    min_ms: float = 0
    headers: bool = False
    budget_bytes: int = ANSWER_MAX_BYTES

    @classmethod
    def parse(cls, fields: Mapping[str, Any]) -> Self:
        return cls(**{name: fields[name] for name in cls._fields if name in fields})

    def shared_by(self, count: int) -> dict[str, Any]:
        """Return the fields to send to each of `count` nodes or workers."""
        return self._asdict() | {"budget_bytes": self.budget_bytes // max(count, 1)}
