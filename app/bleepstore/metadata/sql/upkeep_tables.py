"""Implements features/upkeep.py for SQLite and rqlite.

rqlite numbers its commits. An upkeep commit that advances the progress counter has this operation id:

    upkeep-1052-977-5f3a09c2e1d4b867
           |    |   random
           |    the number of the last commit that was not upkeep
           the number that this commit expects to get

If another commit comes first, the expected number is wrong, and the upkeep commit counts as an ordinary one. Earlier
releases never look inside these ids.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Callable, Sequence
from typing import Any, Final

from bleepstore.metadata.features.upkeep import Position, Renewal, Stored, Swap, UpkeepTables
from bleepstore.metadata.sql.mutation import Params, unplanned
from bleepstore.metadata.sql.store import SqlStore

_OP_ID: Final = re.compile(r"upkeep-(\d+)-(\d+)-[0-9a-f]+")
_READ_POSITION: Final = "SELECT number, op_id FROM operations ORDER BY number DESC LIMIT 1"
_READ_LEASES: Final = "SELECT name, holder, expires_ms FROM leases"
_NAME, _TEXT, _THIRD, _FOURTH = (f"json_extract(item.value, '$[{index}]')" for index in range(4))
# These two statements have the conditions of `MetadataStore.lease` and `MetadataStore.put_note`.
_RENEW: Final = f"""
INSERT INTO leases (name, holder, expires_ms) SELECT {_NAME}, {_TEXT}, {_THIRD} + {_FOURTH}
FROM json_each(:leases) AS item WHERE NOT EXISTS (
    SELECT 1 FROM leases AS other WHERE other.name = {_NAME} AND other.holder <> {_TEXT}
        AND other.expires_ms > {_THIRD} AND other.expires_ms <= {_THIRD} + 2 * {_FOURTH})
ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, expires_ms = excluded.expires_ms
"""  # noqa: S608 - constants
_SWAP: Final = f"""
INSERT INTO notes (name, body) SELECT {_NAME}, {_TEXT} FROM json_each(:notes) AS item
WHERE (SELECT body FROM notes AS old WHERE old.name = {_NAME}) IS {_THIRD}
ON CONFLICT (name) DO UPDATE SET body = excluded.body
"""  # noqa: S608 - constants
_STORED: Final = f"""
SELECT 0, name, holder FROM json_each(:leases) AS item JOIN leases ON name = {_NAME} AND holder = {_TEXT}
UNION ALL SELECT 1, name, '' FROM json_each(:notes) AS item JOIN notes ON name = {_NAME} AND body = {_TEXT}
"""  # noqa: S608 - constants


def tables_of(engine: object, rows: Callable[[str, Params], list[Any]]) -> UpkeepTables | None:
    """Return the tables of an SQL engine, or None for any other. `rows` is its method that runs a short query."""
    return _Tables(engine, rows) if isinstance(engine, SqlStore) else None


class _Tables(UpkeepTables):
    def __init__(self, engine: SqlStore, rows: Callable[[str, Params], list[Any]]) -> None:
        self._engine = engine
        self._rows = rows

    def position(self) -> Position | None:
        for number, op_id in self._rows(_READ_POSITION, {}) if self._engine.is_remote else ():
            match = _OP_ID.fullmatch(op_id)
            return Position(number, op_id, int(match[2]) if match and int(match[1]) == number else number)
        return None

    def leases(self) -> dict[str, tuple[str, int]]:
        return {name: (holder, expires_ms) for name, holder, expires_ms in self._rows(_READ_LEASES, {})}

    def commit(self, renewals: Sequence[Renewal], swaps: Sequence[Swap], after: Position | None = None) -> Stored:
        mutation = unplanned(_RENEW, _SWAP, result=_STORED, frees=bool(swaps))
        op_id = "" if after is None else f"upkeep-{after.number + 1}-{after.last_change}-{secrets.token_hex(8)}"
        rows = self._engine.write(mutation, {"leases": json.dumps(renewals), "notes": json.dumps(swaps)}, op_id).rows
        return Stored({(row[1], row[2]) for row in rows if not row[0]}, {row[1] for row in rows if row[0]})
