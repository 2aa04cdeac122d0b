"""What the voters tell each other about their disks and databases, and what they conclude from it.

Every voter applies the same rules to the same reports, so they agree on the one voter that may be repaired next.

Checks are numbered in *rounds*. A voter that suspects damage begins a new round, and the others follow. Nothing is
repaired until every running voter has checked itself in that round, so the source of a copy has just been verified.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final, Literal, NamedTuple

from bleepstore.cluster.node import state
from bleepstore.util import voter_flags

OBJECT: Final = "object "  # the prefix of a finding about one small object, followed by its sequence number
UNCHECKED: Final = "unchecked"  # the finding of a check that has failed
NOT_RUNNING: Final = "rqlited does not run: "  # a prefix of `Report.problem`, followed by the reason
PROBLEMS_FILE: Final = "voters-problems"  # in `cluster.data_dir`: a line for each voter that has a problem

Remedy = Literal["", "restart", "rebuild"]


class Report(NamedTuple):
    """The state of one voter. The fields are sent by name, so they must not be renamed."""

    id: str = ""
    leader: str = ""  # the id of the leader; empty unless the voter runs and is in contact with it
    voters: Sequence[str] = ()
    is_full: bool = False  # whether the database must not grow
    free_bytes: int = 0
    round: int = -1  # the newest round that the voter knows; -1 before its first step
    checked: int = -1  # the round of its last check
    damage: Sequence[str] = ()  # the findings of that check
    remedy: Remedy = ""  # what could repair the damage
    problem: str = ""  # a sentence for the operator

    def dump(self) -> str:
        return json.dumps(self._asdict())

    @classmethod
    def load(cls, text: str) -> Report:
        """Parse the result of `dump`. A node without a voter sends "", which gives an empty report."""
        with suppress(ValueError, TypeError):
            found = json.loads(text)
            return cls(**{name: found[name] for name in cls._fields if name in found})
        return cls()


def announce(data_dir: str, reports: Sequence[Report]) -> None:
    """Write the files that tell workers whether the metadata may grow, and tell commands about the voters' problems."""
    if any(each.leader for each in reports):
        voter_flags.put(data_dir, voter_flags.FULL, value=is_full(reports))
    lines = [f"Voter {each.id}: {each.problem}." for each in reports if each.problem]
    if lines != problems(data_dir):
        with suppress(OSError):  # the log has the same facts, and the next step tries again
            state.write(os.path.join(data_dir, PROBLEMS_FILE), "\n".join(lines).encode())


def problems(data_dir: str) -> list[str]:
    """Return a sentence for each voter that is full, damaged or failing, as this machine's supervisor last saw it."""
    with suppress(OSError):
        return (state.read(os.path.join(data_dir, PROBLEMS_FILE)) or b"").decode(errors="replace").splitlines()
    return []


def is_full(reports: Sequence[Report]) -> bool:
    """Return whether the metadata must stop growing, because the voters with free space are no majority."""
    voters = next((each.voters for each in reports if each.leader and each.voters), ())
    full = [each for each in reports if each.is_full and each.leader and each.id in voters]
    return bool(full) and not _is_majority((each for each in reports if each not in full), voters)


def is_settled(reports: Sequence[Report]) -> bool:
    """Return whether every running voter has finished the newest round."""
    newest = max(each.round for each in reports)
    return all(each.checked == newest for each in reports if each.leader)


def leader_of(reports: Sequence[Report]) -> Report | None:
    return next((each for each in reports if each.id and each.id == each.leader), None)


def better_leader(reports: Sequence[Report]) -> str:
    """Return the id of a voter whose damage is a strict subset of the leader's, or "" if there is none."""
    leader = leader_of(reports)
    if leader is None or not is_settled(reports):
        return ""
    better = [each for each in reports if each.id in leader.voters and is_better(each, leader)]
    return min(better, key=lambda each: len(each.damage)).id if better else ""


def next_to_repair(reports: Sequence[Report]) -> str:
    """Return the id of the one running voter that may stop for a restart or a rebuild now, or ""."""
    leader = leader_of(reports)
    if leader is None or not is_settled(reports) or better_leader(reports):
        return ""
    for each in sorted(reports, key=lambda each: each.id):
        can_be_spared = _is_majority((other for other in reports if other is not each), leader.voters)
        may_restart = each.remedy == "restart" and (can_be_spared or len(leader.voters) == 1)
        may_rebuild = each.remedy == "rebuild" and can_be_spared and is_better(leader, each)
        if each.leader and (may_restart or may_rebuild):
            return each.id
    return ""


def has_source(reports: Sequence[Report]) -> bool:
    """Return whether the leader is safe to copy: it has been checked, and every usable voter shares its damage."""
    leader = leader_of(reports)
    if leader is None or not is_settled(reports) or not _is_usable(leader):
        return False
    return all(set(leader.damage) <= set(each.damage) for each in reports if _is_usable(each))


def is_better(source: Report, than: Report) -> bool:
    """Return whether copying `source` over `than` would repair some damage, and add none."""
    return _is_usable(source) and set(source.damage) < set(than.damage) - {UNCHECKED}


def _is_usable(source: Report) -> bool:
    return bool(source.leader) and source.checked > 0 and all(each.startswith(OBJECT) for each in source.damage)


def _is_majority(reports: Iterable[Report], voters: Sequence[str]) -> bool:
    return sum(bool(each.leader) and each.id in voters for each in reports) > len(voters) // 2
