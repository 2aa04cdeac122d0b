"""Runs examples/lake, with the pinned clients in the place of those that uv would install."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import yaml

from tests import ROOT
from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import environment, running_client
from tests.support.components import require_tool
from tests.support.namespaces import own_network
from tests.support.servers import STOP_TIMEOUT_S

EXAMPLE = ROOT / "examples/lake"


def test_each_run_adds_orders_and_stops_its_server(tmp_path: Path) -> None:
    with own_network():
        with running_client("duckdb", "duckdb-iceberg", tmp_path, {}) as duckdb:
            duckdb("LOAD iceberg")  # The extensions are now in this home directory, so the example downloads nothing.
        for orders in (1000, 2000):
            printed = run_until_ctrl_c(tmp_path)
            assert re.findall(r"(Lima|Oslo|Pune)\W+(\d+)", printed) == [
                (city, str(orders)) for city in ("Lima", "Oslo", "Pune")
            ]


def test_its_user_has_the_manuals_policy() -> None:
    (policy,) = yaml.safe_load((EXAMPLE / "state.yaml").read_text())["policies"]
    assert policy["document"] == json.loads(manual.blocks("Access", "json")[0])


def run_until_ctrl_c(home: Path) -> str:
    clients = [next(require_tool(each, "lib").glob("*/site-packages")) for each in ("duckdb-iceberg", "pyiceberg")]
    environ = environment(home) | {"PYTHONPATH": os.pathsep.join(map(str, [ROOT / "app", *clients]))}
    with subprocess.Popen(
        [sys.executable, EXAMPLE / "lake.py"], cwd=home, env=environ, text=True, start_new_session=True,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509 - background jobs ignore it
    ) as process:  # fmt: skip
        try:
            assert process.stdout
            printed = ""
            for line in process.stdout:
                printed += line
                if line == "Press Ctrl-C to stop.\n":
                    os.killpg(process.pid, signal.SIGINT)
            assert process.wait(STOP_TIMEOUT_S) == 0, printed
            return printed
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
