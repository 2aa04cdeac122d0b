"""The rules by which voters refuse growth and take turns at repairs."""

from __future__ import annotations

from typing import Any

import pytest

from bleepstore.cluster.voters import voter_reports
from bleepstore.cluster.voters.voter_reports import UNCHECKED, Report

Changes = dict[str, Any]

DOWN: Changes = {"leader": ""}
FULL: Changes = {"is_full": True}


def damaged(*findings: str, remedy: str = "rebuild") -> Changes:
    return {"damage": findings or ("object 1",), "remedy": remedy}


def reports(changes: list[Changes]) -> list[Report]:
    """Return the reports of the voters a, b, …, of which a leads."""
    ids = list("abcde"[: len(changes)])
    return [
        Report(name, "a", ids, round=2, checked=2)._replace(**each) for name, each in zip(ids, changes, strict=True)
    ]


@pytest.mark.parametrize(
    ("changes", "successor", "repaired"),
    [
        ([{}, damaged(), damaged()], "", "b"),
        ([damaged(), damaged(), {}], "c", ""),
        ([damaged(), {}, DOWN], "b", ""),
        ([{}, damaged(), DOWN], "", ""),
        ([{}, damaged(remedy="restart"), DOWN], "", ""),
        ([{}, damaged()], "", ""),
        ([damaged(remedy="restart")], "", "a"),
        ([damaged(), damaged(), damaged()], "", ""),
        ([damaged(), damaged("object 2"), damaged("object 3")], "", ""),
        ([damaged(), damaged(), damaged("object 1", "object 2")], "", "c"),
        ([damaged("pages"), damaged("pages"), damaged("pages", "object 1")], "", ""),
        ([{"checked": 1}, damaged(), {}], "", ""),
        ([damaged(UNCHECKED, remedy=""), damaged(), {}], "", ""),
    ],
)
def test_a_repair_needs_a_better_source_and_a_quorum(changes: list[Changes], successor: str, repaired: str) -> None:
    assert voter_reports.better_leader(reports(changes)) == successor
    assert voter_reports.next_to_repair(reports(changes)) == repaired


def test_a_voter_that_cannot_run_copies_only_the_best_database() -> None:
    assert voter_reports.has_source(reports([damaged(), damaged(), DOWN]))
    for leader in (damaged(), {"checked": 1}):
        assert not voter_reports.has_source(reports([leader, {}, DOWN]))


def test_growth_is_refused_when_the_quorum_needs_a_full_voter() -> None:
    for full in ([FULL], [{}, FULL, FULL], [{}, FULL, DOWN]):
        assert voter_reports.is_full(reports(full))
    for roomy in ([FULL, {}, {}], [{}, {}, FULL | DOWN], [FULL, FULL, {}, {}, {}]):
        assert not voter_reports.is_full(reports(roomy))


def test_a_report_may_be_absent_or_have_the_fields_of_a_later_release() -> None:
    assert Report.load('{"id": "a", "later": 1}') == Report("a")
    assert Report.load("") == Report()
