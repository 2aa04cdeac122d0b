"""R-15: a flipped bit in the database file always causes an error, and never a wrong result."""

from __future__ import annotations

import random
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import ListQuery
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, new_version

PLACES = 200
KEYS = 60


def filled(directory: Path) -> tuple[SqliteStore, dict[str, bytes]]:
    """Return a closed store with small, medium and multi-page bodies, and the bodies by key."""
    choose = random.Random(1)
    bodies = {f"k{number:03}": choose.randbytes(choose.choice([10, 1_000, 20_000])) for number in range(KEYS)}
    store = made_store(directory)
    store.open()
    for key, body in bodies.items():
        store.publish(new_version(key, body), None, "op")
    store.close()
    return store, bodies


def is_noticed(store: SqliteStore, bodies: dict[str, bytes]) -> bool:
    """Return whether opening, reading or checking the store fails. Every successful read must return the right data."""
    failures = 0
    try:
        store.open()
    except apsw.Error, S3Error:
        return True
    for key, body in bodies.items():
        try:
            version = store.look_up(BUCKET, key, inline=True).version
        except S3Error:
            failures += 1
            continue
        assert version is not None
        assert (version.content.inline, version.etag, version.size_bytes) == (body, "e" * 32, len(body))
    try:
        assert [row.key for row in store.list_current(ListQuery(BUCKET)).entries] == sorted(bodies)
    except S3Error:
        failures += 1
    failures += bool(store.verify())
    store.close()
    return failures > 0


@pytest.mark.ci
@pytest.mark.parametrize("places", [PLACES // 5, pytest.param(PLACES, marks=pytest.mark.full)])
def test_a_flipped_bit_anywhere_in_the_file_is_noticed_and_never_served(tmp_path: Path, places: int) -> None:
    """R-15."""
    assert checksums.load(), "apsw's wheel brings the extension"
    store, bodies = filled(tmp_path)
    file = Path(store.path)
    image = file.read_bytes()
    choose = random.Random(2)
    unnoticed = []
    for _ in range(places):
        place = choose.randrange(len(image))
        damaged = bytearray(image)
        damaged[place] ^= 1 << choose.randrange(8)
        file.write_bytes(damaged)
        for tail in ("-wal", "-shm"):
            Path(store.path + tail).unlink(missing_ok=True)
        if not is_noticed(store, bodies):
            unnoticed.append(place)
    assert unnoticed == []


def test_an_undamaged_file_causes_no_errors(tmp_path: Path) -> None:
    store, bodies = filled(tmp_path)
    assert not is_noticed(store, bodies)


def test_a_file_with_checksums_is_not_opened_without_the_checksum_extension(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Pages written without checksums would appear damaged from then on."""
    store, _ = filled(tmp_path)
    monkeypatch.setattr(apsw, "vfs_names", lambda: ["unix"])
    monkeypatch.setattr(checksums, "load", lambda: False)
    for attempt in (store.open, store.migrate):
        with pytest.raises(ServiceUnavailable, match="checksum on every page"):
            attempt()


def test_a_file_created_without_checksums_remains_usable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as without:
        without.setattr(checksums, "load", lambda: False)
        store = made_store(tmp_path)
    connection = apsw.Connection(store.path)
    assert not checksums.has_checksums(connection)
    connection.close()
    store.open()
    store.publish(new_version("k", b"body"), None, "op")
    assert store.verify() == []
    store.close()
