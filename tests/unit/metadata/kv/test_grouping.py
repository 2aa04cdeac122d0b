"""Groups of writes and batches of reads. Each test forces a group by holding up the batch before it.

Each test fails if the step of grouping.py, overlay.py or bucket_queues.py that its name describes is removed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from threading import Event
from typing import Any

import pytest

from bleepstore.domain.errors import (
    KeyTooLongError,
    NoSuchBucket,
    NoSuchKey,
    PreconditionFailed,
    QuotaExceeded,
    SlowDown,
)
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import Condition, Content, Published, Removed, Versioning
from bleepstore.metadata.base import BlobCondemned, MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import bucket_queues, grouping, layout
from bleepstore.metadata.kv.grouping import GroupingStore
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Batch, Conflict, Entry
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.quotas import FIXED, KEPT, limit_bucket, quota_of, write
from tests.contract.metadata.scene import Scene, inline
from tests.contract.patience import lift
from tests.support.waiting import PATIENCE_S, attempts

Call = Callable[[], Any]
ABSENT = Condition(if_none_match_any=True)
HELD = "held"  # the key of the call that occupies a queue


class Watched(MemoryKeyspace):
    """A keyspace that records its calls, and holds up the first read of the key HELD."""

    reads_many = True
    batch_max = 512

    def __init__(self) -> None:
        super().__init__()
        self.commits: list[Batch] = []  # those that add or remove a version
        self.reads = 0
        self.before_commit: Callable[[Batch], object] = lambda _: None
        self.after_commit: Callable[[Batch], object] = lambda _: None
        self.after_read: list[Call] = []
        self.is_holding, self.proceed = Event(), Event()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        self.reads += not key.startswith((layout.NEXT_SEQUENCE, layout.USED))  # a group reads each at most once
        return super().get(scope, key)

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        with self._lock:
            found = [self._scopes.get(scope, {}).get(key) for key in keys]
        if layout.CURRENT + layout.ended(HELD) in keys and not self.is_holding.is_set():
            self.is_holding.set()
            assert self.proceed.wait(PATIENCE_S)
            if layout.BY_ID + layout.ended(HELD) + b"null" in keys:
                raise SlowDown  # a held write ends here
        else:
            self.reads += 1
            if self.after_read:
                self.after_read.pop()()
        return found

    def commit(self, scope: bytes, batch: Batch) -> None:
        if not any(key.startswith(layout.VERSION) for key in batch.writes):
            super().commit(scope, batch)
            return
        self.before_commit(batch)
        super().commit(scope, batch)
        self.commits.append(batch)
        self.after_commit(batch)


class Groups:
    """A store with groups and one bucket. `other` is a store without groups, as a second server would have."""

    def __init__(self, threads: ThreadPoolExecutor) -> None:
        self.keyspace = Watched()
        self.store = GroupingStore(self.keyspace, inline_max_bytes=1_000, sleep=lambda _: None)
        self.other = KeyValueStore(self.keyspace, inline_max_bytes=1_000, sleep=lambda _: None)
        self.scene = Scene(self.store)
        self.bucket = self.scene.bucket()
        self.threads = threads

    def put(self, key: str, body: bytes = b"x", condition: Condition | None = None) -> Call:
        return partial(self.scene.put, self.bucket, key, inline(body), etag=body.hex(), condition=condition)

    def get(self, key: str) -> Call:
        return partial(self.store.look_up, self.bucket, key, inline=True)

    def body(self, key: str) -> bytes | None:
        version = self.other.look_up(self.bucket, key, inline=True).version
        return version and version.content.inline

    def put_elsewhere(self, key: str, body: bytes) -> None:
        self.other.publish(self.scene.new(self.bucket, key, inline(body)), None, self.scene.op())

    @contextmanager
    def held(self, *, is_read: bool = False) -> Iterator[Future[Any]]:
        """Occupy the bucket's queue with a call that has read its rows, and that changes nothing."""
        self.keyspace.is_holding.clear()
        self.keyspace.proceed.clear()
        call = self.threads.submit(self.get(HELD) if is_read else self.put(HELD))
        assert self.keyspace.is_holding.wait(PATIENCE_S)
        try:
            yield call
        finally:
            self.keyspace.proceed.set()
        call.exception(PATIENCE_S)

    def queued(self, call: Call, *, is_read: bool = False) -> Future[Any]:
        queues = (self.store._reads if is_read else self.store._writes)._queues
        before = sum(queue.batcher._depth() for queue in queues)
        future = self.threads.submit(call)
        assert any(sum(queue.batcher._depth() for queue in queues) > before for _ in attempts(pause_s=0.001))
        return future

    def together(self, *calls: Call, is_read: bool = False) -> list[Any]:
        """Run the calls as one group, in this order. Return the result or the error of each."""
        with self.held(is_read=is_read):
            futures = [self.queued(call, is_read=is_read) for call in calls]
            self.keyspace.commits.clear()
            self.keyspace.reads = 0
        return [future.exception(PATIENCE_S) or future.result() for future in futures]


