"""Tests the health check after PostgreSQL has closed all connections, as it does on a restart."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.contract.patience import lift
from tests.support import databases


@pytest.mark.full
def test_a_lost_connection_does_not_fail_the_health_check(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The test is known to fail if the check does not retry on a new connection."""
    with databases.Postgres.running(tmp_path) as server:
        import psycopg

        from bleepstore.metadata.engines import postgres

        lift(monkeypatch, postgres, "CHECK_MAX_S")
        with closing(postgres.PostgresKeyspace(server.url, "health")) as keyspace:
            assert keyspace.check().ok
            with psycopg.connect(server.url) as connection:
                connection.execute(
                    "SELECT pg_terminate_backend(pid, 600000) FROM pg_stat_activity "
                    "WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
                )
            assert keyspace.check().ok
