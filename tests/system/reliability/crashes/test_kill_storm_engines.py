"""R-02 with other metadata engines: the server is killed repeatedly, and so is its database."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support import engines
from tests.support.components import require_python
from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.servers import RunningServer
from tests.support.waiting import let_pass
from tests.system.reliability import aftermath
from tests.system.reliability.crashes.storm import Plan, Storm

PLAN = Plan(uptime_s=(0.7, 1.5), cycles_min=4, writes_min=200)
DATABASE_PLAN = Plan(uptime_s=(1.5, 2.5), cycles_min=3, writes_min=60, commits_late=True)
SERVICE_PLAN = Plan(uptime_s=(2.0, 3.0), cycles_min=3, writes_min=30, commits_late=True)
ALONE_S = 0.3  # how long the server runs without its database


def weather(server: RunningServer, plan: Plan = PLAN, excused: str | None = None) -> None:
    """Run a kill storm against a server, and check the state that it leaves."""
    storm = Storm(server, plan)
    storm.report.tally.excused = excused
    report = storm.run()
    wrong = list(report.tally.complaints)
    wrong += aftermath.complaints_of_listing(server, storm.history)
    wrong += aftermath.complaints_of_versions(server, report.tally.versions)
    print(report)
    assert wrong == []
    assert report.tally.writes >= plan.writes_min


@pytest.mark.parametrize(("engine", "module"), [("local", "json"), ("rocksdb", "rocksdict")])
def test_file_based_engines_lose_and_corrupt_nothing_when_the_server_is_killed(
    start_server: StartServer, engine: str, module: str
) -> None:
    require_python(module)
    server = start_server(environ={"BLEEPSTORE_METADATA_ENGINE": engine})
    weather(server)
    server.kill9()
    aftermath.run(server, "fsck")


# Firestore's emulator can delay a start for longer than tests wait, so it only runs nightly.
@pytest.mark.parametrize("engine", ["dynamodb", "cosmos", pytest.param("firestore", marks=pytest.mark.nightly)])
def test_cloud_engines_lose_and_corrupt_nothing_when_the_server_is_killed(
    start_server: StartServer, tmp_path: Path, engine: str
) -> None:
    with engines.running(engine, tmp_path) as variables:
        server = start_server(environ=variables, workers=2)
        weather(server, SERVICE_PLAN, excused="SlowDown")
        server.kill9()
        aftermath.run(server, "fsck")


@dataclass
class WithDatabase(RunningServer):
    """A server whose database is killed just before it and restarted with it, so a restart leaves no commit pending."""

    database: Database | None = None

    def start(self, *, wait: bool = True) -> RunningServer:
        assert self.database is not None
        self.database.kill9()
        self.database.start()
        return super().start(wait=wait)

    def kill9(self) -> None:
        assert self.database is not None
        self.database.kill9()
        let_pass(ALONE_S)  # meanwhile, requests reach a server that has no database
        super().kill9()


@pytest.mark.parametrize("kind", [Redis, Postgres, Rqlite])
def test_killing_the_database_and_the_server_loses_and_corrupts_nothing(tmp_path: Path, kind: type[Database]) -> None:
    (tmp_path / "database").mkdir()
    with kind.running(tmp_path / "database") as database:
        server = WithDatabase(tmp_path / "data", environ=database.environ, workers=2, database=database)
        try:
            server.start()
            weather(server, DATABASE_PLAN, excused="ServiceUnavailable")
        finally:
            server.kill9()
