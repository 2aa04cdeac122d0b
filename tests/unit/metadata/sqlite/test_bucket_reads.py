"""A lookup returns a version and its bucket as they both were at a single point in time.

That is either the snapshot in which the version was read, or one later moment.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import apsw

from bleepstore.domain.types import NewBucket
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import BUCKET, OWNER


def test_a_lookup_is_repeated_in_a_transaction_if_the_bucket_changes_between_its_reads(tmp_path: Path) -> None:
    store = SqliteStore.from_path(tmp_path / "metadata.db")
    store.migrate()
    store.open()
    try:
        made = store.create_bucket(NewBucket(BUCKET, OWNER, "us-east-1", 1), "op-1")
        asked: list[str] = []

        def interfere(_cursor: object, sql: str, _bindings: Any) -> bool:
            """Set a bucket configuration document just before the bucket is first read."""
            asked.append(sql)
            if "bucket_documents" in sql and len(asked) == 2:
                store.put_document(BUCKET, "policy", "new", "op-2")
            return True

        watch(store, interfere)
        found = store.look_up(BUCKET, "key").bucket
        assert found.documents == {"policy": "new"}
        assert found.generation > made.generation
        assert [sql for sql in asked if sql in ("BEGIN", "COMMIT")] == ["BEGIN", "COMMIT"]
    finally:
        store.close()


def test_an_uncached_bucket_costs_one_extra_statement(tmp_path: Path) -> None:
    store = SqliteStore.from_path(tmp_path / "metadata.db")
    store.migrate()
    store.open()
    try:
        store.create_bucket(NewBucket(BUCKET, OWNER, "us-east-1", 1), "op-1")
        asked: list[str] = []

        def count(_cursor: object, sql: str, _bindings: Any) -> bool:
            asked.append(sql)
            return True

        watch(store, count)
        counts = []
        for _ in range(2):
            asked.clear()
            store.look_up(BUCKET, "key")
            counts.append(len(asked))
        assert counts == [2, 1]
    finally:
        store.close()


def watch(store: SqliteStore, trace: apsw.ExecTracer) -> None:
    """Trace the statements of the connection that serves point reads."""
    assert store._reader is not None
    store.progress()  # the first read after a commit also verifies the log
    connection = store._reader.points.borrow()
    connection.exec_trace = trace
    store._reader.points.give_back(connection)
