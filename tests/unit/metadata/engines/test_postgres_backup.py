"""Snapshots of the metadata move between PostgreSQL and SQLite, and lose nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.errors import BucketReadOnly, ServiceUnavailable
from bleepstore.domain.renames import Token
from bleepstore.domain.types import Content, PartRun
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.lifecycle import Reminder
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.metadata import appending, exchange, guards, replicas
from tests.contract.metadata.renaming import rename
from tests.contract.metadata.scene import Scene, inline
from tests.support.databases import Database, Postgres
from tests.unit.metadata.engines.keyspaces import patient, server

__all__ = ["patient", "server"]  # fixtures

pytestmark = [
    pytest.mark.full,
    pytest.mark.usefixtures("patient"),
    pytest.mark.parametrize("server", [Postgres], indirect=True),
]

Make = Callable[[str, str], MetadataStore]
TOKEN = Token("a token", "digest")


@pytest.fixture
def make(server: Database, tmp_path: Path) -> Iterator[Make]:
    """Provide a function that takes an engine and a name, and returns a store that is not open yet."""
    with ExitStack() as stack:
        from bleepstore.metadata.engines.postgres import PostgresKeyspace, PostgresStore

        def make(engine: str, name: str) -> MetadataStore:
            store: MetadataStore = SqliteStore(str(tmp_path / name / "metadata.db"))
            if engine == "postgres":
                store = PostgresStore(PostgresKeyspace(server.url, name), inline_max_bytes=4_096)
            stack.callback(store.close)
            return store

        yield make


def opened(store: MetadataStore) -> MetadataStore:
    store.migrate()
    store.open()
    return store


def snapshot(store: MetadataStore, folder: Path, progress: Callable[[float], object] = bool) -> list[bytes]:
    with store.copy(str(folder / "copy"), progress) as copy:
        return list(copy.pieces(1 << 20))


def fill(scene: Scene) -> None:
    """Add to `exchange.fill` what an export leaves out, and every kind of garbage."""
    store = scene.store
    store.register_consumer("feed")
    exchange.fill(scene)
    replicas.add(scene, replicas.replica("versions", 1), replicas.replica("versions", 2, replicas.MARKER))
    bucket, gone = scene.bucket(name="more"), scene.bucket()
    scene.put(bucket, "grown")
    store.append(appending.appending(scene, bucket, "grown", appending.begin(scene, bucket, "grown"), 2), scene.op())
    scene.put(bucket, "old name", inline(b""))
    rename(scene, bucket, "old name", "new name", token=TOKEN)
    store.remind(store.bucket(bucket), [Reminder(5, "a\0b")])
    scene.put(bucket, "shared", Content(scene.put_blob(gone, "shared")))
    scene.put(bucket, "shared parts", Content(manifest=scene.multipart(gone, "parts")[0]))
    scene.multipart(gone, "unshared")
    for key in ("shared", "parts", "unshared"):
        scene.delete(gone, key)
    scene.put_parts(gone, "open", scene.upload(gone, "open"), [1, 2])
    scene.delete_bucket(gone)
    for _ in range(2):
        scene.put(bucket, "replaced")
    scene.put_parts(bucket, "unlisted", scene.upload(bucket, "unlisted", "unlisted"), [1, 2])
    scene.complete(bucket, "unlisted", "unlisted", [PartRun(1, 1, 5)])
    scene.put_parts(bucket, "aborted", scene.upload(bucket, "aborted", "aborted"), range(1, 31))
    store.abort_upload(bucket, "aborted", "aborted", scene.op(), scene.now_ms)
    (aborted,) = (each for each in store.garbage(scene.later(), 100) if each.ref == "aborted")
    assert store.condemn(aborted.id, scene.now_ms)  # the sweep is interrupted here


def use(store: MetadataStore) -> dict[str, Any]:
    """Read the store, change it and sweep it. Return everything that this shows."""
    scene = Scene(store)
    scene._numbers = iter(range(10_000, 20_000))
    seen: dict[str, Any] = {
        "export": exchange.export(store),
        "usage": (store.usage(10), store.user_quota(exchange.USER)),
        "reminders": list(store.reminders(store.bucket("more"), 10, 10)),
        "repeated rename": rename(scene, "more", "old name", "new name", token=TOKEN).modified_ms,
    }
    scene.later(60_000)
    seen["garbage"] = scene.sweep()
    for key in ("grown", "shared", "shared parts", "unlisted"):
        scene.put("more", key, inline(b"new"))
    scene.put(scene.bucket(), "k")
    scene.put("versions", "k")
    seen["versions"] = scene.ids("versions", "k")
    seen["freed"] = scene.sweep()
    seen["changes"] = sorted(each.op_id for each in store.changes(store.register_consumer("feed"), 1_000))
    seen["later usage"] = store.usage(10)
    return seen


@pytest.mark.parametrize("engines", [("postgres", "sqlite"), ("sqlite", "postgres"), ("postgres", "postgres")], ids=str)
def test_a_restored_store_behaves_like_the_original(make: Make, engines: tuple[str, str], tmp_path: Path) -> None:
    source, target = opened(make(engines[0], "source")), make(engines[1], "target")
    fill(Scene(source))
    target.restore(snapshot(source, tmp_path))
    assert list(opened(target).verify()) == []
    expected = use(source)
    assert all(expected.values())
    assert use(target) == expected
    assert list(target.verify()) == []


def test_a_snapshot_has_none_of_the_writes_that_are_made_during_the_copy(make: Make, tmp_path: Path) -> None:
    scene, target = Scene(opened(make("postgres", "source"))), make("sqlite", "target")
    exchange.fill(scene)
    before = exchange.export(scene.store)
    target.restore(snapshot(scene.store, tmp_path, lambda _: scene.put("versions", "k", inline(b"later"))))
    assert exchange.export(opened(target)) == before != exchange.export(scene.store)


@pytest.mark.parametrize("change", [Scene.bucket, exchange.fill])
def test_a_store_with_data_is_not_replaced(make: Make, change: Callable[[Scene], object], tmp_path: Path) -> None:
    store = opened(make("postgres", "used"))
    pieces = snapshot(store, tmp_path)
    change(Scene(store))
    before = exchange.export(store)
    with pytest.raises(ServiceUnavailable, match="has buckets or users already"):
        store.restore(pieces)
    assert exchange.export(store) == before


@pytest.mark.parametrize("engines", [("postgres", "sqlite"), ("sqlite", "postgres")], ids=str)
def test_a_restored_bucket_keeps_its_origin(make: Make, engines: tuple[str, str], tmp_path: Path) -> None:
    scene, target = Scene(opened(make(engines[0], "source"))), make(engines[1], "target")
    bucket = guards.attached(scene)
    target.restore(snapshot(scene.store, tmp_path))
    scene.store = opened(target)
    assert list(target.verify()) == []
    assert list(target.configured("origin", "", 10)) == [bucket]
    with pytest.raises(BucketReadOnly):
        scene.put(bucket, "k")
    guards.publish(scene, guards.guarded(scene, bucket))
    assert scene.sweep() == [guards.ORIGIN_REF]
