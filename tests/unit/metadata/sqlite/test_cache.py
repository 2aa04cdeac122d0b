"""The cache of point reads: its size limits and its invalidation."""

from __future__ import annotations

import itertools
import os
from pathlib import Path
from types import ModuleType
from typing import Any

import apsw
import pytest

from bleepstore.domain.acl import Acl
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import (
    Attributes,
    Bucket,
    Condition,
    Content,
    Lookup,
    Manifest,
    NewBucket,
    PartRun,
    Removal,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.metadata.sql import buckets, changes, garbage, objects, uploads
from bleepstore.metadata.sql.generations import (
    COUNTERS,
    KINDS_OF_BUCKETS,
    KINDS_OF_KEYS,
    GenerationCounters,
    counter_of_bucket,
    counter_of_key,
)
from bleepstore.metadata.sql.mutation import Mutation
from bleepstore.metadata.sqlite.cache import ENTRY_BYTES, PointCache
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.faults import FaultyDisk
from tests.unit.metadata.sqlite.scenarios import BUCKET, OWNER, made_store, new_version, put, running_writer

OF_UPLOADS = {"create_upload", "put_part", "abort_upload"}  # incomplete uploads are not cached
SHARED = Bucket(1, BUCKET, OWNER, "", 1)


@pytest.fixture
def generations(tmp_path: Path) -> GenerationCounters:
    return GenerationCounters(str(tmp_path / "db"))


def found(
    key: str,
    body: bytes | None = b"",
) -> Lookup:
    content = Content(is_inline=True, inline=body)
    return Lookup(SHARED, Version(BUCKET, key, "null", 1, True, False, OWNER, 1, content=content))


def keep(cache: PointCache, key: str, body: bytes = b"") -> None:
    cache.keep(BUCKET, key, found(key, body), cache.stamp(BUCKET, key), inline=True)


def change(generations: GenerationCounters, counter: int) -> None:
    generations.begin([counter])
    generations.end([counter])


def test_an_entry_is_served_until_its_key_or_bucket_changes(generations: GenerationCounters) -> None:
    cache = PointCache(generations.values, 1 << 20)
    for counter in (counter_of_key(BUCKET, "k"), counter_of_bucket(BUCKET)):
        keep(cache, "k", b"bytes")
        assert cache.get(BUCKET, "k", inline=True) == found("k", b"bytes")
        assert cache.get(BUCKET, "other", inline=True) is None
        change(generations, counter)
        assert cache.get(BUCKET, "k", inline=True) is None
    assert cache.size_bytes == 0


def test_the_cache_is_bypassed_while_a_commit_to_the_key_is_in_progress(generations: GenerationCounters) -> None:
    cache, counter = PointCache(generations.values, 1 << 20), counter_of_key(BUCKET, "k")
    keep(cache, "k")
    generations.begin([counter])
    assert cache.get(BUCKET, "k", inline=True) is None
    keep(cache, "k")  # read during the change, so it may be the old or the new value
    assert cache.get(BUCKET, "k", inline=True) is None
    generations.end([counter])
    assert cache.get(BUCKET, "k", inline=True) is None
    keep(cache, "k")
    assert cache.get(BUCKET, "k", inline=True) is not None


def test_a_read_that_began_before_a_change_is_not_cached(generations: GenerationCounters) -> None:
    cache = PointCache(generations.values, 1 << 20)
    stamp = cache.stamp(BUCKET, "k")
    change(generations, counter_of_key(BUCKET, "k"))
    cache.keep(BUCKET, "k", found("k"), stamp, inline=True)
    assert cache.get(BUCKET, "k", inline=True) is None


def test_the_next_change_repairs_a_generation_counter_left_by_a_crashed_writer(generations: GenerationCounters) -> None:
    cache, counter = PointCache(generations.values, 1 << 20), counter_of_key(BUCKET, "k")
    generations.begin([counter])
    change(generations, counter)
    keep(cache, "k")
    assert cache.get(BUCKET, "k", inline=True) is not None


def test_the_cache_stays_within_its_size_limit_by_evicting_unused_entries(generations: GenerationCounters) -> None:
    cache = PointCache(generations.values, 21 * (ENTRY_BYTES + 100))  # the bucket takes less room than one entry
    for number in range(30):
        keep(cache, f"k{number}", bytes(100))
        cache.get(BUCKET, "k0", inline=True)
    assert 20 * (ENTRY_BYTES + 100) < cache.size_bytes <= 21 * (ENTRY_BYTES + 100)
    kept = [number for number in range(30) if cache.get(BUCKET, f"k{number}", inline=True)]
    assert kept == [0, *range(11, 30)]
    keep(cache, "large", bytes(10_000))
    assert cache.get(BUCKET, "large", inline=True) is None


@pytest.mark.parametrize(
    "large",
    [
        {"attributes": Attributes(user_metadata=(("name", "v" * 8_000),))},
        {"tags": tuple((f"name{number}", "v" * 250) for number in range(30))},
        {"content": Content(manifest=Manifest("upload", tuple(PartRun(number, 1, number) for number in range(1, 150))))},
    ],
    ids=["metadata", "tags", "parts"],
)  # fmt: skip
def test_an_objects_metadata_counts_towards_the_limit(generations: GenerationCounters, large: dict[str, Any]) -> None:
    cache, keys = PointCache(generations.values, 1 << 20), [f"k{number}" for number in range(300)]
    for key in keys:
        version = Version(BUCKET, key, "null", 1, True, False, OWNER, 1)._replace(**large)
        cache.keep(BUCKET, key, Lookup(SHARED, version), cache.stamp(BUCKET, key), inline=False)
    assert 0 < sum(cache.get(BUCKET, key, inline=False) is not None for key in keys) <= (1 << 20) // 8_000


@pytest.mark.parametrize(("copies", "objects_kept"), [(1, 100), (100, 10)])
def test_each_copy_of_a_bucket_counts_once(generations: GenerationCounters, copies: int, objects_kept: int) -> None:
    cache, keys = PointCache(generations.values, 1 << 20), [f"k{number}" for number in range(100)]
    buckets = [Bucket(1, BUCKET, OWNER, "", 1, documents={"policy": "p" * 100_000}) for _ in range(copies)]
    for key, bucket in zip(keys, itertools.cycle(buckets), strict=False):
        cache.keep(BUCKET, key, Lookup(bucket, found(key).version), cache.stamp(BUCKET, key), inline=True)
    assert sum(cache.get(BUCKET, key, inline=True) is not None for key in keys) == objects_kept


def test_large_buckets_evict_each_other(generations: GenerationCounters) -> None:
    cache, names = PointCache(generations.values, 1 << 20), [f"bucket{number}" for number in range(20)]
    for name in names:
        cache.keep_bucket(Bucket(1, name, OWNER, "", 1, documents={"policy": "p" * 100_000}), cache.stamp_bucket(name))
    assert [name for name in names if cache.get_bucket(name)] == names[-2:]


def test_an_entry_without_its_inline_body_serves_only_metadata_lookups(generations: GenerationCounters) -> None:
    cache = PointCache(generations.values, 1 << 20)
    cache.keep(BUCKET, "k", found("k", None), cache.stamp(BUCKET, "k"), inline=False)
    assert cache.get(BUCKET, "k", inline=True) is None
    assert cache.get(BUCKET, "k", inline=False) is not None


def test_processes_share_one_preallocated_file_of_generation_counters(
    generations: GenerationCounters, tmp_path: Path
) -> None:
    cache = PointCache(generations.values, 1 << 20)
    keep(cache, "k")
    other = GenerationCounters(str(tmp_path / "db"))
    change(other, counter_of_key(BUCKET, "k"))
    assert cache.get(BUCKET, "k", inline=True) is None
    other.close()
    # A hole in the file would cause SIGBUS on a full disk.
    assert os.stat(tmp_path / "db.slots").st_blocks * 512 >= COUNTERS * 8


@pytest.mark.parametrize("module", [buckets, changes, garbage, objects, uploads])
def test_every_mutation_kind_is_classified_for_cache_invalidation(module: ModuleType) -> None:
    kinds = {each.kind for each in vars(module).values() if isinstance(each, Mutation) and each.kind}
    assert kinds <= KINDS_OF_KEYS | KINDS_OF_BUCKETS | OF_UPLOADS


# -- In the engine -----------------------------------------------------------------------------------------------


@pytest.fixture
def store(tmp_path: Path) -> SqliteStore:
    made = made_store(tmp_path, cache_max_bytes=1 << 20)
    made.open()
    return made


def is_cached(store: SqliteStore, key: str, bucket: str = BUCKET) -> bool:
    reader = store._opened
    assert reader._cache is not None
    return reader._cache.get(bucket, key, inline=True) is not None


def test_every_change_to_an_object_or_its_bucket_invalidates_the_entry(store: SqliteStore) -> None:
    store.publish(new_version("k", b"first"), None, "op")
    private = Acl(OWNER, ())
    steps = [
        lambda: store.publish(new_version("k", b"second"), None, "op"),
        lambda: store.publish(new_version("k", b"third"), Condition(if_match=("e" * 32,)), "op"),
        lambda: store.update_version(BUCKET, "k", None, VersionChange(tags=(("a", "b"),)), "op"),
        lambda: store.update_version(BUCKET, "k", None, VersionChange(acl=private), "op"),
        lambda: store.put_document(BUCKET, "acl", "{}", "op"),
        lambda: store.put_document(BUCKET, "acl", None, "op"),
        lambda: store.set_versioning(BUCKET, Versioning.ENABLED, "op"),
        lambda: store.remove(Removal(BUCKET, "k", None, "m" * 32, OWNER, 2_000), None, "op"),
    ]
    for step in steps:
        before = store.look_up(BUCKET, "k", inline=True)
        assert is_cached(store, "k")
        assert store.look_up(BUCKET, "k", inline=True) is before
        step()
        assert not is_cached(store, "k")
        assert store.look_up(BUCKET, "k", inline=True) != before
    store.close()


def test_a_rejected_change_invalidates_nothing(store: SqliteStore) -> None:
    store.publish(new_version("k", b"first"), None, "op")
    store.look_up(BUCKET, "k", inline=True)
    with pytest.raises(S3Error):
        store.publish(new_version("k", b"second"), Condition(if_none_match_any=True), "op")
    assert is_cached(store, "k")
    store.close()


def test_a_recreated_bucket_is_not_served_from_the_old_buckets_entry(store: SqliteStore) -> None:
    store.create_bucket(NewBucket("again", OWNER, "us-east-1", 1), "op-1")
    first = store.bucket("again")
    assert store.bucket("again") is first
    store.delete_bucket("again", "op-2", 2)
    with pytest.raises(NoSuchBucket):
        store.bucket("again")
    store.create_bucket(NewBucket("again", OWNER, "us-east-1", 3), "op-3")
    assert store.bucket("again").id != first.id
    store.close()


def test_an_unknown_outcome_disables_caching_of_the_key_until_its_next_change(tmp_path: Path) -> None:
    """A failed commit leaves its generation counters odd until the key next changes."""
    path = made_store(tmp_path).path
    generations = GenerationCounters(path)
    counter = counter_of_key(BUCKET, "k")
    disk = FaultyDisk()
    with running_writer(path, vfs=disk.vfs_name) as writer:
        writer.submit(put("k", b"first"))
        assert generations.values[counter] == 2
        disk.failing["sync"] = apsw.IOError("no")
        with pytest.raises(OutcomeUnknown):
            writer.submit(put("k", b"second"))
        assert generations.values[counter] % 2 == 1
        disk.failing.clear()
        writer.submit(put("k", b"third"))
        assert generations.values[counter] == 4
    generations.close()
