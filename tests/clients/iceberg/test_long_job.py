"""Clients renew their tokens and their tables' credentials."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import rows_of, running_lake

# A token lasts three quarters of this, and Spark renews it in its last tenth. That leaves twelve seconds for a stall.
SESSION_S = 160
# The task waits between reading a row and writing it, until every session from the job's start has ended.
SLOW_QUERY = f"""
    SELECT * FROM lake.sales.orders
    WHERE CASE WHEN id = 1 THEN java_method('java.lang.Thread', 'sleep', (id + {SESSION_S}) * 1000) = 'null' END
"""


def test_jobs_and_idle_clients_outlast_their_sessions(tmp_path: Path) -> None:
    """One job writes an existing table, and one a staged table. They share one wait, because it takes minutes."""
    with (
        running_lake(tmp_path, "--iceberg.session_seconds", str(SESSION_S)) as lake,
        ThreadPoolExecutor() as pool,
        lake.pyiceberg(lake.analyst) as pyiceberg,
        lake.duckdb(lake.analyst) as duckdb,
        lake.clickhouse(lake.analyst) as clickhouse,
        lake.spark(lake.analyst) as inserting,
        lake.spark(lake.analyst) as creating,
    ):
        pyiceberg(manual.blocks("PyIceberg", "python")[1])
        assert duckdb("SELECT count(*) FROM lake.sales.orders") == [[2]]
        assert clickhouse("SELECT sum(id) FROM lake.`sales.orders`") == [[3]]

        inserted = pool.submit(inserting, f"INSERT INTO lake.sales.orders {SLOW_QUERY}")
        creating(f"CREATE TABLE lake.sales.copy USING iceberg AS {SLOW_QUERY} LIMIT 1")
        inserted.result()

        assert rows_of(pyiceberg, "sales.copy") == [[1, "Oslo"]]
        assert duckdb("SELECT id FROM lake.sales.orders ORDER BY id") == [[1], [1], [2]]
        assert clickhouse("SELECT sum(id) FROM lake.`sales.orders`") == [[4]]
