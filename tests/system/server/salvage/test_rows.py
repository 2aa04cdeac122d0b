"""Whatever is damaged, `bleepstore salvage` keeps each row or reports it, and invents none."""

from __future__ import annotations

import os
import shutil
from contextlib import closing
from itertools import chain
from random import Random

import apsw
import pytest

from bleepstore.domain.errors import InternalError
from bleepstore.metadata.sql.schema import MIGRATIONS
from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.cases import for_each
from tests.support.damage import flip
from tests.system.server.salvage.sample import PAGE_BYTES, overwrite, pages_by_kind, query, report_in

pytestmark = pytest.mark.ci

# For each kind of row: the start of a line of the report that names it, and then its values.
NAMED = (
    """SELECT name || '/' || key || ':', sequence, version_id, is_marker, etag, blob, upload_id, attributes, lock, bytes
    FROM versions JOIN buckets ON id = bucket_id LEFT JOIN inline_data USING (sequence)""",
    "SELECT 'bucket ' || name || ':', id, owner_id, versioning, created_ms FROM buckets",
    "SELECT 'bucket ' || name || ':', kind, body FROM bucket_documents JOIN buckets ON id = bucket_id",
    "SELECT kind || ' ' || name || ':', body FROM identities WHERE kind <> 'blocks'",
    """SELECT name || '/' || key || ':', upload_id, parts_count FROM uploads JOIN buckets ON id = bucket_id
    WHERE state = 'open'""",
    "SELECT 'system property ' || name, body FROM notes WHERE name IN ('store', 'identity_key')",
)
CURRENT = "SELECT name || '/' || key, version_id FROM versions JOIN buckets ON id = bucket_id WHERE is_current"
VERSIONS = "SELECT sequence FROM versions"
WITHOUT_ROWS = (
    *("header", "sqlite_schema leaf", "pointer map", "free list", "plan leaf", "bucket_usage leaf"),
    *("versions internal", "inline_data internal", "versions_listed internal", "versions_listed leaf"),
)
WITH_ROWS = (
    *("versions leaf", "inline_data leaf", "inline_data overflow", "buckets leaf", "bucket_documents leaf"),
    *("bucket_documents overflow", "identities leaf", "uploads leaf", "parts leaf", "notes leaf"),
)


def assert_accounted(sample, database):
    report = "\n" + report_in(database.parent)
    for sql in NAMED:
        for name, *_ in set(query(sample.database, sql)) ^ set(query(database, sql)):
            assert f"\n{name}" in report, report
    for name, version_id in set(query(database, CURRENT)) - set(query(sample.database, CURRENT)):
        assert f"\n{name}: " in report, (version_id, report)
    assert query(database, "SELECT sequence FROM plan") >= query(sample.database, "SELECT sequence FROM plan")
    return report.strip()


def lost_versions(sample, database):
    return len(set(query(sample.database, VERSIONS)) - set(query(database, VERSIONS)))


@for_each("kind", WITHOUT_ROWS)
def test_a_page_without_rows_costs_nothing(sample, data_dir, run, kind):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages[kind][0])
    assert "no row is lost" in run("salvage")
    assert assert_accounted(sample, database) == ""


@for_each("kind", WITH_ROWS)
def test_the_rows_of_a_lost_page_are_named(sample, data_dir, run, kind):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages[kind][0])
    run("salvage")
    assert assert_accounted(sample, database)
    assert lost_versions(sample, database) < len(sample.held) / 4


@pytest.mark.full
@pytest.mark.parametrize("with_garbage", [False, True])
def test_every_page_in_turn(sample, data_dir, run, with_garbage):
    for number in sorted(number for numbers in sample.pages.values() for number in numbers):
        database = sample.copy(data_dir)
        overwrite(database, number, with_garbage=with_garbage)
        run("salvage")
        assert_accounted(sample, database)


@pytest.mark.full
@for_each("seed", range(100))
def test_many_pages_at_once_give_a_sound_database(sample, data_dir, run, seed):
    database, random = sample.copy(data_dir), Random(seed)
    count, first = database.stat().st_size // PAGE_BYTES, random.choice([1, random.randrange(1, 100)])
    numbers = range(first, first + random.randrange(2, 60)) if seed % 2 else random.sample(range(1, count), 30)
    overwrite(database, *numbers, with_garbage=seed % 3 == 0)
    run("salvage")
    assert set(query(database, VERSIONS)) <= set(query(sample.database, VERSIONS)) or "may be back" in report_in(
        data_dir
    )
    assert "errors 0" in run("fsck", status=None) or "--storage.adopt" in run("fsck", status=1)
    run("export", data_dir / "export")


def test_rows_are_recognised_without_the_header_the_pointer_map_and_the_roots(sample, data_dir, run):
    database = sample.copy(data_dir)
    roots = sample.pages["versions internal"] + sample.pages["inline_data internal"]
    overwrite(database, 1, 2, *roots, *sample.pages["sqlite_schema leaf"])
    run("salvage")
    assert "deleted versions and delete markers may be back" in report_in(data_dir)
    assert lost_versions(sample, database) == 0
    assert set(query(database, NAMED[3])) == set(query(sample.database, NAMED[3]))


