"""Repair of object keys that an earlier release stored incorrectly in rqlite.

rqlite treats a string that looks like an SQL blob literal, such as x'ab', as a binary value. An object key that was
stored this way appears in no listing, and no lookup finds it.

The key's original case and surrounding whitespace were never stored, so the repaired key is in lower case and has no
whitespace. For example, X'AB' becomes x'ab'. If another object already has the repaired key, a suffix is added. Nothing
is deleted or overwritten.
"""

from __future__ import annotations

import secrets
from logging import getLogger
from typing import Any, Final

from bleepstore.metadata.rqlite.client import Query, RqliteClient
from bleepstore.metadata.sql.schema import HIDDEN, LISTED

PAGE_MAX: Final = 100
_STEM_MAX_BYTES: Final = 1_000  # leaves room for the suffix in a key

_log = getLogger("bleepstore.metadata")

# Binary values sort after all strings, so each of the three indexes needs one seek per bucket.
_FIND: Final = " UNION ".join(
    f"SELECT buckets.id, buckets.name, lower(hex(key)) FROM buckets CROSS JOIN {table} "  # noqa: S608 - constants
    f"WHERE bucket_id = buckets.id AND key >= x'' AND {index}"
    for table, index in (("versions", LISTED), ("versions", HIDDEN), ("uploads", "state = 'open'"))
)
_OLD: Final = "unhex(:old)"
_NEW: Final = "CAST(unhex(:new) AS TEXT)"


def _versions(key: str) -> str:
    return " UNION ALL ".join(
        f"SELECT sequence FROM versions WHERE bucket_id = :bucket_id AND key = {key} AND {index}"  # noqa: S608 - constants
        for index in (LISTED, HIDDEN)
    )


_RENAME_VERSIONS: Final = f"""
UPDATE versions SET key = {_NEW} WHERE sequence IN ({_versions(_OLD)}) AND NOT EXISTS ({_versions(_NEW)})
"""  # noqa: S608 - constants
_RENAME_OTHERS: Final = tuple(
    f"UPDATE OR REPLACE {table} SET key = {_NEW} WHERE bucket_id = :bucket_id AND key = {_OLD}"  # noqa: S608 - constants
    for table in ("uploads", "reminders")
)


def recover_keys(client: RqliteClient) -> None:
    """Convert the object keys that rqlite stored as binary values back to strings, and log each converted key.

    Each key is converted in its own commit, and several servers may do this concurrently.

    While this function runs, a server with an older release may store a converted key as binary again. That key is not
    converted a second time until the next start-up.

    Raises: the errors of `RqliteClient.execute`.
    """
    tried: set[tuple[Any, ...]] = set()
    while found := sorted(set(map(tuple, client.query(f"{_FIND} LIMIT {PAGE_MAX}", {}))) - tried):
        tried.update(found)
        for bucket_id, bucket, digits in found:
            key = f"x'{digits}'"
            spare = f"{key[:_STEM_MAX_BYTES]}.recovered-{secrets.token_hex(4)}"
            renames = [(_RENAME_VERSIONS, key), (_RENAME_VERSIONS, spare), *((sql, key) for sql in _RENAME_OTHERS)]
            statements: list[Query] = [
                (sql, {"bucket_id": bucket_id, "old": digits, "new": new.encode().hex()}) for sql, new in renames
            ]
            is_taken = client.execute(statements)[1].get("rows_affected")
            _log.warning("rqlite.key_recovered", extra={"bucket": bucket, "key": spare if is_taken else key})
