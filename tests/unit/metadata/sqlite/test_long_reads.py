"""A check of the whole database does not make the writers fail, and finds the same on its copy."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Content, NewBucket, NewVersion
from bleepstore.metadata.sql import verify
from bleepstore.metadata.sqlite import long_reads
from bleepstore.metadata.sqlite.space import DiskSpace
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.stores import OWNER, opened

pytestmark = pytest.mark.ci

# It stands for the check of a huge database: it ends only if it runs on a copy.
ENDLESS = """
WITH RECURSIVE n(i) AS (
    SELECT sequence FROM plan UNION ALL SELECT i FROM n WHERE (SELECT file FROM pragma_database_list) = :live
) SELECT count(*) FROM n
"""


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    with closing(opened(tmp_path / "metadata.db")) as made:
        made.create_bucket(NewBucket("bucket", OWNER, "us-east-1", 1), "op")
        yield made


def check_under_load(store: SqliteStore, meanwhile: Callable[[], object] = str) -> list[str]:
    """Write until the log has passed three quarters of its limit. Then wait for a check that may have stalled."""

    def check(read):
        read(ENDLESS, {"live": store.path})
        meanwhile()
        return verify.problems(read)

    limit_bytes, content = (
        DiskSpace(store.path, 0).bounds.wal_limit_bytes,
        Content(is_inline=True, inline=bytes(60_000)),
    )
    with ThreadPoolExecutor(1) as pool:
        checked = pool.submit(long_reads.sparing_writers(check, store.path, 0), None)
        for number in count():
            if checked.done() or store.file_bytes()["wal"] > limit_bytes * 3 // 4:
                break
            new = NewVersion("bucket", f"k{number}", "v", OWNER, 1, 60_000, "0" * 32, content)
            store.publish(new, None, f"op-{number}")
        return checked.result()


def test_a_long_statement_moves_to_a_copy_that_has_no_name(store: SqliteStore, tmp_path: Path) -> None:
    abandoned, other = (tmp_path / f"{long_reads.COPY_PREFIX}{name}" for name in ("abandoned", "other"))
    abandoned.touch(), other.touch()
    os.utime(abandoned, (0, 0))
    seen = []
    assert check_under_load(store, lambda: seen.extend(tmp_path.glob(f"{long_reads.COPY_PREFIX}*"))) == []
    assert seen == [other]


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        ("UPDATE bucket_usage SET objects = objects + 1", "the usage counters of bucket bucket are wrong"),
        (
            "CREATE TABLE t (a); INSERT INTO t VALUES (1); PRAGMA writable_schema = ON;"
            "DELETE FROM sqlite_schema WHERE name = 't'",
            "never used",
        ),
    ],
)
def test_problems_are_found_on_the_copy(store: SqliteStore, damage: str, message: str) -> None:
    with closing(apsw.Connection(store.path)) as connection:
        version = connection.pragma("schema_version")  # with another, the writer would take the file for a replacement
        connection.execute(f"BEGIN; {damage}; PRAGMA schema_version = {version}; COMMIT").fetchall()
    assert any(message in each for each in check_under_load(store))


def test_a_copy_that_cannot_be_made_is_not_reported_as_damage(
    store: SqliteStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SQLITE_TMPDIR", str(tmp_path / "absent"))
    with pytest.raises(ServiceUnavailable, match="too busy to be checked in place"):
        check_under_load(store)


def test_a_bucket_that_is_deleted_during_the_check_is_not_miscounted(store: SqliteStore) -> None:
    with closing(apsw.Connection(store.path)) as connection:

        def read(sql, named):
            if "id" in named:
                store.delete_bucket("bucket", "delete", 2)
            return connection.execute(sql, named).fetchall()

        assert verify.problems(read) == []
