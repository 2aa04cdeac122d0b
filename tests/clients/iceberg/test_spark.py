"""Spark as the manual's narrow user, and the other clients on the tables that it writes."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator

import pytest

from tests.api.s3 import raw
from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import BUCKET, PROGRAMS, Client, ClientError, Lake, prefix_of, rows_of

MERGE_ON_READ = ", ".join(f"'write.{each}.mode' = 'merge-on-read'" for each in ("delete", "update", "merge"))


@pytest.fixture(scope="module")
def spark(lake: Lake, pyiceberg: Client) -> Iterator[Client]:
    with lake.spark(lake.analyst) as client:
        client("USE lake.sales")
        yield client


def test_the_manual_names_the_tested_libraries() -> None:
    pinned = r"<groupId>(org.*)</groupId>\s*<artifactId>(.*)</artifactId>\s*<version>(.*)</version>"
    libraries = ",".join(map(":".join, re.findall(pinned, (PROGRAMS / "spark/pom.xml").read_text())))
    assert manual.blocks("Spark", "properties")[0].split()[:2] == ["spark.jars.packages", libraries]


@pytest.mark.parametrize("version", [2, 3])
def test_all_clients_read_what_spark_has_merged_updated_and_deleted(
    lake: Lake, spark: Client, pyiceberg: Client, version: int
) -> None:
    """Format 2 records the changes in delete files, and format 3 in deletion vectors."""
    table = f"changed{version}"
    spark.script(f"""
        CREATE TABLE {table} USING iceberg TBLPROPERTIES ('format-version' = {version}, {MERGE_ON_READ})
        AS SELECT id, 'old' AS state FROM range(0, 4, 1, 1);
        MERGE INTO {table} t USING (SELECT id, 'merged' AS state FROM range(3, 5)) s ON t.id = s.id
        WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *;
        UPDATE {table} SET state = 'updated' WHERE id = 2;
        DELETE FROM {table} WHERE id = 1;
    """)
    expected = [[0, "old"], [2, "updated"], [3, "merged"], [4, "merged"]]
    assert spark(f"SELECT * FROM {table} ORDER BY id") == expected
    formats = spark(f"SELECT DISTINCT file_format FROM lake.sales.{table}.delete_files")
    assert formats == [["PUFFIN" if version == 3 else "PARQUET"]]
    assert rows_of(pyiceberg, f"sales.{table}") == expected
    with lake.duckdb(lake.analyst) as duckdb:
        assert duckdb(f"SELECT * FROM lake.sales.{table} ORDER BY id") == expected
    with lake.clickhouse(lake.analyst) as clickhouse:
        assert clickhouse(f"SELECT * FROM lake.`sales.{table}` ORDER BY id") == expected


def test_spark_changes_a_table_that_duckdb_has_written(lake: Lake, spark: Client) -> None:
    with lake.duckdb(lake.analyst) as duckdb:
        duckdb("CREATE TABLE lake.sales.ducks AS SELECT range AS id FROM range(3)")
        duckdb("DELETE FROM lake.sales.ducks WHERE id = 1")
        spark("INSERT INTO ducks SELECT id + 10 FROM ducks")
        assert duckdb("SELECT id FROM lake.sales.ducks ORDER BY id") == [[0], [2], [10], [12]]


def test_names_have_blanks_and_other_alphabets(lake: Lake, spark: Client) -> None:
    spark("CREATE NAMESPACE lake.sales.`größe 東京`")
    spark("CREATE TABLE lake.sales.`größe 東京`.`a b+c` USING iceberg AS SELECT 1 AS id")
    assert [row[1] for row in spark("SHOW TABLES IN lake.sales.`größe 東京`")] == ["a b+c"]
    with lake.duckdb(lake.analyst) as duckdb:
        assert duckdb('SELECT * FROM lake."sales.größe 東京"."a b+c"') == [[1]]


def test_a_table_is_upgraded_from_format_1_to_3(spark: Client) -> None:
    spark("CREATE TABLE upgraded USING iceberg TBLPROPERTIES ('format-version' = 1) AS SELECT 1 AS id")
    for version in (2, 3):
        spark(f"ALTER TABLE upgraded SET TBLPROPERTIES ('format-version' = {version})")
        spark(f"INSERT INTO upgraded VALUES ({version})")
    spark("INSERT INTO upgraded VALUES (4)")
    assert spark("SELECT id FROM upgraded ORDER BY id") == [[1], [2], [3], [4]]
    assert spark("SELECT count(DISTINCT _row_id) FROM upgraded") == [[4]]


def test_the_schema_partitions_and_order_evolve(spark: Client) -> None:
    spark.script("""
        CREATE TABLE evolved (id int, city string, note string) USING iceberg PARTITIONED BY (city);
        INSERT INTO evolved VALUES (1, 'São Paulo', 'a');
        ALTER TABLE evolved ADD COLUMN price struct<cents: bigint, tags: array<string>>;
        ALTER TABLE evolved DROP COLUMN note;
        ALTER TABLE evolved ALTER COLUMN id TYPE bigint;
        ALTER TABLE evolved REPLACE PARTITION FIELD city WITH bucket(4, id);
        ALTER TABLE evolved RENAME COLUMN city TO town;
        ALTER TABLE evolved WRITE ORDERED BY town;
        INSERT INTO evolved VALUES (2, 'Lima', struct(5, array('x')));
    """)
    assert spark("SELECT * FROM evolved ORDER BY id") == [[1, "São Paulo", None], [2, "Lima", [5, ["x"]]]]
    assert spark("SELECT spec_id FROM lake.sales.evolved.files ORDER BY spec_id") == [[0], [1]]


def test_a_replaced_table_keeps_its_tags_and_branches(spark: Client) -> None:
    spark.script("""
        CREATE TABLE replaced USING iceberg AS SELECT 1 AS id;
        ALTER TABLE replaced CREATE TAG first;
        ALTER TABLE replaced CREATE BRANCH trial;
        INSERT INTO lake.sales.replaced.branch_trial VALUES (2);
        REPLACE TABLE replaced USING iceberg AS SELECT 3 AS id;
    """)
    for ref, expected in {"first": [[1]], "trial": [[1], [2]], "main": [[3]]}.items():
        assert spark(f"SELECT id FROM replaced VERSION AS OF '{ref}' ORDER BY id") == expected


def test_a_failed_create_table_as_leaves_no_table(spark: Client) -> None:
    with pytest.raises(ClientError, match="on purpose"):
        spark("CREATE TABLE failed USING iceberg AS SELECT id FROM range(2) WHERE raise_error('on purpose') IS NULL")
    assert spark("SHOW TABLES LIKE 'failed'") == []


def test_a_view_is_replaced_renamed_and_dropped(spark: Client) -> None:
    spark("CREATE TABLE viewed USING iceberg AS SELECT id FROM range(3)")
    spark("CREATE VIEW few AS SELECT id FROM viewed WHERE id = 0")
    assert spark("SELECT * FROM few") == [[0]]
    spark("CREATE OR REPLACE VIEW few AS SELECT id FROM viewed WHERE id = 2")
    spark("ALTER VIEW few RENAME TO lake.sales.last")
    assert spark("SELECT * FROM last") == [[2]]
    assert [row[1] for row in spark("SHOW VIEWS")] == ["last"]
    assert spark("SHOW TABLES LIKE 'last'") == []
    spark("DROP VIEW last")
    assert spark("SHOW VIEWS") == []


def test_a_renamed_table_is_written_and_purged(lake: Lake, spark: Client, pyiceberg: Client) -> None:
    spark.script("""
        CREATE NAMESPACE lake.sales.archive;
        CREATE TABLE before USING iceberg AS SELECT 1 AS id;
        ALTER TABLE before RENAME TO sales.archive.after;
        INSERT INTO lake.sales.archive.after VALUES (2);
    """)
    assert rows_of(pyiceberg, "sales.archive.after") == [[1], [2]]
    prefix = prefix_of(pyiceberg, "sales.archive.after")
    assert prefix.startswith("sales/before-")
    spark("DROP TABLE lake.sales.archive.after PURGE")
    assert lake.keys(prefix) == set()
    spark("DROP NAMESPACE lake.sales.archive")


def test_the_manuals_upkeep_compacts_expires_and_removes_orphans(lake: Lake, spark: Client, pyiceberg: Client) -> None:
    for number in range(3, 15):
        pyiceberg(f"catalog.load_table('sales.orders').append(pa.table({{'id': [{number}], 'city': ['Pune']}}))")
    expected, prefix = rows_of(pyiceberg, "sales.orders"), prefix_of(pyiceberg, "sales.orders")
    old_orphan, new_orphan = f"{prefix}data/old.parquet", f"{prefix}data/new.parquet"
    put_long_ago(lake, old_orphan)
    lake.s3.put_object(Bucket=BUCKET, Key=new_orphan, Body=b"a running job may still commit this")
    before = lake.keys(f"{prefix}data/")

    spark.script(manual.blocks("Compact and expire", "sql")[0])
    assert spark("SELECT count(*) FROM lake.sales.orders.files") == [[1]]
    assert before - lake.keys(f"{prefix}data/") == {old_orphan}

    # By default, snapshots are kept for days.
    spark("CALL lake.system.expire_snapshots(table => 'sales.orders', older_than => TIMESTAMP '2200-01-01')")
    assert before & lake.keys(f"{prefix}data/") == {new_orphan}
    assert rows_of(pyiceberg, "sales.orders") == expected


def put_long_ago(lake: Lake, key: str) -> None:
    """Store an empty object as a replica, because only a replica can choose its time."""
    headers = {
        "x-minio-source-replication-request": "true",
        "x-amz-replication-status": "REPLICA",
        "x-minio-source-mtime": "2020-01-01T00:00:00Z",
        "x-minio-source-etag": hashlib.md5(b"").hexdigest(),
    }
    reply = raw.request(lake.server, "PUT", f"/{BUCKET}/{key}?versionId=null", b"", headers)
    assert reply.status == 200, reply.body
