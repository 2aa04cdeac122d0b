"""Converts between the rows of a key-value engine (kv/layout.py) and the tables of the SQL engines (sql/schema.py).

The metadata in a backup is a database of the SQLite engine, whichever engine made it, so that every store can restore
every backup. `to_sqlite.py` writes that database, and `from_sqlite.py` reads it. Both stream the rows.

Only the facts are carried over. Each direction rebuilds its own indexes, reference counts and usage counters. Sequence
numbers change, because a key-value engine encodes the bucket in them, but they keep their order within each bucket.
Leases, quota claims and the annotations of deleted versions are left out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

# Yields the keys and values that have a prefix in a scope, in order. It takes the scope, the prefix and the number of
# rows to read at a time. The keys are returned without the prefix.
Scan = Callable[[bytes, bytes, int], Iterator[tuple[bytes, bytes]]]

PAGE: Final = 1_000
# The system property in which core/lifecycle/cursors.py keeps bucket ids and sequence numbers. Without it, the rules
# scan each bucket from its start.
CURSORS_NOTE: Final = "lifecycle"
