"""The quorum alert of MinIO's documentation, on a real Prometheus that scrapes a server whose disks fail."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.conftest import StartServer
from tests.support.one_machine import Machine
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.prometheus.running import Prometheus, prometheus_of

STATUS = "minio_cluster_health_erasure_set_status"
FIRING = 'ALERTS{alertstate="firing", pool="0", set="0", server!=""}'


@contextmanager
def watching(server: RunningServer, directory: Path) -> Iterator[Prometheus]:
    """The rule omits the original's `for: 5m`. The scrapes have Prometheus's default timeout."""
    rules = {"groups": [{"name": "minio", "rules": [{"alert": "MinIOClusterTolerance", "expr": f"{STATUS} < 1"}]}]}
    job = {"job_name": "minio", "metrics_path": "/minio/v2/metrics/cluster"}
    config = {
        "global": {"scrape_interval": "10s", "scrape_timeout": "10s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [job | {"static_configs": [{"targets": [f"127.0.0.1:{server.port}"]}]}],
    }
    (directory / "rules.yml").write_text(yaml.safe_dump(rules))
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
    with prometheus_of(directory / "prometheus.yml") as running:
        yield running


def wait_for(prometheus: Prometheus, *, online: int, fires: bool) -> None:
    drives = f"minio_cluster_health_erasure_set_online_drives == {online}"
    assert prometheus.ask_until_answered(f"{STATUS} == {int(not fires)} and {drives}"), prometheus.targets()
    wait_until(lambda: bool(prometheus.query(FIRING)) == fires, "the alert to follow")


def unplug(*disks: Path) -> None:
    for disk in disks:
        disk.rename(disk.with_suffix(".unplugged"))


def test_the_alert_fires_while_the_metadata_has_no_quorum(tmp_path: Path) -> None:
    """The code 2+2 can still read every blob, but two of the three voters are gone."""
    machine = Machine(tmp_path / "data", count=4)
    try:
        machine.start().store_sample()
        with watching(machine, tmp_path) as prometheus:
            wait_for(prometheus, online=4, fires=False)
            unplug(*machine.disks[:2])
            wait_for(prometheus, online=2, fires=True)
            unplug(*machine.disks[2:])
            wait_for(prometheus, online=0, fires=True)
    finally:
        machine.kill9()


def test_the_alert_fires_while_blobs_can_be_read_but_not_written(start_server: StartServer, tmp_path: Path) -> None:
    disks = [tmp_path / f"disk{number}" for number in range(3)]
    for disk in disks:
        disk.mkdir()
    server = start_server("--storage.backend", "erasure", "--storage.erasure.disks", ",".join(map(str, disks)))
    with watching(server, tmp_path) as prometheus:
        unplug(disks[0])
        wait_for(prometheus, online=2, fires=False)
        unplug(disks[1])
        wait_for(prometheus, online=1, fires=True)
        disks[1].with_suffix(".unplugged").rename(disks[1])
        wait_for(prometheus, online=2, fires=False)
