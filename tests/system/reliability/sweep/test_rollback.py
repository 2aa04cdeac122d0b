"""R-34 with real databases: restored dumps, a flush, and servers that share the metadata but not the disk.

The sweep has no grace period here, so only the ownership monitor protects the blobs.
tests/unit/core/ownership/test_rollback.py covers the details.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.data_files import blob_files
from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.plain_http import status_of, wait_for_status
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.reliability.aftermath import run

NO_GRACE = ("--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
BODY = os.urandom(200_000)  # too large to be stored inline
DATABASES = pytest.mark.parametrize("database", [Postgres, Redis, Rqlite], indirect=True)


@pytest.fixture
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    (tmp_path / "database").mkdir()
    with request.param.running(tmp_path / "database") as server:
        yield server


def restore(database: Database, dump: bytes) -> None:
    """Replace all data with a dump. Connections to PostgreSQL and rqlite stay open."""
    if isinstance(database, Postgres):
        with require_python("psycopg").connect(database.url) as connection:
            connection.execute("DROP SCHEMA bleepstore CASCADE")
    database.load(dump)


def wait_until_unsettled(server: RunningServer) -> None:
    wait_until(lambda: "nothing is deleted here" in str(status_of(server, "/health")), "the place to be unsettled")


def wait_for_new_workers(server: RunningServer, old: list[int]) -> None:
    wait_until(lambda: len({*server.worker_pids()} - {*old}) == len(old), "all workers to be replaced")


def let_workers_see_new_counts(server: RunningServer) -> None:
    """Wait for two heartbeats. Every worker reads the counter between them."""
    mark = server.data_dir / "objects" / "identity.json"
    for _ in range(2):
        before = mark.read_text()
        wait_until(lambda before=before: mark.read_text() != before, "a beat")


@DATABASES
def test_restoring_an_older_dump_under_a_running_server_suspends_deletes(
    start_server: StartServer, database: Database
) -> None:
    server = start_server(*NO_GRACE, environ=database.environ, workers=2)
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="yesterday", Body=BODY)
    night = database.dump()
    s3.put_object(Bucket="bucket", Key="today", Body=BODY)
    let_workers_see_new_counts(server)
    noon, workers, blobs = database.dump(), server.worker_pids(), blob_files(server.data_dir)
    assert "went_back" not in server.log()

    restore(database, night)
    wait_for_new_workers(server, workers)
    wait_until_unsettled(server)
    s3 = server.client()
    s3.put_object(Bucket="bucket", Key="after", Body=BODY)
    assert [each["Key"] for each in s3.list_objects_v2(Bucket="bucket")["Contents"]] == ["after", "yesterday"]
    with pytest.raises(AssertionError, match=r"Nothing was deleted .* went back in time"):
        run(server, "sweep", *NO_GRACE)
    assert blob_files(server.data_dir) > blobs

    server.kill9()
    restore(database, noon)
    wait_until_unsettled(server.start())
    assert server.client().get_object(Bucket="bucket", Key="today")["Body"].read() == BODY


@pytest.mark.parametrize("database", [Postgres], indirect=True)
def test_postgres_store_can_commit_after_a_restore(database: Database) -> None:
    """The store must drop its connections after a restore.

    The dump has older commit numbers for those connections, so every further commit on them would conflict.
    """
    from bleepstore.metadata.engines.postgres import PostgresKeyspace, PostgresStore

    with closing(PostgresStore(PostgresKeyspace(database.url), inline_max_bytes=0)) as store:
        store.migrate()
        store.open()
        dump = database.dump()
        assert store.put_note("note", "lost", None)
        restore(database, dump)
        assert store.put_note("note", "kept", None)


@pytest.mark.parametrize("database", [Redis], indirect=True)
def test_server_is_not_ready_after_a_flush_until_the_dump_is_restored(
    start_server: StartServer, database: Database
) -> None:
    server = start_server(*NO_GRACE, environ=database.environ)
    server.client().create_bucket(Bucket="bucket")
    server.client().put_object(Bucket="bucket", Key="k", Body=BODY)
    dump = database.dump()
    with require_python("redis").Redis.from_url(database.url) as client:
        client.flushall()
    assert "belongs to other metadata" in wait_for_status(server, "/health", 503)["checks"]["storage"]["detail"]

    restore(database, dump)
    wait_for_status(server, "/readyz", 200)
    assert server.client().get_object(Bucket="bucket", Key="k")["Body"].read() == BODY


@pytest.mark.parametrize("database", [Postgres], indirect=True)
def test_one_of_two_servers_with_shared_metadata_and_separate_disks_refuses_to_start(
    start_server: StartServer, database: Database
) -> None:
    """Both servers start at the same time. The test fails unless start-up checks for other running servers."""
    servers = [start_server(environ=database.environ, wait=False) for _ in range(2)]
    (refused,) = wait_until(lambda: [each for each in servers if each.process.poll() is not None], "a refusal")
    assert refused.process.wait(PATIENCE_S) != 0
    assert "with a local disk each" in refused.log()
    (running,) = (each for each in servers if each is not refused)
    running.wait_until_ready()
    running.client().create_bucket(Bucket="bucket")
    running.client().put_object(Bucket="bucket", Key="k", Body=BODY)

    mount = refused.data_dir / "objects"
    mount.symlink_to(running.data_dir / "objects")
    assert refused.start().client().get_object(Bucket="bucket", Key="k")["Body"].read() == BODY
    assert "unsettled" not in running.log() + refused.log()
