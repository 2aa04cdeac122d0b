"""Engines whose database server is killed, unavailable or frozen, or loses acknowledged writes."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.keyspace import Batch, Conflict
from tests.support.components import require_python
from tests.support.databases import Database, Postgres, Redis
from tests.support.waiting import PATIENCE_S, eventually, let_pass, wait_until
from tests.unit.metadata.engines.keyspaces import POSTGRES, REDIS, S, keyspace_of, patient, server

__all__ = ["patient", "server"]  # fixtures


@pytest.mark.full
@pytest.mark.usefixtures("patient")
def test_each_commit_happens_once_while_the_database_is_killed(server: Database) -> None:
    """R-02: the replies to some commits are lost, and the engine determines whether those commits were applied."""
    keyspace, done, is_over = keyspace_of(server), [0], threading.Event()
    keyspace.prepare()

    def count() -> None:
        while not is_over.is_set():
            entry = keyspace.get(S, b"n")
            value = int(entry.value) if entry else 0
            keyspace.commit(S, Batch({b"n": entry.token if entry else None}, {b"n": b"%d" % (value + 1)}))
            done[0] += 1

    def count_on() -> None:
        while not is_over.is_set():
            try:
                count()
            # A conflict means that the commit whose reply was lost was not applied.
            except MetadataUnavailable, Conflict:
                let_pass(0.001)

    thread = threading.Thread(target=count_on, daemon=True)
    thread.start()
    try:
        for _ in range(5):
            enough = done[0] + 20
            wait_until(lambda enough=enough: done[0] >= enough, "more commits")
            server.kill9()
            server.start()
    finally:
        is_over.set()
    thread.join()
    entry = keyspace.get(S, b"n")
    assert entry is not None
    assert int(entry.value) == done[0] > 0
    keyspace.close()


@pytest.mark.usefixtures("patient")
def test_an_unavailable_database_is_reported_and_used_again_after_a_restart(server: Database) -> None:
    keyspace = keyspace_of(server)
    keyspace.prepare()
    keyspace.commit(S, Batch({}, {b"a": b"1"}))
    server.kill9()
    with pytest.raises(MetadataUnavailable) as refused:
        keyspace.get(S, b"a")
    assert "127.0.0.1" in refused.value.advice
    assert "127.0.0.1" not in refused.value.message
    with pytest.raises(MetadataUnavailable):
        keyspace.commit(S, Batch({}, {b"a": b"2"}))
    assert not keyspace.check().ok
    assert keyspace.trouble()
    server.start()
    assert keyspace.check().ok
    assert keyspace.trouble() == ""
    entry = keyspace.get(S, b"a")
    assert entry is not None
    assert entry.value == b"1"
    keyspace.close()


@pytest.mark.full
@pytest.mark.parametrize("server", [Redis, Postgres], indirect=True)
def test_calls_to_a_frozen_database_time_out(server: Database) -> None:
    """The commit is in the database's socket and may still be applied, so it must not be reported as rejected (I9)."""
    with closing(keyspace_of(server)) as writer, closing(keyspace_of(server)) as reader, ThreadPoolExecutor(3) as pool:
        writer.prepare()
        writer.commit(S, Batch({}, {b"a": b"1"}))
        assert reader.get(S, b"a") is not None
        assert eventually(lambda: reader.check().ok)
        with server.frozen():
            written = pool.submit(writer.commit, S, Batch({}, {b"b": b"1"}))
            read = pool.submit(reader.get, S, b"a")
            assert not pool.submit(reader.check).result(timeout=PATIENCE_S).ok
            assert isinstance(read.exception(timeout=PATIENCE_S), MetadataUnavailable)
            assert isinstance(written.exception(timeout=PATIENCE_S), OutcomeUnknown)
        writer.commit(S, Batch({}, {b"a": b"again"}))
        entry = reader.get(S, b"a")
        assert entry is not None
        assert entry.value == b"again"


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_sequential_requests_share_a_connection(server: Database) -> None:
    with closing(keyspace_of(server)) as keyspace, require_python("psycopg").connect(server.url) as observer:
        keyspace.prepare()
        for number in range(20):
            keyspace.commit(S, Batch({}, {b"a": b"%d" % number}))
        assert observer.execute("SELECT count(*) FROM bleepstore.writers").fetchone() == (1,)


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_a_connection_in_use_is_closed_when_it_returns_to_a_closed_pool(server: Database) -> None:
    from bleepstore.metadata.engines.postgres_pool import Pool

    pool = Pool(server.url, 1, 10)
    with pool.connection() as connection:
        pool.close()
        assert connection.rows(b"SELECT 1") == [(1,)]
    assert connection.raw.closed


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_a_server_starts_while_pg_dump_reads_the_table(server: Database) -> None:
    """If a starting server waited for this lock, all running servers would queue behind it."""
    with closing(keyspace_of(server)) as keyspace, ThreadPoolExecutor(1) as pool:
        keyspace.prepare()
        with require_python("psycopg").connect(server.url) as dump:
            dump.execute("LOCK TABLE bleepstore.rows, bleepstore.writers IN ACCESS SHARE MODE")
            pool.submit(keyspace.prepare).result(timeout=PATIENCE_S)


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_key_lookups_do_not_scan_a_bucket_missing_from_planner_statistics(server: Database) -> None:
    """The planner assumes that such a bucket is empty until a tenth of the whole table has changed."""
    from bleepstore.metadata.engines.postgres import PostgresKeyspace

    fill = "INSERT INTO bleepstore.rows SELECT %s, ('k' || n)::bytea, '', 1 FROM generate_series(1, %s::int) AS n"
    fetched = "SELECT idx_tup_fetch + seq_tup_read FROM pg_stat_xact_user_tables WHERE relname = 'rows'"
    with closing(PostgresKeyspace(server.url, connections_max=1)) as keyspace:
        keyspace.prepare()
        with keyspace._pool.connection() as connection:
            session = connection.raw  # the pool's only connection, so the keyspace keeps using it
        session.execute(fill, (b"known", 50_000))
        session.execute("ANALYZE bleepstore.rows")
        with session.transaction():
            session.execute(fill, (S, 5_000))
            (before,) = session.execute(fetched).fetchone()
            assert keyspace.get(S, b"k1") is not None
            assert [entry is not None for entry in keyspace.get_many(S, [b"k3", b"no", b"k2"])] == [True, False, True]
            assert len(keyspace.scan(S, b"k2", b"k3", 5)) == 5
            keyspace.commit(S, Batch({b"k1": 1, b"no": None}, {b"k1": b"new", b"k2": None}))
            (after,) = session.execute(fetched).fetchone()
        assert 0 < after - before < 50


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_a_database_encoding_either_works_or_is_named_in_the_error(server: Database) -> None:
    from bleepstore.metadata.engines.postgres import PostgresKeyspace

    def in_database(encoding: str) -> closing[PostgresKeyspace]:
        with require_python("psycopg").connect(server.url, autocommit=True) as admin:
            admin.execute(f"CREATE DATABASE {encoding} ENCODING {encoding} LOCALE 'C' TEMPLATE template0")
        return closing(PostgresKeyspace(server.url.removesuffix("postgres") + encoding, "café"))

    every_byte = bytes(range(256))
    for encoding in ("sql_ascii", "latin1"):
        with in_database(encoding) as keyspace:
            keyspace.prepare()
            keyspace.commit(S, Batch({}, {every_byte: every_byte}))
            keyspace.prepare()
            assert [(key, entry.value) for key, entry in keyspace.scan(S, b"", b"z", 2)] == [(every_byte, every_byte)]
            assert keyspace.check().ok
    with in_database("mule_internal") as keyspace, pytest.raises(MetadataUnavailable) as refused:
        keyspace.prepare()
    assert "MULE_INTERNAL" in refused.value.advice


