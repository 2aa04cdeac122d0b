"""The key-value store when its process dies at any commit, or when replies are lost."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import count

import pytest

from bleepstore.domain.types import (
    BlobRef,
    BucketQuery,
    Content,
    ListQuery,
    Manifest,
    NewBucket,
    NewVersion,
    Part,
    PartRun,
    UploadQuery,
)
from bleepstore.metadata.base import BlobCondemned, OutcomeUnknown
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv.keyspace import Batch
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import OWNER, REGION, START_MS, Scene
from tests.unit.metadata.kv.interleaving import outcome

COMMITS_MAX = 2_000
Action = Callable[[], object]


class Died(BaseException):
    """Simulates the death of the process. No handler catches it."""


def story(scene: Scene) -> Iterator[Action]:
    """Yield the steps of a scenario that has every kind of cross-scope operation.

    Each step can be repeated with the same arguments.
    """
    store = scene.store
    one, two = NewBucket("one", OWNER, REGION, START_MS), NewBucket("two", OWNER, REGION, START_MS)
    blobs = [BlobRef(f"b{number}") for number in range(9)]

    def move(bucket: str, key: str, blob: BlobRef) -> None:
        row = scene.current(bucket, key)
        assert row is not None
        store.move_blob(row, blob, scene.now_ms)

    def new(bucket: str, key: str, content: Content) -> NewVersion:
        return scene.new(bucket, key, content)._replace(version_id=f"v-{bucket}-{key}")

    published = new("one", "k", Content(blob=blobs[0]))
    replaced = new("one", "k", Content(blob=blobs[1]))
    copied = new("two", "k", Content(blob=blobs[1]))
    yield lambda: store.create_bucket(one, "1")
    yield lambda: store.create_bucket(two, "2")
    yield lambda: store.publish(published, None, "3")
    yield lambda: store.publish(replaced, None, "4")
    yield lambda: store.publish(copied, None, "5")
    yield lambda: store.remove(scene.removal("one", "k"), None, "6")
    yield partial(move, "two", "k", blobs[7])
    yield partial(move, "two", "k", blobs[1])
    yield partial(scene.upload, "one", "m", "u1")
    for number in (1, 2, 3):
        part = Part(number, 5, "e", START_MS, blobs[number + 1])
        yield partial(store.put_part, "one", "m", "u1", part, f"7{number}")
    yield lambda: scene.complete("one", "m", "u1", (PartRun(1, 2, 5),))
    yield lambda: store.publish(new("two", "m", Content(manifest=Manifest("u1", (PartRun(1, 2, 5),)))), None, "8")
    yield lambda: store.move_part("u1", store.parts("u1", 1, 1, 1)[0], blobs[8], scene.now_ms)
    yield lambda: store.remove(scene.removal("one", "m"), None, "9")
    yield partial(scene.upload, "one", "pending", "u2")
    yield lambda: store.put_part("one", "pending", "u2", Part(1, 5, "e", START_MS, blobs[6]), "10")
    yield lambda: store.delete_bucket("one", "11", scene.now_ms)
    yield scene.sweep
    yield lambda: store.remove(scene.removal("two", "m"), None, "12")
    yield scene.sweep


@pytest.mark.ci
@pytest.mark.parametrize("is_applied", [False, True], ids=["before the commit", "after the commit"])
def test_a_crash_at_any_commit_leaves_the_store_consistent(is_applied: bool) -> None:
    """R-04: the next process repeats the step, and the scenario ends as if no process had died."""

    class Mortal(MemoryKeyspace):
        lives = COMMITS_MAX

        def commit(self, scope: bytes, batch: Batch) -> None:
            self.lives -= 1
            if self.lives == 0 and not is_applied:
                raise Died
            super().commit(scope, batch)
            if self.lives == 0:
                raise Died

    for lives in count(1):
        keyspace = Mortal()
        keyspace.lives = lives
        scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1_000, sleep=lambda _: None))
        for step in story(scene):
            try:
                step()
            except Died:
                # Start the next process, which knows nothing of the previous one's reservations.
                scene.store.__init__(keyspace, inline_max_bytes=1_000, sleep=lambda _: None)  # type: ignore[misc]
                outcome(step)
        scene.sweep()
        assert list(scene.store.verify()) == []
        assert [bucket.name for bucket in scene.store.list_buckets(BucketQuery(OWNER)).entries] == ["two"]
        (row,) = scene.store.list_current(ListQuery("two")).entries
        assert (row.key, row.content.blob) == ("k", "b1")
        assert scene.store.list_uploads(UploadQuery("two")).entries == ()
        assert list(scene.store.garbage(scene.now_ms + 1, 10)) == []
        # No row refers to the other blobs, whether they were swept or never recorded.
        others = [BlobRef(f"b{number}") for number in (0, 2, 3, 4, 6, 7, 8)]
        assert list(scene.store.unreferenced([*others, BlobRef("b1")])) == others
        if keyspace.lives > 0:
            assert lives > 30
            return


def test_a_crashed_sweeps_fences_are_lifted_if_the_blob_is_referenced_again() -> None:
    class Mortal(MemoryKeyspace):
        refuses = b"?"

        def commit(self, scope: bytes, batch: Batch) -> None:
            if scope.startswith(self.refuses):
                raise Died
            super().commit(scope, batch)

    keyspace = Mortal()
    scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1_000))
    bucket, other = scene.bucket(), scene.bucket()
    blob = scene.put_blob(bucket, "k")
    scene.delete(bucket, "k")
    (row,) = scene.store.garbage(scene.later(), 10)
    keyspace.refuses = b"c"  # The content's record is the last commit of a sweep, after all fences.
    with pytest.raises(Died):
        scene.store.condemn(row.id, scene.now_ms)
    keyspace.refuses = b"?"
    with pytest.raises(BlobCondemned):
        scene.put(bucket, "k", Content(blob=blob))
    scene.put(other, "k", Content(blob=blob))
    assert scene.sweep() == []
    scene.put(bucket, "k", Content(blob=blob))
    assert list(scene.store.verify()) == []


def test_an_unknown_outcome_reaches_the_caller_and_the_commit_is_not_undone() -> None:
    """I9."""

    class Silent(MemoryKeyspace):
        """Applies every commit, but loses the reply if a written key contains `loses`."""

        loses: bytes | None = None

        def commit(self, scope: bytes, batch: Batch) -> None:
            super().commit(scope, batch)
            if self.loses is not None and any(self.loses in key for key in batch.writes):
                raise OutcomeUnknown

    keyspace = Silent()
    scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1_000))
    bucket, blob = scene.bucket(), scene.blob()
    keyspace.loses = b""  # The first commit of a bucket's creation only reserves an id.
    with pytest.raises(OutcomeUnknown):
        scene.bucket(name="reserved")
    keyspace.loses = b"unknown"  # These commits make the object and the bucket visible.
    with pytest.raises(OutcomeUnknown):
        scene.put(bucket, "unknown", Content(blob=blob))
    with pytest.raises(OutcomeUnknown):
        scene.bucket(name="unknown")
    keyspace.loses = None
    assert [row.content.blob for row in scene.versions(bucket, "unknown")] == [blob]
    assert scene.store.bucket("unknown").name == "unknown"
    assert list(scene.store.unreferenced([blob])) == []
    assert list(scene.store.verify()) == []
