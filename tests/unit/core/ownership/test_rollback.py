"""R-34: a rollback of the metadata is detected, without false alarms, in an engine that reports no progress.

The tests use the JSON Lines engine and copy its files to make a dump. In some tests it stands in for a database server.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.core import peers
from bleepstore.core.clock.ticks import SESSIONS_MAX
from bleepstore.core.ownership.check import PlaceForeign, PlaceMissing
from bleepstore.core.ownership.marker_store import HEARTBEATS_MIN
from bleepstore.core.ownership.monitor import WENT_BACK, OwnershipMonitor
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import Content, NewBucket, NewVersion
from bleepstore.metadata.base import STORE_NOTE, MetadataStore
from bleepstore.storage.base import MAIN
from bleepstore.storage.local.backend import LocalStorage
from tests.unit.core.ownership.servers import OWNER, Database, Server, token_in


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    database = Database(tmp_path / "database")
    yield database
    database.keyspace.close()


@pytest.fixture
def blobs(tmp_path: Path) -> Path:
    return tmp_path / "objects"


def started(database: Database, blobs: Path, **options: str) -> Server:
    server = Server(database.connect(), blobs, **options)
    assert server.start() is None
    return server


def test_a_restored_dump_suspends_deletes_across_restarts_until_adopted(database: Database, blobs: Path) -> None:
    """Fails if ownership markers carry no counter."""
    server = started(database, blobs)
    server.later(HEARTBEATS_MIN + 1)
    database.dump("night")
    server.put()
    server.later()
    database.restore("night")
    for _ in range(2):
        reason = str(started(database, blobs).rejection())
        assert "an older copy was restored" in reason
    assert started(database, blobs, adopt=reason.rpartition(" ")[2]).rejection() is None


def test_the_log_says_that_a_token_does_not_fit(database: Database, blobs: Path, caplog) -> None:
    server = started(database, blobs)
    database.dump("night")
    server.put()
    server.later()
    database.restore("night")
    for token in ("", "wrong"):
        started(database, blobs, adopt=token)
        assert ("for something else" in caplog.records[-1].advice) == bool(token)


def test_a_restore_is_detected_when_an_unavailable_location_returns(database: Database, blobs: Path) -> None:
    """Fails if all sessions share one counter."""
    server = started(database, blobs)
    server.put()
    database.dump("night")
    server.later()
    database.restore("night")
    blobs.rename(blobs.with_name("away"))
    server = Server(database.connect(), blobs)
    server.monitor._sleep = lambda seconds: None
    assert isinstance(server.start(), PlaceMissing)
    for _ in range(10):
        server.monitor.tick()
    blobs.with_name("away").rename(blobs)
    server.later()
    assert "an older copy was restored" in str(server.rejection())


def test_running_servers_detect_a_rollback_that_no_ownership_marker_reveals(database: Database, blobs: Path) -> None:
    """Fails if a permission to delete survives the restore, or if processes do not keep the counter in memory."""
    servers = [started(database, blobs) for _ in range(2)]
    database.dump("replica")
    for server in servers * 2:
        server.monitor.tick()
    assert servers[0].rejection() is None
    database.restore("replica")
    assert servers[0].monitor.rejection(MAIN) == WENT_BACK
    for server in servers:
        server.monitor.tick()
        assert server.monitor.is_outdated
    assert WENT_BACK in str(Server(database.connect(), blobs).rejection())


def test_a_new_worker_detects_a_restore_from_the_ownership_marker(database: Database, blobs: Path) -> None:
    """Fails if a heartbeat overwrites the ownership marker without comparing it."""
    server = started(database, blobs)
    database.dump("night")
    server.later()
    database.restore("night")
    worker = Server(database.connect(), blobs)
    assert worker.rejection() is not None
    worker.later(HEARTBEATS_MIN)
    assert WENT_BACK in str(worker.rejection())


def test_a_second_restore_is_noticed_although_its_dump_is_newer(database: Database, blobs: Path) -> None:
    """The writes between the two restores are lost too. Fails if the first restore does not start a new session."""
    server = started(database, blobs)
    database.dump("night")
    server.later(10)
    database.dump("noon")
    for dump in ("night", "noon"):
        database.restore(dump)
        server.monitor.tick()
        assert server.monitor.is_outdated
        server = Server(database.connect(), blobs)
        assert WENT_BACK in str(server.rejection())


def test_many_server_sessions_cause_no_false_rollback_alarm(database: Database, blobs: Path) -> None:
    """Fails if a session that was evicted to make room for others is mistaken for a lost one."""
    first = started(database, blobs)
    first.monitor.tick()
    for number in range(SESSIONS_MAX + 1):
        last = started(database, blobs, home=f"machine {number}")
        last.monitor.tick()
        last.put()
        last.later()
    first.monitor.tick()
    first.later(HEARTBEATS_MIN)
    assert (first.monitor.is_outdated, first.rejection(), last.rejection()) == (False, None, None)


def test_the_counter_advances_once_per_round_across_all_processes(database: Database, blobs: Path) -> None:
    workers = [started(database, blobs).monitor for _ in range(4)]
    counts = []
    for _ in range(5):
        for worker in workers:
            worker.tick()
        counts.append(max(workers[0]._ticks.read().values()))
    assert counts == list(range(counts[0], counts[0] + 5))


@pytest.mark.parametrize("is_complete", [True, False])
def test_imported_metadata_allows_deletes_only_if_it_refers_to_every_blob(
    database: Database, blobs: Path, is_complete: bool
) -> None:
    old = started(database, blobs)
    store_id, exported = old.metadata.note(STORE_NOTE), old.put()
    if not is_complete:
        old.put()
    database.restore(None)
    new = Server(database.connect(), blobs)
    new.metadata.put_note(STORE_NOTE, str(store_id), None)
    new.metadata.publish(NewVersion("bucket", "k", "v", OWNER, 0, 5, "", Content(blob=exported)), None, "import")
    assert new.start() is None
    assert (new.rejection() is None) == is_complete
    new.metadata.delete_note("place:main", str(new.metadata.note("place:main")))  # as after a kill before this write
    assert (started(database, blobs).rejection() is None) == is_complete


# -- reused ids --------------------------------------------------------------------------------------------------------


def put(store: MetadataStore, bucket: str, key: str) -> None:
    body = f"{bucket}/{key}".encode()
    store.publish(
        NewVersion(bucket, key, "null", OWNER, 0, len(body), "", Content(is_inline=True, inline=body)), None, body.hex()
    )


@pytest.mark.parametrize(
    "use", [lambda store: store.bucket("scratch"), lambda store: put(store, "scratch", "k")], ids=["read", "change"]
)
def test_a_cached_bucket_id_does_not_resolve_to_another_bucket_after_a_restore(database: Database, use) -> None:
    """Fails if the name in the bucket's row is not compared."""
    one, other = database.connect(), database.connect()
    scratch = one.create_bucket(NewBucket("scratch", OWNER, "", 0), "1")
    use(one)
    database.restore(None)
    assert other.create_bucket(NewBucket("payroll", OWNER, "", 0), "2").id == scratch.id
    with pytest.raises(NoSuchBucket):
        use(one)


