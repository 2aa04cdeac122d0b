"""R-34: a pool of disks is one storage location, whichever of its disks are present."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.core.ownership.check import PlaceForeign, PlaceMissing
from bleepstore.core.ownership.marker_store import HEARTBEATS_MIN
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.base import MAIN
from bleepstore.storage.erasure.backend import ErasureStorage
from tests.support.damage import flip
from tests.support.erasure import Array, Arrays
from tests.unit.core.ownership.servers import Database, Server, token_in

pytestmark = pytest.mark.ci

homes = map(str, itertools.count())


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    database = Database(tmp_path / "database")
    yield database
    database.keyspace.close()


def server_on(array: Array, metadata: MetadataStore, adopt: str = "") -> Server:
    """Return a server that has not been started. Each has its own lock file, as the nodes of a cluster have."""
    server = Server(metadata, array.root, home=next(homes), adopt=adopt)
    server.storage = ErasureStorage(array.another_pool())
    server.monitor.add(MAIN, server.storage, str(array.root))
    return server


def started(array: Array, metadata: MetadataStore) -> Server:
    server = server_on(array, metadata)
    assert server.start() is None
    return server


def rejection_after_a_while(server: Server) -> str | None:
    server.later(HEARTBEATS_MIN + 1)
    return server.rejection()


def test_an_old_marker_on_a_disk_that_was_away_is_no_sign_of_a_rollback(arrays: Arrays, database: Database) -> None:
    """Fails if the record does not remember earlier sessions."""
    array = arrays(1, 2)
    started(array, database.connect()).put()
    array.unplug(0)
    for _ in range(3):
        server = started(array, database.connect())
    assert rejection_after_a_while(server) is None
    array.plug(0)
    array.unplug(1)
    array.unplug(2)
    server = started(array, database.connect())
    assert "has not verified" in rejection_after_a_while(server)  # one disk cannot rule out a rollback
    array.plug(1)
    assert rejection_after_a_while(server) is None


def test_a_marker_that_a_frozen_node_writes_late_accuses_nobody(arrays: Arrays, database: Database) -> None:
    array = arrays(1, 2)
    frozen = started(array, database.connect())
    late = frozen.storage.read_mark()
    others = [started(array, database.connect()) for _ in range(3)]
    frozen.storage.write_mark(late)
    for server in (*others, frozen):
        assert rejection_after_a_while(server) is None


@pytest.mark.parametrize("is_hidden_at_first", [False, True])
def test_restored_metadata_suspends_deletes(arrays: Arrays, database: Database, is_hidden_at_first: bool) -> None:
    """The disk that was away agrees with the old metadata. The test fails if one disk may replace the marker."""
    array = arrays(1, 2)
    started(array, database.connect()).put()
    database.dump("old")
    array.unplug(0)
    started(array, database.connect()).put()
    array.plug(0)
    database.restore("old")
    for number in (1, 2) if is_hidden_at_first else ():
        array.unplug(number)
    server = started(array, database.connect())
    assert rejection_after_a_while(server) is not None
    for number in (1, 2) if is_hidden_at_first else ():
        array.plug(number)
    assert "--storage.adopt" in rejection_after_a_while(server)


def test_deletes_stay_suspended_if_most_disks_are_away_when_they_are_resumed(
    arrays: Arrays, database: Database
) -> None:
    array = arrays(1, 2)
    monitor = started(array, database.connect()).monitor
    monitor.suspend_everywhere("a recovery")
    array.unplug(1)
    array.unplug(2)
    with pytest.raises(ServiceUnavailable, match="too few disks"):
        monitor.resume_deletes(MAIN)
    assert monitor.why_suspended(MAIN) == "a recovery"


def test_empty_disks_do_not_become_a_new_pool_unless_the_operator_says_so(arrays: Arrays, database: Database) -> None:
    array = arrays(1, 2)
    started(array, database.connect()).put()
    for number in range(3):
        array.wipe(number)
    metadata = database.connect()
    metadata.is_remote = False
    rejection = server_on(array, metadata).start()
    assert isinstance(rejection, PlaceMissing)
    assert not [file for path in array.paths for file in path.iterdir()]
    server = server_on(array, metadata, token_in(rejection))
    assert server.start() is None
    server.put()


def test_other_metadata_is_rejected_while_a_disk_is_missing(arrays: Arrays) -> None:
    array = arrays(2, 1)
    first = MemoryStore()
    first.is_volatile = False
    started(array, first).put()
    array.unplug(0)
    assert isinstance(server_on(array, MemoryStore()).start(), PlaceForeign)


def test_a_damaged_copy_of_the_marker_is_ignored_and_a_newer_format_is_refused(arrays: Arrays) -> None:
    array = arrays(1, 2)
    array.storage.write_mark(b"mine")
    flip(array.paths[0] / "documents" / "marker", -1, bit=4)
    assert array.storage.read_mark() == b"mine"
    array.disk(0).write_document("marker", b"2 anything")
    with pytest.raises(ServiceUnavailable, match="newer version"):
        array.storage.read_mark()
