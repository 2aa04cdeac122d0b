"""Fill a stopped server's database through the SQLite engine, with its usual writer, transactions and checkpoints.

    python -m loadtests.support.filling DATABASE keys FIRST LAST [CREATED_MS] | buckets FIRST LAST | users FIRST LAST

This is a separate program so that it can run at a low priority. Every name is computed from a number (`key_of`,
`bucket_of`, `user_of`), so the benchmark does not have to store ten million names.
"""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Content, NewBucket, NewVersion, Removal, VersionQuery
from bleepstore.metadata.sql.execution import PublishRequest, Request
from bleepstore.metadata.sql.mutation import Mutation, Step
from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT

BUCKET = "growth"
FOLDERS = 100
READ_BYTES, OTHER_BYTES = 1_024, 64
# Reads use the first objects and one in READ_EVERY of the others, so they cover the whole key space.
READ_FROM_START = 1_000
READ_EVERY = 101  # has no common factor with FOLDERS, so every folder holds some of these objects
SPREAD = 10_000  # the total number of objects that are read, whatever the number of buckets
TOGETHER = 2_048  # requests submitted at a time; the writer commits them in groups
CREATED_MS = 1_700_000_000_000
MODELS = "models"
COPIES_AT_ONCE = 5_000
NICENESS = 10
TIMEOUT_S = 4 * 3_600.0


_COPIED = (
    "bucket_id, version_id, is_current, is_marker, owner_id, size_bytes, etag, is_inline, blob, upload_id, runs, attributes, "
    "tags, acl, checksum_algorithm, checksum_value, checksum_type"
)
_NUMBERS = "WITH RECURSIVE n (i) AS (SELECT :first UNION ALL SELECT i + 1 FROM n WHERE i + 1 < :last)"
_MODEL = f"CASE WHEN n.i < {READ_FROM_START} OR n.i % {READ_EVERY} = 0 THEN :large ELSE :small END"  # see `is_read`
_SEQUENCE = "(SELECT sequence FROM plan) + 1 + n.i - :first"
_KEY = f"printf('folder-%02d/object-%09d.bin', n.i % {FOLDERS}, n.i)"  # see `key_of`
_ADVANCE = Step("UPDATE plan SET sequence = sequence + :last - :first")

# Creates the same rows as publishing each object would. A test compares the two row by row.
_COPY = Mutation(
    "",
    None,
    (
        Step(
            f"""
            INSERT INTO versions (sequence, key, modified_ms, {_COPIED}) {_NUMBERS}
            SELECT {_SEQUENCE}, {_KEY}, :created_ms + n.i, {_COPIED}
            FROM n CROSS JOIN versions AS model ON model.sequence = {_MODEL}
            """
        ),
        Step(
            f"""
            INSERT INTO inline_data (sequence, bytes) {_NUMBERS}
            SELECT {_SEQUENCE}, model.bytes FROM n CROSS JOIN inline_data AS model ON model.sequence = {_MODEL}
            """
        ),
        Step(
            f"""
            UPDATE bucket_usage SET objects = objects + :last - :first, versions = versions + :last - :first,
                size_bytes = size_bytes + (
                    {_NUMBERS} SELECT sum(model.size_bytes) FROM n CROSS JOIN versions AS model ON model.sequence = {_MODEL}
                )
            WHERE bucket_id = (SELECT bucket_id FROM versions WHERE sequence = :large)
            """
        ),
        _ADVANCE,
    ),
    grows=True,
)

_BLOB = f"CASE WHEN n.i % {READ_EVERY} = 0 THEN blob ELSE lower(hex(randomblob(16))) END"
_MULTIPLY = Mutation(
    "",
    None,
    (
        Step(
            f"""
            INSERT INTO versions (sequence, key, modified_ms, {_COPIED}) {_NUMBERS}
            SELECT {_SEQUENCE}, {_KEY}, modified_ms, {_COPIED.replace("blob", _BLOB)}
            FROM n CROSS JOIN versions AS model ON model.sequence = :model
            """
        ),
        Step(
            """
            UPDATE bucket_usage SET objects = objects + (:last - :first) * model.is_current,
                versions = versions + :last - :first,
                size_bytes = bucket_usage.size_bytes + (:last - :first) * model.size_bytes
            FROM versions AS model WHERE model.sequence = :model AND model.bucket_id = bucket_usage.bucket_id
            """
        ),
        _ADVANCE,
    ),
    grows=True,
)


def multiply(database: Path, bucket: str, count: int) -> None:
    """Copy the versions of a bucket's only key, `key_of(0)`, until it has `count` keys. The server may be running.

    One key in READ_EVERY shares the real blobs. The others refer to blobs that do not exist.
    """
    store = SqliteStore(str(database), synchronous="normal")
    store.open()
    try:
        for model in reversed(store.list_versions(VersionQuery(bucket)).entries):
            for first in range(1, count, COPIES_AT_ONCE):
                last = min(first + COPIES_AT_ONCE, count)
                store.write(_MULTIPLY, {"first": first, "last": last, "model": model.sequence})
    finally:
        store.close()


