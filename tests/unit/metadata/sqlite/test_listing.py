"""How many database pages a listing reads, how it is decoded, and the constraint that its index does not enforce."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Attributes, Checksum, Content, ListQuery, NewVersion
from bleepstore.metadata.sql import listing
from bleepstore.metadata.sql.execution import PublishRequest
from bleepstore.metadata.sql.schema import ROOT_ID
from bleepstore.metadata.sqlite.connections import OTHER_CACHE_KIB, open_reader, open_writer
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import BUCKET, OWNER, made_store

KEYS = 6_000
PAGE_KEYS = 1_000
PAGES_READ_MAX = 75  # database pages per listing of PAGE_KEYS keys; each holds about 20 to 30 keys


def scattered(number: int) -> NewVersion:
    """Return a version whose neighbours in key order are written far apart.

    One in six has its own common prefix, and one in a hundred is not owned by root.
    """
    digest = hashlib.md5(b"%d" % number, usedforsecurity=False).hexdigest()
    key = f"{digest[:4]}/{digest}" if number % 6 == 0 else digest
    attributes = Attributes((("Content-Type", "application/octet-stream"),))
    checksum = Checksum("CRC64NVME", "AAAAAAAAAAA=")
    content = Content(is_inline=True, inline=digest.encode())
    return NewVersion(
        BUCKET,
        key,
        "",
        ROOT_ID if number % 100 else OWNER,
        1_700_000_000_000 + number,
        32,
        digest,
        content,
        attributes,
        checksum=checksum,
    )


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SqliteStore]:
    made = made_store(tmp_path_factory.mktemp("listing"))
    made.open()
    for outcome in made.submit_all([PublishRequest(scattered(number), None, f"{number}") for number in range(KEYS)]):
        assert not isinstance(outcome, Exception)
    yield made
    made.close()


@pytest.mark.parametrize("statement", ["_FLAT_SHOWN_BARE", "_WALK_SHOWN_BARE", "_FLAT_SHOWN", "_WALK_SHOWN"])
def test_a_listing_reads_few_database_pages_when_root_owns_most_objects(store: SqliteStore, statement: str) -> None:
    """Reading every row would cost one database page per key."""
    connection = open_reader(store.path, OTHER_CACHE_KIB)
    delimiter = "/" if "WALK" in statement else ""
    query = ListQuery(BUCKET, delimiter=delimiter, after="2", limit=PAGE_KEYS)
    params = listing._params(store.bucket(BUCKET).id, query)
    connection.execute(getattr(listing, statement), params).fetchall()
    pages_read = connection.status(apsw.SQLITE_DBSTATUS_CACHE_MISS)[0]
    connection.close()
    # A jump over a common prefix may land on another page.
    assert 0 < pages_read <= PAGES_READ_MAX


@pytest.mark.ci
@pytest.mark.parametrize("delimiter", ["", "/"])
def test_a_listing_from_the_index_matches_a_listing_from_the_rows(store: SqliteStore, delimiter: str) -> None:
    query = ListQuery(BUCKET, delimiter=delimiter, limit=KEYS + 1)
    whole, brief = store.list_current(query), store.list_current(query, brief=True)
    assert [(row.key, row.etag, row.storage_class, row.owner_id) for row in brief.entries] == [
        (row.key, row.etag, row.storage_class, row.owner_id) for row in whole.entries
    ]
    assert brief.common_prefixes == whole.common_prefixes
    assert len(whole.entries) + len(whole.common_prefixes) >= KEYS * 0.9


def test_the_root_id_in_the_index_is_roots_canonical_id() -> None:
    assert canonical_id("root") == ROOT_ID


def test_verify_reports_a_key_with_two_current_rows(tmp_path: Path) -> None:
    """The index of current objects has more columns than the key, so it cannot enforce uniqueness."""
    store = made_store(tmp_path)
    store.open()
    for number in (1, 2):
        store.publish(scattered(number), None, f"{number}")
    assert store.verify() == []
    connection = open_writer(store.path, "full")
    connection.execute("UPDATE versions SET key = 'same'")
    connection.close()
    assert [problem for problem in store.verify() if problem.startswith("is_current of")]
    store.close()


@pytest.mark.parametrize(
    ("usual", "odd"), [(None, 1234), (1, 111), ("a", "b"), ("ä\0", "ä"), ('","', ","), ("", "abc")]
)
@pytest.mark.parametrize("position", [None, 0, 1, 300, 599])
def test_a_long_column_keeps_its_only_different_value(usual, odd, position):
    column = [odd if each == position else usual for each in range(600)]
    array = json.dumps(column, separators=(",", ":"), ensure_ascii=False)
    assert len(array) > listing.LONG_ARRAY_CHARS
    assert listing._decode(array) == column
