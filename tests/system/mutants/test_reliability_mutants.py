"""Verifies that the checks for R-02, R-05, R-13 and R-36 can fail.

Each check runs on a server that breaks the guarantee, and must report what is broken. The mutants for R-35 are detected
by timing, in tests/limits/test_long_work_mutants.py.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.system.mutants import serve_late_entries
from tests.system.reliability.crashes import trash_storm
from tests.system.reliability.crashes.durability_checks import watch_server
from tests.system.reliability.crashes.storm import Plan, Storm
from tests.system.reliability.outages.locked_database_checks import complaints, filled

BRIEF = Plan(uptime_s=(0.0, 0.0), cycles_min=1, writes_min=100)


def test_kill_storm_detects_lost_writes_of_a_server_that_responds_before_committing(start_server: StartServer) -> None:
    report = Storm(start_server(workers=2, module="tests.system.mutants.serve_early_answers"), BRIEF).run()
    print(report, *report.tally.complaints, sep="\n")
    assert [complaint for complaint in report.tally.complaints if complaint.startswith("lost: ")]


def test_kill_storm_detects_a_server_that_commits_before_it_fills_the_trash(
    start_server: StartServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Storm, "_kill_a_worker", lambda _: None)  # so that the version that is lost was acknowledged
    storm = trash_storm.TrashStorm(
        start_server(module=serve_late_entries.__name__, environ=trash_storm.environ()), BRIEF
    )
    assert storm.run().tally.complaints == []
    assert storm.complaints_of_trash()


@pytest.mark.parametrize(
    ("module", "expected"),
    [
        ("tests.system.mutants.serve_early_answers", "nothing was committed between the bytes and the reply"),
        ("tests.system.mutants.serve_without_directory_sync", "its directory was not synced after the move"),
    ],
)
def test_broken_durability_order_is_detected(
    module: str, expected: str, start_server: StartServer, tmp_path: Path
) -> None:
    """test_durability_order.py runs the same requests on the real server, and on one that does not sync its WAL."""
    wrong = watch_server(tmp_path, start_server(module=module), 1)
    assert [sentence for sentence in wrong if expected in sentence], wrong


def test_hub_blocked_by_a_locked_database_is_detected(start_server: StartServer) -> None:
    """The hub stalls for as long as the database is locked, so this test runs until the client gives up."""
    wrong = complaints(filled(start_server(module="tests.system.mutants.serve_waiting_on_the_hub")))
    assert [sentence for sentence in wrong if "the hub stood still" in sentence], wrong
