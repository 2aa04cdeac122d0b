"""Which listings run on the gevent hub, and which are handed to a thread."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.domain.types import ListQuery
from bleepstore.metadata.sql import listing
from bleepstore.metadata.sql.schema import LISTED
from bleepstore.metadata.sqlite import short_scans
from bleepstore.metadata.sqlite.connections import Readers
from bleepstore.metadata.sqlite.short_scans import ShortScans
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, put

KEYS = 3_000
# This query reads each object's row. Neighbours in key order were written far apart.
ROWS = f"SELECT owner_id FROM versions WHERE bucket_id = :bucket_id AND key < :end AND {LISTED} ORDER BY key LIMIT 100"


class Clock:
    now_s = 1_000.0

    def __call__(self) -> float:
        return self.now_s


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> str:
    store = made_store(tmp_path_factory.mktemp("scans"))
    store.open()
    store.submit_all([put(hashlib.md5(b"%d" % number).hexdigest(), b"bytes") for number in range(KEYS)])
    store.close()
    return store.path


@pytest.fixture
def readers(path: str) -> Iterator[Readers]:
    made = Readers(path, 8_192)
    yield made
    made.close()


def page(scans: ShortScans, limit: int) -> list[str] | None:
    """Return the page's keys, or None if the listing was handed to a thread."""

    class Left(Exception):
        pass

    def read(sql: str, params: dict[str, object]) -> list[object]:
        found = scans.rows(sql, params)
        if found is None:
            raise Left
        return found

    try:
        query = ListQuery(BUCKET, limit=limit, with_owners=False)
        return [entry.key for entry in listing.list_current_briefly(read, 1, query).entries]
    except Left:
        return None


def test_a_short_listing_runs_on_the_hub_and_a_long_one_is_offloaded(readers: Readers) -> None:
    in_order = sorted(hashlib.md5(b"%d" % number).hexdigest() for number in range(KEYS))
    assert page(ShortScans(readers, id), 50) == in_order[:50]
    assert page(ShortScans(readers, id), 1_000) is None


def test_similar_listings_are_offloaded_for_a_while_after_a_long_one(readers: Readers) -> None:
    clock = Clock()
    scans = ShortScans(readers, id, clock)
    assert page(scans, 1_000) is None
    assert page(scans, 50) is None
    clock.now_s += short_scans.LONG_FOR_S
    assert page(scans, 50) is not None


def test_a_listing_that_reads_many_uncached_pages_is_offloaded(readers: Readers, path: str) -> None:
    """The query takes few steps, but a disk may need ten milliseconds for each page."""
    params = {"bucket_id": 1, "end": listing.AFTER_ALL_KEYS}
    assert ShortScans(readers, id).rows(ROWS, params) is None
    with readers.long() as connection:
        connection.execute(ROWS, params).fetchall()
    assert len(ShortScans(readers, id).rows(ROWS, params) or ()) == 100, "they are in memory now"
    assert Path(path).stat().st_size > short_scans.PAGES_MAX * 4_096
