"""Looks up many buckets and object versions on an SQL server with one statement, and so in one snapshot."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from itertools import product
from sys import getsizeof
from typing import Any, Final, NamedTuple

from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.mutation import Params
from bleepstore.metadata.sql.rows import BUCKET_COLUMNS, VERSION_COLUMNS, newest_of
from bleepstore.util.sized_cache import ENTRY_BYTES, sized_cache


class Wanted(NamedTuple):
    """The arguments of `MetadataStore.look_up`. If `key` is None, only the bucket is wanted."""

    bucket: str
    key: str | None = None
    version_id: str | None = None
    inline: bool = False


def look_up_all(read: Callable[[str, Params], list[Any]], wanted: Sequence[Wanted]) -> list[Lookup | Exception]:
    """Return the result or the error of each look-up. `read` runs the statement."""
    distinct = list(dict.fromkeys(wanted))
    # A bucket's documents can be large, so only one row for each bucket includes them.
    carriers = {each.bucket: each for each in distinct}
    sql = _STATEMENTS[
        any(each.key is not None for each in distinct), any(each.version_id is not None for each in distinct)
    ]
    found = read(sql, {"wanted": json.dumps([(*each, carriers[each.bucket] is each) for each in distinct])})
    buckets = {distinct[row[0]].bucket: _bucket(row[1]) for row in found if row[1] is not None}
    results: dict[Wanted, Lookup | Exception] = {}
    for position, _, columns, data in found:
        bucket, key, _, _ = each = distinct[position]
        try:
            version = None if columns is None or key is None else rows.version(bucket, key, json.loads(columns), data)
            results[each] = Lookup(buckets[bucket], version)
        except (S3Error, ValueError) as error:  # a row that cannot be decoded must not fail the other look-ups
            results[each] = error
    return [results.get(each) or NoSuchBucket(BucketName=each.bucket) for each in wanted]


def with_number(sql: str, query: str) -> str:
    """Add a last row to the statement of some look-ups. It starts with the number that `query` selects, or with 0."""
    return f"{sql} UNION ALL SELECT coalesce(({query}), 0), NULL, NULL, NULL"


@sized_cache(rows.BUCKETS_MAX_BYTES, lambda text: 3 * ENTRY_BYTES + 2 * getsizeof(text))
def _bucket(text: str) -> Bucket:
    *columns, documents = json.loads(text)
    return rows.bucket(columns, documents)


def _statement(has_keys: bool, has_version_ids: bool) -> str:
    """Return the shortest statement that serves a batch, because a stock rqlite compiles it for every batch.

    A row has the position of the look-up, the bucket and the version as JSON, and the inline bytes. rqlite is slow to
    encode a row with many columns, and would name an unnamed one by its whole expression. There is no row if the bucket
    does not exist.
    """
    documents = "json((SELECT json_group_object(kind, body) FROM bucket_documents WHERE bucket_id = bucket.id))"
    select = f"SELECT wanted.key, iif(value->>4, json_array({BUCKET_COLUMNS}, {documents}), NULL) AS b"
    buckets = "FROM json_each(:wanted) AS wanted CROSS JOIN buckets AS bucket ON bucket.name = value->>0"
    if not has_keys:
        return f"{select}, NULL, NULL {buckets}"
    sequence = newest_of("bucket.id", "value->>1")
    if has_version_ids:
        sequence = f"""
        CASE WHEN value->>2 IS NULL THEN {sequence} ELSE COALESCE(
            (SELECT sequence FROM versions WHERE bucket_id = bucket.id AND key = value->>1 AND version_id = value->>2
             AND NOT is_current),
            (SELECT sequence FROM versions WHERE sequence = {sequence} AND version_id = value->>2)) END
        """  # noqa: S608 - constants
    return " ".join(
        f"""
        {select}, iif(version.sequence IS NULL, NULL, json_array({VERSION_COLUMNS})) AS v, data.bytes {buckets}
        LEFT JOIN versions AS version ON version.sequence = {sequence}
        LEFT JOIN inline_data AS data ON value->>3 AND data.sequence = version.sequence
        """.split()
    )


_STATEMENTS: Final = {needs: _statement(*needs) for needs in product((False, True), repeat=2)}