def test_a_truncated_file_keeps_its_first_rows(sample, data_dir, run):
    database = sample.copy(data_dir)
    os.truncate(database, database.stat().st_size * 3 // 4 + 100)
    run("salvage")
    assert "table versions: rows from " in report_in(data_dir)
    assert 0 < lost_versions(sample, database) < len(sample.held) / 2


def test_a_flipped_bit_in_inline_data_costs_one_object_and_its_bytes_are_kept(sample, data_dir, run):
    database = sample.copy(data_dir)
    (bucket, key, _), body = next(each for each in sample.held.items() if len(each[1]) == 600)
    flip(database, database.read_bytes().index(body))
    run("salvage")
    assert assert_accounted(sample, database).startswith(f"{bucket}/{key}: the current version null is lost")
    assert lost_versions(sample, database) == 1
    assert [each.read_bytes()[1:] for each in data_dir.glob("*.salvage-*/data/*")] == [body[1:]]


def test_a_lost_delete_marker_is_named_with_the_version_that_it_hid(sample, data_dir, run):
    database = sample.copy(data_dir)
    with closing(open_writer(str(database), "normal")) as connection:
        connection.execute("UPDATE versions SET attributes = json_array(hex(zeroblob(3000))) WHERE is_marker")
    overwrite(database, *(n for (n,) in query(database, "SELECT pageno FROM dbstat WHERE name = 'versions' AND path LIKE '%+%'")))  # fmt: skip
    assert run("salvage").splitlines()[0].endswith("is current again"), "what may be exposed comes first"
    assert "versioned/in/blob/deleted: the delete marker is lost" in report_in(data_dir)
    assert "versioned/in/blob/deleted: the older version " in report_in(data_dir)


def test_garbage_in_a_free_page_is_damage_until_it_is_salvaged(sample, data_dir, run, tmp_path):
    overwrite(sample.copy(data_dir), sample.pages["free"][0], with_garbage=True)
    assert "`bleepstore salvage`" in run("backup", tmp_path / "backup", status=1)
    assert "`bleepstore salvage`" in run("fsck", "--quick", status=1)
    assert "no row is lost" in run("salvage")
    run("backup", tmp_path / "backup")


def test_zeros_at_the_end_of_a_policy_are_damage_although_their_checksum_is_correct(sample, data_dir, run):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages["bucket_documents overflow"][-1])
    with closing(SqliteStore(str(database))) as store:
        store.open()
        assert store.verify()[0].endswith("a row of bucket_documents ends in zeros")
        with pytest.raises(InternalError, match="`bleepstore salvage`"):
            store.bucket("versioned")
    assert "bucket versioned: its policy is lost" in run("salvage")


def test_a_file_of_an_earlier_schema_is_salvaged_into_the_current_one(data_dir, run):
    database = data_dir / "metadata.db"
    migrate(str(database), MIGRATIONS[:1])
    with closing(apsw.Connection(str(database))) as connection:
        connection.execute("""
            INSERT INTO buckets VALUES (1, 'old', 'owner', 'us-east-1', 0, '', 1); UPDATE plan SET sequence = 2;
            INSERT INTO versions (sequence, bucket_id, key, version_id, is_current, is_marker, owner_id, modified_ms,
                size_bytes, etag, is_inline, blob) VALUES (2, 1, 'key', 'null', 1, 0, 'owner', 0, 5, 'etag', 0, 'blob')
        """)
    assert "is not damaged" in run("salvage")
    overwrite(database, *query(database, "SELECT rootpage FROM sqlite_schema WHERE name = 'versions_by_key'")[0])
    assert "no row is lost" in run("salvage")
    assert query(
        database, "SELECT key, size_bytes FROM versions UNION ALL SELECT user_id, size_bytes FROM user_usage"
    ) == [("key", 5), ("owner", 5)]


def test_the_commits_in_the_log_are_salvaged_even_if_sqlite_cannot_open_the_file(sample, data_dir, run, tmp_path):
    running = sample.copy(tmp_path / "running")
    with closing(open_writer(str(running), "normal")) as connection:
        for number in range(3):
            connection.execute("INSERT INTO identities VALUES ('user', ?, '{}')", (f"logged-{number}",))
        shutil.copytree(running.parent, tmp_path / "killed")
    for cut_bytes, users in ((None, 3), (-3 * PAGE_BYTES, 1)):
        shutil.rmtree(data_dir, ignore_errors=True)
        database, log = shutil.copytree(tmp_path / "killed", data_dir) / "metadata.db", data_dir / "metadata.db-wal"
        overwrite(database, 1)
        if cut_bytes:
            flip(log, cut_bytes)
        damaged = {each.name: each.read_bytes() for each in (database, log)}
        assert ("write-ahead log: it is damaged" in run("salvage")) == bool(cut_bytes)
        assert query(database, "SELECT count(*) FROM identities WHERE name LIKE 'logged-%'") == [(users,)]
        assert {each.name: each.read_bytes() for each in data_dir.glob("*.salvage-*/metadata.db*")} == damaged


@pytest.mark.full
@for_each("kind", [*WITH_ROWS, "header", "versions internal"])
def test_a_file_without_checksums_or_a_pointer_map_is_salvaged_too(sample, data_dir, run, kind):
    database = sample.copy(data_dir)
    database.unlink()
    with closing(apsw.Connection(str(database))) as plain:
        plain.execute(";".join(chain.from_iterable(MIGRATIONS)) + f"; PRAGMA user_version = {len(MIGRATIONS)}")
        plain.execute("DELETE FROM plan; ATTACH ? AS sample", (str(shutil.copy(sample.database, data_dir / "old")),))
        for (table,) in plain.execute("SELECT name FROM main.sqlite_schema WHERE type = 'table'").fetchall():
            plain.execute(f"INSERT INTO main.{table} SELECT * FROM sample.{table}")
    overwrite(database, pages_by_kind(database)[kind][0], with_garbage=True)
    run("salvage")
    assert_accounted(sample, database)
