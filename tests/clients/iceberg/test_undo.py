"""The manual's command brings back a purged table, and a fork's tables are read-only."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import BUCKET, Client, ClientError, Lake, prefix_of, rows_of, running_lake
from tests.support.commands import command


@pytest.fixture
def lake(tmp_path: Path) -> Iterator[Lake]:
    with running_lake(tmp_path) as running:
        yield running


@pytest.fixture
def pyiceberg(lake: Lake) -> Iterator[Client]:
    with lake.pyiceberg(lake.root) as client:
        yield client


@pytest.mark.parametrize("protection", ["trash", "versioning"])
def test_a_purged_table_comes_back_and_other_tables_stay(lake: Lake, pyiceberg: Client, protection: str) -> None:
    (undrop,) = manual.blocks("Get a dropped table back", "sh")
    if protection == "trash":
        command(lake.server, "admin", "trash", "set", BUCKET, "--keep", "7d")
    else:
        lake.s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    pyiceberg(manual.blocks("PyIceberg", "python")[1])
    pyiceberg("other = catalog.create_table('sales.other', rows.schema)")
    expected, prefix = rows_of(pyiceberg, "sales.orders"), prefix_of(pyiceberg, "sales.orders")
    pyiceberg("catalog.purge_table('sales.orders'); other.append(rows)")
    assert lake.keys(prefix) == set()

    command(lake.server, *shlex.split(undrop)[1:])

    assert rows_of(pyiceberg, "sales.orders") == rows_of(pyiceberg, "sales.other") == expected
    pyiceberg("catalog.load_table('sales.orders').append(rows)")
    assert rows_of(pyiceberg, "sales.orders") == sorted(expected * 2)


def test_a_fork_cannot_change_the_tables_of_its_source(lake: Lake, pyiceberg: Client) -> None:
    pyiceberg(manual.blocks("PyIceberg", "python")[1])
    expected, before = rows_of(pyiceberg, "sales.orders"), lake.keys("")
    command(lake.server, "admin", "buckets", "fork", BUCKET, "trial")
    with lake.pyiceberg(lake.root, warehouse="trial") as fork:
        assert rows_of(fork, "sales.orders") == expected
        for attempt in ("table.append(table.scan().to_arrow())", "catalog.purge_table('sales.orders')"):
            with pytest.raises(ClientError):
                fork(f"table = catalog.load_table('sales.orders'); {attempt}")
    assert lake.keys("") == before


def test_spark_does_not_delete_the_sources_files_to_purge_a_table_in_a_fork(tmp_path: Path) -> None:
    """Spark deletes files itself, and without authentication nothing denies that."""
    with running_lake(tmp_path, "--auth.enabled", "false") as lake, lake.spark(lake.root) as spark:
        spark("CREATE NAMESPACE lake.sales")
        spark("CREATE TABLE lake.sales.orders USING iceberg AS SELECT 1 AS id")
        command(lake.server, "admin", "buckets", "fork", BUCKET, "trial")
        for name, value in (line.split() for line in manual.blocks("Spark", "properties")[0].splitlines()[2:]):
            spark(f"SET {name.replace(BUCKET, 'trial')}={'trial' if value == BUCKET else value}")
        before = lake.keys("")
        for attempt in ("DROP TABLE trial.sales.orders PURGE", "CALL trial.system.remove_orphan_files('sales.orders')"):
            with pytest.raises(ClientError, match="GC is disabled"):
                spark(attempt)
        assert (lake.keys(""), spark("SELECT * FROM trial.sales.orders")) == (before, [[1]])
