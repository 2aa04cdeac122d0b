"""`cluster init`, backups, export and import, on a store that a released version filled with every kind of object."""

from __future__ import annotations

import fcntl
import json
import shutil
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest

from bleepstore.cluster import hello
from bleepstore.server.locks import DataLock
from tests.cluster.operating import assert_serves, copies_on, fails, fill, healthy, kill_at, status, succeeds
from tests.released.dump import differences, dump
from tests.released.identities import dump_identities
from tests.released.stores import StoreServer, unpack
from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode
from tests.support.databases import Postgres
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)

RELEASED = "schema8-v0.4-local"
SETTINGS = {
    "BLEEPSTORE_STORAGE_UPLOAD_EXPIRY_DAYS": "3650",
    "BLEEPSTORE_AUTH_USERS": '[{"name": "ann", "access_key": "ann-key", "secret_key": "ann-secret-of-a-test"}]',
    "BLEEPSTORE_ENCRYPTION_KEYS": "released:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
}


@pytest.fixture
def embedded(tmp_path: Path) -> Iterator[StoreServer]:
    server = unpack(RELEASED, tmp_path)
    yield server
    server.kill9()


@pytest.fixture
def cluster(embedded: StoreServer, tmp_path: Path) -> Iterator[Cluster]:
    """Three nodes that have not been started. The first has the embedded store's data directory."""
    cluster = Cluster(tmp_path, environ=SETTINGS)
    cluster.nodes[0].data_dir = embedded.data_dir
    yield cluster
    cluster.kill9()


def assert_has_the_released_data(server: RunningServer, folder: Path) -> None:
    def is_read(key: str) -> bool:
        return not key.startswith("public/") or key.endswith("00")

    before: dict[str, Any] = json.loads((folder / "dump.json").read_text())
    for bucket in before.values():
        bucket["versions"] = [each for each in bucket["versions"] if is_read(each["key"])]
    found = differences(before, dump(server.client(), is_read=is_read))
    assert not found, "\n".join(found)
    assert differences(json.loads((folder / "identities.json").read_text())["dump"], dump_identities(server)) == []


def assert_refuses_to_start(server: RunningServer, reason: str) -> None:
    before = len(server.log())
    with pytest.raises(ServerDied):
        server.start()
    assert reason in server.log()[before:]


def test_an_embedded_store_becomes_a_cluster_that_survives_the_loss_of_its_first_node(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path
) -> None:
    """C-14. It fails on the mutant `conversion_drops_old_versions`."""
    first, second, third = cluster.nodes
    init = advised(first.refusal(), "cluster init", "To convert the store")
    embedded.start()
    assert "Stop the server first" in fails(first, "cluster", "init")
    embedded.kill9()
    output = succeeds(first, *init)
    succeeds(first, *init)
    cluster.start(first)
    assert_has_the_released_data(first, tmp_path)
    assert "last copy" in fails(first, "cluster", "leave", "node1", "--reduce-redundancy")
    assert not status(first)["can_lose_node"]
    for node in (second, third):
        node.start(wait=False).wait_for(hello.WAITING, "cluster join")
        succeeds(first, *advised(output, "cluster join", "and add it with", ADDRESS=node.address))
    healthy(first)
    assert copies_on(second) == copies_on(third) != set()
    first.wipe()
    cluster.leader()
    assert_has_the_released_data(second, tmp_path)
    assert_serves(third, fill(second, "afterwards"))


@pytest.mark.parametrize("is_in_place", [False, True], ids=["moved", "in place"])
def test_a_killed_conversion_loses_nothing_and_never_lets_both_stores_start(
    embedded: StoreServer, cluster: Cluster, tmp_path: Path, is_in_place: bool
) -> None:
    first, objects = cluster.nodes[0], {}
    if is_in_place:
        erasure = {"DISKS": f"{tmp_path}/disk,{embedded.data_dir}/objects", "DATA": "4", "PARITY": "2"}
        first.environ = {**first.environ, **{f"BLEEPSTORE_STORAGE_ERASURE_{name}": erasure[name] for name in erasure}}
    for number, function in enumerate(("single_voter", "RqliteAdmin.boot", "Pool.publish", "Conversion._retire")):
        kill_at(function, first, "cluster", "init")
        assert "cluster init" in first.refusal()
        objects |= fill(embedded.start(), f"between-{number}", 3)
        embedded.kill9()
    # The server also refuses a node's directory beside its own. Hide that, so that only the marker can stop it.
    embedded.environ = {**embedded.environ, "BLEEPSTORE_CLUSTER_DATA_DIR": str(tmp_path / "elsewhere")}
    for function in ("Conversion._take_over_files", "Conversion._finish"):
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
