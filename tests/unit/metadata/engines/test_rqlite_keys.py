"""Keys that rqlite stored as blobs, because an earlier release sent keys such as x'ab' unescaped."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.domain.types import Content, ListQuery, PartRun, UploadQuery, Versioning, VersionQuery
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene
from tests.contract.patience import lift, set_default
from tests.support.databases import Rqlite
from tests.support.waiting import NEVER_S

pytestmark = pytest.mark.ci


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RqliteClient]:
    lift(monkeypatch, rqlite_client, "DEADLINE_S")
    set_default(monkeypatch, RqliteClient._send, "wait_max_s", NEVER_S)
    with Rqlite.running(tmp_path) as node:
        client = RqliteClient([node.url])
        yield client
        client.close()


@pytest.fixture
def scene(client: RqliteClient) -> Scene:
    store = RqliteStore(client)
    store.migrate()
    return Scene(store)


def store_as_released(client: RqliteClient, key: str, sent: str) -> None:
    """Set the key of `key`'s rows to the value that rqlite derives from the parameter `sent`."""
    named = {"key": key, "sent": sent}
    client.execute([(f"UPDATE {table} SET key = :sent WHERE key = :key", named) for table in ("versions", "uploads")])


def test_migration_recovers_keys_that_were_stored_as_blobs(
    scene: Scene, client: RqliteClient, caplog: pytest.LogCaptureFixture
) -> None:
    """Fails if `migrate` does not call `recover_keys`."""
    bucket = scene.bucket(Versioning.ENABLED)
    ids = [scene.put(bucket, "object").version_id for _ in range(2)]
    scene.delete(bucket, "marker")
    upload_id = scene.upload(bucket, "upload")
    for key, sent in (("object", "X'AB' "), ("marker", "x''"), ("upload", "x'00'")):
        store_as_released(client, key, sent)
    assert not scene.store.list_versions(VersionQuery(bucket)).entries

    scene.store.migrate()

    assert scene.ids(bucket, "x'ab'") == ids[::-1]
    assert [row.is_delete_marker for row in scene.versions(bucket, "x''")] == [True]
    assert [row.key for row in scene.store.list_uploads(UploadQuery(bucket)).entries] == ["x'00'"]
    scene.put_parts(bucket, "x'00'", upload_id, [1])
    scene.complete(bucket, "x'00'", upload_id, [PartRun(1, 1, 5)])
    assert not scene.store.verify()
    assert {vars(record)["key"] for record in caplog.records} == {"x'ab'", "x''", "x'00'"}


def test_key_recovery_does_not_overwrite_an_existing_object(scene: Scene, client: RqliteClient) -> None:
    """Servers of both releases write during a rolling upgrade. Fails without the statement's NOT EXISTS."""
    bucket = scene.bucket()
    older, newer = scene.put_blob(bucket, "older"), scene.put_blob(bucket, "x'ab'")
    store_as_released(client, "older", "x'ab'")

    scene.store.migrate()

    kept, recovered = scene.store.list_current(ListQuery(bucket)).entries
    assert (kept.key, kept.content) == ("x'ab'", Content(blob=newer))
    assert (recovered.key.rpartition("-")[0], recovered.content) == ("x'ab'.recovered", Content(blob=older))
    assert not scene.store.verify()


def test_key_recovery_terminates_even_if_a_blob_key_keeps_reappearing(scene: Scene, client: RqliteClient) -> None:
    """The trigger simulates a server of the earlier release that keeps writing the key."""
    bucket = scene.bucket()
    scene.put(bucket, "older")
    store_as_released(client, "older", "x'ab'")
    back = "UPDATE versions SET key = OLD.key WHERE sequence = OLD.sequence"
    client.execute([(f"CREATE TRIGGER back AFTER UPDATE OF key ON versions BEGIN {back}; END", {})])

    scene.store.migrate()

    assert client.query("SELECT typeof(key) FROM versions", {}) == [["blob"]]
