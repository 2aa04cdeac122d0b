"""Which safety copies are made, kept, held and given up."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.sqlite import safety_copy
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.util import safety_copies
from bleepstore.util.sqlite_files import damage_marker_of


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    """An open database with the copies 1 and 2."""
    store = SqliteStore(str(tmp_path / "metadata.db"))
    store.migrate()
    store.open()
    with closing(store):
        assert not make(store), "an empty store needs no copy"
        for _ in range(2):
            assert make(changed(store))
        yield store


def changed(store: SqliteStore) -> SqliteStore:
    store.change_identities([IdentityEdit("user", f"user{store.progress()}", None, "{}")])
    return store


def make(store: SqliteStore, progress=lambda _: None) -> str:
    return safety_copy.make(store.path, 0, progress)


def kept(store: SqliteStore) -> dict[int, bool]:
    return {each.number: each.is_held for each in safety_copies.listed(store.path)}


def execute(store: SqliteStore, sql: str) -> None:
    with closing(apsw.Connection(store.path)) as connection:
        connection.execute(sql)


def test_only_a_change_makes_a_copy_and_two_are_kept(store: SqliteStore) -> None:
    store.lease("sweep", "me", 1, 1_000)
    properties.CLOCK.offer(store, "later")
    assert not make(store)
    assert make(changed(store))
    properties.TARGETS.offer(store, "another")
    assert make(store)
    assert kept(store) == {3: False, 4: False}
    assert not properties.BACKUP_RUNS.read(store)
    assert not properties.GC_PINS.read(store)


@pytest.mark.parametrize("event", ["salvage", "rollback", "damage"])
def test_copies_from_before_an_event_are_held(store: SqliteStore, event: str) -> None:
    if event == "salvage":
        properties.RESTORED_MS.offer(store, "1")
    elif event == "rollback":
        execute(store, "UPDATE plan SET sequence = 1")
        make(store)
    else:
        (marker := Path(damage_marker_of(store.path))).touch()
        safety_copies.give_way(store.path, store.path, 1)
        with pytest.raises(ServiceUnavailable, match="is damaged"):
            make(changed(store))
        marker.unlink()
    for _ in range(3):
        execute(store, "UPDATE plan SET sequence = sequence + 10")
        make(store)
    assert list(kept(store).items())[:2] == [(1, True), (2, True)]
    assert list(kept(store).values())[2:] == [False, False]


def test_a_copy_that_fails_its_check_displaces_nothing(store: SqliteStore) -> None:
    execute(changed(store), "INSERT INTO bucket_usage VALUES (7, 1, 1, 1)")
    with pytest.raises(ServiceUnavailable, match="damaged"):
        make(store)
    assert kept(store) == {1: True, 2: True}
    assert safety_copies.UNFINISHED not in os.listdir(safety_copies.directory_of(store.path))


@pytest.mark.parametrize(("fitting", "expected"), [(0.5, {1: False, 2: False}), (1.5, {3: False})])
def test_copies_stay_within_their_share(store: SqliteStore, monkeypatch, fitting: float, expected) -> None:
    disk, size_bytes = os.statvfs(store.path), safety_copies.listed(store.path)[-1].size_bytes
    monkeypatch.setattr(safety_copy, "FREE_SHARE", fitting * size_bytes / (disk.f_bavail * disk.f_frsize))
    if fitting < 1:
        with pytest.raises(ServiceUnavailable, match="was skipped"):
            make(changed(store))
    else:
        make(changed(store))
    assert kept(store) == expected


def test_the_oldest_copy_gives_way_but_only_if_that_helps_and_it_is_not_held(store: SqliteStore) -> None:
    safety_copies.give_way(store.path, store.path, 1 << 40)
    assert kept(store) == {1: False, 2: False}
    safety_copies.give_way(store.path, store.path, 1)
    safety_copies.hold(store.path)
    safety_copies.give_way(store.path, store.path, 1)
    assert kept(store) == {2: True}


def test_an_unfinished_copy_gives_way_first(store: SqliteStore) -> None:
    unfinished = Path(safety_copies.directory_of(store.path), safety_copies.UNFINISHED)

    def needs_space(_: float) -> None:
        if unfinished.exists() and unfinished.stat().st_size:
            safety_copies.give_way(store.path, store.path, 1)

    with pytest.raises(ServiceUnavailable):
        make(changed(store), needs_space)
    assert kept(store) == {1: False, 2: False}
