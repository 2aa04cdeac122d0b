"""DuckDB as the manual's narrow user."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import Client, ClientError, Lake, rows_of
from tests.support.iam_users import iam_of, new_user


@pytest.fixture(scope="module")
def duckdb(lake: Lake, pyiceberg: Client) -> Iterator[Client]:
    with lake.duckdb(lake.analyst) as client:
        yield client


def test_the_manuals_query_reads_what_pyiceberg_has_written(duckdb: Client) -> None:
    assert duckdb(manual.blocks("DuckDB", "sql")[1]) == [["Lima", 1], ["Oslo", 1]]


@pytest.mark.parametrize("version", [2, 3])
def test_rows_are_inserted_updated_merged_and_deleted(duckdb: Client, pyiceberg: Client, version: int) -> None:
    table = f"lake.sales.changed{version}"
    duckdb.script(f"""
        CREATE TABLE {table} WITH ('format-version' = {version}) AS SELECT range AS id, 'old' AS state FROM range(3);
        INSERT INTO {table} VALUES (3, 'inserted');
        UPDATE {table} SET state = 'updated' WHERE id = 2;
        DELETE FROM {table} WHERE id = 1;
        MERGE INTO {table} t USING (SELECT range AS id, 'merged' AS state FROM range(3, 5)) s ON t.id = s.id
        WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT;
    """)
    expected = [[0, "old"], [2, "updated"], [3, "merged"], [4, "merged"]]
    assert duckdb(f"SELECT * FROM {table} ORDER BY id") == expected
    assert rows_of(pyiceberg, f"sales.changed{version}") == expected
    assert pyiceberg(f"catalog.load_table('sales.changed{version}').format_version") == version


def test_a_table_evolves_and_is_renamed_and_dropped(duckdb: Client, pyiceberg: Client) -> None:
    duckdb.script("""
        CREATE TABLE lake.sales.evolved (id bigint, city varchar);
        INSERT INTO lake.sales.evolved VALUES (1, 'Oslo');
        ALTER TABLE lake.sales.evolved ADD COLUMN cents bigint;
        ALTER TABLE lake.sales.evolved SET PARTITIONED BY (city);
        ALTER TABLE lake.sales.evolved RENAME TO renamed;
        INSERT INTO lake.sales.renamed VALUES (2, 'Lima', 5);
    """)
    assert rows_of(pyiceberg, "sales.renamed") == [[1, "Oslo", None], [2, "Lima", 5]]
    duckdb("DROP TABLE lake.sales.renamed")
    assert pyiceberg("[catalog.table_exists(each) for each in ('sales.evolved', 'sales.renamed')]") == [False, False]


def test_the_tables_are_listed(duckdb: Client) -> None:
    assert ["lake", "sales", "orders"] in [row[:3] for row in duckdb("SHOW ALL TABLES")]


def test_a_user_who_may_list_only_one_namespace_can_query_it(lake: Lake, pyiceberg: Client) -> None:
    policy = manual.blocks("Access", "json")[0].replace('".iceberg/*"', '".iceberg/sales/*"')
    with lake.duckdb(new_user(iam_of(lake.server), "narrower", *json.loads(policy)["Statement"])) as duckdb:
        assert duckdb("SHOW ALL TABLES") == []
        assert duckdb("SELECT sum(id) FROM lake.sales.orders") == [[3]]


def test_a_transaction_over_two_tables_changes_neither(duckdb: Client, pyiceberg: Client) -> None:
    duckdb.script("""
        CREATE TABLE lake.sales.one (id bigint);
        CREATE TABLE lake.sales.two (id bigint);
        BEGIN;
        INSERT INTO lake.sales.one VALUES (1);
    """)
    with pytest.raises(ClientError, match="multi-table commit"):
        duckdb("INSERT INTO lake.sales.two VALUES (2)")
    duckdb("ROLLBACK")
    assert [rows_of(pyiceberg, each) for each in ("sales.one", "sales.two")] == [[], []]
