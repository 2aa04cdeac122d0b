"""R-34: the server verifies which store owns a storage location before it deletes anything there."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import shutil
import sqlite3
from pathlib import Path

import pytest

from bleepstore import runtime
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.maintenance.lost_and_found import adopt_orphans
from bleepstore.core.ownership.check import PlaceForeign, PlaceMissing
from bleepstore.core.ownership.monitor import HEARTBEATS_MIN, OwnershipMonitor
from bleepstore.core.store import Limits
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef, Content, NewVersion
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sqlite.rewrite_checksums import renew_checksums_on_request
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.base import MAIN
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.multi import MultiBackend
from tests.support.stores import store_of
from tests.unit.core.ownership.servers import OWNER, Server, token_in


@pytest.fixture
def databases(tmp_path: Path):
    """Yield a function that opens a database file, or reopens it after the file has been replaced."""
    opened: dict[str, SqliteStore] = {}

    def database(name: str) -> SqliteStore:
        close(name)
        store = SqliteStore.from_path(str(tmp_path / name))
        store.migrate()
        store.open()
        opened[name] = store
        return store

    def close(name: str) -> None:
        if name in opened:
            opened.pop(name).close()

    database.close = close
    yield database
    for name in list(opened):
        close(name)


@pytest.fixture
def blobs(tmp_path: Path) -> Path:
    return tmp_path / "objects"


def test_a_new_storage_location_is_claimed_and_may_be_swept(databases, blobs: Path) -> None:
    server = Server(databases("a.db"), blobs)
    assert "no record of this storage location" in str(server.rejection())
    assert server.start() is None
    assert server.rejection() is None
    again = Server(databases("a.db"), blobs)
    assert (again.start(), again.rejection()) == (None, None)
    assert again.mark()["store"] == server.mark()["store"]


@pytest.mark.parametrize("make", [lambda databases: databases("b.db"), lambda databases: MemoryStore()])
def test_empty_metadata_is_rejected_for_a_location_with_blobs(databases, blobs: Path, make) -> None:
    first = Server(databases("a.db"), blobs)
    first.start()
    first.put()
    before = first.mark()
    second = Server(make(databases), blobs)
    rejection = second.start()
    assert isinstance(rejection, PlaceForeign)
    assert str(before["metadata"]) in rejection.advice
    assert str(blobs) in rejection.advice
    assert str(blobs) not in rejection.message  # clients see the message
    assert second.rejection() is not None
    assert first.mark() == before
    assert (first.start(), first.rejection()) == (None, None)


def test_one_token_adopts_a_location_and_a_second_allows_deletes(databases, blobs: Path) -> None:
    first = Server(databases("a.db"), blobs)
    first.start()
    first.put()
    second = databases("b.db")
    token = token_in(Server(second, blobs).start())
    assert isinstance(Server(second, blobs, adopt="0" * 12).start(), PlaceForeign)
    adopting = Server(second, blobs, adopt=token)
    assert adopting.start() is None
    assert "does not know" in str(adopting.rejection())
    again = Server(second, blobs, adopt=token)  # the token was left in the configuration
    assert again.start() is None
    reason = str(again.rejection())
    assert "does not know" in reason
    settling = Server(second, blobs, adopt=reason.rpartition(" ")[2])
    assert (settling.start(), settling.rejection()) == (None, None)
    settling.put()
    # If the former owner returns, it detects the takeover and deletes nothing.
    former = Server(databases("a.db"), blobs)
    assert former.start() is None
    assert "other metadata has used the location" in str(former.rejection())


def test_a_location_without_a_marker_is_claimed_if_a_blob_is_known(databases, blobs: Path) -> None:
    server = Server(databases("a.db"), blobs)
    server.put()
    server.put(is_known=False)
    assert (server.start(), server.rejection()) == (None, None)


def test_a_location_without_a_marker_is_rejected_if_no_blob_is_known(databases, blobs: Path) -> None:
    server = Server(databases("a.db"), blobs)
    server.put(is_known=False)
    rejection = server.start()
    assert isinstance(rejection, PlaceForeign)
    assert server.storage.read_mark() is None
    assert Server(databases("a.db"), blobs, adopt=token_in(rejection)).start() is None


def test_a_store_with_only_inline_objects_and_unknown_blobs_starts_without_deletes(databases, blobs: Path) -> None:
    metadata = databases("a.db")
    server = Server(metadata, blobs)
    server.put(is_known=False)
    metadata.publish(NewVersion("bucket", "k", "v", OWNER, 0, 1, "", Content(inline=b"x")), None, "op")
    assert server.start() is None
    assert "refers to none of the blobs" in str(server.rejection())


def test_a_missing_location_is_not_mistaken_for_an_empty_one(databases, blobs: Path, tmp_path: Path) -> None:
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    elsewhere = tmp_path / "unmounted"
    blobs.rename(elsewhere)
    assert isinstance(Server(databases("a.db"), blobs).start(), PlaceMissing)
    assert not blobs.exists()
    blobs.mkdir()  # an empty mount point
    again = Server(databases("a.db"), blobs)
    rejection = again.start()
    assert isinstance(rejection, PlaceMissing)
    assert list(blobs.iterdir()) == []
    assert again.rejection() is not None
    blobs.rmdir()
    elsewhere.rename(blobs)
    again.later()
    assert again.rejection() is None
    # The operator may decide to start with an empty location.
    shutil.rmtree(blobs)
    token = token_in(Server(databases("a.db"), blobs).start())
    fresh = Server(databases("a.db"), blobs, adopt=token)
    assert (fresh.start(), fresh.rejection()) == (None, None)


def test_an_empty_location_without_a_record_accepts_the_token_that_it_asks_for(databases, blobs: Path) -> None:
    Server(databases("a.db"), blobs).put()
    shutil.rmtree(blobs)
    rejection = Server(databases("a.db"), blobs, adopt="0123456789ab").start()
    assert isinstance(rejection, PlaceMissing)
    assert Server(databases("a.db"), blobs, adopt=token_in(rejection)).start() is None


def test_a_removed_location_without_blobs_is_missing_unless_the_path_changed(databases, blobs: Path) -> None:
    Server(databases("a.db"), blobs).start()
    shutil.rmtree(blobs)
    assert isinstance(Server(databases("a.db"), blobs).start(), PlaceMissing)
    assert Server(databases("a.db"), blobs.with_name("other")).start() is None


def test_a_deleted_ownership_marker_is_restored(databases, blobs: Path) -> None:
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    before = server.mark()
    (blobs / "identity.json").unlink()
    again = Server(databases("a.db"), blobs)
    assert (again.start(), again.rejection()) == (None, None)
    assert again.mark()["place"] == before["place"]


@pytest.mark.parametrize(
    "text", ["", "{", "[]", '{"place": 1}', '{"place": "a", "store": "b", "session": "c", "format": 2}']
)
def test_an_unreadable_ownership_marker_is_named_in_the_advice(databases, blobs: Path, text: str) -> None:
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    (blobs / "identity.json").write_text(text)
    rejection = Server(databases("a.db"), blobs).start()
    assert isinstance(rejection, PlaceForeign)
    assert "identity.json" in rejection.advice


def test_a_location_filled_from_a_backup_is_claimed_despite_a_foreign_marker(databases, blobs: Path) -> None:
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    other = blobs.with_name("other")
    Server(databases("b.db"), other).start()  # another store has marked the location
    shutil.copytree(blobs / "blobs", other / "blobs", dirs_exist_ok=True)
    restored = Server(databases("a.db"), other)
    assert (restored.start(), restored.rejection()) == (None, None)


# -- metadata that was rolled back -------------------------------------------------------------------------------------


@pytest.mark.parametrize("restarts", [0, 1])
def test_metadata_restored_from_a_backup_suspends_deletes(
    databases, blobs: Path, tmp_path: Path, restarts: int
) -> None:
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    databases.close("a.db")
    shutil.copy(tmp_path / "a.db", tmp_path / "backup.db")
    server = Server(databases("a.db"), blobs)
    if restarts:
        server.start()
    server.put()
    server.later()
    databases.close("a.db")
    shutil.copy(tmp_path / "backup.db", tmp_path / "a.db")
    for _ in range(2):  # deletes stay suspended until the operator decides
        restored = Server(databases("a.db"), blobs)
        assert restored.start() is None
        reason = str(restored.rejection())
        assert "metadata" in reason
    settled = Server(databases("a.db"), blobs, adopt=reason.rpartition(" ")[2])
    assert (settled.start(), settled.rejection()) == (None, None)


def test_metadata_older_than_the_first_ownership_marker_suspends_deletes(
    databases, blobs: Path, tmp_path: Path
) -> None:
    """The server is upgraded, rolled back together with its metadata, and upgraded again."""
    server = Server(databases("a.db"), blobs)
    server.put()
    databases.close("a.db")
    shutil.copy(tmp_path / "a.db", tmp_path / "before.db")
    with contextlib.closing(sqlite3.connect(tmp_path / "before.db")) as before:
        before.execute("DELETE FROM notes")
        before.commit()
    renew_checksums_on_request(str(tmp_path / "before.db"), is_synced=True)
    server = Server(databases("a.db"), blobs)
    server.start()
    server.put()
    again = Server(databases("before.db"), blobs)
    assert again.start() is None
    assert "other metadata has used the location" in str(again.rejection())


# -- two servers -------------------------------------------------------------------------------------------------------


def test_two_copies_of_one_database_detect_each_other_before_either_deletes(
    databases, blobs: Path, tmp_path: Path
) -> None:
    first = Server(databases("a.db"), blobs, home="one")
    first.start()
    first.put()
    databases.close("a.db")
    shutil.copy(tmp_path / "a.db", tmp_path / "copy.db")
    first.metadata = databases("a.db")
    first.monitor._metadata = first.monitor._markers._metadata = first.metadata  # the same process continues
    second = Server(databases("copy.db"), blobs, home="two")
    assert second.start() is None
    assert "may still be running" in str(second.rejection())
    for _ in range(HEARTBEATS_MIN):
        first.later()
        assert first.rejection() is not None
        second.later()
        assert second.rejection() is not None
    assert "another server" in str(first.rejection())
    assert "another server" in str(second.rejection())


def test_two_new_servers_on_one_empty_location_detect_each_other(databases, blobs: Path) -> None:
    first, second = Server(databases("a.db"), blobs, home="one"), Server(databases("b.db"), blobs, home="two")
    first.start()
    second.start()
    first.put()
    second.put()
    for server in (first, second, first):
        server.later()
    assert "another server" in str(first.rejection())
    assert "another server" in str(second.rejection())


def test_a_server_moved_to_another_machine_may_delete_after_enough_heartbeats(databases, blobs: Path) -> None:
    Server(databases("a.db"), blobs, home="one").start()
    moved = Server(databases("a.db"), blobs, home="two")
    moved.start()
    assert "may still be running" in str(moved.rejection())
    moved.later(HEARTBEATS_MIN)
    assert moved.rejection() is None


def test_blobs_left_by_in_memory_metadata_may_be_deleted(databases, blobs: Path) -> None:
    first = Server(MemoryStore(), blobs)
    first.start()
    first.put()
    second = Server(MemoryStore(), blobs)
    assert (second.start(), second.rejection()) == (None, None)


def test_a_dispute_over_one_backend_refuses_the_adoption_on_all(databases, blobs: Path, tmp_path: Path) -> None:
    server = Server(databases("a.db"), blobs)
    other = LocalStorage(str(tmp_path / "other"))
    server.monitor.add("other", other, "other")
    server.start()
    server.monitor.suspend_everywhere("a recovery")
    other.write_mark(json.dumps(json.loads(other.read_mark() or b"") | {"session": "another"}).encode())
    storage = MultiBackend(server.storage, {"other": other})
    with pytest.raises(S3Error, match="another server uses"):
        adopt_orphans(store_of(server.metadata, storage, runtime.now_ms, Limits(), ownership=server.monitor), OWNER)
    assert server.monitor.why_suspended(MAIN) == "a recovery"


def over_a_foreign_place(databases, blobs: Path, tmp_path: Path) -> tuple[Server, BlobRef]:
    first = Server(databases("a.db"), blobs)
    first.start()
    return Server(databases("b.db"), blobs), first.put()


def with_metadata_in_memory(databases, blobs: Path, tmp_path: Path) -> tuple[Server, BlobRef]:
    first = Server(databases("a.db"), blobs)
    first.start()
    return Server(MemoryStore(), blobs), first.put()


def with_older_metadata(databases, blobs: Path, tmp_path: Path) -> tuple[Server, BlobRef]:
    first = Server(databases("a.db"), blobs)
    first.start()
    databases.close("a.db")
    shutil.copy(tmp_path / "a.db", tmp_path / "backup.db")
    first = Server(databases("a.db"), blobs)
    first.start()
    return Server(databases("backup.db"), blobs), first.put()


def beside_a_copy_of_itself(databases, blobs: Path, tmp_path: Path) -> tuple[Server, BlobRef]:
    first = Server(databases("a.db"), blobs, home="one")
    first.start()
    databases.close("a.db")
    shutil.copy(tmp_path / "a.db", tmp_path / "copy.db")
    second = Server(databases("copy.db"), blobs, home="two")
    second.start()
    first = Server(databases("a.db"), blobs, home="one")
    return second, first.put()


SCENES = (over_a_foreign_place, with_metadata_in_memory, with_older_metadata, beside_a_copy_of_itself)


@pytest.mark.parametrize("scene", SCENES)
@pytest.mark.parametrize("is_trusting", [False, True])
def test_a_foreign_blob_survives_the_sweep_only_with_the_ownership_monitor(
    databases, blobs: Path, tmp_path: Path, scene, is_trusting: bool
) -> None:
    """The mutant trusts every storage location, so its sweep mistakes the blob for an orphan."""
    server, blob = scene(databases, blobs, tmp_path)
    server.start()
    delete_gate = OwnershipMonitor(server.metadata) if is_trusting else server.monitor
    now_ms = runtime.now_ms()
    store = store_of(server.metadata, server.storage, lambda: now_ms, Limits(), ownership=delete_gate)
    store = dataclasses.replace(store, monotonic=lambda: now_ms / 1_000)
    for _ in range(4):
        with contextlib.suppress(S3Error):  # the sweep raises if deletes are suspended
            Sweeper(store, "test").run_once()
        now_ms += 3_000_000
    assert [each.ref for each in server.storage.scan(1 << 60)] == ([] if is_trusting else [blob])


def test_a_renamed_backend_is_rejected(databases, blobs: Path) -> None:
    metadata = databases("a.db")
    metadata.remember_backend("cold")
    cold = Server(metadata, blobs, name="cold")
    cold.start()
    cold.put()
    rejection = Server(metadata, blobs, name="archive").start()
    assert isinstance(rejection, PlaceForeign)
    assert "cold" in rejection.advice
