"""SQLite stores each annotation payload once, and deletes it with the last annotation that refers to it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import InternalError
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.metadata.annotations import annotate
from tests.contract.metadata.scene import Scene
from tests.support.waiting import PATIENCE_S


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    store = SqliteStore(str(tmp_path / "metadata.db"))
    store.migrate()
    store.open()
    yield store
    store.close()


def payloads(store: SqliteStore) -> int:
    reader = apsw.Connection(store.path, flags=apsw.SQLITE_OPEN_READONLY)
    try:
        return int(reader.execute("SELECT count(*) FROM annotation_payloads").get)
    finally:
        reader.close()


def test_copies_share_a_payload(store: SqliteStore) -> None:
    scene = Scene(store)
    bucket = scene.bucket()
    scene.put(bucket, "k")
    source = scene.current(bucket, "k")
    assert source is not None
    annotate(scene, source, "a")
    store.publish_annotated(scene.new(bucket, "copy"), None, scene.op(), source)
    assert payloads(store) == 1
    annotate(scene, source, "a", b"other")
    assert payloads(store) == 2
    store.delete_annotation(source, "a", 1, scene.op())
    assert payloads(store) == 1
    scene.delete(bucket, "copy")
    assert payloads(store) == 1
    while store.drop_annotations(1):
        pass
    assert payloads(store) == 0
    assert store.verify() == []


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        ("DELETE FROM annotation_payloads", "annotation a of version {} has lost its text"),
        ("INSERT INTO annotation_payloads (id, bytes) VALUES (77, 'x')", "the text 77 belongs to no annotation"),
    ],
)
def test_fsck_reports_missing_and_orphaned_annotation_payloads(store: SqliteStore, damage: str, problem: str) -> None:
    scene = Scene(store)
    bucket = scene.bucket()
    scene.put(bucket, "k")
    version = scene.current(bucket, "k")
    assert version is not None
    annotate(scene, version, "a")
    assert store.verify() == []
    writer = apsw.Connection(store.path)
    writer.set_busy_timeout(int(PATIENCE_S * 1_000))
    writer.execute(damage)
    writer.close()
    assert store.verify() == [problem.format(version.sequence)]
    if damage.startswith("DELETE"):
        with pytest.raises(InternalError, match="lost"):
            store.annotation(version, "a")
