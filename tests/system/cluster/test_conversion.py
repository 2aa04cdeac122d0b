"""`cluster init`, on a store that a released version filled with every kind of object."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode
from tests.support.servers import RunningServer, ServerDied
from tests.system.cluster.conversion_checks import check_conversion
from tests.system.cluster.operating import assert_serves, fails, fill, kill_at, succeeds
from tests.system.cluster.released_store import SETTINGS, assert_has_the_released_data
from tests.system.released.stores import StoreServer

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def cluster(embedded: StoreServer, tmp_path: Path) -> Iterator[Cluster]:
    """Three nodes that have not been started. The first has the embedded store's data directory."""
    cluster = Cluster(tmp_path, environ=SETTINGS)
    cluster.nodes[0].data_dir = embedded.data_dir
    yield cluster
    cluster.kill9()


def assert_refuses_to_start(server: RunningServer, reason: str) -> None:
    before = len(server.log())
    with pytest.raises(ServerDied):
        server.start()
    assert reason in server.log()[before:]


def test_an_embedded_store_becomes_a_cluster_that_survives_the_loss_of_its_first_node(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path
) -> None:
    """C-14. It fails on the mutant `conversion_drops_old_versions`."""
    check_conversion(embedded, cluster, tmp_path)


@pytest.mark.parametrize("is_in_place", [False, True], ids=["moved", "in place"])
def test_a_killed_conversion_loses_nothing_and_never_lets_both_stores_start(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path, is_in_place: bool
) -> None:
    first, objects = cluster.nodes[0], {}
    if is_in_place:
        erasure = {"DISKS": f"{tmp_path}/disk,{embedded.data_dir}/objects", "DATA": "4", "PARITY": "2"}
        first.environ = {**first.environ, **{f"BLEEPSTORE_STORAGE_ERASURE_{name}": erasure[name] for name in erasure}}
    before_the_disks = (
        () if is_in_place else ("single_voter", "RqliteAdmin.boot")
    )  # these steps are alike in both cases
    for number, function in enumerate((*before_the_disks, "Pool.publish", "Conversion._retire")):
        kill_at(function, first, "cluster", "init")
        assert "cluster init" in first.refusal()
        objects |= fill(embedded.start(), f"between-{number}", 3)
        embedded.kill9()
    # The server also refuses a node's directory beside its own. Hide that, so that only the marker can stop it.
    embedded.environ = {**embedded.environ, "BLEEPSTORE_CLUSTER_DATA_DIR": str(tmp_path / "elsewhere")}
    for function in ("Conversion._move_files", "Conversion._finish"):
        kill_at(function, first, "cluster", "init")
        assert "cluster init" in first.refusal()
        assert_refuses_to_start(embedded, "converted into a cluster")
    succeeds(first, *advised(first.refusal(), "cluster init", "is unfinished"))
    shutil.copy(embedded.data_dir / "metadata.db.converted", tmp_path / "old.db")
    embedded.environ = {**embedded.environ, "BLEEPSTORE_METADATA_SQLITE_PATH": str(tmp_path / "old.db")}
    assert_refuses_to_start(embedded, "converted into a cluster")
    cluster.start(first)
    assert_serves(first, objects)
    assert_has_the_released_data(first, tmp_path)
    succeeds(first, "fsck")


def test_a_conversion_that_cannot_succeed_leaves_the_embedded_store_usable(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path
) -> None:
    first, second, _ = cluster.nodes
    assert "there is no embedded store" in fails(second, "cluster", "init")
    assert "was not found" in fails(first, "cluster", "init", "--cluster.rqlited", str(tmp_path / "missing"))
    (tmp_path / "other/blobs").mkdir(parents=True)
    assert "has none of the blobs" in fails(first, "cluster", "init", f"--storage.local.root_dir={tmp_path}/other")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as elsewhere:
        assert "cannot be renamed" in fails(first, "cluster", "init", "--storage.erasure.disks", elsewhere)
    assert_has_the_released_data(embedded.start(), tmp_path)


def test_a_store_with_suspended_deletes_is_converted_after_the_advised_check(unformed: Cluster, tmp_path: Path) -> None:
    first = unformed.nodes[0]
    plain = RunningNode(first.data_dir)
    try:
        objects = fill(plain.start(), "kept")
    finally:
        plain.kill9()
    succeeds(plain, "backup", str(tmp_path / "backup"))
    for path in plain.data_dir.glob("metadata.db*"):
        path.unlink()
    succeeds(plain, "restore", "--metadata-only", str(tmp_path / "backup"))
    succeeds(plain, *advised(fails(first, "cluster", "init"), "fsck", "has suspended deletes"))
    succeeds(first, "cluster", "init")
    assert_serves(first.start(), objects)


def test_if_needed_converts_only_a_store_and_never_founds_an_empty_one(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path
) -> None:
    first, second, third = cluster.nodes
    command, nothing = ("cluster", "init", "--if-needed"), "There is nothing to convert"
    assert nothing in succeeds(second, *command)
    third.peers = [third.address]
    assert "there is no embedded store" in fails(third, *command)
    kill_at("Conversion._finish", first, *command)
    assert nothing not in succeeds(first, *command)
    assert_has_the_released_data(first.start(), tmp_path)
    first.kill9()
    assert nothing in succeeds(first, *command)
