"""Tests that the current code continues, and rebuilds, a tiered store that a released version wrote.

`python -m tests.system.released.test_cold_tier` writes the last archive with the code of this checkout. Its
`data/cold/p` is the cold tier: a directory since 0.39, and a copy of a service's objects before that.
"""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.support import tiers
from tests.support.servers import RunningServer
from tests.system.released.make import pack
from tests.system.released.stores import unpack
from tests.system.tiering.nodes import Cluster, clock, rqlite  # noqa: F401 - fixtures
from tests.system.tiering.simulation import KEEP_MS, Clock, Machine, UnreliableDirectory, UnreliableService, rebuild_in
from tests.unit.core.world import BUCKET

NAMES = ("tier-v0.9/schema8-tiered", "tier-v0.11/schema8-tiered", "tier-v0.39/schema8-directory")
SHIPPED = {"a": b"in the checkpoint", "b": b"in a segment", "c": b"inline, on a second timeline"}
UNSHIPPED = {"d": b"only in the hot tier"}


def make() -> Path:
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        service = UnreliableDirectory(data / "cold")
        with closing(Machine.new(data, service, Clock())) as machine:
            machine.tier.ownership._seen_as = "/data/metadata.db"
            for key, write in (("a", machine.put), ("b", machine.put), ("c", machine.publish)):
                write(key, SHIPPED[key])
                machine.flush()
                machine.restart_tasks()
            machine.put("d", UNSHIPPED["d"])
            machine.evict()
        (data / "metadata.db.ballast").unlink(missing_ok=True)
        return pack(NAMES[-1], Path(folder))


@pytest.mark.parametrize("is_machine_lost", [False, True])
@pytest.mark.parametrize("name", NAMES)
def test_a_released_tiered_store_goes_on_and_can_be_rebuilt(name: str, is_machine_lost: bool, tmp_path: Path) -> None:
    data, clock = unpack(name, tmp_path).data_dir, Clock()
    service = service_with(data / "cold")
    clock.ms += KEEP_MS
    if not is_machine_lost:
        with closing(Machine(data, service, clock)) as machine:
            machine.flush()
    rebuild_in(tmp_path / "rebuilt", service)
    with closing(Machine(tmp_path / "rebuilt", service, clock)) as machine:
        assert machine.contents() == (SHIPPED if is_machine_lost else SHIPPED | UNSHIPPED)


@pytest.mark.full
@pytest.mark.parametrize("name", NAMES)
def test_a_cluster_continues_a_released_cold_tier(name, tmp_path, rqlite, clock):
    service = service_with(unpack(name, tmp_path).data_dir / "cold")
    clock.ms += KEEP_MS
    rebuild_in(tmp_path / "cluster", service)
    with closing(Cluster(tmp_path / "cluster", service, clock, rqlite)) as cluster:
        node = cluster.nodes[0]
        assert node.contents() == SHIPPED
        node.flush()
        node.put("e", b"from the cluster")
        node.flush()
    rebuild_in(tmp_path / "rebuilt", service)
    with closing(Machine(tmp_path / "rebuilt", service, clock)) as machine:
        assert machine.contents() == SHIPPED | {"e": b"from the cluster"}


@pytest.mark.full
@pytest.mark.parametrize("name", NAMES)
def test_a_server_is_rebuilt_from_the_released_files_as_a_directory_tier(name: str, tmp_path: Path) -> None:
    cold = unpack(name, tmp_path).data_dir / "cold" / "p"
    environ = tiers.tiered({"BLEEPSTORE_STORAGE_BACKEND": "directory"}, directory=cold)
    environ["BLEEPSTORE_AUTH_ENABLED"] = "false"  # the bucket belongs to a user of the simulation
    server = tiers.rebuilt(RunningServer(tmp_path, environ=environ), tmp_path / "rebuilt")
    try:
        s3 = server.start().client()
        assert {key: s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() for key in SHIPPED} == SHIPPED
        tiers.command(server, "tier", "flush")
    finally:
        server.kill9()


def service_with(cold: Path) -> UnreliableService:
    service = UnreliableService()
    service.objects = {str(path.relative_to(cold)): path.read_bytes() for path in cold.rglob("*") if path.is_file()}
    return service


if __name__ == "__main__":
    print(make())
