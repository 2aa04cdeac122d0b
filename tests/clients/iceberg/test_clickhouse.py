"""ClickHouse as the manual's narrow user."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import Client, Lake, rows_of


@pytest.fixture(scope="module")
def clickhouse(lake: Lake, pyiceberg: Client) -> Iterator[Client]:
    with lake.clickhouse(lake.analyst) as client:
        yield client


def test_the_manuals_query_reads_what_pyiceberg_has_written(clickhouse: Client) -> None:
    assert clickhouse(manual.blocks("ClickHouse", "sql")[1]) == [["Lima", 1], ["Oslo", 1]]


def test_only_the_users_tables_are_listed(lake: Lake, clickhouse: Client) -> None:
    """ClickHouse lists every namespace, and fails if one of them is forbidden."""
    with lake.pyiceberg(lake.root) as root:
        root(manual.blocks("PyIceberg", "python")[1].replace("sales", "staff"))
    listed = clickhouse("SHOW TABLES FROM lake")
    assert ["sales.orders"] in listed
    assert ["staff.orders"] not in listed


def test_pyiceberg_reads_what_clickhouse_has_inserted(clickhouse: Client, pyiceberg: Client) -> None:
    pyiceberg("catalog.create_table('sales.inserted', rows.schema).append(rows)")
    clickhouse("INSERT INTO lake.`sales.inserted` SETTINGS allow_insert_into_iceberg = 1 VALUES (3, 'Pune')")
    assert rows_of(pyiceberg, "sales.inserted") == [[1, "Oslo"], [2, "Lima"], [3, "Pune"]]