def test_sequences_of_a_lost_bucket_are_not_used_in_its_successor(database: Database) -> None:
    """Two versions with the same sequence number would share their inline data.

    Fails if a reserved block of sequence numbers does not name its bucket.
    """
    one, other = database.connect(), database.connect()
    one.create_bucket(NewBucket("scratch", OWNER, "", 0), "1")
    put(one, "scratch", "k")
    database.restore(None)
    other.create_bucket(NewBucket("payroll", OWNER, "", 0), "2")
    for store, key in ((other, "a"), (other, "b"), (one, "c")):
        put(store, "payroll", key)
    assert other.look_up("payroll", "b", inline=True).version.content.inline == b"payroll/b"


# -- one disk per server -----------------------------------------------------------------------------------------------


def beside(
    running: Server | None, database: Database, folder: Path, location: Path, adopt: str = ""
) -> OwnershipMonitor:
    """Return the ownership monitor of a starting server.

    Whenever the monitor waits, the running server does its background work.
    """
    monitor = OwnershipMonitor(database.connect(), adopt=adopt, sleep=lambda _: running and running.monitor.tick())
    monitor.add(MAIN, LocalStorage(str(folder)), str(location))
    return monitor


@pytest.mark.parametrize("has_blobs", [False, True])
@pytest.mark.parametrize("is_same_path", [False, True])
def test_a_separate_disk_is_rejected_while_another_server_is_running(
    database: Database, blobs: Path, has_blobs: bool, is_same_path: bool
) -> None:
    """Fails if a starting server does not check for running servers."""
    first, own = started(database, blobs), blobs.with_name("own")
    if has_blobs:
        first.put()
    with pytest.raises(PlaceForeign) as refused:
        beside(first, database, own, blobs if is_same_path else own).start()
    assert "a local disk each" in refused.value.advice
    assert not own.exists()
    assert first.rejection() is None


def test_a_shared_directory_may_have_a_different_path_on_each_server(database: Database, blobs: Path) -> None:
    first = started(database, blobs)
    first.put()
    assert beside(first, database, blobs, blobs.with_name("mount")).start() == {}


def test_a_lone_server_may_move_to_another_directory(database: Database, blobs: Path) -> None:
    started(database, blobs)
    assert beside(None, database, blobs.with_name("new"), blobs.with_name("new")).start() == {}


def test_the_token_replaces_a_lost_directory_while_another_server_is_running(database: Database, blobs: Path) -> None:
    first = started(database, blobs)
    first.put()
    shutil.rmtree(blobs)
    token = token_in(beside(None, database, blobs, blobs).start()[MAIN])
    assert beside(first, database, blobs, blobs, adopt=token).start() == {}


def test_servers_start_one_after_the_other(database: Database, blobs: Path) -> None:
    """Fails without the lease, because two servers that start for the first time would each claim their own disk."""
    waits = []
    second = OwnershipMonitor(database.connect(), now_ms=lambda: 0, sleep=waits.append)
    with peers.Peers(database.connect(), lambda: 0, waits.append):
        assert waits == []
        second.start()
        assert sum(waits) == peers.LEASE_WAIT_MAX_S
    second.start()
    assert sum(waits) == peers.LEASE_WAIT_MAX_S
