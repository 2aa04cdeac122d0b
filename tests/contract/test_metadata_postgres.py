"""Runs the metadata contract on PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.contract.keyed import KeyedContract, Make
from tests.contract.patience import lift, set_default
from tests.contract.suites import CheapCasesInCi
from tests.support import databases
from tests.support.waiting import NEVER_S


@pytest.fixture(scope="session")
def postgres(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with databases.Postgres.running(tmp_path_factory.mktemp("postgres")) as server:
        yield server.url


class TestPostgres(CheapCasesInCi, KeyedContract):
    @pytest.fixture
    def make(self, postgres: str, monkeypatch: pytest.MonkeyPatch) -> Make:
        import psycopg

        from bleepstore.metadata.engines import postgres as engine, postgres_pool
        from bleepstore.metadata.engines.postgres import INLINE_MAX_BYTES, PostgresKeyspace, PostgresStore

        lift(monkeypatch, engine, "FREE_MAX_S", "CHECK_MAX_S")
        lift(monkeypatch, postgres_pool, "CONNECT_MAX_S")
        set_default(monkeypatch, postgres_pool.Pool.__init__, "reply_max_s", NEVER_S)
        monkeypatch.setattr(postgres_pool, "_SETTINGS", f"{postgres_pool._SETTINGS} SET lock_timeout = 0;")
        with psycopg.connect(postgres) as connection:
            connection.execute("DROP SCHEMA IF EXISTS contract CASCADE")
        return lambda: PostgresStore(PostgresKeyspace(postgres, "contract"), inline_max_bytes=INLINE_MAX_BYTES)
