"""The time and memory of an inventory of a million objects, and its effect on the requests of the same worker."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.config.reports import OPTIONAL_FIELDS
from loadtests.support import filling
from tests.api.s3.report_files import files_of, put_inventory, wait_for_manifest
from tests.limits.conftest import Figure
from tests.limits.peak_memory import MemoryWatch
from tests.limits.standstill import Probes
from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.servers import RunningServer

OBJECTS = 1_000_000
MIB = 1 << 20
READERS = {"CSV": "read_csv(?, header = false) AS t(bucket, key)", "Parquet": "read_parquet(?)"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    running = RunningServer(tmp_path_factory.mktemp("million") / "data", environ=environ)
    try:
        running.start().terminate()
        filling.fill(running.data_dir / "metadata.db", "keys", 0, OBJECTS)
        yield running
    finally:
        running.kill9()


def reports(server: RunningServer, *words: str) -> Any:
    command = [sys.executable, "-m", "bleepstore", "admin", "reports", *words, "--json"]
    return json.loads(subprocess.check_output(command, env=server.environment()))


@pytest.mark.parametrize("format_", READERS)
def test_an_inventory_of_a_million_objects(server: RunningServer, figure: Figure, tmp_path: Path, format_: str) -> None:
    duckdb, s3, target = require_python("duckdb", "duckdb"), server.restart().client(), format_.lower()
    s3.create_bucket(Bucket=target)
    put_inventory(s3, filling.BUCKET, target, format_, all_versions=True, fields=OPTIONAL_FIELDS, IsEnabled=False)
    reports(server, "list")  # makes the worker load the administration API, which is not what is measured
    with MemoryWatch(server.worker_pids()) as memory, Probes(server) as probes:
        report = reports(server, "run", filling.BUCKET, "all")
    (peak,) = memory.peaks.values()
    figure(f"{format_}: an inventory with all fields", report["seconds"], "s", at_most=60)
    figure(f"{format_}: growth of the worker", (peak.proportional - peak.idle_proportional) / MIB, "MiB", at_most=80)
    figure(f"{format_}: longest wait of another request", probes.longest_s * 1_000, "ms", at_most=100)

    manifest = wait_for_manifest(s3, target)
    for file, data in zip(manifest["files"], files_of(s3, manifest), strict=True):
        (tmp_path / Path(file["key"]).name).write_bytes(data)
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as connection:
        query = f"SELECT count(*), count(DISTINCT key) FROM {READERS[format_]}"
        assert connection.execute(query, [f"{tmp_path}/*"]).fetchone() == (OBJECTS, OBJECTS)
