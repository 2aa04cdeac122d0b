"""Detects a voter whose database lacks commits that its Raft log has.

If SQLite cannot write, for example on a full disk, rqlite skips the commit silently and continues (rqlite issue 634).
That voter could later lead without acknowledged writes. Every commit adds a row with the next number to the table
`operations`, so after a gap, each operation has a lower number in that voter's database than in the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.util.voter_flags import DAMAGE_ERRORS

STALLED_RUNS: Final = 30

_LATEST: Final = "SELECT op_id, number FROM operations ORDER BY number DESC LIMIT 1"
_NUMBER: Final = "SELECT number FROM operations WHERE op_id = ?"


class Operation(NamedTuple):
    """The id and the number of a commit in a voter's database."""

    id: str = ""
    number: int = 0


class GapCheck:
    """Compares one voter with the others. `latest` is the voter's newest operation, for the others to compare."""

    def __init__(self, api: RqliteApi) -> None:
        self.latest = Operation()
        self.has_met_damage = False  # whether the last run found the database corrupt
        self._stalled_runs = 0
        self._api = api
        self._evidence = ""  # the operation that revealed a gap, until the voter agrees with the others again

    @property
    def has_just_stalled(self) -> bool:
        """Whether the voter has now been stuck behind the others for STALLED_RUNS checks, as with a corrupt page."""
        return self._stalled_runs == STALLED_RUNS

    def run(self, others: Sequence[Operation]) -> Literal["none", "new", "lasting"]:
        """Check for a gap. A gap is "lasting" if, after a restart, a different operation reveals it again."""
        others = [each for each in others if each.id and each.id != self._evidence]
        try:
            latest, *found = self._api.query([[_LATEST], *([_NUMBER, each.id] for each in others)])
        except OSError:
            return "none"
        self.has_met_damage = any(each in self._api.errors for each in DAMAGE_ERRORS)
        before, self.latest = self.latest, Operation(*latest[0]) if latest else Operation()
        is_stalled = before == self.latest and any(each.number > before.number > 0 for each in others)
        self._stalled_runs = self._stalled_runs + 1 if is_stalled else 0
        # A voter that lacks the row is only behind, or has trimmed it.
        compared = [(each, rows[0][0]) for each, rows in zip(others, found, strict=True) if rows]
        proof = next((each.id for each, own_number in compared if own_number < each.number), "")
        was_known = bool(self._evidence)
        if compared:
            self._evidence = proof
        return "none" if not proof else "lasting" if was_known else "new"
