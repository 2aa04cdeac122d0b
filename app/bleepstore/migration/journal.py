"""Records what the runs have copied, so that a later run can tell on which side something has changed.

Whether a version must be copied never depends on the journal, but on the listings of both sides. Without the journal,
a run only refuses to delete or replace anything, and to choose between two different values.
"""

from __future__ import annotations

import json
import os
from typing import Any, Final, NamedTuple

import apsw

from bleepstore.config import ConfigError
from bleepstore.migration.versions import Properties

APPLICATION_ID: Final = 0x426C4D67
SOURCE: Final = "source/"
# A journal without a `user_version` lists copies that were not marked as migrated. See replication/taken_over.py.
_CREATION: Final = f"BEGIN; PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = 1; COMMIT;"
_SCHEMA: Final = """
    PRAGMA fullfsync = ON;
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    CREATE TABLE IF NOT EXISTS pairs (id INTEGER PRIMARY KEY, name TEXT UNIQUE);
    CREATE TABLE IF NOT EXISTS records (
        pair INTEGER, area TEXT, name TEXT, part TEXT, value TEXT, PRIMARY KEY (pair, area, name, part)
    ) WITHOUT ROWID;
"""


class Copied(NamedTuple):
    """The record of a version. It is written before a first copy, and after a copy that replaces another."""

    content: str
    etag_here: str
    properties: Properties
    earlier: tuple[Properties, ...] = ()  # the values here that runs have replaced
    differs: bool = False  # the copy was left with other properties

    @classmethod
    def of(cls, content: str, etag: str, properties: Any, earlier: Any = (), differs: bool = False) -> Copied:
        return cls(content, etag, Properties(*properties), tuple(Properties(*each) for each in earlier), differs)

    @property
    def etag(self) -> str:
        return self.content.partition(" ")[0]

    @property
    def modified_ms(self) -> int:
        return int(self.content.rpartition(" ")[2])

    @property
    def modified_s(self) -> int:
        return self.modified_ms // 1_000


class Journal:
    """JSON values by area, name and part, for one pair of source and destination. Raises: ConfigError, apsw.Error.

    The destination is the store with the id `store`. The source is the one with `source_id`, or else the one at `url`.

    | Area | Name | Part | Value |
    |---|---|---|---|
    | a bucket | key | version id | `Copied` |
    | uploads/BUCKET | key | upload id | true, while the upload is open |
    | state/SECTION | entry | field | hashes of the value at the source and here |
    | source/ | service | id | the source's id |
    | source/ | buckets | bucket | its creation time |
    | source/ | emptied | bucket | true, until the operator has agreed to follow |
    """

    def __init__(self, path: str, store: str, url: str, source_id: str, *, is_dry: bool) -> None:
        self._is_dry = is_dry
        try:
            if not is_dry:
                os.close(os.open(path, os.O_CREAT | os.O_RDWR, 0o600))
            self._db = apsw.Connection(path if os.path.exists(path) else ":memory:")
            self._db.pragma("locking_mode", "EXCLUSIVE")
            if not self._db.pragma("page_count"):
                list(self._db.execute(_CREATION))
            elif self._db.pragma("application_id") != APPLICATION_ID:
                raise ConfigError(f"--journal: {path} is not the journal of a migration")
            list(self._db.execute(_SCHEMA))
            self._pair = self._find_pair(store, url, source_id)
            self.is_new = self._pair is None
            if self.is_new and not is_dry:
                self._db.execute("INSERT INTO pairs (name) VALUES (?)", (f"{url} {store}",))
                self._pair = self._db.last_insert_rowid()
        except apsw.BusyError:
            raise ConfigError(f"--journal: another process is using {path}") from None
        except (OSError, apsw.Error) as error:
            raise ConfigError(f"--journal: cannot use {path}: {error}") from None

    def close(self) -> None:
        self._db.close()

    def parts(self, area: str, name: str) -> dict[str, Any]:
        sql = "SELECT part, value FROM records WHERE pair = ? AND area = ? AND name = ?"
        return {str(part): json.loads(str(value)) for part, value in self._db.execute(sql, (self._pair, area, name))}

    def copies(self, bucket: str, key: str) -> dict[str, Copied]:
        return {id_: Copied.of(*row) for id_, row in self.parts(bucket, key).items()}

    def any_copy(self, bucket: str) -> Copied | None:
        sql = "SELECT value FROM records WHERE pair = ? AND area = ? LIMIT 1"
        value = self._db.execute(sql, (self._pair, bucket)).get
        return None if value is None else Copied.of(*json.loads(value))

    def names(self, area: str) -> list[str]:
        sql = "SELECT DISTINCT name FROM records WHERE pair = ? AND area = ?"
        return [str(name) for (name,) in self._db.execute(sql, (self._pair, area))]

    def put(self, area: str, name: str, part: str, value: object) -> None:
        if not self._is_dry:
            row = self._pair, area, name, part, json.dumps(value)
            self._db.execute("INSERT OR REPLACE INTO records VALUES (?, ?, ?, ?, ?)", row)

    def forget(self, area: str, name: str, part: str | None = None) -> None:
        if not self._is_dry:
            sql = "DELETE FROM records WHERE pair = ? AND area = ? AND name = ? AND part = coalesce(?, part)"
            self._db.execute(sql, (self._pair, area, name, part))

    def _find_pair(self, store: str, url: str, source_id: str) -> int | None:
        sql = """
            SELECT id FROM pairs LEFT JOIN records ON (pair, area, records.name, part) = (id, ?1, 'service', 'id')
            WHERE pairs.name = ?2 || ' ' || ?3 OR (value = ?4 AND pairs.name LIKE '% ' || ?3)
            ORDER BY value IS ?4 DESC LIMIT 1
        """
        found: int | None = self._db.execute(sql, (SOURCE, url, store, json.dumps(source_id))).get
        return found
