"""Group commit in the writer thread: what the requests of a group share, and the three kinds of failure."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import apsw
import pytest

from bleepstore.domain.errors import PreconditionFailed, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Removal
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.garbage import (
    CONDEMN_BLOB,
    CONDEMN_MANIFEST,
    CONDEMN_ORPHANS,
    CONDEMN_PENDING,
    CONDEMN_UNLISTED,
)
from bleepstore.metadata.sql.mutation import Mutation, Outcome, Step
from bleepstore.metadata.sql.objects import REMOVE
from bleepstore.metadata.sql.params import of_removal
from bleepstore.metadata.sqlite import writer as writer_module
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.waiting import NEVER_S
from tests.unit.metadata.sqlite.faults import FaultyDisk
from tests.unit.metadata.sqlite.groups import as_one_group
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, put, running_writer
from tests.unit.metadata.sqlite.stores import keys_in

pytestmark = pytest.mark.usefixtures("still_writer_clock")

FREEING = {"id": 1, "blobs": "[]", "numbers": "[]", "upload_id": "u", "bucket_id": 1, "limit": 1, "now_ms": 1}


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    """Yield a store for reading the data that the writers under test have written."""
    store = made_store(tmp_path)
    store.open()
    yield store
    store.close()


@pytest.fixture
def disk() -> FaultyDisk:
    return FaultyDisk()


def test_requests_in_one_group_share_a_single_sync(store: SqliteStore, disk: FaultyDisk) -> None:
    with running_writer(store.path, vfs=disk.vfs_name) as writer:
        writer.submit(put("first"))
        before = disk.syncs
        answers = as_one_group(store.path, writer, [put(f"k{number}") for number in range(40)])
        assert all(isinstance(answer, Outcome) for answer in answers)
        assert disk.syncs - before == 1
    assert len(keys_in(store)) == 41


def test_a_rejection_rolls_back_only_its_own_request(store: SqliteStore) -> None:
    requests = [put("a"), put("a", only_new=True), put("b"), put("a", only_new=True), put("c")]
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, requests)
    assert [isinstance(answer, PreconditionFailed) for answer in answers] == [False, True, False, True, False]
    assert sorted(keys_in(store)) == ["a", "b", "c"]


def test_a_failing_statement_rolls_back_only_its_own_request(store: SqliteStore) -> None:
    good = put("a")
    broken = Mutation(
        "publish", good.mutation.plan, (*good.mutation.steps, Step("INSERT INTO versions (sequence) VALUES (NULL)"))
    )
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, [put("b"), Request(broken, good.params), put("c")])
        assert isinstance(answers[1], S3Error)
        assert sorted(keys_in(store)) == ["b", "c"]
        writer.submit(put("d"))
    assert store.verify() == []


def test_a_value_that_cannot_be_bound_fails_only_its_own_request(store: SqliteStore) -> None:
    request = put("a")
    request.params["size_bytes"] = 1 << 70
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, [put("b"), request, put("c")])
    assert isinstance(answers[1], OverflowError)
    assert sorted(keys_in(store)) == ["b", "c"]


def test_a_request_that_ends_the_transaction_fails_its_whole_group_and_nothing_is_acknowledged(
    store: SqliteStore,
) -> None:
    """SQLite rolls back the whole transaction on some errors. The test simulates that with a ROLLBACK statement."""
    good = put("x")
    ending = Mutation("publish", good.mutation.plan, (Step("ROLLBACK"), Step("SELECT * FROM no_such_table")))
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, [put("a"), Request(ending, good.params), put("b")])
        assert all(isinstance(answer, ServiceUnavailable) for answer in answers)
        assert not any(isinstance(answer, OutcomeUnknown) for answer in answers)
        assert keys_in(store) == []
        writer.submit(put("c"))
    assert keys_in(store) == ["c"]


def test_a_failed_sync_at_commit_is_an_unknown_outcome_for_the_whole_group(
    store: SqliteStore, disk: FaultyDisk
) -> None:
    """I9."""
    with running_writer(store.path, vfs=disk.vfs_name) as writer:
        writer.submit(put("before"))
        disk.failing["sync"] = apsw.IOError("injected")
        answers = as_one_group(store.path, writer, [put("a"), put("b")])
        assert all(isinstance(answer, OutcomeUnknown) for answer in answers)
        assert not writer.health().ok
        disk.failing.clear()
        writer.submit(put("after"))
        assert writer.health().ok
    assert {"before", "after"} <= set(keys_in(store))
    assert store.verify() == []


def test_a_full_disk_at_commit_is_rejected_with_slow_down(store: SqliteStore, disk: FaultyDisk) -> None:
    """R-11: the page that marks the commit was not written."""
    with running_writer(store.path, vfs=disk.vfs_name) as writer:
        writer.submit(put("before"))
        disk.failing["write"] = apsw.FullError("injected")
        for answer in as_one_group(store.path, writer, [put("a"), put("b")]):
            assert isinstance(answer, SlowDown)
        disk.failing.clear()
        writer.submit(put("after"))
    assert sorted(keys_in(store)) == ["after", "before"]


def test_writes_get_slow_down_until_another_program_releases_its_lock(
    store: SqliteStore, still_writer_clock: SimpleNamespace
) -> None:
    """A failed BEGIN is a rejection, not an unknown outcome."""
    other = apsw.Connection(store.path)
    other.execute("BEGIN IMMEDIATE")
    still_writer_clock.monotonic = itertools.count(step=NEVER_S).__next__  # the first failure uses up the wait
    with running_writer(store.path) as writer:
        with pytest.raises(SlowDown, match="Another program"):
            writer.submit(put("a"))
        assert keys_in(store) == []
        other.execute("ROLLBACK")
        writer.submit(put("a"))
    other.close()
    assert keys_in(store) == ["a"]


def test_a_group_over_the_byte_limit_is_split_into_several_commits(store: SqliteStore, disk: FaultyDisk) -> None:
    body = bytes(100_000)
    count = 3 * writer_module.GROUP_BYTES_MAX // len(body)
    with running_writer(store.path, vfs=disk.vfs_name) as writer:
        writer.submit(put("first"))
        before = disk.syncs
        answers = as_one_group(store.path, writer, [put(f"k{number:03}", body) for number in range(count)])
        assert all(isinstance(answer, Outcome) for answer in answers)
        assert disk.syncs - before >= 3
    assert len(keys_in(store)) == count + 1


def test_a_delete_that_changes_nothing_writes_nothing(tmp_path: Path, disk: FaultyDisk) -> None:
    store = made_store(tmp_path)
    removal = Removal(BUCKET, "absent", None, "m" * 32, "o", 1)
    with running_writer(store.path, vfs=disk.vfs_name) as writer:
        writer.submit(put("k"))
        before = disk.syncs
        assert writer.submit(Request(REMOVE, of_removal(removal, None))).rejection == "nothing_to_do"
        assert disk.syncs == before


def test_condemning_content_is_synced_even_with_synchronous_normal(store: SqliteStore, disk: FaultyDisk) -> None:
    """I4: even with `synchronous: normal`, the row that replaced a blob is on disk before the blob is deleted."""
    with running_writer(store.path, vfs=disk.vfs_name, synchronous="normal") as writer:
        writer.submit(put("k"))  # the first write syncs the log's header
        for mutation in (CONDEMN_BLOB, CONDEMN_MANIFEST, CONDEMN_UNLISTED, CONDEMN_PENDING, CONDEMN_ORPHANS):
            before = disk.syncs
            writer.submit(Request(mutation, FREEING))
            assert disk.syncs == before + 1
            writer.submit(put("again"))
            assert disk.syncs == before + 1


def test_a_failed_sync_after_condemning_content_is_an_unknown_outcome(store: SqliteStore, disk: FaultyDisk) -> None:
    with running_writer(store.path, vfs=disk.vfs_name, synchronous="normal") as writer:
        disk.failing["sync"] = apsw.IOError("no")
        with pytest.raises(OutcomeUnknown):
            writer.submit(Request(CONDEMN_ORPHANS, FREEING))
        disk.failing.clear()
        writer.submit(put("k"))
