"""Garbage that a live row still needs is kept, logged and counted.

The tests corrupt the records on purpose. With `no_safety_net`, the same tests show that the blobs would be lost.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest

from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.multipart import runs_of
from bleepstore.domain.types import Content, Manifest, NewBucket, NewVersion, Part
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.kv import garbage_check, layout
from bleepstore.metadata.kv.keyspace import Transaction
from bleepstore.metadata.kv.rows import RefCount, dump_ref_count
from tests.support.guard import no_safety_net
from tests.unit.core.world import BUCKET, OWNER, World

Check = Callable[[World], None]


@pytest.fixture(params=["with the check", "without the check"])
def check(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> Check:
    """Return a function that sweeps a store whose blobs are all needed, and checks the outcome."""
    is_on = request.param == "with the check"
    if not is_on:
        no_safety_net.install(monkeypatch.setattr)

    def sweep(world: World) -> None:
        blobs = world.blobs()
        world.later(4_000)
        sweeper = Sweeper(world.store, "test")
        for _ in range(2):
            sweeper.run_once()
        assert (world.blobs() == blobs) is is_on
        assert sweeper.report.garbage_spared == caplog.messages.count("sweep.garbage_spared") == is_on
        if is_on:
            assert world.garbage_count() == 0
            assert list(world.metadata.verify()) == []

    return sweep


def miscount(world: World, content: bytes, count: int, bucket: str = BUCKET) -> None:
    assert isinstance(world.metadata, MemoryStore)
    tx = Transaction(world.metadata._keyspace, layout.bucket_scope(world.metadata.bucket(bucket).id))
    tx.put(layout.REF_COUNT + content, dump_ref_count(RefCount(count)))
    tx.commit()


@pytest.mark.parametrize("key", ["k", "copy"])
def test_parts_omitted_at_completion_are_kept_if_a_version_refers_to_them(
    metadata: MetadataStore, check: Check, key: str
) -> None:
    world = World(metadata)
    upload_id = world.upload("k", [b"one", b"two"])
    world.complete("k", upload_id, [1])
    world.publish(key, Content(manifest=Manifest(upload_id, runs_of([(1, 3), (2, 3)]))), 6, "e")
    check(world)


def test_a_blob_is_kept_if_its_reference_count_omits_a_copy(check: Check) -> None:
    world = World()
    blob = world.put("k", b"shared")
    world.copy("k", "copy")
    miscount(world, layout.blob_content(blob), 1)
    world.delete("k")
    check(world)


def test_parts_are_kept_if_another_buckets_reference_count_omits_a_copy(check: Check) -> None:
    world = World()
    upload_id = world.upload("k", [b"one", b"two"])
    world.complete("k", upload_id)
    world.metadata.create_bucket(NewBucket("other", OWNER, "us-east-1", 1), world.op())
    copy = NewVersion("other", "copy", "v", OWNER, world.clock_ms, 6, "e", world.version("k").content)
    world.metadata.publish(copy, None, world.op())
    miscount(world, layout.upload_content(upload_id), 0, "other")
    world.delete("k")
    check(world)


def test_a_blob_shared_with_a_part_is_kept_if_its_reference_count_is_too_low(check: Check) -> None:
    world = World()
    blob = world.put("k", b"shared")
    upload_id = world.upload("k", [])
    world.metadata.put_part(BUCKET, "k", upload_id, Part(1, 6, "e", world.clock_ms, blob), world.op())
    miscount(world, layout.blob_content(blob), 1)
    world.metadata.abort_upload(BUCKET, "k", upload_id, world.op(), world.clock_ms)
    check(world)


@pytest.mark.parametrize("sample_s", [3_600, 0])
def test_a_large_bucket_is_sampled_in_bounded_pages(monkeypatch: pytest.MonkeyPatch, sample_s: int) -> None:
    """One sample is reused for all garbage within SAMPLE_S. The next sample starts where the previous one ended."""
    monkeypatch.setattr(garbage_check, "SAMPLE_ROWS_MAX", 10)
    monkeypatch.setattr(garbage_check, "SAMPLE_S", sample_s)
    metadata = MemoryStore()
    world = World(metadata)
    for number in range(28):
        world.put(f"k{number}", b"kept")
    for number in range(3):
        world.put(f"gone{number}", b"garbage")
        world.delete(f"gone{number}")
    scan, seen = metadata._keyspace.scan, list[bytes]()

    def watched(*args: Any) -> Sequence[tuple[bytes, object]]:
        rows = scan(*args)
        seen.extend(key for key, _ in rows if key.startswith(layout.VERSION))
        return rows

    monkeypatch.setattr(metadata._keyspace, "scan", watched)
    assert not any(metadata.spare(piece) for piece in metadata.garbage(world.clock_ms + 1, 10))
    assert len(seen) == len(set(seen)) == (10 if sample_s else 28)
