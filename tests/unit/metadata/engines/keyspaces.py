"""Opens the keyspaces of Redis, PostgreSQL and the `local` engine, and runs their databases."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.metadata.engines.jsonl import LinesKeyspace
from bleepstore.metadata.kv.keyspace import Keyspace
from tests.support.databases import Database, Postgres, Redis
from tests.support.waiting import NEVER_S, PATIENCE_S

S = b"scope"
REDIS, POSTGRES = pytest.param(Redis, marks=pytest.mark.full), pytest.param(Postgres, marks=pytest.mark.ci)


@pytest.fixture(params=[REDIS, POSTGRES])
def server(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    with request.param.running(tmp_path) as server:
        yield server


@pytest.fixture
def patient(server: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the engine wait for as long as the database takes."""
    engine = f"bleepstore.metadata.engines.{type(server).__name__.lower()}"
    monkeypatch.setattr(f"{engine}.UNKNOWN_MAX_S", NEVER_S)
    monkeypatch.setattr(f"{engine}.CHECK_MAX_S", int(PATIENCE_S))
    if isinstance(server, Redis):
        monkeypatch.setattr(f"{engine}.REPLY_MAX_S", PATIENCE_S)
    else:
        monkeypatch.setattr(f"{engine}.FREE_MAX_S", NEVER_S)
        monkeypatch.setattr(f"{engine}_pool.CONNECT_MAX_S", int(PATIENCE_S))
        monkeypatch.setattr(f"{engine}_pool.Pool.__init__.__defaults__", (int(PATIENCE_S),))


def keyspace_of(server: Database, place: str = "", *, requires_persistence: bool = True) -> Keyspace:
    if isinstance(server, Redis):
        from bleepstore.metadata.engines.redis import RedisKeyspace

        return RedisKeyspace(server.url, place, requires_persistence=requires_persistence)
    from bleepstore.metadata.engines.postgres import PostgresKeyspace

    return PostgresKeyspace(server.url, place or "bleepstore", requires_persistence=requires_persistence)


def opened_files(folder: Path, compact_min_bytes: int = 1 << 20) -> LinesKeyspace:
    keyspace = LinesKeyspace(str(folder), compact_min_bytes=compact_min_bytes)
    keyspace.open()
    return keyspace