@pytest.fixture
def groups(monkeypatch: pytest.MonkeyPatch) -> Iterator[Groups]:
    lift(monkeypatch, bucket_queues, "WAIT_MAX_S")
    monkeypatch.setattr(grouping, "DISTANT_S", float("inf"))
    with ThreadPoolExecutor(32) as threads:
        groups = Groups(threads)
        yield groups
    assert list(groups.other.verify()) == []
    groups.store.close()


def kinds(results: Sequence[object]) -> list[type]:
    return [type(each) for each in results]


def once(action: Call) -> Callable[[Batch], object]:
    """Return a commit hook that calls `action` for the first commit only."""
    actions = [action]
    return lambda _: actions and actions.pop()()


def fail(error: Exception) -> None:
    raise error


@pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.ENABLED])
def test_a_group_needs_one_commit_and_no_read_for_each_member(groups: Groups, versioning: Versioning) -> None:
    scene, bucket = groups.scene, groups.bucket
    if versioning is Versioning.ENABLED:
        scene.enable(bucket)
    for key in "abcd":
        write(scene, bucket, key, 1, KEPT)
        scene.put_blob(bucket, key * 2)
    calls = [partial(write, scene, bucket, key, 2, KEPT) for key in ("a", "b", "aa", "bb", "new")]
    results = groups.together(*calls, *(partial(scene.delete, bucket, key) for key in ("c", "cc", "dd")))
    assert kinds(results) == [Published] * 5 + [Removed] * 3
    assert len(groups.keyspace.commits) == 1
    assert groups.keyspace.reads == 3  # the newest versions, the rows that they point to, and the user's limits
    assert groups.store.usage(1) == scene.counted()


def test_conditions_on_one_key_see_the_earlier_members(groups: Groups) -> None:
    """I7."""
    is_one, is_two = (Condition(if_match=(body.hex(),)) for body in (b"1", b"2"))
    results = groups.together(
        groups.put("k", b"1", ABSENT),
        groups.put("k", b"lost", ABSENT),
        groups.put("k", b"2", is_one),
        groups.put("k", b"lost", is_one),
        partial(groups.scene.delete, groups.bucket, "k", condition=is_two),
        groups.put("k", b"lost", is_two),
        groups.put("k", b"3", ABSENT),
    )
    rejected = PreconditionFailed
    assert kinds(results) == [Published, rejected, Published, rejected, Removed, NoSuchKey, Published]
    assert (groups.body("k"), len(groups.keyspace.commits)) == (b"3", 1)


def test_the_versions_of_one_key_are_in_the_order_of_the_group(groups: Groups) -> None:
    scene, bucket = groups.scene, groups.bucket
    scene.enable(bucket)
    results = groups.together(groups.put("k", b"1"), partial(scene.delete, bucket, "k"), groups.put("k", b"2"))
    assert scene.ids(bucket, "k") == [each.version_id for each in reversed(results)]
    assert len(groups.keyspace.commits) == 1


def test_a_member_that_needs_a_scan_is_committed_after_the_group(groups: Groups) -> None:
    """A scan would miss the version that an earlier member has added."""
    scene, bucket = groups.scene, groups.bucket
    scene.enable(bucket)
    older = groups.put("k")()
    scene.suspend(bucket)
    assert kinds(groups.together(groups.put("k", b"1"), groups.put("k", b"2"))) == [Published] * 2
    assert (groups.body("k"), scene.ids(bucket, "k")) == (b"2", ["null", older.version_id])
    assert len(groups.keyspace.commits) == 2


def test_a_member_that_is_rejected_halfway_leaves_no_rows(groups: Groups) -> None:
    """I3: the sweep condemns the member's blob after the member has registered it."""
    scene, bucket = groups.scene, groups.bucket
    blob = scene.put_blob(bucket, "old")
    scene.delete(bucket, "old")
    with groups.held():
        copy = groups.queued(partial(scene.put, bucket, "copy", Content(blob=blob)))
        other = groups.queued(partial(scene.put_blob, bucket, "other"))
        assert scene.sweep() == [blob]
    assert isinstance(copy.exception(), BlobCondemned)
    assert scene.current(bucket, "copy") is None
    assert list(groups.store.unreferenced([other.result()])) == []


