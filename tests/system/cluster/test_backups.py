"""Backups, restores, exports and imports on a cluster."""

from __future__ import annotations

import fcntl
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from bleepstore.runtime.data_lock import DataLock
from tests.support.cluster import Cluster, RunningNode
from tests.support.databases import Postgres
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.cluster.operating import assert_serves, fails, fill, healthy, kill_at, succeeds
from tests.system.cluster.released_store import SETTINGS, assert_has_the_released_data
from tests.system.released.stores import StoreServer

pytestmark = pytest.mark.timeout(900)


def test_backups_move_between_embedded_stores_and_clusters(embedded: StoreServer, tmp_path: Path) -> None:
    (tmp_path / "nodes").mkdir()
    with ExitStack() as stack:
        embedded.start().kill9()
        plain = RunningNode(embedded.data_dir, environ=SETTINGS)  # without peers, it is an embedded store
        succeeds(plain, "backup", str(tmp_path / "of-embedded"))
        cluster = stack.enter_context(Cluster(tmp_path / "nodes", environ=SETTINGS).running())
        first, second, third = cluster.nodes
        restore = ("restore", str(tmp_path / "of-embedded"))
        kill_at("SnapshotReader.restore_metadata", first, *restore)
        assert "without --metadata-only" in fails(second, *restore, "--metadata-only")  # this also ends the pause
        wait_until(lambda: "A restore into this store has not finished" in third.log(), "the node to refuse")
        assert not third.is_ready()
        succeeds(second, *restore)
        healthy(first)
        assert_has_the_released_data(third, tmp_path)
        assert "has buckets or users already" in fails(second, *restore)

        objects = fill(second, "afterwards")
        succeeds(second, "export", str(tmp_path / "export.jsonl"), "--with-secrets")
        third.kill9()
        assert "Start node3" in fails(first, "import", str(tmp_path / "export.jsonl"))
        cluster.leader()
        succeeds(first, "backup", str(tmp_path / "of-cluster"))  # while a node is down
        cluster.start(third)
        succeeds(third, "fsck")
        succeeds(first, "restore", "--verify", str(tmp_path / "of-cluster"))
        cluster.kill9()

        plain.data_dir = tmp_path / "restored"
        succeeds(plain, "restore", str(tmp_path / "of-cluster"))
        succeeds(plain, "fsck")
        server = RunningServer(plain.data_dir, environ=SETTINGS)
        stack.callback(server.kill9)
        assert_has_the_released_data(server.start(), tmp_path)
        assert_serves(server, objects)


def test_backups_move_between_embedded_stores_and_clusters_on_postgresql(embedded: StoreServer, tmp_path: Path) -> None:
    with ExitStack() as stack:
        embedded.start().kill9()
        plain = RunningNode(embedded.data_dir, environ=SETTINGS)
        succeeds(plain, "backup", str(tmp_path / "of-embedded"))
        database = stack.enter_context(Postgres.running(tmp_path))
        cluster = stack.enter_context(Cluster(tmp_path, environ={**SETTINGS, **database.environ}).running())
        first, second, third = cluster.nodes
        restore = ("restore", str(tmp_path / "of-embedded"))
        kill_at("Reader._blobs", first, *restore)  # some rows have been inserted by then
        succeeds(second, *restore)  # this would be refused if any of them had been kept
        healthy(first)
        assert_has_the_released_data(third, tmp_path)
        assert "has buckets or users already" in fails(second, *restore)
        objects = fill(second, "afterwards")
        succeeds(third, "fsck")
        succeeds(second, "backup", str(tmp_path / "of-cluster"))
        cluster.kill9()

        plain.data_dir = tmp_path / "restored"
        succeeds(plain, "restore", str(tmp_path / "of-cluster"))
        succeeds(plain, "fsck")
        server = RunningServer(plain.data_dir, environ=SETTINGS)
        stack.callback(server.kill9)
        assert_has_the_released_data(server.start(), tmp_path)
        assert_serves(server, objects)


def test_an_import_reaches_every_node(tmp_path: Path) -> None:
    with Cluster(tmp_path).running() as cluster:
        first, second, third = cluster.nodes
        objects = fill(first, "exported")
        succeeds(second, "export", str(tmp_path / "export.jsonl"))
        third.client().delete_object(Bucket="exported", Key="1")
        command = ("import", "--replace", str(tmp_path / "export.jsonl"))
        kill_at("Importer.run", first, *command)
        succeeds(first, *command)
        healthy(first)
        assert_serves(third, objects)
        assert "released" in succeeds(second, "confirm-restore")
        assert "nothing was changed" in succeeds(third, "confirm-restore")


def test_an_import_waits_for_a_process_that_outlives_the_paused_server(tmp_path: Path) -> None:
    """The test holds the lock, as the recovery process of a server that was just starting would."""
    with Cluster(tmp_path).running() as cluster, ThreadPoolExecutor(1) as pool:
        first, export = cluster.nodes[0], tmp_path / "export.jsonl"
        lock = DataLock(str(first.data_dir / "cluster"))._path

        def is_waiting() -> bool:
            for process in Path("/proc").glob("[0-9]*"):
                with suppress(OSError):
                    if bytes(export) in (process / "cmdline").read_bytes():
                        return any(each.samefile(lock) for each in (process / "fd").iterdir())
            return False

        succeeds(first, "export", str(export))
        with lock.open() as held:
            fcntl.flock(held, fcntl.LOCK_SH)
            command = pool.submit(succeeds, first, "import", "--replace", str(export))
            wait_until(lambda: command.done() or is_waiting(), "the command to wait for the lock")
        command.result()


def test_another_node_takes_over_the_scheduled_backups(tmp_path: Path) -> None:
    (tmp_path / "nodes").mkdir()
    settings = {"BLEEPSTORE_BACKUP_REPOSITORY": str(tmp_path / "backups"), "BLEEPSTORE_BACKUP_EVERY_S": "3"}
    with Cluster(tmp_path / "nodes", environ=settings).running() as cluster:
        succeeds(cluster.nodes[0], "backup", str(tmp_path / "backups"))  # it may be on the root file system
        wait_until(lambda: any(node.log().count("backup.finished") > 1 for node in cluster.nodes), "two backups")
        (runner,) = (node for node in cluster.nodes if "backup.finished" in node.log())
        runner.kill9()
        cluster.leader()
        others = [node for node in cluster.nodes if node is not runner]
        objects = fill(others[0], "afterwards")
        wait_until(lambda: sum(node.log().count("backup.finished") for node in others) > 1, "the takeover", 300)
    succeeds(RunningNode(tmp_path / "restored"), "restore", str(tmp_path / "backups"))
    with ExitStack() as stack:
        stack.callback((server := RunningServer(tmp_path / "restored")).kill9)
        assert_serves(server.start(), objects)
