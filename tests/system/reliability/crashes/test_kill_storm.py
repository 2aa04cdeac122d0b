"""R-02: a server that is killed repeatedly loses no acknowledged write and leaves no torn object.

tests/system/mutants proves that the storm detects losses: a server that responds before it commits fails it.
"""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.system.reliability import aftermath
from tests.system.reliability.crashes.storm import Plan, Report, Storm

SHORT = Plan(uptime_s=(0.7, 1.5), cycles_min=6, writes_min=400)
LONG = Plan(uptime_s=(2.0, 4.0), cycles_min=60, writes_min=5_000)


def weather(server: RunningServer, plan: Plan) -> tuple[Report, list[str]]:
    """Run a kill storm against a server. Return its report and all problems found afterwards."""
    storm = Storm(server, plan)
    report = storm.run()
    wrong = list(report.tally.complaints)
    wrong += aftermath.complaints_of_listing(server, storm.history)
    wrong += aftermath.complaints_of_versions(server, report.tally.versions)
    aftermath.abort_uploads(server)
    server.kill9()
    aftermath.run(server, "fsck")
    aftermath.sweep(server)
    wrong += aftermath.complaints_of_disk(server.data_dir, storm.history.states().values())
    print(f"{report}\n{aftermath.run(server, 'fsck')}")
    return report, wrong


@pytest.mark.ci
def test_nothing_acknowledged_is_lost_or_torn_in_a_short_storm(start_server: StartServer) -> None:
    report, wrong = weather(start_server(workers=2), SHORT)
    assert wrong == []
    assert report.tally.writes >= SHORT.writes_min
    assert report.worker_kills > 0


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
def test_nothing_acknowledged_is_lost_or_torn_in_a_long_storm(start_server: StartServer) -> None:
    report, wrong = weather(start_server(workers=2), LONG)
    assert wrong == []
    assert report.tally.writes >= LONG.writes_min
    assert report.kills >= LONG.cycles_min
