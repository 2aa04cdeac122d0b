"""Looks up many buckets and object versions on an SQL server with one statement, and so in one snapshot."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence
from itertools import product
from typing import Any, Final, NamedTuple

from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.mutation import Params
from bleepstore.metadata.sql.rows import BUCKET_COLUMNS, VERSION_COLUMNS, newest_of
from bleepstore.util.sized_cache import SizedCache

# After this time a bucket is read in full again, because restored metadata can use a generation a second time.
TRUSTED_S: Final = 10.0


class Wanted(NamedTuple):
    """The arguments of `MetadataStore.look_up`. If `key` is None, only the bucket is wanted."""

    bucket: str
    key: str | None = None
    version_id: str | None = None
    inline: bool = False


class _Seen(NamedTuple):
    bucket: Bucket
    until_s: float


class LookUps:
    """Runs the look-ups of one store. Any thread may use it.

    A bucket's documents can be large, so a look-up names the generation that this process has, and gets the bucket only
    if that has changed.
    """

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._seen: SizedCache[str, _Seen] = SizedCache(rows.BUCKETS_MAX_BYTES)

    def last_seen(self, name: str) -> Bucket | None:
        seen = self._seen.get(name)
        return None if seen is None else seen.bucket

    def forget(self) -> None:
        self._seen = SizedCache(rows.BUCKETS_MAX_BYTES)

    def run(self, read: Callable[[str, Params], list[Any]], wanted: Sequence[Wanted]) -> list[Lookup | Exception]:
        """Return the result or the error of each look-up. `read` runs the statement."""
        distinct, now_s = list(dict.fromkeys(wanted)), self._monotonic()
        carriers = {each.bucket: each for each in distinct}  # only one row for each bucket includes it
        buckets = {name: seen.bucket for name in carriers if (seen := self._seen.get(name)) and now_s < seen.until_s}
        generations = {each: buckets[name].generation if name in buckets else -1 for name, each in carriers.items()}
        sql = _STATEMENTS[
            any(each.key is not None for each in distinct), any(each.version_id is not None for each in distinct)
        ]
        found = read(sql, {"wanted": json.dumps([(*each, generations.get(each)) for each in distinct])})
        buckets |= {distinct[row[0]].bucket: self._keep(row[1], now_s) for row in found if row[1] is not None}
        results: dict[Wanted, Lookup | Exception] = {}
        for position, _, columns, data in found:
            bucket, key, _, _ = each = distinct[position]
            try:
                row = None if columns is None or key is None else rows.version(bucket, key, json.loads(columns), data)
                results[each] = Lookup(buckets[bucket], row)
            except (S3Error, ValueError) as error:  # a row that cannot be decoded must not fail the other look-ups
                results[each] = error
        return [results.get(each) or self._missing(each.bucket) for each in wanted]

    def _keep(self, text: str, read_s: float) -> Bucket:
        *columns, documents = json.loads(text)
        found = rows.bucket(columns, documents)
        if (before := self.last_seen(found.name)) is not None:
            # The caches of parsed documents find an identical string at once, but must compare an equal one.
            documents.update((kind, body) for kind, body in before.documents.items() if documents.get(kind) == body)
            found = before if before == found else found
        self._seen.put(found.name, _Seen(found, read_s + TRUSTED_S), rows.bucket_bytes(found))
        return found

    def _missing(self, name: str) -> NoSuchBucket:
        self._seen.discard(name)
        return NoSuchBucket(BucketName=name)


def with_number(sql: str, query: str) -> str:
    """Add a last row to the statement of some look-ups. It starts with the number that `query` selects, or with 0."""
    return f"{sql} UNION ALL SELECT coalesce(({query}), 0), NULL, NULL, NULL"


def _statement(has_keys: bool, has_version_ids: bool) -> str:
    """Return the shortest statement that serves a batch, because a stock rqlite compiles it for every batch.

    A row has the position of the look-up, the bucket and the version as JSON, and the inline bytes. rqlite is slow to
    encode a row with many columns, and would name an unnamed one by its whole expression. There is no row if the bucket
    does not exist.
    """
    documents = "json((SELECT json_group_object(kind, body) FROM bucket_documents WHERE bucket_id = bucket.id))"
    bucket = f"iif(bucket.generation <> value->>4, json_array({BUCKET_COLUMNS}, {documents}), NULL)"
    select = f"SELECT wanted.key, {bucket} AS b"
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
