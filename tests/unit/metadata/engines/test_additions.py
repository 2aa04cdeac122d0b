"""PostgreSQL and Redis add to counters by themselves, with the same result as a read and a write."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count

import pytest

from bleepstore.metadata.kv.keyspace import Batch, Conflict, Keyspace, Transaction
from tests.support.databases import Database, Postgres
from tests.unit.metadata.engines.keyspaces import POSTGRES, REDIS, keyspace_of, patient

__all__ = ["patient"]  # a fixture

S, KEY = b"scope", b"counter"
_places = count()


@pytest.fixture(scope="module", params=[REDIS, POSTGRES])
def server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    with request.param.running(tmp_path_factory.mktemp("database")) as server:
        yield server


@pytest.fixture
def keyspace(server: Database, patient: None) -> Iterator[Keyspace]:
    with closing(keyspace_of(server, f"place{next(_places)}")) as keyspace:
        keyspace.prepare()
        yield keyspace


def add(keyspace: Keyspace, *amounts: int) -> bytes | None:
    """Add to the counter, and return the stored value."""
    keyspace.commit(S, Batch(additions={KEY: amounts}))
    entry = keyspace.get(S, KEY)
    assert [key for key, _ in keyspace.scan(S, b"a", b"z", 10)] == ([KEY] if entry else [])
    return entry and entry.value


@pytest.mark.parametrize("size", [5, 10**15, 2**53 - 1, 2**64 + 1])
def test_a_counter_is_exact_and_has_the_format_of_earlier_releases(keyspace: Keyspace, size: int) -> None:
    assert add(keyspace, size, 0, -1) == b"[%d,0,-1]" % size
    assert add(keyspace, 2, 1, 1) == b"[%d,1,0]" % (size + 2)
    assert add(keyspace, -size - 2, -1, 0) is None


def test_concurrent_additions_neither_conflict_nor_get_lost(keyspace: Keyspace) -> None:
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda _: keyspace.commit(S, Batch(additions={KEY: (3, 1)})), range(200)))
    assert add(keyspace, 0, 0) == b"[600,200]"


def test_an_addition_fails_the_commits_that_have_read_the_counter(keyspace: Keyspace) -> None:
    """Quotas depend on this, and so do servers of earlier releases, which read every counter that they change."""
    add(keyspace, 1)
    reader = Transaction(keyspace, S)
    reader.get(KEY)
    reader.add(KEY, (10,))
    add(keyspace, 1)
    with pytest.raises(Conflict):
        reader.commit()


def test_a_commit_with_a_failed_check_adds_nothing(keyspace: Keyspace) -> None:
    with pytest.raises(Conflict):
        keyspace.commit(S, Batch({b"absent": 1}, {}, {KEY: (1,)}))
    assert keyspace.get(S, KEY) is None


def test_a_transaction_that_reads_a_counter_sees_its_own_additions(keyspace: Keyspace) -> None:
    add(keyspace, 1)
    tx = Transaction(keyspace, S)
    tx.add(KEY, (10,))
    tx.add(KEY, (100,))
    assert tx.get(KEY) == b"[111]"
    tx.add(KEY, (1_000,))
    tx.commit()
    assert add(keyspace, 0) == b"[1111]"


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
@pytest.mark.usefixtures("patient")
def test_commits_work_in_a_database_that_an_earlier_release_has_prepared(server: Postgres) -> None:
    import psycopg

    with closing(keyspace_of(server, "earlier")) as keyspace, psycopg.connect(server.url, autocommit=True) as admin:
        keyspace.prepare()
        admin.execute("DROP FUNCTION earlier.change_and_add")
        assert add(keyspace, 1) == b"[1]"


@pytest.mark.parametrize("server", [POSTGRES], indirect=True)
def test_a_group_that_overflows_the_lock_table_is_a_conflict_so_that_its_members_try_separately(
    keyspace: Keyspace,
) -> None:
    with pytest.raises(Conflict):
        keyspace.commit(S, Batch({}, {b"%d" % number: b"" for number in range(30_000)}))