@pytest.mark.parametrize(
    ("server", "flags", "why", "advice"),
    [
        pytest.param(
            Redis, ("--appendonly", "no"), "keeps nothing when it stops", "--appendfsync always", marks=REDIS.marks
        ),
        pytest.param(
            Redis, ("--appendfsync", "everysec"), "may lose the last second", "--appendfsync always", marks=REDIS.marks
        ),
        pytest.param(
            Redis, ("--no-appendfsync-on-rewrite", "yes"), "while it rewrites", "on-rewrite no", marks=REDIS.marks
        ),
        pytest.param(Postgres, ("fsync=off",), "fsync is off", "Turn it on", marks=POSTGRES.marks),
    ],
    indirect=["server"],
)
@pytest.mark.usefixtures("patient")
def test_a_database_that_may_lose_writes_is_rejected(
    server: Database, flags: Sequence[str], why: str, advice: str
) -> None:
    server.kill9()
    server.start(*flags)
    strict, lenient = keyspace_of(server), keyspace_of(server, requires_persistence=False)
    with pytest.raises(MetadataUnavailable) as refused:
        strict.prepare()
    assert why in refused.value.advice
    assert advice in refused.value.advice
    assert not strict.check().ok
    lenient.prepare()
    assert lenient.check().ok
    strict.close()
    lenient.close()


@pytest.mark.parametrize("server", [REDIS], indirect=True)
@pytest.mark.parametrize(
    ("flags", "advice"),
    [("--maxmemory 1gb --maxmemory-policy allkeys-lru", "noeviction"), ("--replicaof 127.0.0.1 {port}", "the primary")],
)
@pytest.mark.usefixtures("patient")
def test_an_evicting_or_read_only_redis_is_rejected(server: Database, flags: str, advice: str) -> None:
    server.kill9()
    server.start(*flags.format(port=server.port).split())
    keyspace = keyspace_of(server, requires_persistence=False)
    with pytest.raises(MetadataUnavailable) as refused:
        keyspace.prepare()
    assert advice in refused.value.advice
    assert not keyspace.check().ok
    keyspace.close()


@pytest.mark.usefixtures("patient")
def test_stores_with_different_names_share_a_database(server: Database) -> None:
    one, other = keyspace_of(server, "one:"), keyspace_of(server, "other:")
    one.prepare()
    other.prepare()
    one.commit(S, Batch({b"a": None}, {b"a": b"1"}))
    assert other.get(S, b"a") is None
    other.commit(S, Batch({b"a": None}, {b"a": b"2"}))
    with pytest.raises(Conflict):
        one.commit(S, Batch({b"a": None}, {b"a": b"3"}))
    one.close()
    other.close()
