"""Lookups of many keys, and lookups in the event loop, when the disk is slow or a row is damaged."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import apsw
import pytest

from bleepstore import runtime
from bleepstore.core import lookup
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.metadata.scene import Scene, inline


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    store = SqliteStore.from_path(tmp_path / "metadata.db", cache_max_bytes=1 << 20)
    store.migrate()
    store.open()
    yield Scene(store)
    store.close()


def test_keys_that_a_slow_lookup_did_not_reach_are_asked_for_again(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket, keys = scene.bucket(), [f"{number}" for number in range(40)]
    for key in keys:
        scene.put(bucket, key, inline(key.encode()))
    monkeypatch.setattr(runtime, "STEP_MAX_S", -1.0)
    assert len(scene.store.look_up_many(bucket, keys[:5])) == 1
    store: Any = SimpleNamespace(metadata=scene.store)
    found = list(lookup.current_versions(store, bucket, keys, with_bytes=True))
    assert not any(scene.store.known(bucket, key, inline=True) for key in keys)
    assert found == [(key, scene.store.look_up(bucket, key, inline=True)) for key in keys]


def test_a_damaged_row_raises_nothing_in_the_event_loop_and_keeps_no_snapshot(scene: Scene, tmp_path: Path) -> None:
    bucket = scene.bucket()
    scene.put(bucket, "damaged")
    connection = apsw.Connection(str(tmp_path / "metadata.db"))
    connection.set_busy_timeout(60_000)
    connection.execute("UPDATE versions SET tags = 'not JSON'")
    connection.close()
    assert scene.store.look_up_at_once(bucket, "damaged", inline=True) is None
    with pytest.raises(ValueError, match="Expecting value"):
        scene.store.look_up_many(bucket, ["damaged"])
    scene.put(bucket, "later")
    found = scene.store.look_up_at_once(bucket, "later", inline=True)
    assert found is not None
    assert found.version is not None