def test_a_blob_is_not_published_in_a_new_bucket_under_the_old_buckets_registration(groups: Groups) -> None:
    """I4: the sweep would not look for references in the new bucket."""
    scene, bucket = groups.scene, groups.bucket
    with groups.held():
        late = groups.queued(partial(scene.put_blob, bucket, "k"))
        Scene(groups.other).delete_bucket(bucket)
        Scene(groups.other).bucket(name=bucket)
    assert list(groups.store.unreferenced([late.result()])) == []


def test_a_group_fills_a_buckets_quota_and_does_not_exceed_it(groups: Groups) -> None:
    scene, bucket = groups.scene, groups.bucket
    limit_bucket(scene, bucket, Limits(10))
    sizes = {"a": 4, "b": 4, "c": 7, "d": 2, "e": 1}
    results = groups.together(*(groups.put(key, b"x" * size) for key, size in sizes.items()))
    assert kinds(results) == [Published, Published, QuotaExceeded, Published, QuotaExceeded]
    assert (quota_of(scene, bucket).size_bytes, len(groups.keyspace.commits)) == (10, 1)


def test_a_users_quota_holds_within_a_group(groups: Groups) -> None:
    scene, bucket = groups.scene, groups.bucket
    groups.store.limit_user(KEPT, Limits(1_000))
    write(scene, scene.bucket(), "k", 998, KEPT)
    users = (FIXED, KEPT, KEPT, KEPT, FIXED)
    results = groups.together(*(partial(write, scene, bucket, f"{n}", 1, user) for n, user in enumerate(users)))
    assert sorted(isinstance(each, QuotaExceeded) for each in results[1:4]) == [False, False, True]
    assert [groups.store.user_quota(user).size_bytes for user in (KEPT, FIXED)] == [1_000, 2]


def test_the_change_feed_has_each_accepted_member_once_and_in_order(groups: Groups) -> None:
    """C-13: another server writes just before the group's commit, so the group has to number its changes again."""
    position = groups.store.register_consumer("feed")
    keys = [f"{number:02}" for number in range(16)]
    groups.keyspace.before_commit = once(partial(groups.put_elsewhere, "first", b""))
    groups.together(*(groups.put(key, condition=ABSENT) for key in (*keys[:8], keys[0], *keys[8:])))
    changes = groups.store.changes(position, 100)
    assert [change.key for change in changes] == ["first", *keys]
    assert [change.sequence - position for change in changes] == list(range(1, 18))
    assert len(groups.keyspace.commits) == 2


def test_after_a_conflict_every_member_is_decided_again(groups: Groups) -> None:
    """The second member is first rejected only because of a write that is never committed."""
    groups.keyspace.before_commit = once(partial(groups.put_elsewhere, "k", b"theirs"))
    results = groups.together(
        groups.put("k", b"1", ABSENT), groups.put("k", b"2", Condition(if_none_match=(b"1".hex(),))), groups.put("l")
    )
    assert kinds(results) == [PreconditionFailed, Published, Published]
    assert groups.body("k") == b"2"


@pytest.mark.parametrize(("error", "reported"), [(Conflict, SlowDown), (KeyTooLongError, KeyTooLongError)])
def test_a_key_that_the_database_always_rejects_fails_only_its_own_write(
    groups: Groups, error: type[Exception], reported: type[Exception]
) -> None:
    groups.keyspace.before_commit = lambda batch: b"bad" in batch.writes.values() and fail(error())
    results = groups.together(groups.put("a"), groups.put("bad"), groups.put("b"))
    assert kinds(results) == [Published, reported, Published]


def test_an_unknown_outcome_is_unknown_for_every_member(groups: Groups) -> None:
    """I9: the second member was rejected because of the first, whose write may not exist."""
    groups.keyspace.after_commit = once(partial(fail, OutcomeUnknown()))
    results = groups.together(groups.put("k", b"1", ABSENT), groups.put("k", b"2", ABSENT), groups.put("l"))
    assert kinds(results) == [OutcomeUnknown] * 3
    assert len(groups.keyspace.commits) == 1


@pytest.mark.parametrize("error", [MetadataUnavailable("away"), SlowDown()], ids=["unavailable", "busy"])
def test_a_failed_commit_fails_every_member_without_further_attempts(groups: Groups, error: Exception) -> None:
    groups.keyspace.before_commit = once(partial(fail, error))
    results = groups.together(groups.put("k", b"1", ABSENT), groups.put("k", b"2", ABSENT))
    assert kinds(results) == [type(error)] * 2
    assert groups.body("k") is None