def fill(database: Path, what: str, *numbers: int) -> None:
    """Run this program with the given arguments and wait for it. Raises: subprocess.CalledProcessError."""
    command = [sys.executable, "-m", "loadtests.support.filling", str(database), what, *map(str, numbers)]
    subprocess.run(command, cwd=ROOT, check=True, timeout=TIMEOUT_S)


def key_of(number: int) -> str:
    """Return an object's key. Consecutive numbers go to different folders. Within a folder, keys sort by number."""
    return f"folder-{number % FOLDERS:02d}/object-{number:09d}.bin"


def is_read(number: int) -> bool:
    """Return whether the benchmark reads this object. The other objects are smaller and only fill the bucket."""
    return number < READ_FROM_START or number % READ_EVERY == 0


def bucket_of(number: int) -> str:
    return f"{BUCKET}-{number:05d}"


def objects_in(buckets: int) -> int:
    """Return how many objects are read in each bucket. Buckets that earlier steps have filled hold more."""
    return max(1, SPREAD // buckets)


def name_of(place: int) -> str:
    """Return the key of an object in one of many buckets."""
    return f"object-{place:05d}"


def user_of(number: int) -> tuple[str, str, str]:
    """Return a user's name, access key and secret key. None of these users is root, not even user 0."""
    return f"user-{number}", f"GROWTH{number:06d}", hashlib.sha256(b"growth %d" % number).hexdigest()[:40]


def main(arguments: Sequence[str]) -> int:
    database, what, *texts = arguments
    numbers = [int(text) for text in texts]
    os.nice(NICENESS)
    # Full durability is not needed, because the store is deleted after the measurement.
    store = SqliteStore(database, synchronous="normal")
    store.open()
    try:
        {"keys": _fill_keys, "buckets": _fill_buckets, "users": _fill_users}[what](store, *numbers)
    finally:
        store.close()
    # Leave the files as a stopped server does. Otherwise the next start would verify every page of the database.
    store.settle(TIMEOUT_S)
    return 0


def _fill_keys(store: SqliteStore, first: int, last: int, created_ms: int = CREATED_MS) -> None:
    """Publish one large and one small object, then copy their rows to create all other objects in bulk."""
    owner_id = canonical_id("root")
    if first == 0:
        _create(store, BUCKET, owner_id)
    models = {}
    for name, size_bytes in (("large", READ_BYTES), ("small", OTHER_BYTES)):
        key = f"{MODELS}/{name}"
        _submit(store, iter([_publish(BUCKET, key, 0, owner_id, size_bytes)]))
        found = store.look_up(BUCKET, key).version
        assert found is not None
        models[name] = found.sequence
    for begin in range(first, last, COPIES_AT_ONCE):
        end = min(begin + COPIES_AT_ONCE, last)
        store.write(_COPY, {"first": begin, "last": end, "created_ms": created_ms, **models})
    for name in models:
        store.remove(Removal(BUCKET, f"{MODELS}/{name}", None, "", owner_id, CREATED_MS), None, f"remove-{name}")


def _fill_buckets(store: SqliteStore, first: int, last: int) -> None:
    """Create buckets that all belong to root."""
    _fill_each(store, first, [canonical_id("root")] * (last - first))


def _fill_users(store: SqliteStore, first: int, last: int) -> None:
    """Create a bucket for each user."""
    _fill_each(store, first, [canonical_id(user_of(number)[0]) for number in range(first, last)])


def _fill_each(store: SqliteStore, first: int, owner_ids: Sequence[str]) -> None:
    """Create a bucket for each owner, with the objects that are read in it."""
    objects = objects_in(first + len(owner_ids))
    for number, owner_id in enumerate(owner_ids, first):
        _create(store, bucket_of(number), owner_id)
        names = enumerate(map(name_of, range(objects)))
        _submit(store, (_publish(bucket_of(number), name, at, owner_id, READ_BYTES) for at, name in names))


def _create(store: SqliteStore, name: str, owner_id: str) -> None:
    store.create_bucket(NewBucket(name, owner_id, "us-east-1", CREATED_MS), f"create-{name}")


def _publish(bucket: str, key: str, number: int, owner_id: str, size_bytes: int) -> PublishRequest:
    body = b"0123456789abcdef" * (size_bytes // 16)
    content = Content(is_inline=True, inline=body)
    etag = hashlib.md5(body, usedforsecurity=False).hexdigest()
    version_id = f"{number:032d}"
    new = NewVersion(bucket, key, version_id, owner_id, CREATED_MS + number, size_bytes, etag, content)
    return PublishRequest(new, None, version_id)


def _submit(store: SqliteStore, requests: Iterator[Request]) -> None:
    """Execute the requests in groups. Raises: the first error."""
    while together := list(islice(requests, TOGETHER)):
        for outcome in store.submit_all(together):
            if isinstance(outcome, S3Error):
                raise outcome


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
