"""An append reads a bounded number of rows, and its version stays small, however many appends came before."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

import pytest

from bleepstore.core.feature_states import FeatureStates
from bleepstore.core.objects import appends, copies
from bleepstore.core.objects.write import NewObject
from bleepstore.core.store import Store
from bleepstore.domain.appends import RUNS_MAX
from bleepstore.domain.digests import multipart_etag
from bleepstore.domain.errors import TooManyParts
from bleepstore.domain.payload import Expected
from bleepstore.domain.types import Part, Removal, Versioning
from bleepstore.metadata.engines.memory import MemoryStore
from tests.unit.core.objects.payloads import Arriving
from tests.unit.core.world import BUCKET, OWNER, World, md5


class Counting(MemoryStore):
    """Counts the queries for parts, and their rows."""

    queries = rows = 0

    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        found = super().parts(upload_id, first, last, limit)
        self.queries, self.rows = self.queries + 1, self.rows + len(found)
        return found


def append(world: World, data: bytes, store: Store | None = None) -> str:
    bucket, payload = world.metadata.bucket(BUCKET), Arriving(data, [len(data)], Expected())
    version = world.metadata.look_up(BUCKET, "log", inline=True).version
    assert version is not None
    return appends.append_object(store or world.store, bucket, version, payload, None, None).etag


def another_worker(world: World) -> Store:
    return dataclasses.replace(world.store, features=FeatureStates())


def lines(count: int, *, are_equal: bool = False) -> list[bytes]:
    return [b"%04d" % number * (1 if are_equal else 1 + number % 2) for number in range(count)]


def etag_of(parts: Sequence[bytes]) -> str:
    return multipart_etag([md5(each) for each in parts])


def logged(parts: Sequence[bytes], versioning: Versioning, metadata: MemoryStore | None = None) -> World:
    """Return a store in which the object `log` has these parts."""
    world = World(metadata)
    if versioning is not Versioning.UNVERSIONED:
        world.metadata.set_versioning(BUCKET, versioning, world.op())
    world.complete("log", world.upload("log", parts))
    return world


@pytest.mark.parametrize("are_equal", [False, True])
def test_an_append_reads_only_the_parts_that_are_new_to_its_worker(are_equal: bool) -> None:
    metadata, parts = Counting(), lines(60, are_equal=are_equal)
    world = logged(parts[:1], Versioning.UNVERSIONED, metadata)
    workers = [world.store, another_worker(world)]
    for number in range(1, len(parts)):
        metadata.rows = 0
        assert append(world, parts[number], workers[number % 2]) == etag_of(parts[: number + 1])
        assert metadata.rows <= 2
    metadata.queries = 0
    assert append(world, b"last", another_worker(world)) == etag_of([*parts, b"last"])
    assert metadata.queries <= 2


def test_the_etag_leaves_out_the_parts_of_deleted_versions() -> None:
    parts = lines(6)
    world = logged(parts[:1], Versioning.ENABLED)
    for part in parts[1:]:
        append(world, part)
    for _ in range(3):
        removal = Removal(BUCKET, "log", world.version("log").version_id, "marker", OWNER, world.clock_ms)
        world.metadata.remove(removal, None, world.op())
    del parts[3:]
    for part in (b"after", b"the", b"gap"):
        parts.append(part)
        assert append(world, part) == etag_of(parts)


@pytest.mark.parametrize("count", [RUNS_MAX, RUNS_MAX + 1], ids=["at the limit", "from an earlier release"])
def test_an_object_with_parts_of_too_many_sizes_must_be_copied_before_the_next_append(count: int) -> None:
    parts = lines(count)
    world = logged(parts, Versioning.UNVERSIONED)
    with pytest.raises(TooManyParts, match="Copy it with CopyObject"):
        append(world, b"refused")
    copies.copy_object(world.store, NewObject(BUCKET, "log", OWNER), world.version("log"), None, None)
    append(world, b"more")
    assert world.read("log") == b"".join(parts) + b"more"


@pytest.mark.parametrize(("count", "are_equal"), [(RUNS_MAX - 1, False), (RUNS_MAX, True)])
def test_an_object_with_fewer_sizes_keeps_its_parts_and_accepts_appends(count: int, are_equal: bool) -> None:
    parts = lines(count, are_equal=are_equal)
    world = logged(parts, Versioning.ENABLED)
    copies.copy_object(world.store, NewObject(BUCKET, "copy", OWNER), world.version("log"), None, None)
    assert world.version("copy").content == world.version("log").content
    assert append(world, b"more") == etag_of([*parts, b"more"])


def test_an_object_that_is_too_large_to_copy_accepts_appends_of_more_sizes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(appends, "RUNS_MAX", 4)
    parts = lines(4)
    monkeypatch.setattr(appends, "COPY_MAX_BYTES", len(b"".join(parts)) - 1)
    assert append(logged(parts, Versioning.ENABLED), b"more") == etag_of([*parts, b"more"])
