"""A download that is still running keeps the blobs that it has yet to read, and nothing else."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

import pytest

from bleepstore.core.downloads import HOLD_MAX_S
from bleepstore.core.gc.holds import RETRY_S, renew_holds
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import CHUNK_MAX_BYTES
from tests.support.faulty import Countdown, faulty
from tests.unit.core.world import World

PARTS = [b"one", b"two", b"three"]


@pytest.fixture
def world(metadata: MetadataStore) -> World:
    world = World(metadata)
    world.complete("k", world.upload("k", PARTS))
    return world


def download(world: World, key: str) -> Iterator[bytes]:
    version = world.version(key)
    return chunks(open_content(world.store, version, 0, version.size_bytes))


def serve_for(world: World, seconds: float) -> None:
    until_s = world.seconds + seconds
    while world.seconds < until_s:
        world.later(renew_holds(world.store))
        Sweeper(world.store, "test").run_once()


def test_a_download_keeps_its_parts_until_it_ends_and_holds_up_no_other_garbage(world: World) -> None:
    body = download(world, "k")
    assert next(body) == b"one"
    world.put("other", b"replaced")
    live = {world.put("k", b"new"), world.put("other", b"new")}
    serve_for(world, 600)
    assert len(world.blobs() - live) == len(PARTS)
    assert list(body) == PARTS[1:]
    del body
    serve_for(world, 75)
    assert world.blobs() == live


def test_a_single_blob_is_held_too(world: World) -> None:
    blob = world.put("whole", bytes(3 * CHUNK_MAX_BYTES))
    body = download(world, "whole")
    world.delete("whole")
    serve_for(world, 200)
    assert blob in world.blobs()
    del body
    serve_for(world, 75)
    assert blob not in world.blobs()


def test_a_hold_ends_after_a_day(world: World) -> None:
    body = download(world, "k")
    world.later(HOLD_MAX_S - 100)
    world.delete("k")
    serve_for(world, 90)
    assert len(world.blobs()) == len(PARTS)
    serve_for(world, 90)
    assert world.blobs() == set()
    with pytest.raises(BlobMissing):
        list(body)


def test_a_short_download_asks_the_metadata_nothing_and_a_failed_renewal_is_repeated_soon(world: World) -> None:
    calls = Countdown(1, error=ServiceUnavailable)
    store = dataclasses.replace(world.store, metadata=faulty(world.metadata, calls, ["postpone_garbage"]))
    body = download(world, "k")
    world.later(renew_holds(store))
    assert calls.calls == 0
    assert renew_holds(store) == RETRY_S
    assert renew_holds(store) == 15
    assert list(body) == PARTS
