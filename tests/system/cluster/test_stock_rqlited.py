"""A stock rqlited is refused. If the operator accepts it, there are warnings until our build runs."""

from __future__ import annotations

import json
import shutil
import urllib.request
from pathlib import Path

import pytest

from tests.api.console.site import ConsoleServer, settings
from tests.support.components import require_database, require_stock_rqlited
from tests.support.launchers import refusal_at_start
from tests.support.releases import RQLITED
from tests.support.waiting import LONG_PATIENCE_S, attempts
from tests.system.cluster.voters import SETUPS, Voters

RISK, COMMAND = "a power cut can lose acknowledged writes", "sh rqlite/build.sh"


@pytest.mark.parametrize("setup", SETUPS)
def test_the_warning_lasts_until_our_build_runs(setup: str, tmp_path: Path) -> None:
    voters, program = Voters(setup, tmp_path), tmp_path / "rqlited"
    server, commands = voters.servers[0], ["disk", "cluster"] if setup == "nodes" else ["disk"]
    program.symlink_to(require_stock_rqlited())
    for each in voters.servers:
        each.environ = {**each.environ, **settings(tmp_path), RQLITED: str(program)}
    checked = server.run("config", "check")
    assert checked.returncode == 1
    for text in (checked.stderr, refusal_at_start(server)):
        assert f"{COMMAND} {tmp_path}`" in text
        assert "metadata.accept_weak_durability" in text
    for each in voters.servers:
        each.environ = {**each.environ, "BLEEPSTORE_METADATA_ACCEPT_WEAK_DURABILITY": "true"}

    def unpatched() -> str:
        with urllib.request.urlopen(f"{server.endpoint}/metrics") as response:
            return str(response.read().decode().partition("\nbleepstore_cluster_unpatched_rqlited ")[2].split()[0])

    def healthy_status(command: str) -> str:
        runs = (server.run(command, "status") for _ in attempts(LONG_PATIENCE_S, pause_s=2))
        return next(each.stdout for each in runs if each.returncode == 0)

    with voters.running():
        for text in (server.log(), server.run("config", "check").stderr, *map(healthy_status, commands)):
            assert RISK in text
            assert f"{COMMAND} {tmp_path}`" in text
        assert RISK in ConsoleServer(server).client().get("/overview").text
        assert RISK in json.loads(server.run("disk", "status", "--json").stdout)["warnings"][0]

        program.unlink()
        shutil.copy(require_database("rqlited"), program)
        assert unpatched() == "3.0", "the old program is still running"
        logged = len(server.log())
        for each in voters.servers:
            each.restart().assert_intact()
            if each is not voters.servers[-1]:
                assert f"{COMMAND} /usr/local/bin`" in healthy_status("cluster"), "another node's directory is unknown"
        for text in (server.log()[logged:], server.run("config", "check").stderr, *map(healthy_status, commands)):
            assert RISK not in text
        assert unpatched() == "0.0"
