"""The size that an open upload's row holds: rows of earlier releases, damage, and the cost of a part."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.types import Upload, Versioning
from bleepstore.metadata.sql import params, quotas, uploads
from bleepstore.metadata.sql.execution import Request, execute
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.metadata.quotas import write
from tests.contract.metadata.reservations import Limited, each_quota
from tests.contract.metadata.scene import Scene
from tests.unit.metadata.sqlite.scenarios import made_store

# What the releases before 0.37 do to add a part.
OLD_PUT_PART = """
UPDATE uploads SET revision = revision + 1, parts_count = parts_count + 1 WHERE upload_id = :id;
INSERT INTO parts (upload_id, number, size_bytes, etag, modified_ms, blob) VALUES (:id, :number, :size, 'e', 1, :number)
"""


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    store = made_store(tmp_path)
    store.open()
    yield store
    store.close()


@pytest.fixture
def connection(store: SqliteStore) -> Iterator[apsw.Connection]:
    with closing(apsw.Connection(store.path)) as opened:
        opened.set_busy_timeout(60_000)
        yield opened


@each_quota
def test_parts_of_an_earlier_release_count(store: SqliteStore, connection: apsw.Connection, whose: str) -> None:
    limited = Limited.to(100, Scene(store), whose)
    upload = limited.begin("k")
    connection.execute(OLD_PUT_PART, {"id": upload.upload_id, "number": 1, "size": 10})
    limited.add(upload, 2, 20)
    connection.execute(OLD_PUT_PART, {"id": upload.upload_id, "number": 3, "size": 40})
    assert limited.taken() == (0, 70)
    with limited.refuses():
        limited.write("object", 31)
    with limited.refuses():
        limited.add(upload, 4, 31)
    limited.add(upload, 4, 30)
    assert store.usage(0).upload_bytes == 100
    assert store.verify() == []


def test_verify_finds_a_wrong_size(store: SqliteStore, connection: apsw.Connection) -> None:
    upload = Limited.to(100, Scene(store), "bucket").begin("k", 30)
    connection.execute("UPDATE parts SET size_bytes = 31")
    assert store.verify() == [f"upload {upload.upload_id} counts 30 bytes"]


def steps_for_part(connection: apsw.Connection, scene: Scene, upload: Upload) -> int:
    """Return how many instructions SQLite runs to add a part, which is then rolled back."""
    steps: list[None] = []
    named = params.of_part(upload.bucket, upload.key, upload.upload_id, scene.part(9_999, 1))
    connection.execute("BEGIN IMMEDIATE")
    for _ in range(2):  # the first run also counts the compilation
        steps.clear()
        connection.execute("SAVEPOINT part")
        connection.set_progress_handler(lambda: bool(steps.append(None)), 1)  # type: ignore[func-returns-value]
        execute(connection, Request(uploads.PUT_PART, {**named, "is_checked": 1}), False, 1)
        connection.set_progress_handler(None)
        connection.execute("ROLLBACK TO part")
    connection.execute("ROLLBACK")
    return len(steps)


@each_quota
def test_a_part_reads_no_other_part_and_without_a_quota_no_other_upload(
    store: SqliteStore, connection: apsw.Connection, whose: str
) -> None:
    limited = Limited.to(1_000, scene := Scene(store), whose)
    upload = limited.begin("k", 1)
    first = steps_for_part(connection, scene, upload)
    for number in range(2, 12):
        limited.add(upload, number, 1)
    assert steps_for_part(connection, scene, upload) == first
    limited.limit(None)
    alone = steps_for_part(connection, scene, upload)
    limited.begin("other", 1)
    assert steps_for_part(connection, scene, upload) == alone < first


def test_a_page_of_noncurrent_versions_may_end_within_a_key(
    store: SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quotas, "NONCURRENT_PAGE", 2)
    bucket = (scene := Scene(store)).bucket(Versioning.ENABLED)
    for power, key in enumerate("aaaabbb"):
        write(scene, bucket, key, 1 << power, ROOT_ID)
    assert store.noncurrent_bytes(store.bucket(bucket)) == 1 + 2 + 4 + 16 + 32