def test_a_group_that_exceeds_the_keyspaces_limit_is_committed_separately(groups: Groups) -> None:
    groups.keyspace.batch_max = BATCH_MAX
    assert kinds(groups.together(*(groups.put(f"{number}") for number in range(20)))) == [Published] * 20
    assert len(groups.keyspace.commits) == 20


def test_a_batch_of_reads_takes_two_round_trips(groups: Groups) -> None:
    for key in "ab":
        groups.put(key, key.encode())()
    head = partial(groups.store.look_up, groups.bucket, "a")
    bucket = partial(groups.store.bucket, groups.bucket)
    calls = groups.get("a"), head, groups.get("b"), groups.get("none"), bucket
    results = groups.together(*calls, is_read=True)
    assert groups.keyspace.reads == 2
    assert [each.version.content.inline for each in results[:3]] == [b"a", None, b"b"]
    assert (results[3].version, results[4]) == (None, groups.other.bucket(groups.bucket))


def test_a_read_does_not_join_a_batch_that_was_sent_before_it_began(groups: Groups) -> None:
    with groups.held(is_read=True) as early:
        groups.put_elsewhere(HELD, b"new")
        late = groups.queued(groups.get(HELD), is_read=True)
    assert early.result().version is None
    assert late.result().version.content.inline == b"new"


def test_an_object_that_is_replaced_between_the_two_round_trips_is_read_again(groups: Groups) -> None:
    groups.put("k", b"old")()
    groups.keyspace.after_read.append(partial(groups.put_elsewhere, "k", b"newer"))
    version = groups.get("k")().version
    assert (version.size_bytes, version.content.inline) == (5, b"newer")


@pytest.mark.parametrize("is_read", [True, False], ids=["reads", "writes"])
def test_a_damaged_row_fails_only_the_calls_that_need_it(groups: Groups, is_read: bool) -> None:
    scope, row_key = layout.bucket_scope(groups.store.bucket(groups.bucket).id), layout.CURRENT + layout.ended("bad")
    groups.keyspace.commit(scope, Batch({}, {row_key: b"{}"}))
    results = groups.together(*map(groups.get if is_read else groups.put, ("bad", "good")), is_read=is_read)
    assert [isinstance(each, Exception) for each in results] == [True, False]
    groups.keyspace.commit(scope, Batch({}, {row_key: None}))


def test_every_member_learns_which_bucket_is_missing(groups: Groups) -> None:
    with groups.held():
        calls = [groups.queued(groups.put(key)) for key in "ab"]
        Scene(groups.other).delete_bucket(groups.bucket)
    expected = NoSuchBucket(BucketName=groups.bucket)
    assert [(type(call.exception()), vars(call.exception())) for call in calls] == [(NoSuchBucket, vars(expected))] * 2


@pytest.mark.parametrize("queues", [1, 2])
def test_a_hung_batch_does_not_delay_other_buckets(groups: Groups, queues: int) -> None:
    del groups.store._writes._queues[queues:]
    with groups.held() as hung:
        groups.threads.submit(groups.scene.put, groups.scene.bucket(), "k", inline(b"")).result(PATIENCE_S)
        assert not hung.done()


@pytest.mark.parametrize("is_read", [True, False], ids=["reads", "writes"])
def test_calls_do_not_wait_long_behind_a_hung_batch(
    groups: Groups, monkeypatch: pytest.MonkeyPatch, is_read: bool
) -> None:
    call = groups.get("k") if is_read else groups.put("k")
    with groups.held(is_read=is_read) as hung:
        (queue, *_) = (groups.store._reads if is_read else groups.store._writes)._queues
        monkeypatch.setattr(bucket_queues, "WAIT_MAX_S", 0.01)
        queue.began_s = float("inf")  # the call is queued, and leaves at its deadline
        groups.threads.submit(call).result(PATIENCE_S)
        lift(monkeypatch, bucket_queues, "WAIT_MAX_S")
        queue.began_s = float("-inf")  # the batch is known to be slow, so the call is not queued
        groups.threads.submit(call).result(PATIENCE_S)
        assert not hung.done()


@pytest.mark.parametrize("is_read", [True, False], ids=["reads", "writes"])
def test_batches_for_a_distant_database_do_not_wait_for_each_other(
    groups: Groups, monkeypatch: pytest.MonkeyPatch, is_read: bool
) -> None:
    monkeypatch.setattr(grouping, "DISTANT_S", 0)
    with groups.held(is_read=is_read) as first:
        groups.threads.submit(groups.get("k") if is_read else groups.put("k")).result(PATIENCE_S)
        assert not first.done()
